//! The commands of a simulator with a planted bug, and what they say.

// Seconds until a catch, for people.
#![allow(clippy::disallowed_types)]

use std::ffi::OsStr;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Output};
use std::time::{Duration, Instant as WallClock};

use raft_sim_oracles::failure::FailureKind;
use serde_json::Value;

use super::catalogue::Bug;
use crate::watchdog::{End, watch};
use crate::workspace::Planted;
use crate::{read, setup, why};

/// A planted bug can cause an endless loop. A seed normally takes less than a second.
const SEED_TIME_MAX: Duration = Duration::from_secs(60);

/// The result of one hunt.
#[derive(Clone, Default)]
pub(super) struct Catch {
    pub(super) seeds: u64,
    /// The seed that an oracle caught.
    pub(super) caught: Option<u64>,
    pub(super) oracle: Option<String>,
    pub(super) panics: u64,
    pub(super) took: Duration,
}

impl Catch {
    /// The rule, the seeds and the seconds, for a table.
    pub(super) fn cells(&self) -> [String; 3] {
        let by = self.oracle.clone().unwrap_or_else(|| "-".to_owned());
        [by, self.seeds.to_string(), format!("{:.1}", self.took.as_secs_f32())]
    }
}

impl Planted<'_> {
    /// Searches the world of a bug. Returns the table that it prints, and whether a rule was broken.
    pub(super) fn explore(&self, bug: &Bug) -> Result<(String, bool), String> {
        let world = bug.world.iter().flat_map(|world| world.split(' '));
        let output = run(self.simulator().arg("explore").args(world).arg("--out").arg(self.shortest(bug)))?;
        let text = String::from_utf8_lossy(&output.stdout);
        let table: Vec<&str> = text.lines().take_while(|line| !line.is_empty()).collect();
        let found =
            [FailureKind::Invariant, FailureKind::Panic].map(|kind| Some(i32::from(kind.exit_code())));
        Ok((table.join("\n"), found.contains(&output.status.code())))
    }

    /// The file of the steps that the search found.
    fn shortest(&self, bug: &Bug) -> PathBuf {
        self.file(&format!("{}-explored.json", bug.name))
    }

    /// Makes a failing run small with the planted simulator, for so long at most. Returns the file of its setup, and what the simulator says of
    /// it.
    pub(super) fn shrink(
        &self,
        bug: &Bug,
        seed: u64,
        time: Duration,
        is_explored: bool,
    ) -> Result<(PathBuf, String), String> {
        let file = self.file(&format!("{}.json", bug.name));
        let seconds = format!("{}s", time.as_secs());
        let mut shrink = self.simulator();
        shrink.args(["shrink", &seed.to_string(), "--for", &seconds, "--out"]).arg(&file);
        if is_explored {
            shrink.arg("--shortest").arg(self.shortest(bug));
        }
        Ok((file, printed(&mut shrink)?))
    }

    /// Whether the run of a seed or a file keeps all rules.
    pub(super) fn passes(&self, what: impl AsRef<OsStr>) -> Result<bool, String> {
        Ok(run(self.simulator().arg("replay").arg(what))?.status.success())
    }

    /// The first complaint of `speed` about the fixed plans.
    pub(super) fn first_slower(&self) -> Result<Option<String>, String> {
        let text = verdict(self.simulator().arg("speed"))?;
        Ok(text.lines().find_map(|line| line.strip_prefix("FAILED ")).map(str::to_owned))
    }

    /// Asks the planted simulator at which event a run was lost.
    pub(super) fn lost_at(&self, file: &Path, time: Duration) -> Result<Option<u64>, String> {
        let output = run(self.simulator().arg("why").arg(file).arg(format!("--for={}s", time.as_secs())))?;
        Ok(String::from_utf8_lossy(&output.stdout).lines().find_map(why::lost_at))
    }

    /// The first event in which the wrong code has a wrong result: without the bug, a node keeps something else in memory, or does something else.
    pub(super) fn first_mistake(&self, file: &Path, control: &Planted<'_>) -> Result<Option<u64>, String> {
        // A trace is that of the last life, which is another one without the bug.
        let plan = setup::read(file)?;
        if plan.deployment.walk.is_some() {
            return self.first_effect(file, control);
        }
        if plan.setup().lives > 1 {
            return Ok(None);
        }
        let effect = self.first_effect(file, control)?;
        // Another build may have other fields, and then its memory differs from the start.
        let Some(effect) = effect.filter(|_| self.is_switched()) else { return Ok(effect) };
        // The events of which it is not known yet. In a long run, a difference that soon vanishes may be overlooked.
        let mut open = 1..effect;
        while !open.is_empty() {
            let (planted, clean) = (self.memories(file, &open)?, control.memories(file, &open)?);
            let same = planted.iter().zip(&clean).take_while(|(planted, clean)| planted == clean).count();
            let Some((last, _)) = planted[..same].last() else { return Ok(Some(open.start)) };
            open = last + 1..planted.get(same).map_or(open.end, |(event, _)| *event);
        }
        Ok(Some(open.end))
    }

    /// Some of these events, each with a hash over the memory of the nodes after it.
    fn memories(&self, file: &Path, events: &Range<u64>) -> Result<Vec<(u64, String)>, String> {
        let text =
            printed(self.simulator().arg("why").arg(file).args(["--memories", &format!("{events:?}")]))?;
        let pairs = text.lines().filter_map(|line| line.split_once(' '));
        Ok(pairs.filter_map(|(event, hash)| Some((event.parse().ok()?, hash.to_owned()))).collect())
    }

    /// The first event whose trace differs between the planted simulator and the control.
    fn first_effect(&self, file: &Path, control: &Planted<'_>) -> Result<Option<u64>, String> {
        let trace = |mut simulator: Command, name: &str| {
            let trace = self.file(name);
            // The planted run fails, as it must.
            verdict(simulator.arg("replay").arg(file).arg("--jsonl").arg(&trace))?;
            read(&trace)
        };
        let (planted, clean) =
            (trace(self.simulator(), "planted.jsonl")?, trace(control.simulator(), "clean.jsonl")?);
        // The first line describes the whole run.
        let mut pairs = planted.lines().zip(clean.lines()).skip(1);
        let parted = pairs.find(|(planted, clean)| planted != clean);
        Ok(parted.and_then(|(planted, _)| serde_json::from_str::<Value>(planted).ok()?["event"].as_u64()))
    }

    /// Goes on with a hunt, up to its first catch.
    pub(super) fn hunt(&self, seeds: Range<u64>, catch: &mut Catch) -> Result<(), String> {
        let (mut hunt, started, before) = (self.simulator(), WallClock::now(), catch.seeds);
        hunt.args(["run", "--until-caught", "--json", "/dev/stdout", "--seeds", &format!("{seeds:?}")]);
        let end = watch(&hunt, SEED_TIME_MAX, |line| {
            let report: Value = serde_json::from_str(line).ok()?;
            let kind = &report["failure"]["kind"];
            catch.seeds += 1;
            catch.panics += u64::from(kind == "panic");
            report["failure"]["oracle"].as_str().filter(|_| kind != "panic").map(str::to_owned)
        })?;
        catch.took += started.elapsed();
        catch.oracle = match end {
            End::Found(oracle) => Some(oracle),
            End::Hung => {
                catch.seeds += 1;
                Some("a run without an end".to_owned())
            }
            End::Exited(status) => return check_verdict(status, b""),
        };
        catch.caught = Some(seeds.start + catch.seeds - before - 1);
        Ok(())
    }
}

fn run(command: &mut Command) -> Result<Output, String> {
    command.output().map_err(|error| format!("can't run {}: {error}", command.get_program().display()))
}

/// What a simulator printed, whether its runs passed or failed.
pub(crate) fn verdict(command: &mut Command) -> Result<String, String> {
    let Output { status, stdout, stderr } = run(command)?;
    check_verdict(status, &stderr)?;
    Ok(String::from_utf8_lossy(&stdout).into_owned())
}

/// A simulator that was killed, or refused its work, has proved nothing, and its files may be those of the bug before.
fn check_verdict(status: ExitStatus, stderr: &[u8]) -> Result<(), String> {
    if matches!(status.code(), Some(0 | 3..=9)) {
        return Ok(());
    }
    Err(format!("the planted simulator gave no verdict ({status}) {}", String::from_utf8_lossy(stderr)))
}

/// What a command printed, if it succeeded.
pub(crate) fn printed(command: &mut Command) -> Result<String, String> {
    let output = run(command)?;
    if !output.status.success() {
        return Err(format!("{command:?} failed: {}", String::from_utf8_lossy(&output.stderr)));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

//! The search for the first run that catches a planted bug.
//!
//! A run catches a bug if it violates a rule with the bug and passes without it. In `cargo sim`, a panic is not a catch, because the
//! aim is to measure the rules, so a record also removes the assertions that its mistake would trip. A run that does not end is a
//! catch. Its limit is processor time, so that a busy machine gives the same results.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use raft_sim_cli::shared::{out, preset_name};
use serde_json::Value;

use crate::catalogue::Simulator;
use crate::process::verdict_of;
use crate::speed;
use crate::watchdog::{ABORTED, OUT_OF_TIME, run_limited};
use crate::workspace::Planted;

/// A hunt tries the seeds below this number.
pub(crate) const SEEDS_MAX: usize = 400;
/// A planted bug can cause an endless loop. A run normally takes a few seconds at most.
const RUN_TIME_MAX: Duration = Duration::from_mins(1);
/// Stands for the rule if a run exceeds that time.
pub(crate) const ENDLESS: &str = "endless-run";

/// A run that catches a bug.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Catch {
    /// The seed, the file name of a fixed plan of `speed`, or the path of another plan from `raft-sim/bugs`.
    pub(crate) run: String,
    /// `timed` or `shuffled`. A run that does not end reports neither, and has `-`.
    pub(crate) schedule: String,
    pub(crate) rule: String,
}

pub(crate) enum Outcome {
    Passed,
    Failed(Catch),
    /// A failure that does not count as a catch.
    Crashed,
}

/// Hunts for bugs, and confirms each catch with the control, which is the same build without a bug.
pub(crate) struct Hunter<'a> {
    control: Planted<'a>,
    /// Whether the control passes a run. The first few seeds catch most bugs, so each run is tried only once.
    passes: Mutex<BTreeMap<(Simulator, String), bool>>,
}

impl<'a> Hunter<'a> {
    pub(crate) fn new(control: Planted<'a>) -> Hunter<'a> {
        Hunter { control, passes: Mutex::default() }
    }

    /// The first of these runs that catches a bug.
    pub(crate) fn first_catch(
        &self,
        planted: &Planted<'_>,
        simulator: Simulator,
        runs: &[String],
    ) -> Result<Option<Catch>, String> {
        first_confirmed(runs, |run| outcome(planted, simulator, run), |run| self.passes(simulator, run))
    }

    /// Whether a run passes without a bug.
    pub(crate) fn passes(&self, simulator: Simulator, run: &str) -> Result<bool, String> {
        let (key, known) = ((simulator, run.to_owned()), || self.passes.lock().expect("no hunt panics"));
        if let Some(passes) = known().get(&key) {
            return Ok(*passes);
        }
        let passes = matches!(outcome(&self.control, simulator, run)?, Outcome::Passed);
        if known().insert(key, passes).is_none() && !passes {
            out!("warning: run {run} of `{simulator}` fails without a planted bug, so it catches none");
        }
        Ok(passes)
    }
}

/// The seeds of a simulator, or the fixed plans of `speed`.
pub(crate) fn runs_of(planted: &Planted<'_>, simulator: Simulator) -> Result<Vec<String>, String> {
    match simulator {
        Simulator::Speed => speed::plan_names(&planted.source_root()),
        Simulator::Sim | Simulator::Lasting | Simulator::Groups => {
            Ok((0..SEEDS_MAX).map(|seed| seed.to_string()).collect())
        }
    }
}

fn first_confirmed(
    runs: &[String],
    with_bug: impl Fn(&str) -> Result<Outcome, String>,
    passes_without_bug: impl Fn(&str) -> Result<bool, String>,
) -> Result<Option<Catch>, String> {
    for run in runs {
        if let Outcome::Failed(catch) = with_bug(run)?
            && passes_without_bug(run)?
        {
            return Ok(Some(catch));
        }
    }
    Ok(None)
}

/// Performs one run in a process of its own.
pub(crate) fn outcome(planted: &Planted<'_>, simulator: Simulator, run: &str) -> Result<Outcome, String> {
    let mut command = planted.program(simulator.program());
    match run.parse::<u64>() {
        Ok(seed) => {
            command.args(["--preset", &preset_name(simulator.preset())]);
            command.args(["run", "--json", "/dev/stdout", "--seeds", &format!("{seed}..{}", seed + 1)])
        }
        Err(_) if simulator == Simulator::Speed => command.args(["speed", "--plan", run]),
        Err(_) => command
            .args(["replay", "--json", "/dev/stdout"])
            .arg(planted.source_root().join("raft-sim/bugs").join(run)),
    };
    let failed = |schedule: &str, rule: &str| {
        Outcome::Failed(Catch { run: run.to_owned(), schedule: schedule.to_owned(), rule: rule.to_owned() })
    };
    let output = run_limited(&command, RUN_TIME_MAX)?;
    let text = match output.status.code() {
        Some(OUT_OF_TIME) => return Ok(failed("-", ENDLESS)),
        Some(ABORTED) => return Ok(Outcome::Crashed),
        Some(_) | None => verdict_of(&output)?,
    };
    if simulator == Simulator::Speed {
        return Ok(if output.status.success() { Outcome::Passed } else { failed("timed", "speed") });
    }
    let report = text.lines().find_map(|line| serde_json::from_str(line).ok().filter(Value::is_object));
    let report = report.ok_or_else(|| format!("{command:?} printed no report"))?;
    let (failure, schedule) = (&report["failure"], report["schedule"].as_str().unwrap_or("-"));
    Ok(match (failure["oracle"].as_str(), failure["kind"] == "panic") {
        (None, _) => Outcome::Passed,
        (Some(rule), false) => failed(schedule, rule),
        (Some(_), true) if simulator == Simulator::Sim => Outcome::Crashed,
        (Some(_), true) => failed(schedule, "panic"),
    })
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;

    /// With the bug, run 1 crashes and runs 2, 3 and 5 fail. Run 2 also fails without it. Returns the catch and the runs tried.
    fn hunt(seeds: u64) -> (Option<String>, String) {
        let tried = RefCell::new(String::new());
        let with_bug = |run: &str| {
            tried.borrow_mut().push_str(run);
            let catch =
                Catch { run: run.to_owned(), schedule: "shuffled".to_owned(), rule: "seal".to_owned() };
            Ok(match run {
                "1" => Outcome::Crashed,
                "2" | "3" | "5" => Outcome::Failed(catch),
                _ => Outcome::Passed,
            })
        };
        let runs = Vec::from_iter((0..seeds).map(|seed| seed.to_string()));
        let catch = first_confirmed(&runs, with_bug, |run| Ok(run != "2")).unwrap();
        (catch.map(|catch| catch.run), tried.into_inner())
    }

    #[test]
    fn a_crash_or_a_failure_of_the_control_is_no_catch() {
        assert_eq!(hunt(6), (Some("3".to_owned()), "0123".to_owned()));
        assert_eq!(hunt(3), (None, "012".to_owned()));
    }
}

//! What a failed check says: the failure, the smallest run that has it, its page, and the command that repeats it.

// The time bounds how long a failing test takes; no run reads this clock.
#![allow(clippy::disallowed_types)]

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant as WallClock};
use std::{env, fs};

use raft_sim_inspect::page;
use raft_sim_inspect::shrink::{failure_line, place, shrink_walks};
use raft_sim_inspect::simulation::{Simulation, with_command};
use raft_sim_inspect::why::{Why, why};
use raft_sim_oracles::failure::FailureKind;
use raft_sim_world::run::{RunOptions, RunReport, WorldKind};

use super::process::CHECK;
use super::settings::REPLAY;

/// The event that decided a failure is looked for, for so long.
const LOOKING: Duration = Duration::from_secs(5);
/// The most random continuations that are tried from one event.
const FUTURES: u64 = 32;
/// The reason for a failure that does not come again.
const UNREPEATED: &str =
    "unknown. The same run does not fail again, so something in your code is not deterministic";

/// A failure after shrinking.
pub(super) struct Small {
    /// The seed that has found it.
    seed: u64,
    /// The sizes before and after, the failure and its place.
    lines: String,
    /// The smallest run that fails in the same way. If the failure does not come again, it is a repetition of the seed.
    pub(super) recorded: RunReport,
    fails_again: bool,
}

impl Small {
    /// Shrinks the failed run of a seed, for so long at most.
    pub(super) fn of(world: &Simulation<'_>, found: &RunReport, time: Duration) -> Small {
        let (seed, began) = (found.seed, WallClock::now());
        let shrunk = shrink_walks(&(world.draw)(seed), &*world.run, &|| began.elapsed() >= time, &mut |_| {});
        let lines = match &shrunk {
            Some(shrunk) => format!("{}\nwhere:  {}", shrunk.paragraph(), place(&shrunk.report)),
            None => format!("{}\nwhere:  {}", failure_line(found), place(found)),
        };
        let fails_again = shrunk.is_some();
        let recorded = shrunk.map_or_else(|| world.run_seed(seed, &RunOptions::traced()), |it| it.report);
        Small { seed, lines, recorded, fails_again }
    }

    /// Writes the plan and the page, and returns the message of the failure. `check` is the number of the check in its test.
    pub(super) fn describe(&self, world: &Simulation<'_>, advice: Option<&str>, check: u32) -> String {
        let Small { seed, lines, recorded, fails_again } = self;
        let test = test_name().unwrap_or_else(|| "the check".to_owned());
        let mut text = vec![format!("{test} fails with seed {seed}\n{lines}")];
        text.extend(
            advice.or((!fails_again).then_some(UNREPEATED)).map(|reason| format!("reason: {reason}")),
        );
        let began = WallClock::now();
        // Code that is not deterministic has no decisive event.
        let is_repeatable =
            recorded.failure.iter().any(|failure| failure.kind != FailureKind::Nondeterminism);
        let why = is_repeatable
            .then(|| why(recorded, FUTURES, &*world.run, &|| began.elapsed() >= LOOKING).ok())
            .flatten();
        text.extend(why.as_ref().and_then(Why::jump).map(|jump| {
            let (event, before, after) = (jump.to, jump.percent_before, jump.percent_after);
            format!("lost:   at event {event}; before it {before} % of random continuations fail, and {after} % after it")
        }));
        let file = file_of(&match recorded.trace.world.kind {
            WorldKind::Replica => seed.to_string(),
            WorldKind::Lasting => format!("lasting-{seed}"),
            WorldKind::Groups => format!("groups-{seed}"),
        });
        let page = write_plan(&file, &recorded.plan().to_text(), check)
            .and_then(|()| write_page(&file, recorded, why.as_ref()));
        text.push(match page {
            Ok(page) => format!("page:   {}\nagain:  {}", page.display(), command(&file, check)),
            Err(error) => format!("error:  {error}"),
        });
        text.join("\n")
    }
}

/// The folder of the profile that Cargo has built the present test with, such as `target/debug`. Cargo keeps a lock file there.
fn profile_folder() -> Option<PathBuf> {
    let program = env::current_exe().ok()?;
    program.ancestors().find(|folder| folder.join(".cargo-build-lock").exists()).map(Path::to_path_buf)
}

/// The file of a setup of the present test, in the build's own folder.
pub(super) fn file_of(name: &str) -> PathBuf {
    let folder = profile_folder().unwrap_or_else(env::temp_dir).join("raft-sim-runs");
    let test = test_name().unwrap_or_else(|| "check".to_owned()).replace("::", "-");
    folder.join(format!("{test}-{name}.json"))
}

/// Writes the page of a recorded run beside the file of its setup.
pub(super) fn write_page(file: &Path, recorded: &RunReport, why: Option<&Why>) -> Result<PathBuf, String> {
    let page = file.with_extension("html");
    fs::write(&page, why.map_or_else(|| page::of_run(recorded), |why| page::of_why(recorded, why)))
        .map_err(|error| format!("the page can't be written to {}: {error}", page.display()))?;
    Ok(page)
}

/// Writes a plan, to be repeated. It has the command for that, so that `raft-sim` does not run it with its own state machine.
pub(super) fn write_plan(file: &Path, plan: &str, check: u32) -> Result<(), String> {
    let text = with_command(plan, &command(file, check));
    file.parent()
        .map_or(Ok(()), fs::create_dir_all)
        .and_then(|()| fs::write(file, text))
        .map_err(|error| format!("the setup of the run can't be written to {}: {error}", file.display()))
}

/// The test that runs. The harness names its threads after the tests.
pub(super) fn test_name() -> Option<String> {
    std::thread::current().name().filter(|name| *name != "main").map(str::to_owned)
}

/// The command that repeats a run in its test. It skips the checks that come earlier in that test.
fn command(file: &Path, check: u32) -> String {
    let package = env::var("CARGO_PKG_NAME").map(|name| format!(" -p {name}")).unwrap_or_default();
    // Debug assertions may be off in any profile, so they do not tell.
    let is_release = profile_folder().is_some_and(|folder| folder.ends_with("release"));
    let release = if is_release { " --release" } else { "" };
    let check = if check > 1 { format!(" {CHECK}={check}") } else { String::new() };
    // The printed replay command needs `--include-ignored` for a test with `#[ignore]`. Otherwise it would run nothing and pass.
    let runs_ignored = env::args_os().any(|word| word == "--ignored" || word == "--include-ignored");
    let ignored = if runs_ignored { " --include-ignored" } else { "" };
    let test = test_name().map(|test| format!(" --{ignored} --exact {test}")).unwrap_or_default();
    // The quotes are for folders with spaces in their names.
    let file = file.display().to_string().replace('\'', "'\\''");
    format!("{REPLAY}='{file}'{check} cargo test{release}{package}{test}")
}

//! What a failed check says: the failure, the smallest run that has it, its page, and the command that repeats it.

// The time bounds how long a failing test takes; no run reads this clock.
#![allow(clippy::disallowed_types)]

use std::env;
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant as WallClock};

use raft_sim_inspect::page;
use raft_sim_inspect::shrink::{Run, failure_line, shrink_with};
use raft_sim_inspect::why::Why;
use raft_sim_world::Plan;
use raft_sim_world::run::{RunOptions, RunReport};

use super::Summary;
use super::settings::REPLAY;

/// A failing run is made smaller for so long, unless the user says otherwise.
pub(super) const SHRINKING: Duration = Duration::from_secs(15);
/// Then the event at which it was lost is looked for, for so long.
const LOOKING: Duration = Duration::from_secs(5);

/// Finds out when a run was lost, until the time is over.
type AskWhy<'a> = &'a dyn Fn(&RunReport, &dyn Fn() -> bool) -> Option<Why>;

/// The text of a failure, with more advice if there is some. Writes the setup and the page of the smallest run that fails in the same way.
pub(super) fn describe(
    report: &RunReport,
    run: Run<'_>,
    shrinking: Duration,
    why: AskWhy<'_>,
    advice: Option<&str>,
) -> String {
    let test = test_name();
    let began = WallClock::now();
    let is_over = || began.elapsed() >= shrinking;
    let shrunk = shrink_with(run, &report.plan(), &is_over, &mut |_| {});
    let fails_again = shrunk.is_some();
    let (paragraph, recorded) = match shrunk {
        Some(shrunk) => (shrunk.paragraph(), shrunk.report),
        None => (failure_line(report), run(&report.plan(), RunOptions::traced())),
    };
    let mut text =
        format!("{} fails with seed {}\n{paragraph}", test.as_deref().unwrap_or("the check"), report.seed,);
    let mut add = |name: &str, what: &str| {
        // Writing to a string never fails.
        let _ = write!(text, "\n{name} {what}");
    };
    if let Some(advice) = advice {
        add("reason:", advice);
    } else if !fails_again {
        add(
            "reason:",
            "unknown. The same run does not fail again, so something in your code is not deterministic",
        );
    }
    let began = WallClock::now();
    let why = why(&recorded, &|| began.elapsed() >= LOOKING);
    if let Some(jump) = why.as_ref().and_then(Why::jump) {
        let (before, after) = (jump.percent_before, jump.percent_after);
        add(
            "lost:  ",
            &format!(
                "at event {}; before it {before} % of random continuations fail, and {after} % after it",
                jump.to
            ),
        );
    }
    let file = file_of(&report.seed.to_string());
    match write_plan(&file, &recorded.plan()).and_then(|()| write_page(&file, &recorded, why.as_ref())) {
        Ok(page) => {
            add("page:  ", &page.display().to_string());
            add("again: ", &command(&file, test.as_deref()));
        }
        Err(error) => add("error: ", &error),
    }
    text
}

/// Writes the page of a run that was repeated. Panics if the run has failed.
pub(super) fn replayed(file: &Path, report: &RunReport) -> Summary {
    let page = write_page(file, report, None);
    let page = page.map_or_else(|error| error, |page| format!("page:   {}", page.display()));
    let mut summary = Summary::default();
    summary.add(report);
    if let Some(failure) = &report.failure {
        panic!("[{}] {}: {}\n{page}", failure.kind.name(), failure.oracle, failure.what);
    }
    println!("{summary}\n{page}");
    summary
}

/// The file of a setup of the present test: beside the test's program, in the build's own folder.
pub(super) fn file_of(name: &str) -> PathBuf {
    let program = env::current_exe().ok();
    let built = program.as_deref().and_then(Path::parent).and_then(Path::parent);
    let folder = built.map_or_else(env::temp_dir, Path::to_path_buf).join("raft-sim-runs");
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
pub(super) fn write_plan(file: &Path, plan: &Plan) -> Result<(), String> {
    let again = serde_json::Value::from(command(file, test_name().as_deref()));
    let text = plan.to_text().replacen('{', &format!("{{\n  \"again\": {again},"), 1);
    file.parent()
        .map_or(Ok(()), fs::create_dir_all)
        .and_then(|()| fs::write(file, text))
        .map_err(|error| format!("the setup of the run can't be written to {}: {error}", file.display()))
}

/// The test that runs. The harness names its threads after the tests.
pub(super) fn test_name() -> Option<String> {
    std::thread::current().name().filter(|name| *name != "main").map(str::to_owned)
}

/// The command that repeats a run in its test.
fn command(file: &Path, test: Option<&str>) -> String {
    let package = env::var("CARGO_PKG_NAME").map(|name| format!(" -p {name}")).unwrap_or_default();
    // Cargo has put the test into `release/deps` then. Debug assertions may be off in any profile.
    let is_release =
        env::current_exe().is_ok_and(|test| test.parent().is_some_and(|it| it.ends_with("release/deps")));
    let release = if is_release { " --release" } else { "" };
    let test = test.map(|test| format!(" -- --exact {test}")).unwrap_or_default();
    // The quotes are for folders with spaces in their names.
    let file = file.display().to_string().replace('\'', "'\\''");
    format!("{REPLAY}='{file}' cargo test{release}{package}{test}")
}

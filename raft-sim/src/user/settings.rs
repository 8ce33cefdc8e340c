//! What the environment says about a check: which seeds to run, or which run to repeat.

use std::env;
use std::ops::Range;
use std::path::PathBuf;
use std::time::Duration;

use raft_sim_world::text_file;

use super::failed::test_name;

/// The number of seeds, in the place of the number in the code.
const SEEDS: &str = "RAFT_SIM_SEEDS";
/// The first seed.
const START: &str = "RAFT_SIM_START";
/// For how many seconds a failing run is made smaller.
const SHRINK: &str = "RAFT_SIM_SHRINK_SECONDS";
/// The file of a setup: only this run is repeated.
pub(super) const REPLAY: &str = "RAFT_SIM_REPLAY";

/// The seeds to run.
///
/// # Panics
/// If there is none, or if a variable is not a number.
pub(super) fn seeds(in_code: &Range<u64>) -> Range<u64> {
    let number = |name: &str| {
        let text = env::var(name).ok()?;
        Some(text.parse::<u64>().unwrap_or_else(|_| panic!("{name}={text} is not a number of seeds")))
    };
    let start = number(START).unwrap_or(in_code.start);
    let count = number(SEEDS).unwrap_or(in_code.end.saturating_sub(in_code.start));
    let seeds = start..start.saturating_add(count);
    assert!(!seeds.is_empty(), "no seed to run: {START}, {SEEDS} and the range in the code give {seeds:?}");
    seeds
}

/// For how long a failing run is made smaller.
///
/// # Panics
/// If the variable is not a number.
pub(super) fn shrinking(in_code: Duration) -> Duration {
    let Ok(text) = env::var(SHRINK) else { return in_code };
    Duration::from_secs(
        text.trim().parse().unwrap_or_else(|_| panic!("{SHRINK}={text} is not a whole number of seconds")),
    )
}

/// The file of the run to repeat, and its text. None if there is none, or if it belongs to another test.
///
/// # Panics
/// If the file can't be read.
pub(super) fn replay() -> Option<(PathBuf, String)> {
    let file = PathBuf::from(env::var_os(REPLAY)?);
    let text = text_file::read(&file).unwrap_or_else(|error| {
        panic!(
            "{REPLAY}={}: {error}; name the file of an `again:` line, or unset the variable",
            file.display()
        )
    });
    if is_of_another_test(&text) {
        println!("this test runs its seeds, because {REPLAY} names a run of another test");
        return None;
    }
    Some((file, text))
}

/// Whether a plan was written by another test, and the command line does not ask for this test by name. A variable that was left
/// in the environment would otherwise reduce every test to one short run.
fn is_of_another_test(plan: &str) -> bool {
    let plan: serde_json::Value = serde_json::from_str(plan).unwrap_or_default();
    let writer = plan["again"].as_str().and_then(|command| command.rsplit_once(" --exact "));
    let (Some((_, writer)), Some(own)) = (writer, test_name()) else { return false };
    writer != own && !env::args_os().any(|word| word == *own)
}

//! What the environment says about a check: which seeds to run, or which run to repeat.

use std::env;
use std::ops::Range;
use std::path::PathBuf;
use std::time::Duration;

use raft_sim_world::text_file;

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
    assert!(count > 0, "no seed to run: {SEEDS} and the range in the code must not be empty");
    start..start.saturating_add(count)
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

/// The file of the run to repeat, and its text.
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
    Some((file, text))
}

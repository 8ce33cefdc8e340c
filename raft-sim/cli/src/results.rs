//! The results of a shard as JSON lines: what `run --results` writes, and `merge` reads.
//!
//! # The file of a shard
//! The file grows while the shard runs, so that an interrupted shard leaves the failures that it has found.
//!
//! The first line says what follows. `build` is a hash of the program; `seeds` are those of the whole sweep, from
//! `start` to before `end`:
//!
//! ```json
//! {"format":"raft-sim-results","version":3,"build":"ae9e14d25675716a","seeds":{"start":0,"end":8000},"shard":"0/8"}
//! ```
//!
//! The version grows when a reader of the version before would misunderstand a file. `summary/early.rs` reads the counters of version 1.
//! The marks, costs and exemptions of versions 1 and 2 are no longer reported.
//!
//! For each seed that failed, there is a line like this one. `events` is the length of the run:
//!
//! ```json
//! {"failure":{"seed":91,"kind":"invariant","oracle":"commit-quorum","events":368,"line":"FAILED [invariant] commit-quorum: ... | cargo sim replay 91 --html seed-91.html"}}
//! ```
//!
//! Seeds with the same rule (`oracle`) fail in the same way: `merge` and `run` report one of them,
//! the one with the fewest events, and the number of others.
//!
//! The last line has the totals:
//!
//! | field of `totals` | meaning |
//! |---|---|
//! | `seeds`, `milliseconds`, `virtual_seconds` | how many runs, how long they took, and how much time passed in them |
//! | `counters` | by name: the `times` that it was counted, the number of `seeds` that hit it, and the `first_seed` of those |
//! | `events`, `operations` | a histogram: for each value, the number of runs that had it |
//!
//! # The lines of `run --json`
//!
//! Each line describes one seed, with its preset (`world`), its `schedule` (`timed` or `shuffled`: that of the walk that failed, or else of the first one),
//! its `counts` (those that are not zero) and its `known_defect`. A `failure` names its rule (`oracle`), and the
//! `node` and `group` that violated it. `act` is what that node did, with the `other` node, the `term` and the `index` where they apply. `act` is
//! `null` if no single action violated the rule, and `node` is `null` if the rule is about the whole cluster.

use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};

use raft_sim_world::text_file;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use xxhash_rust::xxh3::xxh3_64;

use super::failures::FailedSeed;
use super::output::JsonLines;
use super::shard::Shard;
use super::summary::Totals;
use super::{Preset, hint};

const FORMAT: &str = "raft-sim-results";
/// Grows when a reader of the version before would misunderstand a file.
const VERSION: u64 = 3;

/// The first line: which hunt this is, and which part of it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Header {
    format: String,
    version: u64,
    /// Older files lack it, and are all of the default preset.
    #[serde(default, rename = "world")]
    pub(crate) preset: Preset,
    /// A hash of the program.
    pub(crate) build: String,
    /// The seeds of the whole hunt.
    pub(crate) seeds: Range<u64>,
    pub(crate) shard: Shard,
}

/// All other lines.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Line<T = Totals> {
    /// A seed that failed. The line is written when the run ends.
    Failure(FailedSeed),
    /// The last line. Without it, the shard counts as cut off.
    Totals(T),
}

/// Begins the file of a shard of `seeds`.
pub(crate) fn begin(
    path: &Path,
    preset: Preset,
    seeds: Range<u64>,
    shard: Shard,
) -> Result<JsonLines, String> {
    let mut file = JsonLines::create(path)?;
    file.write(&Header {
        format: FORMAT.to_owned(),
        version: VERSION,
        preset,
        build: build()?,
        seeds,
        shard,
    })?;
    Ok(file)
}

/// What tells two programs apart: each change of the source may give a seed another meaning.
pub(crate) fn build() -> Result<String, String> {
    let program = std::env::current_exe().and_then(fs::read);
    let program = program.map_err(|error| format!("can't read the simulator's own file: {error}"))?;
    Ok(format!("{:016x}", xxh3_64(&program)))
}

/// The file of a shard that was run.
pub(crate) struct Found {
    pub(crate) path: PathBuf,
    pub(crate) header: Header,
    /// Whether the file has its last line. If not, the run was cut off.
    pub(crate) is_whole: bool,
}

/// Reads the file of a shard. If the run was cut off, the totals have only the seeds that failed.
pub(crate) fn read(path: &Path) -> Result<(Found, Totals), String> {
    let name = path.display();
    let text = text_file::read(path).map_err(|error| {
        format!("can't read {name}: {error}; name files of `{} run --results`", hint::program())
    })?;
    if text.is_empty() {
        return Err(format!(
            "{name} is empty: its shard never began, or the file was not copied; run it again"
        ));
    }
    let mut lines = (1..).zip(text.split_inclusive('\n'));
    let header = lines.next().map_or("", |(_, line)| line);
    let header = read_header(header).map_err(|error| format!("{name}:1: {error}"))?;
    let mut failures = Vec::new();
    let mut end = None;
    for (number, line) in lines.filter(|(_, line)| !line.trim().is_empty()) {
        if end.is_some() {
            return Err(format!(
                "{name}:{number}: something follows the last line; give each shard a file of its own"
            ));
        }
        match serde_json::from_str::<Line>(line) {
            Ok(Line::Failure(failure)) => failures.push(failure),
            Ok(Line::Totals(totals)) => end = Some(totals),
            // The run ended in the middle of this line.
            Err(_) if !line.ends_with('\n') => break,
            Err(error) => {
                return Err(format!(
                    "{name}:{number}: this line is damaged, or of another version ({error}); copy the file again, or \
                     merge with the program that ran the shard"
                ));
            }
        }
    }
    let found = Found { path: path.to_owned(), header, is_whole: end.is_some() };
    let mut totals = end.unwrap_or_else(|| Totals::cut_off(failures.len() as u64));
    totals.failures = failures;
    Ok((found, totals))
}

fn read_header(line: &str) -> Result<Header, String> {
    // Another version may have other fields.
    let begin: Value = serde_json::from_str(line).unwrap_or_default();
    let Some(version) = begin["version"].as_u64().filter(|_| begin["format"] == FORMAT) else {
        let program = hint::program();
        return Err(format!(
            "these are not the results of a shard; `{program} run --results FILE` writes them"
        ));
    };
    if !(1..=VERSION).contains(&version) {
        return Err(format!(
            "these results have version {version}, and this program reads version 1 to {VERSION}; merge with the program that ran the shards"
        ));
    }
    serde_json::from_str(line).map_err(|error| format!("this line is damaged: {error}"))
}

//! A folder with everything about a run: to attach to a report, or to keep.

// The time is for people; no run reads this clock.
#![allow(clippy::disallowed_types)]

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant as WallClock};

use raft_sim_inspect::page;
use raft_sim_inspect::shrink::shrink_walks;
use raft_sim_inspect::story::Story;
use raft_sim_world::run::RunReport;

use super::layout::with_spinner;
use super::replay::{counters, lines_of};
use super::{Presets, hint};

/// A failing run is made small for so long at most.
const SHRINK: Duration = Duration::from_mins(1);

/// Writes the folder for a run.
pub(super) fn write(presets: &Presets, folder: &Path, report: &RunReport) -> Result<(), String> {
    let broken =
        |error: std::io::Error| format!("can't write to {}: {error}; name another folder", folder.display());
    fs::create_dir_all(folder).map_err(broken)?;
    let story = Story::of(report).map_or_else(|| "nothing failed\n".to_owned(), |story| story.to_string());
    let program = hint::program();
    let again = format!("{program} replay setup.json runs it again");
    let mut files = vec![
        ("page.html", "the run: open it in a browser", page::of_run(report)),
        ("trace.jsonl", "all that happened, see docs/reference/traces.md", lines_of(report)),
    ];
    files.push(("setup.json", &again, report.plan().to_text()));
    let history = report.history.clone().filter(|history| !history.is_empty());
    files.extend(history.map(|it| ("history.jsonl", "the clients' operations, for `raft-sim check`", it)));
    let (world, began) = (presets.world(report.trace.world.kind), WallClock::now());
    let shrink =
        || shrink_walks(report.plan().walks(), &*world.run, &|| began.elapsed() >= SHRINK, &mut |_| {});
    if report.failure.is_some()
        && let Some(small) = with_spinner("shrinking the run, for at most a minute", |_| shrink())
    {
        let sentence = "the shrunk run: the smallest one found that fails in the same way";
        files.push(("shrunk.json", sentence, small.report.plan().to_text()));
    }
    // An earlier bundle in this folder may have a shrunk run that this one would not overwrite.
    if folder.join("shrunk.json").exists() && files.iter().all(|(name, ..)| *name != "shrunk.json") {
        return Err(format!(
            "{} has a shrunk.json that is not of this run; name another folder",
            folder.display()
        ));
    }
    let list: String = files.iter().map(|(name, sentence, _)| format!("{name:<14} {sentence}\n")).collect();
    let (seed, version) = (report.seed, env!("CARGO_PKG_VERSION"));
    let about = format!(
        "seed {seed}, raft-sim {version}\n\n{list}\n{}{}\n{story}",
        report.headline(),
        counters(report)
    );
    files.push(("README.txt", "", about));
    files.into_iter().try_for_each(|(name, _, text)| fs::write(folder.join(name), text)).map_err(broken)
}

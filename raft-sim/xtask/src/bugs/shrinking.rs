//! Measures `shrink` and `why` on a run that a planted bug fails. Both commands were developed with many of these bugs, and their
//! results depend on the speed of the machine.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use raft_sim_cli::shared::{lost_at, out, read};
use serde_json::Value;

use crate::process::{printed, run, verdict};
use crate::workspace::{Planted, Program};

/// `why` is right if the event that it names is at most this far from the first mistake.
const EVENTS_NEAR: u64 = 20;

/// What is left of a failing run.
pub(super) struct Shrunk {
    /// Whether it passes without the bug. If not, `shrink` has made a run that no core can pass, or has found another bug.
    pub(super) needs_bug: bool,
    /// Its number of events.
    events: Option<u64>,
    /// The event at which it was lost, according to `why`.
    lost_at: Option<u64>,
    /// The first event that the wrong code changes.
    first_mistake: Option<u64>,
}

impl Shrunk {
    /// Shrinks the run of a seed into `file`, and prints what `shrink` and `why` say about it.
    pub(super) fn of(
        [planted, control]: [&Planted<'_>; 2],
        seed: &str,
        file: &Path,
        time: Duration,
        why: Option<Duration>,
    ) -> Result<Shrunk, String> {
        let time = format!("--for={}s", time.as_secs());
        let text = printed(planted.program(Program::Sim).args(["shrink", seed, &time, "--out"]).arg(file))?;
        // The suggested commands would need the planted simulator.
        let is_command = |line: &str| line.starts_with("see it") || line.starts_with("the time was up");
        for line in text.lines().take_while(|line| !is_command(line)) {
            out!("       {line}");
        }
        let size = text.lines().find_map(|line| line.strip_prefix("now:")).unwrap_or_default();
        let events = size.split(", ").find_map(|part| part.split_once(" event")?.0.parse().ok());
        let needs_bug = run(control.program(Program::Sim).arg("replay").arg(file))?.status.success();
        if !needs_bug {
            out!("       {} FAILS WITHOUT THE BUG", file.display());
        }
        let mut shrunk = Shrunk { needs_bug, events, lost_at: None, first_mistake: None };
        if let Some(time) = why {
            shrunk.lost_at = planted.lost_at(file, time)?;
            shrunk.first_mistake = planted.first_effect(file, control)?;
            let event = |event: Option<u64>| event.map_or("none".to_owned(), |event| event.to_string());
            let (lost_at, first_mistake) = (event(shrunk.lost_at), event(shrunk.first_mistake));
            out!(
                "       lost at event {lost_at}; the wrong code first changes the trace at event {first_mistake}"
            );
        }
        Ok(shrunk)
    }

    /// Whether an event is near the first mistake.
    fn is_near(&self, event: Option<u64>) -> bool {
        event.zip(self.first_mistake).is_some_and(|(event, first)| event.abs_diff(first) <= EVENTS_NEAR)
    }
}

/// Prints how often `why` was right.
pub(super) fn print_accuracy(runs: &[&Shrunk]) {
    let near = |event: fn(&Shrunk) -> Option<u64>| runs.iter().filter(|run| run.is_near(event(run))).count();
    out!(
        "\nWithin {EVENTS_NEAR} events of the first mistake, of {} runs: the event that `why` names in {}, the failure itself in {}",
        runs.len(),
        near(|run| run.lost_at),
        near(|run| run.events)
    );
}

impl Planted<'_> {
    /// Asks the planted simulator at which event a run was lost.
    fn lost_at(&self, file: &Path, time: Duration) -> Result<Option<u64>, String> {
        let output =
            run(self.program(Program::Sim).arg("why").arg(file).arg(format!("--for={}s", time.as_secs())))?;
        Ok(String::from_utf8_lossy(&output.stdout).lines().find_map(lost_at))
    }

    /// The first event whose trace differs between the planted simulator and the control.
    fn first_effect(&self, file: &Path, control: &Planted<'_>) -> Result<Option<u64>, String> {
        let trace = |mut simulator: Command, name: &str| {
            let trace = self.file(name);
            // The planted run fails, as it must.
            verdict(simulator.arg("replay").arg(file).arg("--jsonl").arg(&trace))?;
            read(&trace)
        };
        let (planted, clean) = (
            trace(self.program(Program::Sim), "planted.jsonl")?,
            trace(control.program(Program::Sim), "clean.jsonl")?,
        );
        // The first line describes the whole run.
        let mut pairs = planted.lines().zip(clean.lines()).skip(1);
        let parted = pairs.find(|(planted, clean)| planted != clean);
        Ok(parted.and_then(|(planted, _)| serde_json::from_str::<Value>(planted).ok()?["event"].as_u64()))
    }
}

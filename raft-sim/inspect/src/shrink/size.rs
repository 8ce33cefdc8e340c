//! The size of a run. It counts what happened, and not what was planned: a crash by chance is as much to read as one of the schedule.

use std::collections::BTreeMap;
use std::fmt;

use raft_sim_world::run::RunReport;
use raft_sim_world::trace::{Arrival, Loss, What, counted};

/// With more kinds of fault, only their number is told.
const KINDS_SHOWN: usize = 4;

/// The size of a run. Only the cluster that its trace shows counts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Size {
    /// The initial members and the spare nodes.
    pub nodes: u64,
    /// Events of the simulator. Each disk operation is one, and each timer of a client.
    pub events: u64,
    /// Operations that clients called.
    pub operations: u64,
    /// Kills and power losses, whatever caused them.
    pub crashes: u64,
    /// Messages that were lost, late, doubled or misdirected. One whose receiver was down does not count.
    pub disturbed: u64,
    /// The faults of the schedule that began, by kind.
    pub faults: BTreeMap<String, u64>,
}

impl Size {
    /// The size of a run that has a trace.
    #[must_use]
    pub fn of(report: &RunReport) -> Size {
        let records = &report.trace.records;
        let count =
            |is_it: fn(&What) -> bool| records.iter().filter(|record| is_it(&record.what)).count() as u64;
        let mut faults = BTreeMap::new();
        for record in records {
            if let What::Fault { name, .. } = &record.what {
                *faults.entry(name.clone()).or_default() += 1;
            }
        }
        Size {
            nodes: report.trace.nodes.into(),
            events: report.failure.as_ref().map_or(report.events, |failure| failure.event),
            operations: count(|what| matches!(what, What::Called { .. })),
            crashes: count(is_crash),
            disturbed: count(|what| {
                matches!(what, What::Lost { why, .. } if *why != Loss::Down)
                    || matches!(what, What::Received { how, .. } if *how != Arrival::OnTime)
            }),
            faults,
        }
    }
}

fn is_crash(what: &What) -> bool {
    matches!(what, What::Killed | What::PowerLost { .. })
}

/// As in `3 nodes, 96 events, 4 operations, 2 crashes, 1 fault (partition)`.
impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let crashes = format!("{} {}", self.crashes, if self.crashes == 1 { "crash" } else { "crashes" });
        let parts = [
            counted(self.nodes, "node"),
            counted(self.events, "event"),
            counted(self.operations, "operation"),
            crashes,
            counted(self.disturbed, "disturbed message"),
            counted(self.faults.values().sum(), "fault"),
        ];
        let parts: Vec<String> = parts.into_iter().filter(|part| !part.starts_with('0')).collect();
        f.write_str(&parts.join(", "))?;
        if (1..=KINDS_SHOWN).contains(&self.faults.len()) {
            write!(f, " ({})", self.faults.keys().cloned().collect::<Vec<_>>().join(", "))?;
        }
        Ok(())
    }
}

//! What a check ran, in one line.

use std::fmt;

use raft_sim_world::counts;
use raft_sim_world::run::RunReport;

/// The totals of all runs of a test. `Display` prints them on one line.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// The number of seeds that were run.
    pub seeds: u64,
    /// The commands and queries that were answered.
    pub operations: u64,
    /// The processes that were killed or lost their power.
    pub crashes: u64,
    /// The snapshots that were taken.
    pub snapshots: u64,
    /// The states that were restored from a snapshot.
    pub restored: u64,
}

impl Summary {
    /// Adds a run.
    pub(super) fn add(&mut self, report: &RunReport) {
        let count = |effect| report.counts.get(effect);
        self.seeds += 1;
        self.operations += count(counts::OPERATIONS_ANSWERED);
        self.crashes += count(counts::KILLS) + count(counts::POWER_LOSSES);
        self.snapshots += count(counts::WALK_SNAPSHOTS);
        self.restored += count(counts::WALK_RESTORES);
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Summary { seeds, operations, crashes, snapshots, restored } = self;
        write!(
            f,
            "{seeds} seeds passed: {operations} operations answered, {crashes} crashes, {snapshots} snapshots taken, {restored} restored"
        )
    }
}

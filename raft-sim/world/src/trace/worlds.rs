//! What the presets `lasting` and `groups` add to a report.

use crate::steps::WorldKind;

/// Further results of a multi-Raft run or a run with persistent faults, for which `RunReport` has no fields. Any other
/// run leaves it at its default.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WorldReport {
    /// The preset of the run.
    pub kind: WorldKind,
    /// How fast the cluster was, under the preset `lasting`.
    pub metrics: Metrics,
    /// Faults, tasks and leaders, each with its time.
    pub story: Vec<String>,
    /// The group in which the run failed.
    pub group: Option<usize>,
    /// The known issue of the library that explains the failure.
    pub known_defect: Option<&'static str>,
    /// What the run could not apply or check. Each is a clause that can follow "in 3 runs".
    pub caveats: Vec<&'static str>,
    /// Whether one of the caveats kept a main rule from being checked.
    pub is_exempt: bool,
}

impl WorldReport {
    /// Whether a pass of this run is evidence. A test needs at least one such run.
    #[must_use]
    pub fn is_conclusive(&self) -> bool {
        !self.is_exempt && self.known_defect.is_none()
    }
}

/// The performance of a run. Times are in microseconds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Metrics {
    /// The latency of each completed request, in ascending order.
    pub latencies: Vec<u64>,
    /// The longest time without a completed request. The time starts again when a fault ends, so that it shows how long the cluster
    /// takes to recover rather than how long the fault lasts.
    pub longest_pause: u64,
    /// The total time in which some process was more than a second behind in applying commands. After a follower's restart, this is
    /// the time that it takes to catch up.
    pub lagging: u64,
    /// The last term that had a leader.
    pub last_term: u64,
}

impl Metrics {
    /// The latency that this percentage of the completed requests did not exceed, or 0 if no request was completed.
    #[must_use]
    pub fn latency(&self, percent: usize) -> u64 {
        let rank = (self.latencies.len() * percent.min(100)).div_ceil(100);
        self.latencies.get(rank.saturating_sub(1)).copied().unwrap_or(0)
    }
}

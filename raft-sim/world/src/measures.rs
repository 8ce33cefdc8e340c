//! Metrics of a run's overhead, such as repeated messages and needless elections.
//!
//! Most values are percentages of an allowed bound or of an election timeout. [`MEASURES`] gives the unit of each
//! metric. Each bound is explained in the source code that measures it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// A metric of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Measure {
    /// The longest time from a request to its answer while a leader was reachable.
    SlowestAnswer,
    /// Bytes of entries that a leader sent again to the same follower.
    EntriesAgain,
    /// Messages in a run without a fault.
    Messages,
    /// Bytes that one load read from the disk again.
    ReadAgain,
    /// Bytes that did not fit into the queue of a link, compared with the bytes that the link took.
    Overflow,
    /// The throughput before a period of message loss, compared with the throughput long after it.
    Throughput,
    /// The part of a node's memory that is nearest to its bound.
    Memory,
    /// From the beginning to the first leader, in a run without a fault.
    FirstLeader,
    /// The time from the healing until all healed nodes first followed one leader.
    LeaderAfterHealing,
    /// Elections without a winner, before the first leader and after the healing.
    VainElections,
    /// Elections that healed nodes started while most of the cluster followed a leader.
    NeedlessCampaigns,
    /// Snapshots that leaders began to send.
    Transfers,
}

/// All metrics in order, each with its key in JSON, and its description with the meaning of the value 100.
pub const MEASURES: [(Measure, &str, &str); 12] = [
    (
        Measure::SlowestAnswer,
        "slowest answer with a leader in reach",
        "slowest response with a reachable leader, % of the expected time",
    ),
    (
        Measure::EntriesAgain,
        "bytes of entries sent beyond once, without a fault",
        "entry bytes retransmitted without a fault, % of the bound",
    ),
    (Measure::Messages, "messages without a fault", "messages without a fault, % of the bound"),
    (
        Measure::ReadAgain,
        "bytes read from the disk beyond once",
        "bytes read again from disk, % of the bound",
    ),
    (Measure::Overflow, "bytes that a full link dropped", "bytes that a full link dropped, % of the bound"),
    (
        Measure::Throughput,
        "answers before losses, for those long after them",
        "throughput before loss / after recovery, % of the bound of 2",
    ),
    (Measure::Memory, "memory of a node", "memory of a node, % of the bound"),
    (
        Measure::FirstLeader,
        "from the beginning to a leader, without a fault",
        "time to the first leader without a fault, % of an election timeout",
    ),
    (
        Measure::LeaderAfterHealing,
        "from the healing to a leader of the whole core",
        "time to a leader of the healed quorum, % of an election timeout",
    ),
    (
        Measure::VainElections,
        "elections in vain before a leader, at first and after the healing",
        "failed elections at startup and after the faults, 100 for each",
    ),
    (
        Measure::NeedlessCampaigns,
        "campaigns in the healed core while it had a leader",
        "campaigns in a healed quorum that had a leader, 100 for each",
    ),
    (
        Measure::Transfers,
        "snapshots that leaders began to send",
        "snapshot transfers begun, % of those installed",
    ),
];

/// The metrics of a run. A metric that was never measured has no value.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Measures([Option<u64>; MEASURES.len()]);

impl Measures {
    /// Records a value of a metric. Only the highest value of a run is kept.
    pub(crate) fn note(&mut self, measure: Measure, hundredths: u64) {
        let own = &mut self.0[measure as usize];
        *own = (*own).max(Some(hundredths));
    }

    /// The highest value of a metric.
    #[must_use]
    pub fn get(&self, measure: Measure) -> Option<u64> {
        self.0[measure as usize]
    }

    /// Merges in the metrics of another life (another cluster of the same run).
    pub(crate) fn add(&mut self, other: &Measures) {
        for (measure, ..) in MEASURES {
            if let Some(hundredths) = other.get(measure) {
                self.note(measure, hundredths);
            }
        }
    }

    /// The metrics that were measured, by name.
    #[must_use]
    #[inline]
    pub(crate) fn to_map(&self) -> BTreeMap<&'static str, u64> {
        MEASURES.iter().filter_map(|(measure, name, _)| Some((*name, self.get(*measure)?))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_highest_figure_counts_and_places_are_those_of_the_table() {
        let (mut one, mut other) = (Measures::default(), Measures::default());
        one.note(Measure::Messages, 30);
        other.note(Measure::Messages, 20);
        other.note(Measure::ReadAgain, 7);
        one.add(&other);
        assert_eq!((one.get(Measure::Messages), one.get(Measure::ReadAgain)), (Some(30), Some(7)));
        assert_eq!(one.get(Measure::SlowestAnswer), None);
        assert!((0..).zip(MEASURES).all(|(place, (measure, ..))| measure as usize == place));
    }
}

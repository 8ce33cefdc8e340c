//! Overlaps: situations that each take a while, and of which two are there at a time. Most bugs that nobody found for long were in such
//! overlaps.

use raft_sim_oracles::sorted::Map;

use crate::counts::Counter;
use Situation::{Abstention, Change, Installation, Renewal, Rollback, SetBack, Transfer, Versions};

/// A situation that begins at a node, and ends there later.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Situation {
    /// A leader changes the members, and completes that.
    Change,
    /// A leader was asked to hand over.
    Transfer,
    /// A snapshot comes in.
    Installation,
    /// A node abstains.
    Abstention,
    /// A node lost its disk, and is not a member again yet.
    Renewal,
    /// A node's log has a configuration that another leader will remove.
    Rollback,
    /// A node runs on an old copy of its disk.
    SetBack,
    /// The nodes run different versions.
    Versions,
}

/// Each pair in order, with its mark. The other overlaps with a change of the members have marks of their own.
const PAIRS: [(Situation, Situation, Counter); 22] = [
    (Change, Rollback, "the members changed while a log had a configuration that was removed later"),
    (Transfer, Installation, "a leader handed over while a snapshot came in"),
    (Transfer, Abstention, "a leader handed over while a node abstained"),
    (Transfer, Renewal, "a leader handed over while a wiped disk was replaced"),
    (Transfer, Rollback, "a leader handed over while a log had a configuration that was removed later"),
    (Installation, Abstention, "a snapshot came in while a node abstained"),
    (Installation, Renewal, "a snapshot came in while a wiped disk was replaced"),
    (Installation, Rollback, "a snapshot came in while a log had a configuration that was removed later"),
    (Abstention, Renewal, "a node abstained while a wiped disk was replaced"),
    (Abstention, Rollback, "a node abstained while a log had a configuration that was removed later"),
    (Renewal, Rollback, "a wiped disk was replaced while a log had a configuration that was removed later"),
    (SetBack, Change, "the members changed while a node ran on an old copy of its disk"),
    (SetBack, Transfer, "a leader handed over while a node ran on an old copy of its disk"),
    (SetBack, Installation, "a snapshot came in while a node ran on an old copy of its disk"),
    (SetBack, Renewal, "a wiped disk was replaced while a node ran on an old copy of its disk"),
    (SetBack, Versions, "a node ran on an old copy of its disk among nodes of two versions"),
    (Versions, Change, "the members changed among nodes of two versions"),
    (Versions, Transfer, "a leader handed over among nodes of two versions"),
    (Versions, Installation, "a snapshot came in among nodes of two versions"),
    (Versions, Abstention, "a node abstained among nodes of two versions"),
    (Versions, Renewal, "a wiped disk was replaced among nodes of two versions"),
    (Versions, Rollback, "a log had a configuration that was removed later, among nodes of two versions"),
];

/// The situations of a run. Times are numbers of events here: each begin and each end is one.
#[derive(Clone, Debug, Default)]
pub(crate) struct Overlaps {
    clock: u64,
    /// By situation and node: when it began.
    open: Map<(Situation, usize), u64>,
    /// By situation: when one last ended.
    ended: Map<Situation, u64>,
}

impl Overlaps {
    /// A situation begins at a node, unless it is there already.
    pub(crate) fn begin(&mut self, what: Situation, node: usize) {
        self.clock += 1;
        self.open.entry((what, node)).or_insert(self.clock);
    }

    /// A situation is over at a node, and does not count.
    pub(crate) fn cancel(&mut self, what: Situation, node: usize) {
        self.open.remove(&(what, node));
    }

    /// Whether a situation is there at a node.
    pub(crate) fn has(&self, what: Situation, node: usize) -> bool {
        self.open.contains_key(&(what, node))
    }

    /// Whether a situation is there at any node.
    pub(crate) fn is_there(&self, what: Situation) -> bool {
        self.open.keys().any(|(open, _)| *open == what)
    }

    /// A situation ends at a node. Returns the mark of each pair, and whether the other situation was there meanwhile.
    pub(super) fn end(&mut self, what: Situation, node: usize) -> Vec<(Counter, bool)> {
        let Some(began) = self.open.remove(&(what, node)) else { return Vec::new() };
        self.clock += 1;
        self.ended.insert(what, self.clock);
        let was_there = |other: Situation| {
            // Only its end tells that a configuration was to be removed.
            let is_there = other != Situation::Rollback && self.is_there(other);
            is_there || self.ended.get(&other).is_some_and(|ended| *ended > began)
        };
        let other = |(one, two, mark): &(Situation, Situation, Counter)| match (*one == what, *two == what) {
            (true, _) => Some((*mark, was_there(*two))),
            (_, true) => Some((*mark, was_there(*one))),
            (false, false) => None,
        };
        PAIRS.iter().filter_map(other).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_overlap_if_neither_ended_before_the_other_began() {
        let mut overlaps = Overlaps::default();
        let hits = |marks: Vec<(Counter, bool)>| -> Vec<Counter> {
            marks.into_iter().filter(|(_, is_hit)| *is_hit).map(|(mark, _)| mark).collect()
        };
        overlaps.begin(Situation::Renewal, 1);
        assert_eq!(hits(overlaps.end(Situation::Renewal, 1)), [""; 0], "alone");
        overlaps.begin(Situation::Transfer, 0);
        assert_eq!(hits(overlaps.end(Situation::Transfer, 0)), [""; 0], "the other one was over");
        overlaps.begin(Situation::Transfer, 0);
        overlaps.begin(Situation::Rollback, 0);
        assert_eq!(hits(overlaps.end(Situation::Transfer, 0)), [""; 0], "nobody has removed it yet");
        assert_eq!(
            hits(overlaps.end(Situation::Rollback, 0)),
            ["a leader handed over while a log had a configuration that was removed later"],
            "meanwhile"
        );
        assert_eq!(overlaps.end(Situation::Rollback, 0), [], "it was not there");
    }
}

//! The changes of the members that leaders have accepted from the operator.

use raft_core::{ChangeId, Configuration};

/// A change that a leader accepted, and that has not ended.
#[derive(Clone, Debug)]
pub(crate) struct UnderWay {
    pub(crate) fault: u32,
    pub(crate) leader: usize,
    pub(crate) id: ChangeId,
    /// The voters to which it leads.
    pub(crate) to: Configuration,
}

/// All changes that have not ended.
#[derive(Clone, Debug, Default)]
pub(crate) struct OpenChanges {
    pub(crate) under_way: Vec<UnderWay>,
}

impl OpenChanges {
    /// The configurations to which changes under way lead.
    pub(crate) fn wanted(&self) -> impl Iterator<Item = &Configuration> {
        self.under_way.iter().map(|change| &change.to)
    }

    /// Whether a change is under way.
    pub(crate) fn is_busy(&self) -> bool {
        !self.under_way.is_empty()
    }

    /// Whether one of these nodes has a change that has not ended.
    pub(crate) fn waits_for(&self, nodes: u16) -> bool {
        self.under_way.iter().any(|change| nodes >> change.leader & 1 == 1)
    }

    /// The process of a leader ended, and its changes with it.
    pub(crate) fn crashed(&mut self, leader: usize) {
        self.under_way.retain(|change| change.leader != leader);
    }

    /// A leader has ended a change. None if it is not under way.
    pub(crate) fn end(&mut self, leader: usize, id: ChangeId) -> Option<UnderWay> {
        let place = self.under_way.iter().position(|change| (change.leader, change.id) == (leader, id))?;
        Some(self.under_way.remove(place))
    }
}

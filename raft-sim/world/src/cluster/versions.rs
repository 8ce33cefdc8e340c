//! The version that each node runs: an earlier one, which knows only the feature level 0, or a newer one.

use raft_core::message::Message;
use raft_core::{FeatureLevel, Raft};

use super::Scene;
use crate::schedule::nodes_of;

/// The level that the earlier version knows.
pub(crate) const EARLIER: FeatureLevel = FeatureLevel(0);

/// The versions of the nodes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Versions {
    /// The nodes that run the newer version, as bits.
    pub(crate) newer: u16,
    /// The feature level was raised, perhaps by a leader that lost its entry.
    pub(crate) is_raised: bool,
}

impl Versions {
    pub(crate) fn new(is_old: bool) -> Versions {
        let newer = if is_old { 0 } else { u16::MAX };
        Versions { newer, is_raised: !is_old }
    }

    /// The latest feature level that a node knows.
    pub(crate) fn of(self, node: usize) -> FeatureLevel {
        if self.newer >> node & 1 == 1 { FeatureLevel::LATEST } else { EARLIER }
    }

    pub(crate) fn install(&mut self, node: usize, level: FeatureLevel) {
        if level == EARLIER {
            self.newer &= !(1 << node);
        } else {
            self.newer |= 1 << node;
        }
    }
}

/// The first feature level in which a message is sent.
pub(crate) fn level_of(message: &Message) -> FeatureLevel {
    let is_newer = matches!(message, Message::Quiesce(_) | Message::Wake(_));
    if is_newer { FeatureLevel::QUIESCENCE } else { EARLIER }
}

impl Scene<'_> {
    /// Whether the version of a node can read a message. A sender may not know yet that the level was lowered.
    pub(crate) fn can_read(&self, node: usize, message: &Message) -> bool {
        level_of(message) <= self.cluster.versions.of(node)
    }

    /// Whether all of these nodes may fall quiet.
    pub(crate) fn may_sleep(&self, nodes: u16) -> bool {
        let level = |node: usize| self.cluster.raft(node).map(Raft::feature_level);
        nodes_of(nodes).all(|node| level(node) >= Some(FeatureLevel::QUIESCENCE))
    }
}

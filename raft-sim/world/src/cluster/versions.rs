//! The version that each node runs: an earlier one, which knows only the feature level 0, or a newer one.

use raft_core::FeatureLevel;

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

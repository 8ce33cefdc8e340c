//! Members of different versions in one cluster.
//!
//! 1. A version knows all feature levels up to [`FeatureLevel::LATEST`]. Each member tells its leader what it knows, with its
//!    acknowledgements and heartbeat answers.
//! 2. The level that the cluster uses is in the configuration. So it is in the log, and is committed and rolled back with it. It changes
//!    only when the host asks for it, and a leader raises it only if all members know the new level.
//! 3. Nobody sends a message, and no leader appends a command, of a level above that of a configuration that is still needed.
//! 4. The operator may start an older version at any moment. It refuses a log that needs more than it knows, and stops when a leader sends
//!    it one.
//!
//! A new kind of message or command needs a new level: add a constant to `FeatureLevel`, and check `feature_level()`
//! wherever the message is sent or the command is appended. The level in force is the lowest one among the
//! configurations that may still count. So a new feature is not used before the new level is committed, nor after a
//! lower level is in the leader's log.

use super::leader::Leader;
use super::{Node, Raft};
use crate::error::{MembershipRefused, Refused, RestoreError};
use crate::membership::{Configuration, Target};
use crate::stop::StopReason;
use crate::types::{ChangeId, FeatureLevel, Index, Instant, Member};

impl Raft {
    /// Raises or lowers the feature level of the cluster, if this node leads. The change ends in exactly one
    /// [`Action::ChangeEnded`](crate::Action::ChangeEnded).
    ///
    /// Once all members run a new version, raise the level to [`FeatureLevel::LATEST`]. Until then, the cluster uses no
    /// feature that the old version lacks, and any member can be downgraded to that version. After the level is raised,
    /// a downgrade takes three steps: lower the level, wait until [`needed_feature_level`](Raft::needed_feature_level)
    /// has fallen to it on all members, and then install the old version. No level allows a downgrade to 0.1.
    ///
    /// # Errors
    /// [`MembershipRefused::OldVersion`] names a member that does not support the level, or has not replied recently.
    /// The other errors are those of [`change_membership`](Raft::change_membership).
    pub fn change_feature_level(&mut self, now: Instant, level: FeatureLevel) -> Result<ChangeId, Refused> {
        let (node, leader) = self.expect_leader(now)?;
        leader.check_change(node)?;
        let present = node.configuration();
        let is_old = |member: &Member| level > present.feature_level && !leader.knows(node, *member, level);
        if let Some(old) = present.members().find(is_old) {
            return Err(Refused::Membership(MembershipRefused::OldVersion(old)));
        }
        let target = Target::of(present);
        Ok(leader.begin_change(node, target, level))
    }

    /// The feature level that this node may use now.
    #[must_use]
    pub fn feature_level(&self) -> FeatureLevel {
        self.node.feature_level()
    }

    /// The feature level that a version must support to start from this node's disk. After the cluster's level is
    /// lowered, this value falls only once a snapshot has replaced the entries from before that change.
    #[must_use]
    pub fn needed_feature_level(&self) -> FeatureLevel {
        self.node.needed_feature_level()
    }
}

impl Leader {
    /// Whether a member has told lately that it knows a feature level.
    fn knows(&self, node: &Node, member: Member, level: FeatureLevel) -> bool {
        if member == node.identity.member {
            return level <= node.config.feature_level;
        }
        self.is_heard(node, member) && self.peer(member).is_some_and(|peer| peer.feature_level >= level)
    }
}

impl Node {
    /// See [`Raft::feature_level`].
    pub(super) fn feature_level(&self) -> FeatureLevel {
        self.live_configurations().map(|live| live.feature_level).min().unwrap_or_default()
    }

    /// See [`Raft::needed_feature_level`].
    pub(super) fn needed_feature_level(&self) -> FeatureLevel {
        let (start, last) = (self.log.base().index, self.log.last().index);
        if last == Index(0) && self.hard_state.abstaining {
            return FeatureLevel::default(); // Its log is lost, and it leads nobody before it has another one.
        }
        let (needed, is_known) = self.configurations.highest_level(start, last);
        if is_known { needed } else { needed.max(self.config.feature_level) }
    }

    /// Whether this version can start from its log.
    pub(super) fn check_log(&self) -> Result<(), RestoreError> {
        let (needed, known) = (self.needed_feature_level(), self.config.feature_level);
        if needed <= known { Ok(()) } else { Err(RestoreError::OldVersion { needed, known }) }
    }

    /// Stops the node if the cluster uses a feature level that this version does not know. Returns whether the node goes on.
    pub(super) fn knows_level_of(&mut self, configuration: &Configuration) -> bool {
        let (needed, known) = (configuration.feature_level, self.config.feature_level);
        if needed > known {
            self.stop(StopReason::OldVersion { needed });
        }
        needed <= known
    }
}

//! Changes of the members, and of the leader, through a replica. The core does the work.

use alloc::sync::Arc;

use super::Replica;
use super::state_machine::StateMachine;
use crate::config::{Config, ConfigError};
use crate::error::Refused;
use crate::membership::Target;
use crate::types::{ChangeId, FeatureLevel, Instant, Member, NodeId};

impl<S: StateMachine> Replica<S> {
    /// Changes the members of the cluster; ends in one [`ChangeEnded`](super::ReplicaAction::ChangeEnded). See
    /// [`Raft::change_membership`](crate::Raft::change_membership).
    ///
    /// # Errors
    /// The change is refused, and nothing has changed.
    pub fn change_membership(&mut self, now: Instant, target: Target) -> Result<ChangeId, Refused> {
        self.advance(now);
        self.raft.change_membership(now, target)
    }

    /// Raises or lowers the feature level of the cluster; ends in one [`ChangeEnded`](super::ReplicaAction::ChangeEnded). See
    /// [`Raft::change_feature_level`](crate::Raft::change_feature_level).
    ///
    /// # Errors
    /// The change is refused, and nothing has changed.
    pub fn change_feature_level(&mut self, now: Instant, level: FeatureLevel) -> Result<ChangeId, Refused> {
        self.advance(now);
        self.raft.change_feature_level(now, level)
    }

    /// Cancels a membership change whose new voters are still catching up. See
    /// [`Raft::cancel_change`](crate::Raft::cancel_change).
    ///
    /// # Errors
    /// The change can no longer be cancelled, or this node is not the leader.
    pub fn cancel_change(&mut self, now: Instant, id: ChangeId) -> Result<(), Refused> {
        self.advance(now);
        self.raft.cancel_change(now, id)
    }

    /// Hands the leadership over. See [`Raft::transfer_leadership`](crate::Raft::transfer_leadership).
    ///
    /// # Errors
    /// Nobody can take over, or this node does not lead.
    pub fn transfer_leadership(&mut self, now: Instant, to: Option<NodeId>) -> Result<(), Refused> {
        self.advance(now);
        self.raft.transfer_leadership(now, to)
    }

    /// Gives the leadership up. See [`Raft::step_down`](crate::Raft::step_down).
    ///
    /// # Errors
    /// Nobody can take over, or this node does not lead.
    pub fn step_down(&mut self, now: Instant) -> Result<(), Refused> {
        self.advance(now);
        self.raft.step_down(now)
    }

    /// Reports that a leader is known to be gone. See [`Raft::handle_leader_gone`](crate::Raft::handle_leader_gone).
    pub fn handle_leader_gone(&mut self, now: Instant, leader: Member) {
        self.advance(now);
        self.raft.handle_leader_gone(now, leader);
    }

    /// The host has found that this voter can reach more voters than this node can. The report expires, so the host repeats it.
    #[doc(hidden)]
    pub fn handle_outreached(&mut self, now: Instant, voter: Member) {
        self.advance(now);
        self.raft.handle_outreached(now, voter);
    }

    /// Whether the host calls [`handle_disk_low`](Replica::handle_disk_low) only because of the disks of other voters.
    #[doc(hidden)]
    pub fn handle_voters_low(&mut self, are_low: bool) {
        self.raft.handle_voters_low(are_low);
    }

    /// Wakes a quiescent cluster. See [`Raft::wake`](crate::Raft::wake).
    pub fn wake(&mut self, now: Instant) {
        self.advance(now);
        self.raft.wake(now);
    }

    /// Replaces the core's settings. See [`Raft::reconfigure`](crate::Raft::reconfigure).
    ///
    /// # Errors
    /// The new settings are invalid, and the old settings stay in effect.
    pub fn reconfigure(&mut self, now: Instant, config: Config) -> Result<(), ConfigError> {
        self.advance(now);
        self.raft.reconfigure(now, config.clone())?;
        Arc::make_mut(&mut self.config).raft = config;
        Ok(())
    }
}

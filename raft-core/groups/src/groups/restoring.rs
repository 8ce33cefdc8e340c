//! The ways back after a group has lost its majority: a restore from a backup, and a forced bootstrap of a survivor.
//!
//! Each is one job that writes the first snapshot of a new log, and one batch that records it. Until that batch, the table marks the replica
//! as unfinished, so a crash can't leave a replica that runs with a half-made state:
//!
//! | | the row until then | after a crash |
//! |---|---|---|
//! | restore | says that the replica is being removed | the replica is removed |
//! | forced bootstrap | has a later epoch than its log | the replica stays stopped until the call is repeated |

use alloc::boxed::Box;
use core::time::Duration;

use raft_core::Instant;
use raft_core::replica::StateMachine;
use raft_core::shared::{FirstSnapshot, SharedStart};
use raft_core::snapshot::Source;

use super::Groups;
use super::group::Group;
use super::lifecycle::Phase;
use super::node::Node;
use crate::action::GroupId;
use crate::error::GroupError;
use crate::job::Origin;

/// A restore or a forced bootstrap that waits for its job.
pub(super) enum Restoring {
    Backup(Box<dyn Source + Send>, Duration),
    Survivor { time_of_day: Duration, lost_time: Duration },
}

impl<S: StateMachine> Groups<S> {
    /// Creates a new group from a backup of a group or of a single cluster, with this node as its only voter.
    /// `time_of_day` is the time since 1970. The new group reuses no log index or session id of the old group, and its
    /// replicated time advances by the age of the backup.
    ///
    /// A job reads the backup once. On success, the call ends in [`Event::Started`](crate::Event::Started). If the
    /// backup can't be used, the call ends in [`Event::Stopped`](crate::Event::Stopped), and the replica is removed.
    /// The replica is also removed if the node crashes before the backup has been stored.
    ///
    /// # Errors
    /// The same as for [`found`](Groups::found).
    pub fn restore(
        &mut self,
        now: Instant,
        tag: u64,
        backup: Box<dyn Source + Send>,
        time_of_day: Duration,
    ) -> Result<GroupId, GroupError> {
        let id = self.found(now, tag)?;
        let (group, node) = self.find(now, id)?;
        node.log.remove(group.slot);
        group.restoring = Some(Box::new(Restoring::Backup(backup, time_of_day)));
        Ok(id)
    }

    /// Makes this node's replica the only voter of its group, with all entries of its log, committed or not.
    /// **Acknowledged writes may be lost.** The group keeps its id, and begins a new epoch that reuses no log index or
    /// session id. Old members stop when they learn of the new epoch, but an idle majority of them that was only
    /// partitioned does not learn of it, and can still acknowledge writes. So remove the old members by force, and let
    /// new replicas [enter](Groups::enter).
    ///
    /// `time_of_day` is the time since 1970. The replicated time advances by `lost_time`. The call ends in
    /// [`Event::Started`](crate::Event::Started) or [`Event::Stopped`](crate::Event::Stopped). After a failure or a crash, the replica stays
    /// stopped until the call is repeated.
    ///
    /// # Errors
    /// - [`GroupError::HasMajority`] until all present nodes have told this node about their replicas. The call asks
    ///   them, so repeat it, at least once in 16 election timeouts. The error persists while one of those replicas
    ///   has a leader, or while a majority of the newest configuration that any of them knows is present and able to
    ///   vote. A voter with a damaged log is unable to vote, but an election gets eight election timeouts to succeed
    ///   after each change, also if only one of those replicas reaches a majority. You also get the error during the
    ///   first eight election timeouts after the node's start.
    /// - [`GroupError::NoData`] if the replica has no data to keep.
    /// - Another [`GroupError`] if the replica is unknown, starting or being removed.
    pub fn force_bootstrap(
        &mut self,
        now: Instant,
        group: GroupId,
        time_of_day: Duration,
        lost_time: Duration,
    ) -> Result<(), GroupError> {
        let (group, node) = self.find(now, group)?;
        if let Some(running) = group.wake(node) {
            // A quiet replica then finds out whether its leader is still there.
            running.replica.wake(node.now);
        } else if !matches!(group.phase, Phase::Stopped(_)) {
            return Err(group.refusal());
        }
        if !node.log.has_data(group.slot) {
            return Err(GroupError::NoData(group.seat.group));
        }
        if group.may_have_majority(node) {
            return Err(GroupError::HasMajority(group.seat.group));
        }
        group.restart(node, false);
        node.log.begin_epoch(group.slot, node.dice.draw());
        // Its old disk no longer matters, so a rollback that another group finds does not concern it.
        group.is_from_disk = false;
        group.restoring = Some(Box::new(Restoring::Survivor { time_of_day, lost_time }));
        Ok(())
    }
}

impl<S: StateMachine> Group<S> {
    /// What the replica starts from, and what a new log must be made from first, if anything. None if its log is lost.
    pub(super) fn plan_start(&mut self, node: &Node<S>) -> Option<(SharedStart, Option<Origin>)> {
        let origin = match self.restoring.take().map(|restoring| *restoring) {
            None => None,
            Some(Restoring::Backup(backup, time_of_day)) => Some(Origin::Backup { backup, time_of_day }),
            Some(survivor @ Restoring::Survivor { time_of_day, lost_time }) => {
                // The job is repeated if collection moves the entries meanwhile.
                self.restoring = Some(Box::new(survivor));
                let (disk, log) = node.log.plan_bootstrap(self.slot);
                return Some((disk, Some(Origin::Survivor { log, time_of_day, lost_time })));
            }
        };
        Some((node.log.start(self.slot)?, origin))
    }

    pub(super) fn handle_restored(&mut self, node: &mut Node<S>, snapshot: FirstSnapshot) {
        self.restoring = None;
        node.log.begin_with(self.slot, snapshot);
        self.restart(node, true);
    }
}

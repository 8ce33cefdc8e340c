//! How a replica is made, starts, stops and is removed.
//!
//! ```text
//! found, join, recovery ──> Waiting ──> Starting ──> Running ──> Stopped
//!                              ^── damage, restart ─────┴───────────┘        any ──> Removed ──> Cleaning
//! ```

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use core::mem;

use raft_core::replica::{StateMachine, StopReason};
use raft_core::{Configuration, Epoch, FeatureLevel, Identity, Instant, Limit, Refused};

use super::Groups;
use super::group::{Group, Running};
use super::inbox::Inbox;
use super::node::Node;
use super::writes::Writing;
use crate::action::{Action, Event, GroupId, Seat, Tapped};
use crate::error::GroupError;
use crate::handle::Handle;
use crate::job::{Start, Task};
use crate::peers::Note;

#[repr(u8)] // With the tag first, it is prefetched with the fields of its group.
pub(super) enum Phase<S: StateMachine> {
    /// For its row to be durable, for the jobs of its last start, and for its turn.
    Waiting {
        is_urgent: bool,
    },
    Starting,
    Running(Running<S>),
    /// A job records a stop that needs an operator.
    Stopping,
    Stopped(Box<StopReason>),
    /// It waits for its row to be durable, and for its jobs.
    Removed,
    /// A job removes its files and its store, or has failed to.
    Cleaning,
}

impl<S: StateMachine> Phase<S> {
    pub(super) fn running(&mut self) -> Option<&mut Running<S>> {
        if let Phase::Running(running) = self { Some(running) } else { None }
    }
}

impl<S: StateMachine> Groups<S> {
    /// Sets the feature level for this node's groups, until the node restarts. All nodes must support that level.
    ///
    /// New groups are created at this level. An existing group that this node leads is raised to this level while the
    /// group is awake and all its members respond. That change ends in an [`Event::ChangeEnded`]. A group's level is
    /// never lowered.
    ///
    /// Without this call, existing groups keep their levels. A new group then gets the highest level that is supported
    /// by this node and by every peer that it has heard from since it started.
    pub fn set_feature_level(&mut self, level: FeatureLevel) {
        let known = self.node.options.replica.raft.feature_level;
        self.node.feature_level = Some(level.min(known));
    }

    /// Creates an empty replica of a group that exists on other nodes. [`Event::Started`] reports the replica's
    /// identity. To make the replica a member, call [`enter`](Groups::enter), or call
    /// [`change_membership`](Groups::change_membership) at the leader.
    ///
    /// # Errors
    /// [`GroupError::Exists`], [`GroupError::Removing`], and the errors of [`found`](Groups::found).
    pub fn join(&mut self, now: Instant, group: GroupId, tag: u64) -> Result<(), GroupError> {
        // Otherwise the host would take the end of the last replica for that of the new one.
        let is_removal =
            |action: &Action<S>| matches!(action, Action::Event(id, Event::Removed) if *id == group);
        if self.node.out.iter().any(is_removal) {
            return Err(GroupError::Removing(group));
        }
        let member = self.node.new_member();
        self.create(now, Seat { group, member, tag }, None).map(drop)
    }

    /// Adds a replica. One that joins its group has no initial configuration.
    pub(super) fn create(
        &mut self,
        now: Instant,
        seat: Seat,
        founding: Option<Configuration>,
    ) -> Result<&mut Group<S>, GroupError> {
        let Seat { group: id, member, tag } = seat;
        let node = &mut self.node;
        node.advance(now);
        node.check_disk()?;
        if let Some(group) = self.groups.get(&id) {
            return Err(if group.is_removed() { GroupError::Removing(id) } else { GroupError::Exists(id) });
        }
        if self.groups.len() >= node.options.groups_max {
            return Err(GroupError::TooManyGroups(self.groups.len()));
        }
        if node.is_disk_low() {
            return Err(GroupError::Refused(Refused::Busy(Limit::DiskReserve)));
        }
        let slot = node.log.create(Identity { cluster: id, epoch: Epoch(0), member }, tag, founding);
        let writing = Writing::new(Handle::of(&self.groups, id), node.log.handle(slot));
        let mut group = Group::new(seat, writing, Phase::Waiting { is_urgent: true });
        group.inbox.note_request(node);
        group.await_row(node);
        node.memory.groups = self.groups.len() + 1;
        Ok(self.groups.entry(id).or_insert(Box::new(group)))
    }

    /// Deletes a replica that has left its group, with its log, its snapshots and its store. The call ends in
    /// [`Event::Removed`].
    ///
    /// A replica that was removed from the membership during a partition reports [`Event::Left`] only after it wakes,
    /// so this call wakes it, and asks all nodes. A replica that abstains, or whose group has no other replica left,
    /// never learns of its removal, and needs [`force_remove`](Groups::force_remove).
    ///
    /// # Errors
    /// Returns [`GroupError::StillMember`] if the replica has not learned that it has left. Also fails if the replica
    /// is not running, because it then cannot tell whether it is a member.
    pub fn remove(&mut self, now: Instant, group: GroupId) -> Result<(), GroupError> {
        match self.call(now, group, |replica, _| replica.raft().is_outside()) {
            Ok(true) | Err(GroupError::Removing(_)) => self.force_remove(now, group),
            // A quiet replica may have missed its removal. It finds that out when it wakes.
            Ok(false) => {
                let member = self.call(now, group, |replica, now| {
                    replica.wake(now);
                    replica.raft().identity().member
                })?;
                self.node.peers.send_note_to_all(group, member.incarnation, Note::Leaderless);
                Err(GroupError::StillMember(group))
            }
            Err(error) => Err(error),
        }
    }

    /// Deletes a replica, even if it is still a member. **To its group, this is the same as a lost disk**, so doing it
    /// to a majority of the voters destroys the group.
    ///
    /// # Errors
    /// [`GroupError::Unknown`].
    pub fn force_remove(&mut self, now: Instant, group: GroupId) -> Result<(), GroupError> {
        let (group, node) = self.find(now, group)?;
        if !group.is_removed() || !group.is_pending() {
            group.halt(node, Phase::Removed);
            node.log.remove(group.slot);
            group.await_row(node);
        }
        Ok(())
    }

    /// Starts one replica again from the disk, with a new state machine. Ends in [`Event::Started`] or [`Event::Stopped`].
    /// A replica with a [recorded stop](StopReason::Recorded) stays stopped.
    ///
    /// # Errors
    /// [`GroupError::Unknown`] or [`GroupError::Removing`].
    pub fn restart(&mut self, now: Instant, group: GroupId) -> Result<(), GroupError> {
        let (group, node) = self.find(now, group)?;
        if group.is_removed() {
            return Err(group.refusal());
        }
        group.restart(node, true);
        Ok(())
    }

    /// Reports that an operation of a disk batch has failed. From then on, the node sends and writes nothing. Pending
    /// requests still get their replies.
    pub fn handle_disk_failed(&mut self, now: Instant) {
        let node = &mut self.node;
        node.advance(now);
        node.has_failed = true;
        for group in self.groups.values_mut().filter(|group| !group.is_removed()) {
            group.halt(node, Phase::Stopped(Box::new(StopReason::DiskFailed)));
        }
        node.out.retain(|action| !matches!(action, Action::Disk(_) | Action::Job(_)));
    }

    /// One group has found a rollback. The others were on the same disk, and their witnesses may be down.
    pub(super) fn distrust_disk(&mut self) {
        for group in self.groups.values_mut() {
            if mem::take(&mut group.is_from_disk) && !group.is_removed() && self.node.log.abstain(group.slot)
            {
                let what = "another group has found that the directory was rolled back";
                group.handle_damage(&mut self.node, what.into());
            }
        }
    }
}

impl<S: StateMachine> Group<S> {
    pub(super) fn is_removed(&self) -> bool {
        matches!(self.phase, Phase::Removed | Phase::Cleaning)
    }

    /// Why the replica does not run.
    pub(super) fn refusal(&self) -> GroupError {
        match &self.phase {
            Phase::Waiting { .. } | Phase::Starting | Phase::Running(_) | Phase::Stopping => {
                GroupError::Starting(self.seat.group)
            }
            Phase::Stopped(why) => GroupError::Stopped(self.seat.group, why.clone()),
            Phase::Removed | Phase::Cleaning => GroupError::Removing(self.seat.group),
        }
    }

    /// The turn of a replica that does not run.
    pub(super) fn go_on(&mut self, node: &mut Node<S>) {
        // A snapshot that was under way at its end has kept this turn, which never expires.
        node.writing.end_if(self.seat.group, || !self.is_pending());
        match self.phase {
            _ if self.is_pending() => {}
            Phase::Waiting { is_urgent } if is_urgent || node.waking.take(node.now, self.seat.group) => {
                let Some((disk, origin)) = self.plan_start(node) else {
                    return self.stop(node, StopReason::SoleVoterDamaged);
                };
                if origin.is_none() && node.log.is_unfinished(self.slot) {
                    let interrupted = StopReason::Failed("its restore was interrupted".into());
                    let is_restore = node.log.is_removed(self.slot);
                    return self
                        .stop(node, if is_restore { interrupted } else { StopReason::UnfinishedBootstrap });
                }
                let start = Start {
                    disk,
                    template: Arc::clone(&node.template),
                    files: self.files.clone(),
                    seed: node.dice.draw(),
                    may_resume: self.may_receive(node, false),
                    may_be_marked: self.may_be_marked,
                    origin,
                };
                self.phase = Phase::Starting;
                self.begin_job(node, Task::Start(Box::new(start)));
            }
            Phase::Removed => {
                self.phase = Phase::Cleaning;
                self.begin_job(node, Task::Remove(self.files.clone()));
            }
            Phase::Waiting { .. }
            | Phase::Starting
            | Phase::Running(_)
            | Phase::Stopping
            | Phase::Stopped(_)
            | Phase::Cleaning => node.end_turns(self.seat.group),
        }
    }

    /// Ends the replica, if it runs, as a crash would. Its requests get their replies.
    fn halt(&mut self, node: &mut Node<S>, next: Phase<S>) {
        self.drop_writes(node);
        if let Phase::Running(Running { mut replica, .. }) = mem::replace(&mut self.phase, next) {
            replica.handle_disk_failed(node.now);
            while let Some(action) = replica.poll_action() {
                self.perform(node, action);
            }
            node.tap(|| Tapped::Ended(self.seat.group));
        }
        if self.is_leader {
            node.peers.send_note_to_all(self.seat.group, self.seat.member.incarnation, Note::Leaderless);
        }
        self.entering.forget_requests();
        (self.is_unheard, self.is_steady, self.founding) = (false, false, None);
        self.inbox = Inbox::default();
        self.count(node);
        if !self.is_pending() {
            node.end_turns(self.seat.group);
        }
    }

    pub(super) fn stop(&mut self, node: &mut Node<S>, mut why: StopReason) {
        if let StopReason::Failed(what) = &mut why {
            what.push_str(if node.log.is_removed(self.slot) {
                "; a failed restore leaves no replica, so remove the cause, then repeat the restore"
            } else if node.log.is_unfinished(self.slot) {
                "; remove the cause, then repeat the forced bootstrap"
            } else {
                // Repeating `found` would create a second group, and repeating `join` would be refused.
                "; remove the cause, then restart the replica"
            });
        }
        // A restore that has failed leaves nothing behind.
        let next = if node.log.is_removed(self.slot) {
            Phase::Removed
        } else {
            Phase::Stopped(Box::new(why.clone()))
        };
        self.halt(node, next);
        self.restoring = None;
        self.touch(node);
        node.tell(self.seat.group, Event::Stopped(Box::new(why)));
        // Otherwise a restart would carry the move out, however much later it comes.
        self.cancel_call(node);
    }

    pub(super) fn restart(&mut self, node: &mut Node<S>, is_urgent: bool) {
        self.halt(node, Phase::Waiting { is_urgent });
        node.log.restart(self.slot);
        self.await_row(node);
    }

    /// The log has changed its record of this replica.
    pub(super) fn handle_damage(&mut self, node: &mut Node<S>, what: String) {
        node.tell(self.seat.group, Event::Damaged(what));
        if !self.is_removed() && !matches!(self.phase, Phase::Stopping | Phase::Stopped(_)) {
            self.restart(node, false);
        }
    }

    /// The log lacks something of this replica that was durable, and shows no damage. It may lack more.
    pub(super) fn handle_rollback(&mut self, node: &mut Node<S>, proof: &str) {
        node.is_set_back |= mem::take(&mut self.is_from_disk);
        let what = format!("the directory was rolled back, or has lost its last writes: {proof}");
        self.handle_damage(node, what);
    }

    /// The replica has stopped itself.
    pub(super) fn handle_stop(&mut self, node: &mut Node<S>, reason: StopReason) {
        if let StopReason::SetBack { witness } = reason {
            self.handle_rollback(node, &format!("{witness} has seen a later state of this replica"));
        } else if reason == StopReason::Damaged {
            self.restart(node, false); // The start checks the snapshot.
        } else if let Some(marker) = self.replica().and_then(|replica| replica.stop_marker(&reason)) {
            self.halt(node, Phase::Stopping);
            self.may_be_marked = true;
            self.begin_job(node, Task::RecordStop(Box::new((marker, reason))));
        } else {
            self.stop(node, reason);
        }
    }
}

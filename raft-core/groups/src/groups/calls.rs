//! The calls of a replica, by the id of its group.

use alloc::boxed::Box;
use alloc::vec::Vec;

use raft_core::replica::{Applier, Replica, SessionId, SessionRequest, StateMachine, Ticket};
use raft_core::{ChangeId, Instant, Limit, NodeId, Refused, Target};

use super::Groups;
use super::group::Group;
use super::node::Node;
use crate::action::GroupId;
use crate::error::GroupError;
use crate::job::Inspection;
use crate::memory::Use;

/// Each of the following calls fails with a [`GroupError`] if the replica is not running. Each ticket that they return
/// ends in one [`Reply`](crate::Action::Reply).
impl<S: StateMachine> Groups<S> {
    /// See [`Replica::propose`]. If the node's memory is full, or the group has used up its share of the log, the reply is [`Limit::UncommittedBytes`].
    pub fn propose(
        &mut self,
        now: Instant,
        group: GroupId,
        request: Option<SessionRequest>,
        command: &S::Command,
    ) -> Result<Ticket, GroupError> {
        let (group, node) = self.find(now, group)?;
        group.wake_for_visit(node);
        // A follower only forwards the command.
        let may_append = !group.is_leader || group.may_append(node);
        let Some(running) = group.phase.running() else { return Err(group.refusal()) };
        let has_room = |bytes| may_append && node.memory.take(Use::Command, &mut group.held, bytes);
        Ok(running.replica.propose_if(node.now, request, command, has_room))
    }

    /// See [`Replica::abandon`]. It has no effect on a replica that does not run, because all of its tickets have ended.
    pub fn abandon(&mut self, now: Instant, group: GroupId, ticket: Ticket) {
        let _ = self.call(now, group, |replica, _| replica.abandon(ticket));
    }

    /// See [`Replica::query`].
    pub fn query(&mut self, now: Instant, group: GroupId, query: S::Query) -> Result<Ticket, GroupError> {
        self.call(now, group, |replica, now| replica.query(now, query))
    }

    /// See [`Replica::open_session`].
    pub fn open_session(&mut self, now: Instant, group: GroupId) -> Result<Ticket, GroupError> {
        self.call(now, group, Replica::open_session)
    }

    /// See [`Replica::close_session`].
    pub fn close_session(
        &mut self,
        now: Instant,
        group: GroupId,
        session: SessionId,
    ) -> Result<Ticket, GroupError> {
        self.call(now, group, |replica, now| replica.close_session(now, session))
    }

    /// See [`Replica::change_membership`].
    pub fn change_membership(
        &mut self,
        now: Instant,
        group: GroupId,
        target: Target,
    ) -> Result<ChangeId, GroupError> {
        self.call(now, group, |replica, now| replica.change_membership(now, target))?
            .map_err(GroupError::Refused)
    }

    /// See [`Replica::cancel_change`].
    pub fn cancel_change(
        &mut self,
        now: Instant,
        group: GroupId,
        change: ChangeId,
    ) -> Result<(), GroupError> {
        self.call(now, group, |replica, now| replica.cancel_change(now, change))?.map_err(GroupError::Refused)
    }

    /// See [`Replica::transfer_leadership`]. [Balancing](crate::Options::balances_leaders) may undo it.
    pub fn transfer_leadership(
        &mut self,
        now: Instant,
        group: GroupId,
        to: Option<NodeId>,
    ) -> Result<(), GroupError> {
        self.call(now, group, |replica, now| replica.transfer_leadership(now, to))?
            .map_err(GroupError::Refused)
    }

    /// See [`Replica::take_snapshot`].
    pub fn take_snapshot(&mut self, now: Instant, group: GroupId) -> Result<(), GroupError> {
        self.call(now, group, |replica, _| replica.take_snapshot())
    }

    /// Runs the closure `inspect` in a job, between two batches of commands. Use it for a stale read, a backup, or to
    /// sync a store. The call does not wake an idle group. If the replica stops before the job runs, the closure is
    /// dropped without being called.
    pub fn inspect(
        &mut self,
        now: Instant,
        group: GroupId,
        inspect: impl FnOnce(&mut Applier<S>) + Send + 'static,
    ) -> Result<(), GroupError> {
        self.inspections(now, group).map(|inspections| inspections.push(Box::new(inspect)))
    }

    /// Whether [`inspect`](Groups::inspect) would take a call now.
    #[doc(hidden)]
    pub fn check_inspection(&mut self, now: Instant, group: GroupId) -> Result<(), GroupError> {
        self.inspections(now, group).map(drop)
    }

    fn inspections(&mut self, now: Instant, group: GroupId) -> Result<&mut Vec<Inspection<S>>, GroupError> {
        let (group, node) = self.find(now, group)?;
        let id = group.seat.group;
        if group.wake(node).is_none() {
            return Err(group.refusal());
        }
        let running = group.phase.running().expect("it has just been woken");
        if running.replica.is_damaged()
            || running.replica.applied() < running.replica.raft().snapshot_last().index
        {
            return Err(GroupError::Starting(id));
        }
        if running.inspections.len() >= node.options.replica.tickets_max {
            return Err(GroupError::Refused(Refused::Busy(Limit::Tickets)));
        }
        Ok(&mut running.inspections)
    }

    pub(super) fn call<T>(
        &mut self,
        now: Instant,
        group: GroupId,
        call: impl FnOnce(&mut Replica<S>, Instant) -> T,
    ) -> Result<T, GroupError> {
        let (group, node) = self.find(now, group)?;
        match group.wake(node) {
            Some(running) => Ok(call(&mut running.replica, node.now)),
            None => Err(group.refusal()),
        }
    }

    pub(super) fn find(
        &mut self,
        now: Instant,
        group: GroupId,
    ) -> Result<(&mut Group<S>, &mut Node<S>), GroupError> {
        self.node.advance(now);
        self.node.check_disk()?;
        let group = self.groups.get_mut(&group).ok_or(GroupError::Unknown(group))?;
        group.inbox.note_request(&self.node);
        Ok((group, &mut self.node))
    }
}

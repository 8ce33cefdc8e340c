//! One replica as the [service](crate::Services) of its group sees it.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

use raft_core::replica::erased::{AnyCommand, AnyQuery};
use raft_core::replica::{SessionId, SessionRequest, StateMachine, Ticket};
use raft_core::{Boot, ChangeId, Config, Instant, Member, Refused, Span, Target};
use raft_node::{Call, MemberError, PagePlan, Server, View};

use super::Groups;
use super::group::Group;
use super::lifecycle::Phase;
use crate::action::GroupId;
use crate::error::GroupError;
use crate::job::Task;

/// One group of a node, at one moment.
pub(crate) struct Door<'a, S: StateMachine> {
    pub(crate) groups: &'a mut Groups<S>,
    pub(crate) now: Instant,
    pub(crate) group: GroupId,
}

impl<S: StateMachine> Groups<S> {
    /// Whether this node's replica was a member of its group, and is none any more. Its requests would only wait until their time is over.
    #[doc(hidden)]
    #[must_use]
    pub fn has_left(&self, group: GroupId) -> bool {
        self.replica(group).is_ok_and(|replica| replica.raft().is_outside() && replica.raft().was_member())
    }

    pub(crate) fn raft_config(&self) -> &Config {
        &self.node.options.replica.raft
    }
}

impl<S: StateMachine> Door<'_, S> {
    /// Asks for a signal after the replica's next turn.
    pub(crate) fn follow(&mut self) {
        if let Some(group) = self.groups.groups.get_mut(&self.group) {
            group.is_followed = true;
        }
    }

    /// Swaps what the replica keeps for bounded reads between two of its services.
    pub(crate) fn swap_fresh_at(&mut self, fresh_at: Option<(Boot, Instant)>) -> Option<(Boot, Instant)> {
        let running = self.groups.groups.get_mut(&self.group)?.phase.running()?;
        core::mem::replace(&mut running.fresh_at, fresh_at.map(Box::new)).map(|kept| *kept)
    }

    /// A quiet replica finds out whether it still has a leader, and one that waits for its start goes first.
    pub(crate) fn wake(&mut self) {
        let _ = self.groups.call(self.now, self.group, |replica, now| replica.wake(now));
    }

    /// Begins a job that reads a page. Returns false if the log does not have its first entry.
    pub(crate) fn load_page(&mut self, call: Call, plan: Box<PagePlan>) -> bool {
        let (node, Some(group)) = (&mut self.groups.node, self.groups.groups.get_mut(&self.group)) else {
            return false;
        };
        let first = group.replica().and_then(|replica| replica.raft().id_at(plan.from));
        let reading =
            first.and_then(|first| node.log.plan_load(group.slot, first, plan.through, PagePlan::BYTES));
        reading.map(|reading| group.begin_job(node, Task::Page(call, plan, reading))).is_some()
    }

    fn request(
        &mut self,
        call: impl FnOnce(&mut Groups<S>, Instant, GroupId) -> Result<Ticket, GroupError>,
    ) -> Result<Ticket, Refused> {
        // A steady leader is a voter. That spares the frequent request a look at the configurations, which are not in the processor's cache.
        let is_steady_leader =
            |group: &Group<S>| group.is_steady && group.replica().is_some_and(|it| it.raft().is_leader());
        if !self.groups.groups.get(&self.group).is_some_and(|group| is_steady_leader(group))
            && self.groups.has_left(self.group)
        {
            return Err(Refused::Stopped);
        }
        call(self.groups, self.now, self.group).map_err(refusal)
    }
}

impl<S: StateMachine + 'static> Server for Door<'_, S> {
    fn now(&self) -> Instant {
        self.now
    }

    fn view(&self) -> Result<View<'_>, Refused> {
        let group = self.groups.groups.get(&self.group).ok_or(Refused::Stopped)?;
        let Phase::Running(running) = &group.phase else { return Err(refusal(group.refusal())) };
        let raft = running.replica.raft();
        Ok(View::of(&running.replica, &running.skipped, raft.is_outside() && raft.was_member()))
    }

    fn open_session(&mut self) -> Result<Ticket, Refused> {
        self.request(Groups::open_session)
    }

    fn close_session(&mut self, session: SessionId) -> Result<Ticket, Refused> {
        self.request(|groups, now, group| groups.close_session(now, group, session))
    }

    fn propose(&mut self, request: SessionRequest, command: &AnyCommand) -> Result<Ticket, Refused> {
        self.request(|groups, now, group| groups.propose(now, group, Some(request), command.content()))
    }

    fn abandon(&mut self, ticket: Ticket) {
        self.groups.abandon(self.now, self.group, ticket);
    }

    fn query(&mut self, query: AnyQuery) -> Result<Ticket, Refused> {
        self.request(|groups, now, group| groups.query(now, group, query.open()))
    }

    fn change_membership(&mut self, target: &Target) -> Result<ChangeId, Refused> {
        self.groups.change_membership(self.now, self.group, target.clone()).map_err(refusal)
    }

    fn cancel_change(&mut self, change: ChangeId) -> Result<(), Refused> {
        self.groups.cancel_change(self.now, self.group, change).map_err(refusal)
    }

    /// An address comes from the record of a root member, whose incarnation is not that of any replica of the group.
    fn prepare_change(&mut self, target: &mut Target) -> Result<Span, String> {
        if target.addresses.is_empty() {
            Ok(Span(0))
        } else {
            Err("a multi-Raft group takes no MemberRecord; give it the Member from GroupNode::join".into())
        }
    }

    fn serves_after_removal(&self) -> bool {
        false
    }

    fn send_note(&mut self, to: Member, note: Vec<u8>) -> Result<(), MemberError> {
        let peers = &mut self.groups.node.peers;
        if let Some(group) = self.groups.groups.get(&self.group) {
            peers.send_service_note(self.group, group.seat.member.incarnation, to, &note);
        }
        Ok(())
    }
}

/// A replica that starts is like one without a leader: a later try may succeed.
#[allow(clippy::wildcard_enum_match_arm, reason = "after all others, no try can succeed")]
fn refusal(error: GroupError) -> Refused {
    match error {
        GroupError::Refused(refused) => refused,
        GroupError::Starting(_) => Refused::NotLeader(None),
        _ => Refused::Stopped,
    }
}

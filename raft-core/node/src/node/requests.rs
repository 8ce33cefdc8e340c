//! Requests on their way to the replica: single tries, sequences, and the calls that the service carries out.

use alloc::boxed::Box;

use raft_core::replica::erased::AnyCommand;
use raft_core::replica::{SessionRequest, Ticket};
use raft_core::{ChangeId, FeatureLevel, Instant, NodeId, Refused, Span, Target};

use super::Node;
use crate::feed::{FeedJob, PagePlan};
use crate::sequence::Sequence;
use crate::service::{Ask, Call, ClientId};

impl Node {
    /// One try of a command.
    ///
    /// # Errors
    /// The disk has no room for it.
    pub fn propose(
        &mut self,
        now: Instant,
        request: Option<SessionRequest>,
        command: &AnyCommand,
    ) -> Result<Ticket, Refused> {
        self.serve(now, |_, door| door.try_once(request, command))
    }

    /// One try of the next command of a sequence. It is never forwarded, since forwards may overtake each other; and never held, since
    /// the next one must know whether it is in the log.
    ///
    /// # Errors
    /// As [`propose`](Node::propose); or this node does not lead, or the sequence has ended.
    pub fn propose_next(
        &mut self,
        now: Instant,
        sequence: &mut Sequence,
        request: Option<SessionRequest>,
        command: &AnyCommand,
    ) -> Result<Ticket, Refused> {
        let raft = self.replica.raft();
        let last = raft.status().last;
        let goes_on = raft.is_leader() && sequence.goes_on_in(raft.term());
        let checked =
            if goes_on { self.serve(now, |_, door| door.check_room()) } else { Err(Refused::LeaderChanged) };
        let ticket = checked.map(|()| self.replica.propose_at_once(now, request, command));
        if self.replica.raft().status().last == last {
            *sequence = Sequence::Ended;
        }
        ticket
    }

    /// Begins a call that may take `limit`. It leads to one [`Action::Served`](crate::Action::Served).
    pub fn call(&mut self, now: Instant, ask: Ask, limit: Span) -> Call {
        let may_change_members = matches!(ask, Ask::Amend(_));
        let call = self.serve(now, |service, door| service.begin(now, ask, limit, door));
        if may_change_members {
            self.tick_reach(now);
        }
        call
    }

    /// See [`Service::abandon`](crate::Service::abandon).
    pub fn abandon_call(&mut self, now: Instant, call: Call) {
        self.serve(now, |service, door| service.abandon(call, door));
    }

    /// The job for a [`Served::Load`](crate::Served::Load). Make it before the next event, which may compact the log.
    #[must_use]
    pub fn load_page(&self, plan: Box<PagePlan>) -> FeedJob {
        FeedJob { load: self.replica.read_back(plan.from, plan.through, PagePlan::BYTES), plan }
    }

    /// Closes the session of a client that is used no more. None of its calls is awaited.
    pub fn close_client(&mut self, now: Instant, client: ClientId) {
        self.serve(now, |service, door| service.close(client, door));
    }

    /// Changes the members, if this node leads. Ends in [`Served::Changed`](crate::Served::Changed).
    pub fn change_membership(&mut self, now: Instant, target: Target) -> Call {
        let call = self.serve(now, |service, door| service.change_membership(target, door));
        self.tick_reach(now);
        call
    }

    /// Changes the feature level, if this node leads. Ends in [`Served::Changed`](crate::Served::Changed).
    pub fn change_feature_level(&mut self, now: Instant, level: FeatureLevel) -> Call {
        self.serve(now, |service, door| service.make_way(None, door));
        self.service.follow_change(now, self.replica.change_feature_level(now, level))
    }

    /// Gives up the change that brings this voter in.
    ///
    /// # Errors
    /// There is no such change, or it is too late.
    pub fn cancel_change(&mut self, now: Instant, newcomer: NodeId) -> Result<(), Refused> {
        self.replica.cancel_change(now, self.service.change_for(newcomer).unwrap_or(ChangeId(0)))
    }

    /// A voter has answered, so the changes that wait for the voters are tried again.
    pub(super) fn repeat_changes(&mut self, now: Instant) {
        self.serve(now, |service, door| service.repeat_changes(true, door));
    }
}

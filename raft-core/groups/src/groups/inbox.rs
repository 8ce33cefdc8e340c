//! How a replica gets its messages and its ticks.
//!
//! The timers of a group without a leader wait longer, unless it has a request. Otherwise an overload would never end: it costs leaders, and
//! the campaigns of thousands of groups are a load of their own, under which no vote arrives in time. Congested links leave fewer turns.

use alloc::boxed::Box;
use alloc::vec::Vec;

use raft_core::message::{Envelope, Message};
use raft_core::replica::{Replica, StateMachine};
use raft_core::{Instant, Member, Span};

use super::campaigns::is_from_older_log;
use super::group::Group;
use super::node::Node;
use crate::action::{Event, Tapped};

/// A request that was refused counts for so many election timeouts.
const WANTED_TIMEOUTS: u64 = 4;

#[derive(Default)]
pub(super) struct Inbox {
    /// The messages that wait for the start of the replica.
    pub(super) envelopes: Vec<Envelope>,
    pub(super) is_tick_due: bool,
    wanted_until: Instant,
}

impl Inbox {
    pub(super) fn note_request<S: StateMachine>(&mut self, node: &Node<S>) {
        self.wanted_until = node.now.plus(Span(WANTED_TIMEOUTS * node.timeout().0));
    }

    /// Lets the replica campaign without a turn for an election timeout after `from`, because another turn covers that campaign.
    pub(super) fn allow_campaign(&mut self, from: Instant, timeout: Span) {
        self.wanted_until = self.wanted_until.max(from.plus(timeout));
    }

    /// Without a majority, a group would only keep the turn from others.
    fn may_tick<S: StateMachine>(&self, node: &mut Node<S>, replica: &Replica<S>) -> bool {
        let (raft, id) = (replica.raft(), replica.raft().identity().cluster);
        let is_there = |member: Member| member.id == node.id || node.peers.present.contains(&member.id);
        raft.is_leader()
            || (raft.leader().is_some() && !node.peers.is_congested)
            || replica.next_tick().is_none_or(|at| node.now < at)
            || node.now < self.wanted_until
            || !replica.pending().is_empty()
            || !raft.configuration().is_quorum(is_there)
            || node.electing.is_held_by(id)
            || node.electing.take(node.now, id)
    }
}

impl<S: StateMachine> Group<S> {
    /// Gives the replica a message. A visit or a turn must follow.
    #[inline]
    pub(super) fn take_message(&mut self, node: &mut Node<S>, envelope: &mut Envelope) {
        self.catch_up_on_writes(node);
        let (inbox, Some(running)) = (&mut self.inbox, self.phase.running()) else { return };
        let replica = &mut running.replica;
        if !self.is_steady {
            self.moves.pass_presence(node, replica);
            node.pass_disk_state(replica, &mut self.refuses_commands);
            if self.reads.review(node.now, node.timeout(), replica.raft(), replica.applied()) {
                return;
            }
        }
        let is_vote = matches!(envelope.message, Message::PreVoteAnswer(_) | Message::VoteAnswer(_));
        // A campaign whose time is over must not win with late votes.
        let is_late_vote = is_vote
            && inbox.is_tick_due
            && replica.raft().leader().is_none()
            && !inbox.may_tick(node, replica);
        if !node.peers.present.contains(&envelope.from.id) || is_late_vote {
            return;
        }
        if !self.is_steady {
            self.moves.note_heard(envelope.from);
            self.entering.note_heard(node, envelope);
        }
        node.tap(|| Tapped::Delivered(envelope.clone()));
        let refuses_candidate = is_from_older_log(envelope, replica);
        if let Err(violation) = replica.step(node.now, envelope) {
            node.tell(self.seat.group, Event::Violation(Box::new(violation)));
        }
        if refuses_candidate {
            // The candidate has had a turn or a request, and passes it on to a member that can win.
            inbox.allow_campaign(node.now, node.timeout());
            if self.moves.is_searching() {
                replica.campaign_early(node.options.replica.raft.heartbeat_interval);
            }
        }
        replica.stay_awake_for_requests();
    }

    /// The messages of a round go before its ticks, because they may make those needless.
    pub(super) fn take_tick(&mut self, node: &mut Node<S>) {
        let (inbox, Some(running)) = (&mut self.inbox, self.phase.running()) else { return };
        let replica = &mut running.replica;
        self.reads.review(node.now, node.timeout(), replica.raft(), replica.applied());
        if inbox.is_tick_due && inbox.may_tick(node, replica) {
            inbox.is_tick_due = false;
            replica.tick(node.now);
            self.entering.drop_silent_newcomer(node, replica);
            self.ask_to_enter(node);
        }
    }
}

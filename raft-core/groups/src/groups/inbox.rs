//! The events that wait for the turn of a replica.
//!
//! The timers of a group without a leader wait longer, unless it has a request. Otherwise an overload would never end: it costs leaders, and
//! the campaigns of thousands of groups are a load of their own, under which no vote arrives in time. Congested links leave fewer turns.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::mem;

use raft_core::message::{Envelope, Message};
use raft_core::replica::{Replica, StateMachine};
use raft_core::{Instant, Member, Span};

use super::campaigns::is_from_older_log;
use super::group::Group;
use super::node::Node;
use crate::action::{Event, Tapped};
use crate::memory::Use;

/// A request that was refused counts for so many election timeouts.
const WANTED_TIMEOUTS: u64 = 4;

#[derive(Default)]
pub(super) struct Inbox {
    pub(super) envelopes: Vec<Envelope>,
    /// The memory that is counted for them.
    pub(super) bytes: u64,
    pub(super) is_batch_done: bool,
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
    /// Messages go before the tick: they may make it needless.
    pub(super) fn take_events(&mut self, node: &mut Node<S>) {
        let (inbox, Some(running)) = (&mut self.inbox, self.phase.running()) else { return };
        let replica = &mut running.replica;
        if self.reads.review(node.now, node.timeout(), replica.raft(), replica.applied()) {
            inbox.envelopes.clear();
        }
        // A campaign whose time is over must not win with late votes.
        let is_overdue =
            inbox.is_tick_due && replica.raft().leader().is_none() && !inbox.may_tick(node, replica);
        let mut envelopes = mem::take(&mut inbox.envelopes);
        for envelope in envelopes.drain(..) {
            let is_vote = matches!(envelope.message, Message::PreVoteAnswer(_) | Message::VoteAnswer(_));
            if !node.peers.present.contains(&envelope.from.id) || (is_vote && is_overdue) {
                continue;
            }
            self.moves.note_heard(envelope.from);
            self.entering.note_heard(node, &envelope);
            node.tap(|| Tapped::Delivered(envelope.clone()));
            let refuses_candidate = is_from_older_log(&envelope, replica);
            if let Err(violation) = replica.handle_message(node.now, envelope) {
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
        (inbox.envelopes, inbox.bytes) = (envelopes, 0);
        if mem::take(&mut inbox.is_batch_done) {
            replica.handle_batch_done(node.now);
            // The room for replication is only lent: a stuck state machine would keep these entries for ever. It gets them by loads.
            if node.memory.room(Use::Forward, self.held) == 0 {
                replica.shrink_to_fit();
            }
        }
        if inbox.is_tick_due && inbox.may_tick(node, replica) {
            inbox.is_tick_due = false;
            replica.tick(node.now);
            self.entering.drop_silent_newcomer(node, replica);
            self.ask_to_enter(node);
        }
    }
}

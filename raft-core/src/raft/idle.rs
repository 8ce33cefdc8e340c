//! Makes idle nodes cheap, since a host may have thousands of them: they free their memory, their ticks do nothing, and answers
//! to their heartbeats do little.

use super::leader::Leader;
use super::role::Role;
use super::{Node, Raft, Sender};
use crate::message::{Envelope, Message};
use crate::types::Instant;
use crate::write::Identity;

impl Raft {
    /// Right after a tick: notes which of the next events need no work.
    pub(super) fn note_idleness(&mut self) {
        let (until, node) = (self.idle_until(), &mut self.node);
        node.idle_until = until.unwrap_or_default();
        node.leads_idly = until.is_some()
            && !node.is_quiet
            && node.set_back.is_none()
            && matches!(&self.role, Role::Leader(leader) if leader.has_no_step(node));
    }

    /// An idle leader takes a message, if it only says that a follower is still there. That causes no output, so nothing is polled for it.
    /// Returns false for any other message, and changes nothing then.
    #[inline(never)]
    pub(super) fn take_idle_answer(&mut self, now: Instant, envelope: &Envelope) -> bool {
        let (Role::Leader(leader), Message::HeartbeatAnswer(m)) = (&mut self.role, &envelope.message) else {
            return false;
        };
        let (node, from) = (&mut self.node, Sender { member: envelope.from, boot: envelope.from_boot });
        let to = Identity { cluster: envelope.cluster, epoch: envelope.epoch, member: envelope.to };
        let is_expected = (to, envelope.to_boot, m.term) == (node.identity, node.boot, node.hard_state.term)
            && node.stopped.is_none()
            && node.time_at(now) < leader.heartbeat_due
            && node.promises.has_heard_all(envelope)
            && leader.peer(from.member).is_some_and(|peer| peer.boot == from.boot);
        if is_expected {
            node.take_reading(now);
            node.idle_until = Instant(0); // The next tick notes when a majority was heard.
            leader.handle_heartbeat_answer(node, from, m);
        }
        is_expected
    }

    /// Right after a tick: when the next one has an effect, if that is simple to say. It is if only the timers of the role run, and
    /// no output that is still to be polled can start another one.
    fn idle_until(&self) -> Option<Instant> {
        let node = &self.node;
        let waits = node.proposals.len() > 0
            || node.reads.len() > 0
            || node.recall.is_some()
            || node.repair.under_way().is_some();
        match &self.role {
            _ if waits => None,
            Role::Follower(follower) if node.config.priority == 0 => Some(follower.election_deadline),
            Role::Leader(leader) if leader.only_beats(node) => {
                Some(leader.heartbeat_due.min(leader.quorum_heard.plus(node.config.election_timeout)))
            }
            Role::Follower(_) | Role::PreCandidate(_) | Role::Candidate(_) | Role::Leader(_) => None,
        }
    }
}

impl Leader {
    /// Whether this leader has nothing to do but to send heartbeats. A sole voter has: with each tick it hears its majority.
    fn only_beats(&self, node: &Node) -> bool {
        let last = node.log.last().index;
        node.commit == last
            && node.durability.oldest_submitted().is_none()
            && !node.durability.is_dirty(&node.log)
            && !node.applying.is_damaged()
            && self.peers.iter().all(|(_, peer)| peer.matched == last && peer.is_at_rest())
            && self.reads.len() == 0
            && self.change.is_none()
            && self.handover.is_none()
            && self.requesters.is_empty()
            && !node.is_sole_voter()
            && node.is_needed_voter()
    }
}

impl Node {
    /// Called once for each round of heartbeats, at the leader and at a follower. If the log did not grow since the last round,
    /// the node is idle, and its queues free their spare capacity. A busy node keeps that capacity: without it, each entry would
    /// cost an allocation. Returns whether the node is idle.
    pub(super) fn note_round(&mut self) -> bool {
        let last = self.log.last().index;
        let is_idle = self.last_at_round == last;
        if is_idle {
            self.shrink_to_fit();
        }
        self.last_at_round = last;
        is_idle
    }

    pub(super) fn shrink_to_fit(&mut self) {
        self.log.shrink_to_fit();
        self.durability.shrink_to_fit();
        self.proposals.shrink_to_fit();
        self.reads.shrink_to_fit();
        self.loads.shrink_to_fit();
        self.configurations.shrink_to_fit();
        self.applying.shrink_to_fit();
        self.notices.shrink_to_fit();
    }
}

//! Which replicas need not wait for an election timeout after their start.
//!
//! A node starts only a few replicas at a time. If each waited from its own start, every such wave would cost a timeout. But a
//! replica has heard no leader since the start of its *node*, so the promises of its previous process end that much earlier. One
//! member of each group then campaigns at once:
//!
//! | which member | why |
//! |---|---|
//! | the last leader | it knows that the group has lost its leader |
//! | one whose last leader is absent | that leader cannot campaign |
//! | one that must refuse a candidate with an older log | that candidate may be unable to win |
//!
//! All these campaigns begin with a pre-vote, so they do not disturb a group that has a leader.

use raft_core::Span;
use raft_core::message::{Envelope, Message, MessageClass};
use raft_core::replica::{Replica, StateMachine};

use super::group::Group;
use super::lifecycle::Phase;
use super::node::Node;

impl<S: StateMachine> Group<S> {
    /// Call it before the replica gets any event.
    pub(super) fn plan_first_campaign(&mut self, node: &Node<S>, replica: &mut Replica<S>) {
        if !core::mem::take(&mut self.is_unheard) {
            return;
        }
        let (uptime, status) = (node.now.since(node.started), replica.raft().status());
        replica.pass_silence(uptime);
        let Some(last_leader) = status.vote.filter(|_| status.last.term == status.term) else { return };
        let spread = if last_leader == self.seat.member {
            Span(0)
        } else if uptime >= node.timeout() && !node.peers.present.contains(&last_leader.id) {
            node.options.replica.raft.heartbeat_interval
        } else {
            return;
        };
        replica.campaign_early(spread);
        // The turn to start lasts until the group has a leader, so it bounds these campaigns too.
        self.inbox.allow_campaign(node.now.max(node.started.plus(node.timeout())), node.timeout());
    }

    /// Takes a message for a replica that does not run. The sender of a rollback check cannot campaign before it has an answer, so its
    /// question is kept for the start. All other messages are lost.
    pub(super) fn handle_before_start(&mut self, envelope: &Envelope) {
        if envelope.message.class() == MessageClass::Replication {
            self.is_unheard = false;
        } else if matches!(envelope.message, Message::Recall(_))
            && matches!(self.phase, Phase::Waiting { .. } | Phase::Starting)
        {
            self.inbox.envelopes.retain(|earlier| earlier.from.id != envelope.from.id);
            self.inbox.envelopes.push(envelope.clone());
        }
    }
}

/// Whether this is a pre-vote that the replica must refuse because its own log is newer.
pub(super) fn is_from_older_log<S: StateMachine>(envelope: &Envelope, replica: &Replica<S>) -> bool {
    matches!(&envelope.message, Message::PreVote(it) if it.last < replica.raft().status().last)
}

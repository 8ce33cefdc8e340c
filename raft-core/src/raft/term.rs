//! Checks the term of a message (Raft §5.1), before its handler takes the message.

use super::{Raft, Sender};
use crate::message::{Message, StaleTerm};
use crate::types::Round;

/// What to do with a message because of its term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use]
pub(super) enum TermCheck {
    /// Pass it to its handler.
    Handle,
    /// It is of an earlier term, or requests a vote while a leader is active: drop it.
    Drop,
}

impl Raft {
    /// Compares a message's term with this node's (Raft §5.1). The node adopts a higher term. The sender of a request with a
    /// lower term receives the current one.
    pub(super) fn apply_term(&mut self, from: &Sender, message: &Message) -> TermCheck {
        let term = message.term();
        if let Message::PreVote(_) | Message::Recall(_) | Message::RecallAnswer(_) = message {
            return TermCheck::Handle; // It changes nothing here; its handler compares the terms.
        }
        if let Message::RequestVote(m) = message
            && term >= self.node.hard_state.term
            && !m.transfer
            && self.is_sticky()
        {
            return TermCheck::Drop;
        }
        if term > self.node.hard_state.term {
            self.adopt_term(term);
        }
        if term == self.node.hard_state.term {
            return TermCheck::Handle;
        }
        match outdated(message) {
            Outdated::Counts => return TermCheck::Handle,
            Outdated::Void => {}
            // Without an answer, a deposed leader or an old candidate would go on for ever.
            Outdated::Told(round) => {
                let answer = Message::StaleTerm(StaleTerm { term: self.node.hard_state.term, round });
                self.node.hold(self.node.durability.term_write(), from, answer);
            }
        }
        TermCheck::Drop
    }
}

/// What to do with a message of an earlier term.
enum Outdated {
    /// Handle it like any other.
    Counts,
    /// Drop it.
    Void,
    /// Drop it, and send the current term to its sender, in answer to this round.
    Told(Round),
}

fn outdated(message: &Message) -> Outdated {
    match message {
        Message::Append(m) => Outdated::Told(m.round),
        Message::SnapshotChunk(m) => Outdated::Told(m.round),
        Message::Heartbeat(m) | Message::Quiesce(m) => Outdated::Told(m.round),
        Message::RequestVote(_) => Outdated::Told(Round(0)),
        // Nodes of lower terms may also grant a pre-vote.
        Message::PreVote(_)
        | Message::PreVoteAnswer(_)
        | Message::NotMember(_)
        | Message::Recall(_)
        | Message::RecallAnswer(_) => Outdated::Counts,
        Message::VoteAnswer(_)
        | Message::AppendAcknowledgement(_)
        | Message::AppendRejection(_)
        | Message::HeartbeatAnswer(_)
        | Message::StaleTerm(_)
        | Message::ReadIndex(_)
        | Message::ReadIndexAnswer(_)
        | Message::Abstention(_)
        | Message::AbstentionAnswer(_)
        | Message::Forward(_)
        | Message::ForwardAnswer(_)
        | Message::SnapshotChunkAnswer(_)
        | Message::TimeoutNow(_)
        | Message::FitnessReport(_)
        | Message::StateDigest(_)
        | Message::DigestRequest(_)
        | Message::SnapshotRequest(_)
        | Message::Wake(_) => Outdated::Void,
    }
}

//! What a member that has lost data must assume about its promises. A mistake here does harm only after a further fault, so these
//! checks look at the assumption itself.

use raft_core::message::{Envelope, Message};
use raft_core::{Boot, Index, Raft, Round, Term};

use super::{Record, Rules, Verdict, broken};
use crate::walk::host::place_of;

/// What a leader has sent to one member.
#[derive(Clone, Copy, Default)]
pub(super) struct Replicated {
    /// The leader's term, and the highest index that it has sent in that term.
    sent: (Term, Index),
    /// The member's latest question for its repair target, and `sent` at the arrival of that question.
    asked: Option<((Boot, Round), (Term, Index))>,
}

impl Rules {
    /// The member may have acknowledged any entry that it was sent, and that acknowledgement may still count. So its repair target
    /// must cover all of them.
    pub(super) fn check_repair_target(&mut self, node: usize, envelope: &Envelope) -> Verdict {
        let peer = &mut self.records[node].process.replicated[place_of(envelope.to)];
        if let Message::Append(append) = &envelope.message
            && let Some(entry) = append.entries.last()
        {
            peer.sent = peer.sent.max((append.term, entry.index));
        }
        if let Message::AbstentionAnswer(answer) = &envelope.message
            && let Some((question, (term, sent))) = peer.asked
            && (question, term) == ((envelope.to_boot, answer.round), answer.term)
            && answer.last < sent
        {
            let what =
                format!("names {} as the end of a repair, and has sent that member {sent}", answer.last);
            return broken("abstaining", node, &what);
        }
        Ok(())
    }

    /// A core has taken a message. If a damaged member learns that it lacks an entry that it has acknowledged in its present term,
    /// its disk may also have been rolled back past a vote. So it must not vote in that term any more.
    pub(super) fn note_taken_in_repair(&mut self, node: usize, envelope: &Envelope, raft: &Raft) -> Verdict {
        let Record { process, was_rolled_back, .. } = &mut self.records[node];
        if let Message::Abstention(question) = &envelope.message {
            let peer = &mut process.replicated[place_of(envelope.from)];
            peer.asked = Some(((envelope.from_boot, question.round), peer.sent));
        }
        let Message::RecallAnswer(answer) = &envelope.message else { return Ok(()) };
        let (heard, status) = (&answer.heard, raft.status());
        // After a rollback, an answer to an earlier process can have the boot number of this one.
        let is_for_damaged = process.abstains_in == Some(envelope.to_boot) && !*was_rolled_back;
        let lacks_entry = heard.term == status.term && heard.acknowledged.index > status.last.index;
        if is_for_damaged && lacks_entry && status.vote.is_none() && raft.stopped().is_none() {
            let what = format!("has lost {}, and may still vote in its term", heard.acknowledged);
            return broken("set-back", node, &what);
        }
        Ok(())
    }
}

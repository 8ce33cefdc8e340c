//! Carries changes of single members to the leader, and its answers back.
//!
//! The caller asks again and again, each time the leader of that moment. A leader takes a question only in the term that it names, and
//! remembers how the last calls have ended. So a copy that arrives after its call has its answer changes nothing.

use std::collections::{BTreeMap, VecDeque};

use raft_core::{Boot, ChangeOutcome, FeatureLevel, Member, MembershipRefused, Refused, Term};
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;

use super::Engine;
use super::members::Asker;
use crate::error::ChangeError;
use crate::members::{Amendment, MemberError, Progress};
use crate::secure::SEAL_BYTES;

/// A [`Note`] follows, in postcard.
pub(super) const AMEND: &str = "amend ";
/// How many calls a leader remembers.
const CALLS_MAX: usize = 256;
/// The most bytes of an answer beside its reason.
const ANSWER_BYTES_MAX: usize = 40;

/// Names a call in the whole cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Call {
    from: Member,
    boot: Boot,
    number: u64,
}

/// Append-only: the position of a variant is its number on the wire.
#[derive(Serialize, Deserialize)]
enum Note {
    Question { boot: Boot, number: u64, term: Term, amendment: Amendment },
    Answer { boot: Boot, number: u64, progress: Progress },
}

impl Note {
    fn encode(&self) -> Vec<u8> {
        let bytes = postcard::to_extend(self, AMEND.as_bytes().to_vec());
        bytes.expect("a vector grows, and a note has only shapes that postcard knows")
    }
}

#[derive(Default)]
pub(super) struct Amendments {
    /// The open calls of this node, and whom each has asked last.
    asked: BTreeMap<u64, (Member, mpsc::Sender<Progress>)>,
    /// The calls that this node has taken as the leader, oldest first.
    taken: VecDeque<(Call, Progress)>,
}

impl Engine {
    /// Asks the leader once. Without one, the call asks again later.
    pub(super) fn ask_leader(&mut self, number: u64, amendment: Amendment, tell: mpsc::Sender<Progress>) {
        let raft = self.replica.raft();
        let (own, boot, term) = (raft.identity().member, raft.boot(), raft.term());
        // Nobody tells a removed node more. It knows itself whether the change that removed it was this one.
        let is_reached = || {
            amendment.target(raft.configuration()).is_ok_and(|it| it.voters == raft.configuration().voters)
        };
        if self.is_removed && amendment.leaving == Some(own.id) && is_reached() {
            return drop(tell.try_send(Progress::Done(raft.status().commit)));
        }
        let Some(leader) = raft.leader() else { return };
        if leader != own && !self.has_further_asides() {
            let error = MemberError::FeatureLevel(FeatureLevel::DURABLE_COMMITS);
            return drop(tell.try_send(Progress::Failed(error)));
        }
        let question = Note::Question { boot, number, term, amendment };
        let payload_bytes = 1 + question.encode().len();
        if leader != own && payload_bytes > self.network.payload_bytes_max() {
            let bytes = payload_bytes + SEAL_BYTES;
            let what = format!(
                "the request needs a datagram of {bytes} bytes; ask the leader, or raise datagram_bytes_max"
            );
            return drop(tell.try_send(Progress::Failed(MemberError::Refused(what))));
        }
        self.amendments.asked.retain(|_, (_, tell)| !tell.is_closed());
        self.amendments.asked.insert(number, (leader, tell));
        self.send_note(leader, question);
    }

    pub(super) fn handle_amend(&mut self, from: Member, bytes: &[u8]) {
        match postcard::take_from_bytes(bytes) {
            Ok((note, [])) => self.handle_note(from, note),
            Ok(_) | Err(_) => self.drop_message("wire"),
        }
    }

    fn handle_note(&mut self, from: Member, note: Note) {
        match note {
            Note::Question { boot, number, term, amendment } => {
                self.handle_question(Call { from, boot, number }, term, &amendment);
            }
            Note::Answer { boot, number, progress } => {
                let Some((asked, tell)) = self.amendments.asked.get(&number) else { return };
                // What an earlier leader refuses, the present one may have taken.
                let counts = from == *asked || matches!(progress, Progress::Done(_));
                if counts && boot == self.replica.raft().boot() {
                    drop(tell.try_send(progress));
                }
            }
        }
    }

    fn handle_question(&mut self, call: Call, term: Term, amendment: &Amendment) {
        if let Some((_, progress)) = self.amendments.taken.iter().find(|(taken, _)| *taken == call) {
            return self.answer(call, progress.clone());
        }
        let raft = self.replica.raft();
        let present = raft.configuration();
        // A removed member keeps its sessions for a while.
        if !raft.is_leader() || raft.term() != term || !present.names(call.from) {
            return;
        }
        if !self.changes.is_empty() || !self.attempts.is_empty() || !present.outgoing.is_empty() {
            return self.answer(call, Progress::UnderWay);
        }
        let target = amendment.target(present);
        if self.amendments.taken.len() == CALLS_MAX {
            self.amendments.taken.pop_front();
        }
        self.amendments.taken.push_back((call, Progress::UnderWay));
        match target {
            Ok(target) => self.begin_change(self.clock.now(), target, Asker::Call(call)),
            Err(error) => self.end_call(call, Some(Progress::Failed(error))),
        }
    }

    /// The change of a call has ended, or could not begin.
    pub(super) fn end_amendment(&mut self, call: Call, result: Result<ChangeOutcome, ChangeError>) {
        let progress = match result {
            Ok(ChangeOutcome::Done) => Some(Progress::Done(self.replica.status().commit)),
            Ok(ChangeOutcome::LeaderChanged) | Err(ChangeError::Stopped) => None,
            Ok(ChangeOutcome::Cancelled) => Some(Progress::Failed(MemberError::Cancelled)),
            Ok(ChangeOutcome::TimedOut) => Some(Progress::Failed(MemberError::NotCaughtUp)),
            Err(ChangeError::Contact(what)) => Some(Progress::Failed(MemberError::Contact(what))),
            Err(ChangeError::Refused(refused)) => lasting(refused).map(Progress::Failed),
        };
        self.end_call(call, progress);
    }

    /// Without an answer, the next question of the call begins the change again.
    fn end_call(&mut self, call: Call, answer: Option<Progress>) {
        self.amendments.taken.retain(|(taken, _)| *taken != call);
        if let Some(progress) = answer {
            self.amendments.taken.push_back((call, progress.clone()));
            self.answer(call, progress);
        }
    }

    fn answer(&mut self, Call { from, boot, number }: Call, mut progress: Progress) {
        if let Progress::Failed(MemberError::Contact(what) | MemberError::Refused(what)) = &mut progress {
            while what.len() + ANSWER_BYTES_MAX > self.network.payload_bytes_max() {
                what.pop();
            }
        }
        self.send_note(from, Note::Answer { boot, number, progress });
    }

    fn send_note(&mut self, to: Member, note: Note) {
        if to == self.replica.raft().identity().member {
            return self.handle_note(to, note);
        }
        self.send_aside(to, note.encode());
    }
}

/// The error for a refusal, unless a later try may pass.
fn lasting(refused: Refused) -> Option<MemberError> {
    use MembershipRefused::{NoQuorum, NoVoters, NotReady, OldVersion, TooLarge, TooLate, Twice, UnderWay};
    let Refused::Membership(why) = refused else { return None };
    match why {
        UnderWay | NotReady => None,
        NoVoters => Some(MemberError::LastVoter),
        NoQuorum => Some(MemberError::NoQuorum),
        Twice(_) | TooLarge | TooLate | OldVersion(_) => Some(MemberError::Refused(refused.to_string())),
    }
}

#[cfg(test)]
mod tests {
    use raft_core::{Incarnation, Index, NodeId};

    use super::*;

    fn bytes(note: &Note) -> Vec<u8> {
        postcard::to_allocvec(note).unwrap()
    }

    #[test]
    fn the_bytes_of_a_note_do_not_change() {
        let (boot, number) = (Boot(3), 4);
        let newcomer = Some((Member { id: NodeId(7), incarnation: Incarnation(8) }, String::from("c")));
        let amendment = Amendment { leaving: Some(NodeId(6)), newcomer };
        let question = Note::Question { boot, number, term: Term(5), amendment };
        assert_eq!(bytes(&question), [0, 3, 4, 5, 1, 6, 1, 7, 8, 1, b'c']);
        let answer = |progress| bytes(&Note::Answer { boot, number, progress });
        assert_eq!(answer(Progress::UnderWay), [1, 3, 4, 0]);
        assert_eq!(answer(Progress::Done(Index(9))), [1, 3, 4, 1, 9]);
        assert_eq!(answer(Progress::Failed(MemberError::Refused(String::new()))), [1, 3, 4, 2, 7, 0]);
    }
}

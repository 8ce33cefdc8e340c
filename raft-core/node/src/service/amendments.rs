//! Carries changes of single members to the leader, and its answers back.
//!
//! The caller asks again and again, each time the leader of that moment. A leader takes a question only in the term that it names, and
//! remembers how the last calls have ended. The question has another number in each term, and only the answer to the newest one ends the
//! call. So a copy that arrives after its call has its answer changes nothing.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::string::ToString;

use raft_core::{Boot, ChangeOutcome, Index, Instant, Member, MembershipRefused, Refused, Span, Term};
use serde::{Deserialize, Serialize};

use super::changes::Asker;
use super::{Answer, Call, ChangeError, Served, Server, Service, Unanswered, View};
use crate::amendment::{Amendment, MemberError};

/// How often the leader is asked, until the change has ended. Questions and answers may be lost, and the leader may change.
const ASK_EVERY: Span = Span::from_millis(100);
/// How many questions a leader remembers.
const QUESTIONS_MAX: usize = 256;
/// The most bytes of an answer beside its reason.
const ANSWER_BYTES_MAX: usize = 40;

/// Names a question in the whole cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Question {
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

/// What a leader says of an amendment.
#[derive(Clone, Debug, Serialize, Deserialize)]
enum Progress {
    /// It is under way, or waits for a change that is.
    UnderWay,
    /// It is committed, at this index or before.
    Done(Index),
    Failed(MemberError),
}

#[derive(Default)]
pub(super) struct Amendments {
    /// The open calls of this node.
    asking: BTreeMap<Call, Asking>,
    /// Calls that are done at an index, and how long they wait until this node shows that. If it is cut off, they are done all the same.
    done: BTreeMap<Call, (Index, Instant)>,
    /// The questions that this node has taken as the leader, oldest first.
    taken: VecDeque<(Question, Progress)>,
    /// The last amendment that it has begun, and when anybody last asked for it.
    begun: Option<(Amendment, Instant)>,
}

struct Asking {
    amendment: Amendment,
    /// Whom it has asked last, in which term, and under which number.
    asked: Option<(Member, Term, u64)>,
    ask_at: Instant,
    /// When a leader last worked on it.
    heard: Instant,
}

impl Amendments {
    pub(super) fn wanted_at(&self) -> Instant {
        self.begun.as_ref().map_or(Instant(0), |(_, wanted)| *wanted)
    }

    pub(super) fn has_done(&self) -> bool {
        !self.done.is_empty()
    }

    /// A replica that leads must remember the questions of its term, or a late copy would make its change again.
    pub(super) fn is_empty(&self, leads: bool) -> bool {
        self.asking.is_empty() && self.done.is_empty() && (self.taken.is_empty() || !leads)
    }

    pub(super) fn forget_questions(&mut self) {
        self.taken.clear();
    }

    pub(super) fn next_tick(&self) -> Option<Instant> {
        let asks = self.asking.values().map(|asking| asking.ask_at);
        asks.chain(self.done.values().map(|(_, until)| *until)).min()
    }
}

/// The caller's side.
impl Service {
    pub(super) fn amend(&mut self, call: Call, amendment: Amendment, server: &mut dyn Server) {
        let now = server.now();
        self.amendments.asking.insert(call, Asking { amendment, asked: None, ask_at: now, heard: now });
        self.ask_leader(call, server);
    }

    pub(super) fn tick_amendments(
        &mut self,
        now: Instant,
        is_awaited: &dyn Fn(Call) -> bool,
        server: &mut dyn Server,
    ) {
        while let Some((&call, asking)) =
            self.amendments.asking.iter().find(|(_, asking)| asking.ask_at <= now)
        {
            if now.since(asking.heard) < self.patience && is_awaited(call) {
                self.ask_leader(call, server);
            } else {
                self.note_progress(now, call, Progress::Failed(MemberError::TimedOut));
            }
        }
        self.end_amendments(now, server.view().ok().as_ref());
    }

    /// Asks the leader once. Without one, the call asks again later.
    fn ask_leader(&mut self, call: Call, server: &mut dyn Server) {
        let Some(asking) = self.amendments.asking.get_mut(&call) else { return };
        let now = server.now();
        asking.ask_at = now.plus(ASK_EVERY);
        let (amendment, raft, is_removed) = match server.view() {
            Ok(view) => (asking.amendment.clone(), view.raft, view.is_removed),
            Err(Refused::Stopped) if asking.asked.is_none() => return self.refuse_amendment(call),
            Err(Refused::Stopped) => {
                return self.note_progress(now, call, Progress::Failed(MemberError::Stopped));
            }
            Err(_) => return,
        };
        let (own, boot, term) = (raft.identity().member, raft.boot(), raft.term());
        // Nobody tells a removed node more. It knows itself whether the change that removed it was this one.
        let is_reached = || {
            amendment.target(raft.configuration()).is_ok_and(|it| it.voters == raft.configuration().voters)
        };
        if is_removed && amendment.leaving == Some(own.id) && is_reached() {
            return self.note_progress(now, call, Progress::Done(raft.status().commit));
        }
        if is_removed && asking.asked.is_none() && !server.serves_after_removal() {
            return self.refuse_amendment(call);
        }
        let Some(leader) = raft.leader() else { return };
        if asking.asked.is_none_or(|(_, asked_in, _)| asked_in != term) {
            self.last_number += 1;
            asking.asked = Some((leader, term, self.last_number));
        }
        let number = asking.asked.map_or(0, |(.., number)| number);
        let question = Note::Question { boot, number, term, amendment };
        if let Err(error) = self.send_amend(leader, question, server) {
            self.note_progress(now, call, Progress::Failed(error));
        }
    }

    /// Ends a call that no leader was asked about, so it had no effect.
    fn refuse_amendment(&mut self, call: Call) {
        self.amendments.asking.remove(&call);
        self.out.push_back(Served::Ended(call, Err(Unanswered::Refused(Refused::Stopped))));
    }

    fn handle_answer(&mut self, now: Instant, from: Member, number: u64, progress: Progress) {
        let is_asked =
            |asking: &Asking| asking.asked.is_some_and(|(whom, _, asked)| (whom, asked) == (from, number));
        if let Some((&call, _)) = self.amendments.asking.iter().find(|(_, asking)| is_asked(asking)) {
            self.note_progress(now, call, progress);
        }
    }

    fn note_progress(&mut self, now: Instant, call: Call, progress: Progress) {
        let Some(asking) = self.amendments.asking.remove(&call) else { return };
        match progress {
            Progress::UnderWay => _ = self.amendments.asking.insert(call, Asking { heard: now, ..asking }),
            Progress::Done(index) => _ = self.amendments.done.insert(call, (index, now.plus(self.patience))),
            Progress::Failed(error) => {
                self.out.push_back(Served::Ended(call, Err(Unanswered::Member(error))))
            }
        }
    }

    /// Ends the calls whose change this replica shows.
    pub(super) fn end_amendments(&mut self, now: Instant, view: Option<&View<'_>>) {
        self.amendments.done.retain(|call, (index, until)| {
            let is_shown = view.is_some_and(|view| view.raft.status().commit >= *index || view.is_removed);
            let is_over = is_shown || *until <= now;
            self.out.extend(is_over.then_some(Served::Ended(*call, Ok(Answer::Amended))));
            !is_over
        });
    }
}

/// The leader's side, and the way between the two.
impl Service {
    /// Takes what another member has given to [`Server::send_note`]. Returns none if it can't be read.
    pub fn handle_note(&mut self, from: Member, bytes: &[u8], server: &mut dyn Server) -> Option<()> {
        let Ok((note, [])) = postcard::take_from_bytes(bytes) else {
            return None;
        };
        self.take_amend(from, note, server);
        Some(())
    }

    fn take_amend(&mut self, from: Member, note: Note, server: &mut dyn Server) {
        match note {
            Note::Question { boot, number, term, amendment } => {
                self.handle_question(Question { from, boot, number }, term, &amendment, server);
            }
            Note::Answer { boot, number, progress } => {
                if let Some(view) = server.view().ok().filter(|view| boot == view.raft.boot()) {
                    self.handle_answer(server.now(), from, number, progress);
                    self.end_amendments(server.now(), Some(&view));
                }
            }
        }
    }

    fn handle_question(
        &mut self,
        question: Question,
        term: Term,
        amendment: &Amendment,
        server: &mut dyn Server,
    ) {
        // A multi-Raft host does not report each answer of a voter, so the repeated question is what retries its change there.
        self.repeat_changes(true, server);
        if let Some((_, wanted)) = self.amendments.begun.as_mut().filter(|(begun, _)| begun == amendment) {
            *wanted = server.now();
        }
        if let Some((_, progress)) = self.amendments.taken.iter().find(|(taken, _)| *taken == question) {
            return self.answer(question, progress.clone(), server);
        }
        let Ok(View { raft, .. }) = server.view() else { return };
        let present = raft.configuration();
        // A removed member keeps its sessions for a while.
        if !raft.is_leader() || raft.term() != term || !present.names(question.from) {
            return;
        }
        if !self.changes.is_empty() || !present.outgoing.is_empty() {
            self.make_way(amendment.leaving, server);
            return self.answer(question, Progress::UnderWay, server);
        }
        let target = amendment.target(present);
        if self.amendments.taken.len() == QUESTIONS_MAX {
            self.amendments.taken.pop_front();
        }
        self.amendments.taken.push_back((question, Progress::UnderWay));
        self.amendments.begun = Some((amendment.clone(), server.now()));
        match target {
            Ok(target) => self.begin_change(target, Asker::Member(question), server),
            Err(error) => self.end_question(question, Some(Progress::Failed(error)), server),
        }
    }

    /// The change of a question has ended, or could not begin.
    pub(super) fn end_amendment(
        &mut self,
        question: Question,
        result: Result<ChangeOutcome, ChangeError>,
        server: &mut dyn Server,
    ) {
        let progress = match result {
            Ok(ChangeOutcome::Done) => {
                server.view().ok().map(|view| Progress::Done(view.raft.status().commit))
            }
            Ok(ChangeOutcome::LeaderChanged) | Err(ChangeError::Stopped) => None,
            Ok(ChangeOutcome::Cancelled) => Some(Progress::Failed(MemberError::Cancelled)),
            Ok(ChangeOutcome::TimedOut) => Some(Progress::Failed(MemberError::NotCaughtUp)),
            Err(ChangeError::Contact(what)) => Some(Progress::Failed(MemberError::Contact(what))),
            // The host has begun a change without this service. The caller keeps waiting, and its next question tries again.
            Err(ChangeError::Refused(Refused::Membership(MembershipRefused::UnderWay))) => {
                self.answer(question, Progress::UnderWay, server);
                None
            }
            Err(ChangeError::Refused(refused)) => lasting(refused).map(Progress::Failed),
        };
        self.end_question(question, progress, server);
    }

    /// Without an answer, the next copy of the question begins the change again.
    fn end_question(&mut self, question: Question, answer: Option<Progress>, server: &mut dyn Server) {
        self.amendments.taken.retain(|(taken, _)| *taken != question);
        if let Some(progress) = answer {
            self.amendments.taken.push_back((question, progress.clone()));
            self.answer(question, progress, server);
        }
    }

    fn answer(&mut self, question: Question, mut progress: Progress, server: &mut dyn Server) {
        if let Progress::Failed(MemberError::Contact(what) | MemberError::Refused(what)) = &mut progress {
            while what.len() + ANSWER_BYTES_MAX > server.payload_bytes_max() {
                what.pop();
            }
        }
        let Question { from, boot, number } = question;
        // An answer that can't be sent is like a lost one.
        let _ = self.send_amend(from, Note::Answer { boot, number, progress }, server);
    }

    fn send_amend(&mut self, to: Member, note: Note, server: &mut dyn Server) -> Result<(), MemberError> {
        if server.view().is_ok_and(|view| to == view.raft.identity().member) {
            self.take_amend(to, note, server);
            return Ok(());
        }
        server
            .send_note(to, postcard::to_allocvec(&note).expect("a note has only shapes that postcard knows"))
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
    use alloc::string::String;
    use alloc::vec::Vec;

    use raft_core::{Incarnation, NodeId};

    use super::*;

    fn bytes(note: &Note) -> Vec<u8> {
        postcard::to_allocvec(note).unwrap()
    }

    #[test]
    fn the_bytes_of_a_note_do_not_change() {
        let (boot, number) = (Boot(3), 4);
        let newcomer = Some((Member { id: NodeId(7), incarnation: Incarnation(8) }, String::from("c")));
        let amendment = Amendment { leaving: Some(NodeId(6)), newcomer, is_learner: true };
        let question = Note::Question { boot, number, term: Term(5), amendment };
        assert_eq!(bytes(&question), [0, 3, 4, 5, 1, 6, 1, 7, 8, 1, b'c', 1]);
        let answer = |progress| bytes(&Note::Answer { boot, number, progress });
        assert_eq!(answer(Progress::UnderWay), [1, 3, 4, 0]);
        assert_eq!(answer(Progress::Done(Index(9))), [1, 3, 4, 1, 9]);
        assert_eq!(answer(Progress::Failed(MemberError::Refused(String::new()))), [1, 3, 4, 2, 7, 0]);
    }
}

//! Notices that this node's disk was set back to an older state: from a backup, a virtual machine's snapshot or a copied directory.
//! Such a disk looks whole, but it lacks votes and entries that the node has promised to keep.
//!
//! 1. A node that starts asks all other members what they have heard of it (`Recall`). Until they have answered, or have had their
//!    time ([`recall_timeout`](crate::Config::recall_timeout)), it handles no other message, and so promises nothing.
//! 2. Each member remembers the latest promises of the others ([`Heard`]), and writes them with each batch of its log.
//! 3. An answer also names the members that its sender knows, since the disk may be from before they joined. They are asked too. Before
//!    anybody has answered, whoever speaks is asked first: that is how a node with an empty disk begins.
//! 4. If a member has heard more than the node's disk holds, the node writes that it abstains, and stops. It starts again like a
//!    node with a damaged disk, and its peers repair it: see `abstention.rs`.
//!
//! Members that did not answer in time are asked again and again, and at once when they turn out to be up. A node without a leader then
//! waits once more, so that it asks before it votes. If a late member has heard more, the node stops then. It may have broken a promise
//! meanwhile. What no member has heard, or no member that is up, is not noticed, unless the host sees that the files are
//! copies: see `copied.rs`.
//!
//! A promise of a new term replaces the earlier ones in [`Heard`]. So a member that meets a new boot which has not asked it tells unasked.
//!
//! The code calls this check *recall*, and a rollback *set back*. `docs/explanation/design.md` states its promise and
//! its limits. These details matter to the argument:
//!
//! - Within a term, no promise is taken back, and each one leaves only after it is durable. So a member that has heard
//!   more than the disk holds proves a rollback. Once a member has answered, it drops the messages of earlier boots.
//! - A leader notes only acknowledgements of entries that its log has held since its election. Earlier entries were
//!   committed before its term, so an acknowledgement of them counts towards no majority.
//! - During a later wait, a candidate gives up. The successor of a handover only pauses: it neither asks for votes nor
//!   takes office until the members that have spoken have answered.
//! - A boot number that two starts have used is recognised by a random number of each start, so the host must pass a
//!   new seed each time. A process whose directory was copied stops when the copy has a higher boot.
//! - A repaired member does not vote again in the term of its repair, because it may have voted in that term before the
//!   rollback.
//! - A sole voter cannot be repaired, because the copy may date from before there were other voters.
//!
//! After an undetected rollback there can be two histories. A member stops when an append, a snapshot or a read index
//! of its leader contradicts an entry that it has committed. It therefore answers no linearizable query from a history
//! that the leader lacks, with one exception. If a lost vote gave one term two leaders, their entries have equal ids,
//! and a member notices that only if the second leader speaks to it in that term.

use alloc::boxed::Box;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::follower::Follower;
use super::role::Role;
use super::{Node, Raft, Sender};
use crate::config::Config;
use crate::heard::{FORGOTTEN_CANDIDATE, Heard};
use crate::invariant::{Checked, check, is_unique};
use crate::membership::Configuration;
use crate::message::{Message, MessageClass, Recall, RecallAnswer};
use crate::stop::StopReason;
use crate::types::{Boot, Index, Instant, LogId, Member, Nonce, Span, Term};
use crate::write::HardState;

/// While the node waits for answers, it repeats its questions this often.
const TRIES: u64 = 4;
/// Later it repeats them after this many election timeouts.
const LATER_TIMEOUTS: u64 = 8;
/// Links may be longer than the setting says. So a node waits for the first answer this many election timeouts.
const FIRST_ANSWER_TIMEOUTS: u64 = 2;
/// The most members that a node asks because others named them. No cluster has so many.
pub(super) const NAMED_MAX: usize = 256;

/// A node that was set back skips so many boots. Members that are down may have heard higher ones than the member that noticed it: if the
/// node took one of those again, it would have to stop once more when they are back.
pub(super) const SKIPPED_BOOTS: u64 = 64;

/// The members that have not answered yet.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Recalling {
    /// All that were asked.
    asked: Vec<Member>,
    /// Those without an answer.
    pending: Vec<Member>,
    /// Those of them that have spoken after their time, each with its last boot. Each one is waited for only once, since a link may work in
    /// one direction alone.
    met: Vec<Sender>,
    /// The members that have begun or prolonged the present wait by speaking late, and those that answers have named since.
    awaited: Vec<Member>,
    /// The node had gone on before the present wait. That wait only keeps it out of elections.
    waits_again: bool,
    /// No further member is asked before it is heard: somebody has answered, or this node has led or followed since its start.
    is_settled: bool,
    /// So many of them, the first ones, were members by this node's own log. Once they are not, they are not asked any more.
    known: usize,
    /// Those to ask now.
    to_ask: Vec<Member>,
    ask_again: Instant,
    /// The node handles no other message before this time. None until there is a member to ask.
    until: Option<Instant>,
    /// When the present wait began.
    began: Instant,
    /// The shortest wait.
    timeout: Span,
    /// The term of this start, once it is over: late answers are about that time.
    left: Option<Left>,
}

/// What a node had when it left the term in which it had started.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Left {
    hard_state: HardState,
    last: Index,
    /// The first later term of this start.
    next: Term,
}

/// The disk was set back, or its epoch is over. The node stops as soon as its disk says that it abstains.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SetBack {
    /// Why it stops.
    reason: Box<StopReason>,
    /// The next start must take a higher boot.
    pub(super) boot: Boot,
}

impl Recalling {
    /// Asks one more member, unless that was done before.
    fn ask(&mut self, member: Member) -> bool {
        let is_new = !self.asked.contains(&member) && self.asked.len() < NAMED_MAX;
        if is_new {
            self.asked.push(member);
            self.pending.push(member);
            self.awaited.push(member);
            self.to_ask.push(member);
        }
        is_new
    }

    /// When to repeat the questions, while the node waits.
    fn next_try(&self, now: Instant) -> Instant {
        now.plus(Span((self.timeout.max(now.since(self.began)).0 / TRIES).max(1)))
    }

    /// Begins to wait, for so long at most.
    fn wait(&mut self, now: Instant, longest: Span) {
        (self.began, self.until) = (now, Some(now.plus(longest)));
        self.ask_again = self.next_try(now);
    }

    /// An answer came. The other members get as long again as it took, and `timeout` at least.
    fn note_answer(&mut self, now: Instant) {
        let enough = self.began.plus(self.timeout.max(Span(2 * now.since(self.began).0)));
        self.until = self.until.map(|until| until.min(enough));
        self.is_settled = true;
    }

    fn is_over(&self, now: Instant) -> bool {
        self.until.is_some_and(|until| until <= now)
    }

    pub(super) fn check_invariants(&self, term: Term) -> Checked {
        check(
            is_unique(&self.asked, |member| *member) && self.known <= self.asked.len(),
            "each member is listed once for the rollback check",
        )?;
        check(
            self.pending.iter().chain(&self.to_ask).all(|member| self.asked.contains(member)),
            "the rollback check waits only for members that it asks",
        )?;
        check(
            self.until.is_none() || !self.pending.is_empty(),
            "the rollback check ends with its last answer",
        )?;
        check(
            self.left.is_none_or(|left| left.hard_state.term < left.next && left.next <= term),
            "the term of the start is left for a later one",
        )
    }
}

impl Node {
    /// Asks the other members what they have heard of this node, unless it is alone or the host has turned that off.
    pub(super) fn begin_recall(&mut self) {
        let me = self.identity.member;
        let mut others: Vec<Member> = self
            .live_configurations()
            .flat_map(|live| live.members())
            .filter(|member| *member != me)
            .collect();
        others.sort_unstable();
        others.dedup();
        let is_alone = others.is_empty() && self.live_configurations().any(|live| live.names(me));
        let timeout = self.recall_timeout();
        if timeout == Span(0) || is_alone {
            return;
        }
        let mut recall = Recalling {
            asked: others.clone(),
            pending: others.clone(),
            known: others.len(),
            to_ask: others,
            ask_again: self.now,
            began: self.now,
            timeout,
            ..Recalling::default()
        };
        if recall.known > 0 {
            recall.wait(self.now, self.longest_recall(timeout));
        }
        self.recall = Some(Box::new(recall));
    }

    /// The node has to be ready when it may have to vote. In a cluster that has used the check, it stays on: otherwise directories
    /// that were all restored from copies would elect a second leader in one term, and nobody would notice.
    pub(super) fn recall_timeout(&self) -> Span {
        let Config { recall_timeout, election_timeout, .. } = *self.config;
        let was_used = self.promises.all().iter().any(|(_, heard)| heard.nonce != Nonce(0));
        if recall_timeout == Span(0) && was_used {
            return Span(election_timeout.0 / 3);
        }
        recall_timeout.min(election_timeout)
    }

    /// How long the node waits if nobody answers. Only a sole voter can do anything without the others.
    fn longest_recall(&self, timeout: Span) -> Span {
        if self.is_sole_voter() {
            timeout
        } else {
            Span(FIRST_ANSWER_TIMEOUTS * self.config.election_timeout.0)
        }
    }

    /// The term changes to `next`.
    pub(super) fn note_next_term(&mut self, next: Term) {
        if let Some(recall) = &mut self.recall {
            recall.left.get_or_insert(Left {
                hard_state: *self.hard_state,
                last: self.log.last().index,
                next,
            });
        }
    }

    /// Whether the node waits for answers, and has not gone on before. It handles no other message then.
    fn is_starting(&self) -> bool {
        self.is_recalling() && self.recall.as_ref().is_some_and(|recall| !recall.waits_again)
    }

    /// Whether the node waits for answers, and takes no part in elections.
    pub(super) fn is_recalling(&self) -> bool {
        self.recall.as_ref().is_some_and(|recall| !recall.is_over(self.now))
    }

    /// Whether the node has asked somebody, and waits for answers.
    pub(super) fn has_asked(&self) -> bool {
        self.is_recalling() && self.recall.as_ref().is_some_and(|recall| recall.until.is_some())
    }

    /// A message comes. As long as nobody has answered and this node has promised nothing, its sender is asked before it is handled.
    fn meet(&mut self, sender: Member) {
        let Some(mut recall) = self.recall.take() else { return };
        if !recall.is_settled && recall.ask(sender) {
            recall.waits_again = false;
            recall.wait(self.now, self.longest_recall(recall.timeout));
        }
        self.recall = Some(recall);
    }

    /// A member speaks. If it has not answered, and would not be asked again before the node goes on, it is asked now. `may_vote`: the node
    /// could vote before the answer comes, and so it waits.
    fn ask_latecomer(&mut self, sender: Sender, may_vote: bool) {
        let Some(mut recall) = self.recall.take() else { return };
        let is_late =
            recall.waits_again || recall.until.is_some_and(|until| until <= recall.ask_again.max(self.now));
        if is_late && recall.pending.contains(&sender.member) && !recall.met.contains(&sender) {
            if may_vote && recall.met.iter().all(|met| met.member != sender.member) {
                if recall.is_over(self.now) {
                    recall.waits_again = true;
                    recall.awaited.clear();
                }
                recall.awaited.push(sender.member);
                recall.wait(self.now, self.longest_recall(recall.timeout));
            }
            recall.met.retain(|met| met.member != sender.member);
            recall.met.push(sender);
            recall.to_ask.retain(|member| *member != sender.member);
            recall.to_ask.push(sender.member);
        }
        self.recall = Some(recall);
    }

    /// Whether the node waits for answers, or a present member has not answered yet. The others may be gone for ever.
    pub(super) fn must_recall(&self) -> bool {
        let is_named = |member: &Member| self.configuration().names(*member) && !self.does_without(*member);
        self.is_recalling() || self.recall.as_ref().is_some_and(|recall| recall.pending.iter().any(is_named))
    }

    /// The members that have not answered.
    #[cfg(feature = "groups")]
    pub(super) fn unrecalled(&self) -> &[Member] {
        self.recall.as_ref().map_or(&[], |recall| &recall.pending)
    }

    /// Repeats the questions that were not answered.
    pub(super) fn tick_recall(&mut self) {
        let Some(mut recall) = self.recall.take() else { return };
        if recall.ask_again <= self.now && recall.until.is_some() {
            let is_named = |member| self.configurations.names(member);
            let known = &recall.asked[..recall.known];
            recall.pending.retain(|member| is_named(*member) || !known.contains(member));
            recall.to_ask.clone_from(&recall.pending);
            recall.ask_again = if recall.is_over(self.now) {
                self.now.plus(Span(LATER_TIMEOUTS * self.config.election_timeout.0))
            } else {
                recall.next_try(self.now)
            };
        }
        self.recall = Some(recall).filter(|recall| recall.until.is_none() || !recall.pending.is_empty());
    }

    /// When [`Node::tick_recall`] will next matter, or when the node begins to handle messages.
    pub(super) fn recall_deadline(&self) -> Option<Instant> {
        let recall = self.recall.as_ref()?;
        let until = recall.until?;
        Some(if recall.is_over(self.now) { recall.ask_again } else { until.min(recall.ask_again) })
    }

    /// The next question.
    pub(super) fn poll_recall(&mut self) -> Option<(Member, Message)> {
        let member = self.recall.as_mut().and_then(|recall| recall.to_ask.pop());
        let member = member.or_else(|| self.survey.as_mut()?.poll_question())?;
        Some((member, Message::Recall(Recall { term: self.hard_state.term, nonce: self.nonce })))
    }

    /// Notes that a member said in this term that its disk has this entry.
    pub(super) fn note_acknowledged(&mut self, member: Member, entry: LogId) {
        let term = self.hard_state.term;
        self.promises.note_acknowledged(member, term, entry);
    }

    /// Tells a member what this node has heard of it. That promises nothing, and waits for nothing.
    pub(super) fn tell_heard(&mut self, to: Sender, nonce: Nonce) {
        let heard = self.promises.of(to.member).map_or(Heard::default(), |heard| *heard);
        self.tell(to, nonce, heard);
    }

    /// The same, for what it had heard a moment ago.
    pub(super) fn tell(&mut self, to: Sender, nonce: Nonce, heard: Heard) {
        // A server that joins stops if it does not know this level, the highest one of the log that it will get. One that is not committed may
        // be removed again.
        let committed = self.configurations.all().iter().filter(|(at, _)| *at <= self.commit);
        let highest = committed.map(|(_, configuration)| configuration.feature_level).max();
        let feature_level = self.feature_level().max(highest.unwrap_or_default());
        let configuration = Box::new(Configuration { feature_level, ..self.configuration().clone() });
        let answer = RecallAnswer { term: self.hard_state.term, nonce, heard, configuration };
        self.hold(self.durability.nothing(), &to, Message::RecallAnswer(answer));
        self.expect_anything(); // Perhaps no event of the core follows soon.
    }

    /// A follower's log ends here. If it ends before an entry that it acknowledged to this leader, its disk was set back: it learns that,
    /// although it did not ask this member.
    pub(super) fn check_shorter(&mut self, follower: Sender, last: Index) {
        let term = self.hard_state.term;
        let heard = self.promises.of(follower.member).filter(|heard| heard.term == term);
        if heard.is_some_and(|heard| last < heard.acknowledged.index) {
            self.tell_heard(follower, Nonce(0));
        }
    }

    /// Whether a nonce may be that of this start. 0 names none.
    fn is_this_start(&self, nonce: Nonce) -> bool {
        nonce == self.nonce || nonce == Nonce(0)
    }

    /// Whether this node lacks a promise that a member has heard. Within a term nothing that was promised is taken back, so this is
    /// exact. Promises of a term before this start say nothing: a later leader may have released them.
    fn lacks(&self, witness: Member, heard: &Heard) -> bool {
        let entry = heard.acknowledged;
        let left = self.recall.as_ref().and_then(|recall| recall.left);
        let is_earlier = |left: &Left| heard.term < left.next || heard.boot < self.boot;
        let (own, has_entry) = match left.filter(|left| is_earlier(left) && !left.hard_state.abstaining) {
            Some(left) => (left.hard_state, entry.index <= left.last),
            None => {
                let has_entry =
                    entry.index <= self.commit.max(self.log.base().index) || self.log.holds(entry);
                (*self.hard_state, has_entry)
            }
        };
        // A node that was set back has marked its vote as used.
        let keeps_vote = [Some(witness), Some(FORGOTTEN_CANDIDATE)].contains(&own.vote);
        heard.term > own.term || heard.term == own.term && (!has_entry || (heard.voted && !keeps_vote))
    }
}

impl Follower {
    /// The leader's own disk counts for its majorities, and only its followers can know how far.
    pub(super) fn note_leaders_promise(&self, node: &mut Node) {
        if let Some(leader) = self.leader
            && let Some(entry) = node.log.id_at(self.leader_commit.min(self.confirmed))
        {
            node.note_acknowledged(leader.member, entry);
        }
    }
}

impl Raft {
    /// Whether this node has just started, or stops, and must not say anything that others rely on.
    pub(crate) fn is_silent(&self) -> bool {
        self.node.is_starting() || self.node.set_back.is_some()
    }

    /// Handles the questions and answers of members that have started. Returns whether this node handles the message further.
    pub(super) fn recall(&mut self, from: Sender, message: &Message) -> bool {
        if self.node.set_back.is_some() && !matches!(message, Message::RecallAnswer(_)) {
            return false;
        }
        if self.node.recall.is_some() && !matches!(message, Message::RecallAnswer(_)) {
            let is_led =
                message.class() == MessageClass::Replication && message.term() >= self.node.hard_state.term;
            let may_vote = !is_led && (self.leader().is_none() || !self.is_sticky());
            self.node.ask_latecomer(from, may_vote);
            // A successor stays a candidate, or nobody would lead. Its campaign goes on after the wait.
            let gives_up = match &self.role {
                Role::PreCandidate(_) => true,
                Role::Candidate(candidate) => !candidate.is_transfer,
                Role::Follower(_) | Role::Leader(_) => false,
            };
            if self.node.is_recalling() && gives_up {
                self.become_follower(None);
            }
        }
        if let Message::Recall(m) = message {
            if let Role::Leader(leader) = &mut self.role {
                leader.note_restart(from);
            }
            self.node.tell_heard(from, m.nonce);
            self.node.promises.note_nonce(from, m.nonce);
        } else if let Message::RecallAnswer(m) = message {
            self.handle_recall_answer(from, m);
            self.count_own_vote();
        } else if self.leader().is_none() {
            self.node.meet(from.member);
        } else if let Some(recall) = &mut self.node.recall {
            recall.is_settled = true; // Who leads or follows has promised already.
        }
        let wants_vote = matches!(message, Message::PreVote(_) | Message::RequestVote(_));
        !(self.is_silent() || (wants_vote && self.node.is_recalling()))
    }

    /// Stops this node if the answer is to this start, and shows that its disk was set back.
    pub(super) fn stop_if_set_back(&mut self, witness: Member, m: &RecallAnswer) {
        let node = &self.node;
        let is_boot_used =
            m.heard.boot > node.boot || (m.heard.boot == node.boot && !node.is_this_start(m.heard.nonce));
        let lacks = node.lacks(witness, &m.heard) && !node.hard_state.abstaining;
        if node.is_this_start(m.nonce) && (is_boot_used || lacks || node.set_back.is_some()) {
            self.stop_set_back(witness, &m.heard);
        }
    }

    fn handle_recall_answer(&mut self, from: Sender, m: &RecallAnswer) {
        self.stop_if_set_back(from.member, m);
        if self.node.set_back.is_some() || !self.node.is_this_start(m.nonce) {
            return;
        }
        if self.node.lacks(from.member, &m.heard) {
            self.use_up_vote(m.heard.term);
        }
        // A server that joins gets the log from its beginning, and would learn late that it does not understand it.
        let joins = self.node.configuration().voters.is_empty();
        if joins && !self.node.knows_level_of(&m.configuration) {
            return;
        }
        if let Some(survey) = self.node.survey.as_mut().filter(|_| m.nonce != Nonce(0)) {
            survey.note_answer(from.member, m);
        }
        let (me, now) = (self.node.identity.member, self.node.now);
        if let Some(recall) = self.node.recall.as_mut().filter(|_| m.nonce != Nonce(0)) {
            recall.note_answer(now);
            for named in m.configuration.members().filter(|named| named.id != me.id) {
                recall.ask(named);
            }
            recall.pending.retain(|member| *member != from.member);
            recall.awaited.retain(|member| *member != from.member);
            // The cluster has no leader while a successor waits, so it gives no further time to members that have stayed silent.
            if recall.waits_again && recall.awaited.is_empty() && matches!(self.role, Role::Candidate(_)) {
                recall.until = Some(now);
            }
            if recall.pending.is_empty() {
                self.node.recall = None;
            }
        }
    }

    /// This node has promised more than it knows. From now on it votes for nobody in the terms that it may have voted in.
    pub(super) fn use_up_vote(&mut self, promised: Term) {
        if promised > self.node.hard_state.term {
            self.adopt_term(promised);
        }
        self.node.forfeit_vote();
    }

    /// The disk of this node was set back, or another process runs on a copy of it.
    fn stop_set_back(&mut self, witness: Member, heard: &Heard) {
        let used = Boot(heard.boot.max(self.node.boot).0.saturating_add(SKIPPED_BOOTS));
        self.abstain_and_stop(StopReason::SetBack { witness }, used);
        self.use_up_vote(heard.term);
    }

    /// The node writes that it abstains, and then stops. Its next start takes a higher boot than `used`.
    pub(super) fn abstain_and_stop(&mut self, reason: StopReason, used: Boot) {
        let mut now =
            self.node.set_back.clone().unwrap_or(SetBack { reason: Box::new(reason), boot: self.node.boot });
        now.boot = now.boot.max(used);
        if self.node.set_back.as_ref() != Some(&now) {
            self.become_follower(None);
            self.node.expect_anything(); // `admit` is no event of the core.
            self.node.set_back = Some(now);
            // Also if this node is the only voter that it knows of: its configuration may be as old as the rest.
            self.node.set_abstaining(true);
            self.node.repair.give_up(); // A repair that ends now ends too early.
        }
    }

    /// Stops a node whose disk was set back, once the disk says so.
    pub(super) fn end_set_back(&mut self) {
        if let Some(SetBack { reason, .. }) = &self.node.set_back
            && self.node.durability.hard_state_is_durable()
        {
            self.stop(StopReason::clone(reason));
        }
    }
}

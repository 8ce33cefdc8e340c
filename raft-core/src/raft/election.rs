//! Elections (Raft §5.2, §5.4.1; pre-vote: thesis §9.6; stickiness: thesis §4.2.3): every change of a node's role.

use alloc::collections::VecDeque;

use super::candidate::{Candidate, PreCandidate, Rivalry};
use super::follower::Follower;
use super::leader::Leader;
use super::leadership::LeaveReason;
use super::pre_votes::PreVotes;
use super::role::Role;
use super::votes::Votes;
use super::{Node, Raft, Sender, earliest};
use crate::error::Violation;
use crate::heard::Heard;
use crate::message::{Message, PreVote, PreVoteAnswer, RequestVote, VoteAnswer, VoteDecision};
use crate::types::{Index, Instant, LogId, Member, Span, Term};

impl Raft {
    /// Becomes a follower in a higher term, in which it has not voted. The leader of that term is not known yet.
    pub(super) fn adopt_term(&mut self, term: Term) {
        self.note_leadership_end(LeaveReason::HigherTerm);
        self.node.enter_term(term);
        self.become_follower(None);
        self.role.expect_follower().confirmed = Index(0); // Only this term's leader can confirm entries now.
        self.node.repair.forget_target();
    }

    fn note_leadership_end(&mut self, otherwise: LeaveReason) {
        if let Role::Leader(leader) = &self.role {
            self.node.note_leadership_end(leader.leadership_end(&self.node, otherwise));
        }
    }

    /// The present role ends, and this node has not won an election.
    fn note_failed_succession(&mut self) {
        if matches!(&self.role, Role::Candidate(candidate) if candidate.is_transfer) {
            self.node.begin_probation(self.node.identity.member);
        }
    }

    /// Becomes a follower in the present term. A running election timer continues: only a leader or a granted vote restarts it.
    pub(super) fn become_follower(&mut self, leader: Option<Sender>) {
        self.note_failed_succession();
        let (deadline, confirmed) = match &mut self.role {
            Role::Follower(follower) => (follower.election_deadline, follower.confirmed),
            Role::PreCandidate(candidate) => (candidate.election_deadline, candidate.confirmed),
            Role::Candidate(candidate) => {
                (candidate.election_deadline.unwrap_or_else(|| self.node.random_deadline()), Index(0))
            }
            Role::Leader(leader) => {
                leader.fail_reads(&mut self.node);
                leader.fail_change(&mut self.node);
                (self.node.random_deadline(), Index(0))
            }
        };
        self.node.reads.ask_again();
        self.role = Role::Follower(Follower { confirmed, ..Follower::new(leader, deadline) });
    }

    /// Recognises the sender as the leader of this term (Raft §5.2: there is only one).
    #[inline(always)]
    pub(super) fn follow(&mut self, from: Sender) -> Result<(&mut Node, &mut Follower), Violation> {
        match self.leader() {
            Some(known) if known != from.member => {
                let term = self.node.hard_state.term;
                return Err(Violation::TwoLeaders { term, known, other: from.member });
            }
            Some(_) => {}
            None => {
                self.node.check_only_leader(from.member)?;
                self.become_follower(Some(from));
                self.node.end_probation(from.member);
                self.node.pre_votes = PreVotes::default();
            }
        }
        self.node.leader_heard = Some(self.node.now);
        self.node.has_newer_log = false;
        self.node.renew_grant();
        let follower = self.role.expect_follower();
        follower.leader = Some(from);
        follower.election_deadline = self.node.random_deadline();
        if self.node.must_report_unfit() {
            follower.report_unfit(&self.node);
        }
        Ok((&mut self.node, follower))
    }

    /// Whether a leader was active so recently that this node must not help an election (thesis §4.2.3). The rule depends on
    /// time, so that a change of term does not end it.
    pub(super) fn is_sticky(&self) -> bool {
        match &self.role {
            Role::Leader(_) => true, // A leader that lost its majority has stepped down.
            Role::Follower(_) | Role::PreCandidate(_) | Role::Candidate(_) => {
                let is_recent = |heard| self.node.now.since(heard) < self.node.config.election_timeout;
                self.node.leader_heard.is_some_and(is_recent) || self.node.is_bound_by_grant()
            }
        }
    }

    /// Does the work of the role that is due, after time has passed or a write has become durable.
    pub(super) fn tick_role(&mut self) {
        self.node.tick_abstention();
        if let Role::Follower(follower) = &mut self.role {
            follower.tick_claim(&self.node);
        }
        let deadline = match &mut self.role {
            Role::Leader(leader) => {
                let Some(reason) = leader.must_step_down(&self.node) else {
                    return leader.tick(&mut self.node);
                };
                self.note_leadership_end(reason);
                return self.become_follower(None);
            }
            Role::Follower(follower) => Some(follower.election_deadline),
            Role::PreCandidate(candidate) => Some(candidate.election_deadline),
            Role::Candidate(candidate) => candidate.election_deadline,
        };
        if deadline.is_some_and(|deadline| deadline <= self.node.now) {
            if self.node.may_campaign() {
                self.start_pre_vote();
            } else if self.leader().is_some() || self.node.must_wake_others() {
                self.become_follower(None); // The leader is silent, and somebody else must replace it.
                self.wake_others();
            }
        }
    }

    /// When [`Raft::tick_role`] will next matter.
    pub(super) fn role_deadline(&self) -> Option<Instant> {
        let election = match &self.role {
            Role::Leader(leader) => return leader.deadline(&self.node),
            Role::Follower(follower) => Some(follower.election_deadline),
            Role::PreCandidate(candidate) => Some(candidate.election_deadline),
            // Another event than a tick may have passed the end of its rollback check.
            Role::Candidate(candidate) if candidate.is_elected(&self.node) => return Some(self.node.now),
            Role::Candidate(candidate) => candidate.election_deadline,
        };
        // While the disk is behind, only a finished write can start a campaign.
        let must_act = self.leader().is_some() || self.node.must_wake_others() || self.node.may_campaign();
        let election = election.filter(|_| must_act);
        let claim =
            if let Role::Follower(follower) = &self.role { follower.claim_due(&self.node) } else { None };
        earliest([election, self.node.abstention_deadline(), claim])
    }

    fn start_pre_vote(&mut self) {
        self.note_failed_succession();
        let confirmed = match &self.role {
            Role::Follower(follower) => follower.confirmed,
            Role::PreCandidate(candidate) => candidate.confirmed,
            Role::Candidate(_) | Role::Leader(_) => Index(0),
        };
        let has_yielded = matches!(&self.role, Role::PreCandidate(last) if last.yields(&self.node));
        let node = &mut self.node;
        node.reads.ask_again();
        // A campaign that has begun early must not delay the one that the election timeout would have begun.
        let deadline = node.random_deadline();
        self.role = Role::PreCandidate(PreCandidate {
            rivalry: if has_yielded { Rivalry::Insists } else { Rivalry::MayYield },
            election_deadline: if node.is_early() { deadline.min(node.usual_deadline) } else { deadline },
            round: node.next_question(),
            confirmed,
            votes: Votes::of_candidate(node.identity.member, node.compared_vote()),
            to_ask: node.other_voters(),
        });
        node.pre_votes.begin(node.questions, node.now);
        self.count_pre_votes();
    }

    pub(super) fn handle_pre_vote(&mut self, from: Sender, m: &PreVote) {
        let is_free = m.term.next() > self.node.hard_state.term && !self.is_sticky();
        let decision = if is_free { self.node.decide(m.last) } else { VoteDecision::Refused };
        if let Role::PreCandidate(own) = &mut self.role
            && is_free
        {
            own.note_rival(&self.node, from.member, m.last);
        }
        let answer = PreVoteAnswer { term: self.node.hard_state.term, round: m.round, decision };
        let not_member = self.node.not_member(from.member, m.round).filter(|_| !decision.is_granted());
        self.node.has_newer_log |= is_free && not_member.is_none() && m.last < self.node.log.last();
        let answer = not_member.unwrap_or(Message::PreVoteAnswer(answer));
        self.node.hold(self.node.durability.term_write(), &from, answer);
    }

    pub(super) fn handle_pre_vote_answer(&mut self, from: Sender, m: &PreVoteAnswer) {
        self.node.pre_votes.note_answer(m.round, self.node.now);
        if let Role::PreCandidate(candidate) = &mut self.role
            && candidate.round == m.round
        {
            candidate.votes.insert(from.member, m.decision);
            self.count_pre_votes();
        }
    }

    fn count_pre_votes(&mut self) {
        if let Role::PreCandidate(candidate) = &self.role
            && !candidate.yields(&self.node)
            && candidate.votes.elect(self.node.configuration())
        {
            self.start_election(false);
        }
    }

    /// Starts the real campaign: a new term, and this node's vote for itself. No request leaves before both and the log are
    /// durable: otherwise a late vote could elect a node that lost part of the log it campaigned with.
    ///
    /// `is_transfer` says that the present leader requested the campaign.
    pub(super) fn start_election(&mut self, is_transfer: bool) {
        let node = &mut self.node;
        assert!(!node.hard_state.abstaining, "a damaged node does not campaign");
        node.enter_term(node.hard_state.term.next());
        node.vote_for(node.identity.member);
        node.repair.forget_target();
        self.role = Role::Candidate(Candidate {
            election_deadline: None,
            asked: None,
            needs: node.durability.everything(&node.log),
            votes: Votes::default(),
            is_transfer,
            to_ask: node.other_voters(),
        });
    }

    pub(super) fn handle_request_vote(&mut self, from: Sender, m: &RequestVote) {
        let vote = self.node.hard_state.vote;
        let is_free = vote.is_none_or(|vote| vote == from.member);
        let decision = if is_free { self.node.decide(m.last) } else { VoteDecision::Refused };
        if decision.is_granted() && vote.is_none() {
            self.node.vote_for(from.member);
        }
        if decision.is_granted() {
            if !matches!(self.role, Role::Follower(_)) {
                self.become_follower(None);
            }
            self.role.expect_follower().election_deadline = self.node.random_deadline();
        }
        if decision.is_granted() {
            self.node.assert_vote(from.member, m, decision);
        }
        let answer = Message::VoteAnswer(VoteAnswer { term: self.node.hard_state.term, decision });
        self.node.hold(self.node.durability.hard_state_write(), &from, answer);
    }

    pub(super) fn handle_vote_answer(&mut self, from: Sender, m: &VoteAnswer) {
        self.count_vote(from.member, m.decision);
    }

    /// The node's own vote counts once it is on disk, together with the log that it campaigns with.
    pub(super) fn count_own_vote(&mut self) {
        self.count_vote(self.node.identity.member, self.node.compared_vote());
    }

    fn count_vote(&mut self, voter: Member, decision: VoteDecision) {
        if let Role::Candidate(candidate) = &mut self.role
            && candidate.may_ask(&self.node)
        {
            candidate.votes.insert(voter, decision);
            if candidate.is_elected(&self.node) {
                let round_trip = candidate.asked.map_or(Span(0), |asked| self.node.now.since(asked));
                self.node.pre_votes = PreVotes::default();
                self.role = Role::Leader(Leader::take_office(&mut self.node, round_trip));
                self.node.trust_elected_copy();
            }
        }
    }

    /// The node's vote is durable, and is sent now. If the election timer ended while the disk was writing, the timer starts
    /// again: the candidate needs one message's time to become leader.
    pub(super) fn await_candidate(&mut self) {
        if let Role::Follower(follower) = &mut self.role
            && follower.leader.is_none()
            && self.node.hard_state.vote.is_some()
            && follower.election_deadline <= self.node.now
        {
            follower.election_deadline = self.node.random_deadline();
        }
    }
}

impl Node {
    /// A node that knows no leader of its term may have known one, or have been one. If a second one comes, a disk has lost a vote. Their
    /// entries have equal ids, so no later comparison of logs would tell the two histories apart.
    #[cold]
    fn check_only_leader(&self, other: Member) -> Result<(), Violation> {
        let term = self.hard_state.term;
        let shows_first = |(member, heard): &&(Member, Heard)| {
            heard.term == term
                && if *member == other { heard.voted } else { heard.acknowledged.index > Index(0) }
        };
        let Some((member, heard)) = self.promises.all().iter().find(shows_first) else { return Ok(()) };
        if let Some(ours) = self.log.id_at(self.commit).filter(|ours| ours.term == term) {
            return Err(Violation::CommittedConflict { ours, theirs: ours });
        }
        let has_led = heard.voted || self.hard_state.vote == Some(self.identity.member);
        Err(Violation::TwoLeaders {
            term,
            known: if has_led { self.identity.member } else { *member },
            other,
        })
    }

    /// The vote for a candidate whose log ends with `last`, by the rules for logs and configurations.
    ///
    /// A candidate's log must be at least as up to date as the voter's (Raft §5.4.1). [`LogId`] has the paper's order: the later
    /// term wins; with equal terms, the longer log wins. A node that abstains does not compare logs: the rest of its log does not
    /// show what the node acknowledged, and the last entry there may never have been committed. The candidate decides whether such
    /// a vote counts: the voter may have lost the configuration in force. A node that joins with an empty disk votes once a
    /// configuration in its log names it, in any role. It may learn late that it became a voter, or that it is no longer one, so
    /// any configuration of its log counts.
    fn decide(&self, last: LogId) -> VoteDecision {
        let me = self.identity.member;
        if self.hard_state.abstaining {
            return VoteDecision::GrantedUnchecked;
        }
        let is_named = self.configurations.names(me);
        let is_granted = is_named && last >= self.log.last();
        if is_granted { self.compared_vote() } else { VoteDecision::Refused }
    }

    /// The conditions of a vote, in the words of Raft §5.2 and §5.4.1.
    fn assert_vote(&self, candidate: Member, m: &RequestVote, decision: VoteDecision) {
        let (state, own) = (*self.hard_state, self.log.last());
        assert!(state.term == m.term && state.vote == Some(candidate), "a term has one vote");
        let is_up_to_date = m.last.term > own.term || (m.last.term == own.term && m.last.index >= own.index);
        let is_checked = decision != VoteDecision::GrantedUnchecked;
        assert!(is_checked != state.abstaining, "a voter compares the logs unless its own is damaged");
        assert!(is_up_to_date || !is_checked, "no vote is for an older log");
    }

    /// A node asks for votes, and takes office, only with what a restart would find again.
    pub(super) fn assert_candidacy(&self) {
        assert!(self.hard_state.vote == Some(self.identity.member), "a candidate has its own vote");
        assert!(self.durability.hard_state_is_durable(), "a candidate's own vote is durable");
        assert!(self.durability.log_durable() == self.log.last().index, "a candidate's log is durable");
        assert!(!self.hard_state.abstaining, "a candidate's log is whole");
    }

    /// Whether this node may campaign: it is a voter that does not abstain, its last hard state is durable, and its disk has not
    /// stalled.
    ///
    /// A learner may have the newest log that is left, and a candidate may need its vote, because only that candidate's log makes it a
    /// voter. Then nobody but the learner can be elected, by the voters of its own log (thesis §4.2.2). It hands over at once.
    pub(super) fn may_campaign(&self) -> bool {
        (self.is_needed_voter() || self.is_needed_learner())
            && !self.is_recalling()
            && !self.hard_state.abstaining
            && self.durability.hard_state_is_durable()
            && !self.is_disk_stalled()
    }

    /// Whether the host has reported the leader as gone, and the election timeout that ran then is not over yet.
    pub(super) fn is_early(&self) -> bool {
        self.leader_heard.is_none() && self.now < self.usual_deadline
    }

    /// Whether no write became durable for an election timeout, although one is under way. The time that a write waits behind
    /// other writes does not count: a busy disk works.
    fn is_disk_stalled(&self) -> bool {
        self.durability
            .no_progress_since()
            .is_some_and(|since| self.now.since(since) >= self.config.election_timeout)
    }

    fn other_voters(&self) -> VecDeque<Member> {
        let configuration = self.configuration();
        let me = self.identity.member;
        configuration.members().filter(|member| *member != me && configuration.is_voter(*member)).collect()
    }
}

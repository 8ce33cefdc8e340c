//! Finds links that are cut between some members, with a [`Survey`]. A member that is cut off from its leader serves nobody.
//!
//! A leader surveys while a voter is silent, and tells the core's leadership policy which voters reach more. It goes on as a follower
//! for as long as that holds, so that its priority does not take the leadership back. A leader that is to be removed also surveys, to
//! make sure that a remaining voter reaches a majority of the remaining voters.

use alloc::vec::Vec;

use raft_core::{Configuration, Instant, Member, Raft, Span, Target};

use super::Node;
use crate::action::{Action, Notice};
use crate::message::NodeMessage;
use crate::reach::{Echo, ROUNDS, Survey};

/// The most bytes of a payload with an echo.
const ECHO_BYTES_MAX: usize = 74;

pub(super) struct Reach {
    election_timeout: Span,
    /// The transport carries an echo.
    fits: bool,
    survey: Option<Survey>,
}

impl Reach {
    pub(super) fn new(election_timeout: Span, payload_bytes_max: usize) -> Reach {
        Reach { election_timeout, fits: payload_bytes_max >= ECHO_BYTES_MAX, survey: None }
    }

    pub(super) fn set_payload_bytes_max(&mut self, bytes: usize) {
        *self = Reach::new(self.election_timeout, bytes);
    }

    /// The time of a survey, and of the handover that may follow.
    pub(super) fn patience(&self) -> Span {
        Span(self.election_timeout.0.saturating_mul(ROUNDS + 1))
    }

    pub(super) fn next_tick(&self) -> Option<Instant> {
        self.survey.as_ref().map(|survey| survey.next_round)
    }

    fn can_survey(&self, raft: &Raft) -> bool {
        raft.configuration().voters.len() >= 3 && self.fits
    }

    /// Whether a change would remove this leader, and leave only voters whose links to each other it does not know.
    pub(super) fn leaves_others_alone(&self, raft: &Raft, target: &Target) -> bool {
        let (own, present) = (raft.identity().member, &raft.configuration().voters);
        let are_others = target.voters.iter().all(|voter| voter != own && present.contains(voter));
        raft.is_leader()
            && !target.is_forced
            && are_others
            && target.voters.len() > 1
            && self.can_survey(raft)
    }

    /// Whether echoes have shown that one of these voters reaches a majority of them.
    pub(super) fn has_successor(&self, target: &Target) -> bool {
        let (Some(survey), voters) = (&self.survey, Configuration::of_voters(&target.voters)) else {
            return false;
        };
        target
            .voters
            .iter()
            .any(|one| voters.is_quorum(|other| other == one || survey.are_linked(one, other)))
    }
}

impl Node {
    pub(super) fn tick_reach(&mut self, now: Instant) {
        let raft = self.replica.raft();
        let is_wanted = if raft.is_leader() {
            raft.has_silent_voter()
                || self.service.waiting_targets().any(|it| self.reach.leaves_others_alone(raft, it))
        } else {
            raft.is_outreached()
        };
        if !is_wanted || !self.reach.can_survey(raft) {
            self.reach.survey = None;
            return;
        }
        if let Some(survey) = self.reach.survey.take_if(|survey| survey.is_over(now)) {
            self.report_better(now, &self.better_voters(&survey));
        }
        let every = self.reach.election_timeout;
        if self.reach.survey.get_or_insert_with(|| Survey::new(now, every)).begins_round(now) {
            let raft = self.replica.raft();
            let origin = raft.identity().member;
            let is_other = |it: &Member| *it != origin && !self.peers.is_ignored(*it);
            let others: Vec<Member> = raft.configuration().voters.iter().filter(is_other).collect();
            for (&via, &to) in others.iter().flat_map(|via| others.iter().map(move |to| (via, to))) {
                // Datagrams for a dead machine take space in the send buffer.
                if via == to || !self.silence.is_silent(now, via) {
                    self.pass_on(Echo { origin, via, to, sent: now, hops: 0, declines: false });
                }
            }
        }
    }

    fn better_voters(&self, survey: &Survey) -> Vec<(Member, Member)> {
        let raft = self.replica.raft();
        let (own, voters) = (raft.identity().member, raft.configuration());
        let is_usable = |voter| voter == own || raft.can_count_on(voter);
        let is_blocked = raft.is_leader() && !voters.is_quorum(is_usable);
        let able = if is_blocked { survey.able_to_commit((own, voters), &is_usable) } else { Vec::new() };
        if able.is_empty() { survey.better() } else { able }
    }

    /// Each of these voters reaches more voters than this node does, such as the member beside it.
    fn report_better(&mut self, now: Instant, better: &[(Member, Member)]) {
        // The next leader would begin the join again.
        if self.service.is_joining(now) {
            return;
        }
        for &(successor, cut_off) in better {
            if self.replica.raft().is_leader() && !self.replica.raft().is_outreached() {
                self.notify(Notice::Outreached { successor, cut_off });
            }
            self.replica.handle_outreached(now, successor);
        }
    }

    /// None if the echo is not on its way from that member to this one.
    pub(super) fn handle_echo(&mut self, now: Instant, from: Member, echo: Echo) -> Option<()> {
        let raft = self.replica.raft();
        let (own, present) = (raft.identity().member, raft.configuration());
        if (echo.holder(echo.hops.checked_sub(1)?)?, echo.holder(echo.hops)?) != (from, own) {
            return None;
        }
        if ![echo.origin, echo.via, echo.to].into_iter().all(|member| present.names(member)) {
            return Some(());
        }
        if echo.origin != own {
            let declines = echo.via == own && raft.is_on_probation();
            self.pass_on(Echo { declines: echo.declines || declines, ..echo });
        } else if let Some(survey) = &mut self.reach.survey {
            survey.note_returned(now, &echo);
            self.repeat_changes(now);
        }
        Some(())
    }

    fn pass_on(&mut self, echo: Echo) {
        let echo = Echo { hops: echo.hops + 1, ..echo };
        let payload = NodeMessage::Echo(echo).to_payload();
        if let Some(next) =
            echo.holder(echo.hops).filter(|_| payload.len() <= self.transport.payload_bytes_max)
        {
            self.out.push_back(Action::Send(next, payload));
        }
    }
}

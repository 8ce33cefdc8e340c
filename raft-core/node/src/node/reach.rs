//! What a node does about links that are cut between some members. A [`Survey`] tells it which.
//!
//! | a node that | |
//! |---|---|
//! | leads, and has a silent voter | hands over to a voter that reaches more. A member that is cut off from its leader serves nobody |
//! | has found such a voter | does not ask by its priority while that lasts |
//! | was asked to lead lately, and has not led for long | declines to lead for its links; and does not ask by its priority, if it was not even elected |
//! | leads, and is to be removed | first makes sure that a voter who stays reaches a majority of those |
//!
//! Each wait grows, so the leadership does not go round.

use alloc::vec::Vec;

use raft_core::message::Message;
use raft_core::{Configuration, FeatureLevel, Instant, Member, Span, Target, Term};

use super::Node;
use crate::action::Notice;
use crate::reach::{Backoff, Echo, ROUNDS, Survey};

/// An [`Echo`] follows, in postcard.
pub(super) const ECHO: &str = "echo ";
/// The most bytes of a payload with an echo.
const ECHO_BYTES_MAX: usize = 78;
/// A leadership has lasted after so many election timeouts. The first waits are as long.
const LASTING_TIMEOUTS: u64 = 100;

pub(super) struct Reach {
    election_timeout: Span,
    survey: Option<Survey>,
    /// Another voter reaches more than this node.
    outreached: Backoff,
    /// This node was asked to lead, last in this term.
    asked: (Backoff, Term),
    /// It has led since.
    was_elected: bool,
    leads_since: Option<Instant>,
    /// It has begun a handover in its present leadership.
    handover: Backoff,
}

impl Reach {
    pub(super) fn new(election_timeout: Span) -> Reach {
        let backoff = |timeouts| Backoff::new(Span(election_timeout.0.saturating_mul(timeouts)));
        Reach {
            election_timeout,
            survey: None,
            outreached: backoff(LASTING_TIMEOUTS),
            asked: (backoff(LASTING_TIMEOUTS), Term(0)),
            was_elected: false,
            leads_since: None,
            handover: backoff(2 * ROUNDS),
        }
    }

    pub(super) fn note_message(&mut self, now: Instant, message: &Message) {
        if matches!(message, Message::TimeoutNow(request) if request.term > self.asked.1) {
            (self.asked.1, self.was_elected) = (message.term(), false);
            self.asked.0.begin(now);
        }
    }

    /// Whether a message asks for the leadership, and is not to be sent.
    pub(super) fn holds_back(&self, now: Instant, message: &Message) -> bool {
        matches!(message, Message::Claim(claim) if claim.priority > 0)
            && (self.outreached.is_on(now) || (self.asked.0.is_on(now) && !self.was_elected))
    }

    /// The time of a survey, and of the handover that may follow.
    pub(super) fn patience(&self) -> Span {
        Span(self.election_timeout.0.saturating_mul(ROUNDS + 1))
    }

    pub(super) fn next_tick(&self) -> Option<Instant> {
        self.survey.as_ref().map(|survey| survey.next_round)
    }

    fn note_role(&mut self, now: Instant, is_leader: bool) {
        self.leads_since = is_leader.then(|| self.leads_since.unwrap_or(now));
        self.was_elected |= is_leader;
        match self.leads_since {
            None => self.handover.clear(),
            Some(since) if now.since(since).0 / LASTING_TIMEOUTS >= self.election_timeout.0 => {
                self.asked.0.clear()
            }
            Some(_) => {}
        }
    }
}

impl Node {
    fn can_survey(&self) -> bool {
        let raft = self.replica.raft();
        raft.feature_level() >= FeatureLevel::ECHOES
            && raft.configuration().voters.len() >= 3
            && self.payload_bytes_max >= ECHO_BYTES_MAX
    }

    pub(super) fn tick_reach(&mut self, now: Instant) {
        let raft = self.replica.raft();
        self.reach.note_role(now, raft.is_leader());
        let is_wanted = if raft.is_leader() {
            raft.has_silent_voter() || self.changes.waiting_targets().any(|it| self.leaves_others_alone(it))
        } else {
            self.reach.outreached.is_on(now)
        };
        if !is_wanted || !self.can_survey() {
            self.reach.survey = None;
            return;
        }
        if let Some(survey) = self.reach.survey.take_if(|survey| survey.is_over(now)) {
            self.give_way(now, &survey.better());
        }
        let every = self.reach.election_timeout;
        if self.reach.survey.get_or_insert_with(|| Survey::new(now, every)).begins_round(now) {
            let raft = self.replica.raft();
            let origin = raft.identity().member;
            let others: Vec<Member> = raft.configuration().voters.iter().filter(|it| *it != origin).collect();
            for (&via, &to) in others.iter().flat_map(|via| others.iter().map(move |to| (via, to))) {
                self.pass_on(Echo { origin, via, to, sent: now, hops: 0, declines: false });
            }
        }
    }

    /// Each of these voters reaches more than this node, such as the member beside it.
    fn give_way(&mut self, now: Instant, better: &[(Member, Member)]) {
        if better.is_empty() {
            return;
        }
        if self.reach.outreached.is_on(now) {
            self.reach.outreached.prolong(now);
        } else {
            self.reach.outreached.begin(now);
        }
        // The next leader would begin the join again.
        if self.reach.handover.is_on(now) || self.is_joining(now) {
            return;
        }
        for &(successor, cut_off) in better {
            if self.replica.raft().is_prompt(successor)
                && self.replica.transfer_leadership(now, Some(successor.id)).is_ok()
            {
                self.reach.handover.begin(now);
                return self.notify(Notice::Outreached { successor, cut_off });
            }
        }
    }

    /// Whether a change would remove this leader, and leave only voters whose links to each other it does not know.
    pub(super) fn leaves_others_alone(&self, target: &Target) -> bool {
        let raft = self.replica.raft();
        let (own, present) = (raft.identity().member, &raft.configuration().voters);
        let are_others = target.voters.iter().all(|voter| voter != own && present.contains(voter));
        raft.is_leader() && !target.is_forced && are_others && target.voters.len() > 1 && self.can_survey()
    }

    /// Whether echoes have shown that one of these voters reaches a majority of them.
    pub(super) fn has_successor(&self, target: &Target) -> bool {
        let (Some(survey), voters) = (&self.reach.survey, Configuration::of_voters(&target.voters)) else {
            return false;
        };
        target
            .voters
            .iter()
            .any(|one| voters.is_quorum(|other| other == one || survey.are_linked(one, other)))
    }

    /// None if the echo can't be read, or is not on its way from that member to this one.
    pub(super) fn handle_echo(&mut self, now: Instant, from: Member, bytes: &[u8]) -> Option<()> {
        let Ok((echo, [])) = postcard::take_from_bytes::<Echo>(bytes) else { return None };
        let raft = self.replica.raft();
        let (own, present) = (raft.identity().member, raft.configuration());
        if (echo.holder(echo.hops.checked_sub(1)?)?, echo.holder(echo.hops)?) != (from, own) {
            return None;
        }
        if ![echo.origin, echo.via, echo.to].into_iter().all(|member| present.names(member)) {
            return Some(());
        }
        if echo.origin != own {
            // A node that leads by such a request shows the old leader that it still reaches more.
            let declines = echo.via == own && !raft.is_leader() && self.reach.asked.0.is_on(now);
            self.pass_on(Echo { declines: echo.declines || declines, ..echo });
        } else if let Some(survey) = &mut self.reach.survey {
            survey.note_returned(now, &echo);
            self.repeat_changes(now, true);
        }
        Some(())
    }

    fn pass_on(&mut self, echo: Echo) {
        let echo = Echo { hops: echo.hops + 1, ..echo };
        let note = postcard::to_extend(&echo, ECHO.as_bytes().to_vec());
        let note = note.expect("a vector grows, and an echo has only shapes that postcard knows");
        if let Some(next) = echo.holder(echo.hops).filter(|_| note.len() < self.payload_bytes_max) {
            self.send_note(next, &note);
        }
    }
}

//! The leadership goes to a voter that reaches more members. A member that is cut off from the leader alone can serve nobody, and a change
//! can't count on it.
//!
//! While a voter is silent, the leader sends echoes to each other voter: directly, and by way of each third one.
//!
//! ```text
//!   leader <--> A <--> B      The echoes by way of A come back from B, and the direct ones do not.
//!      `--- x ---------'      So the leader hands over to A.
//! ```
//!
//! The successor must reach all that the leader does, so nobody loses the service, and the leadership does not go round. The old leader
//! goes on with its echoes, and does not ask by its priority while another voter reaches more.

use alloc::vec::Vec;

use raft_core::{FeatureLevel, Instant, Member, Span, Term};
use serde::{Deserialize, Serialize};

use super::Node;
use crate::action::Notice;

/// An [`Echo`] follows, in postcard.
pub(super) const ECHO: &str = "echo ";
/// A survey has so many rounds of echoes, one in each election timeout.
const ROUNDS: u64 = 8;
/// A node counts as outreached for so many election timeouts after the last survey that has shown it: a link may flap.
const OUTREACHED_TIMEOUTS: u64 = 100;
/// Each time the leadership comes back, a node keeps it four times as long, this often at most. Its successor may have a slow disk.
const YIELDS_MAX: u32 = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Echo {
    origin: Member,
    via: Member,
    /// The same as `via` in a direct echo.
    to: Member,
    /// By the clock of the origin.
    sent: Instant,
    /// How many links are behind it.
    hops: u8,
}

impl Echo {
    /// The member that has it after so many links.
    fn holder(&self, hops: u8) -> Option<Member> {
        let Echo { origin, via, to, .. } = *self;
        let path: &[Member] = if via == to { &[origin, to, origin] } else { &[origin, via, to, via, origin] };
        path.get(usize::from(hops)).copied()
    }
}

pub(super) struct Reach {
    election_timeout: Span,
    survey: Option<Survey>,
    outreached_until: Instant,
    /// How often this node has handed over since it is outreached.
    yields: u32,
    /// The term of its last try, and from when on it hands over in a later one.
    yielded: (Term, Instant),
}

struct Survey {
    began: Instant,
    rounds: u64,
    next_round: Instant,
    /// The echoes that have come back: `via`, `to`, and whether they were sent in the second half.
    returned: Vec<(Member, Member, bool)>,
}

impl Survey {
    /// The voters that reach all others that this node does, and one more. With that one.
    fn better(&self) -> Vec<(Member, Member)> {
        let has = |via, to, is_late| self.returned.contains(&(via, to, is_late));
        let reaches = |via, to| has(via, to, false) || has(via, to, true);
        let covers = |via| self.returned.iter().all(|(by, to, _)| by != to || reaches(via, *to));
        // One half alone may have seen a member come or go.
        let further = self.returned.iter().filter(|(via, to, is_late)| *is_late && has(*via, *to, false));
        further
            .filter(|(via, to, _)| !reaches(*to, *to) && covers(*via))
            .map(|(via, to, _)| (*via, *to))
            .collect()
    }
}

impl Reach {
    pub(super) fn new(election_timeout: Span) -> Reach {
        let never = Instant(0);
        Reach {
            election_timeout,
            survey: None,
            outreached_until: never,
            yields: 0,
            yielded: (Term(0), never),
        }
    }

    pub(super) fn is_outreached(&self, now: Instant) -> bool {
        now < self.outreached_until
    }

    pub(super) fn next_tick(&self) -> Option<Instant> {
        self.survey.as_ref().map(|survey| survey.next_round)
    }

    fn timeouts(&self, count: u64) -> Span {
        Span(self.election_timeout.0.saturating_mul(count))
    }
}

impl Node {
    pub(super) fn tick_reach(&mut self, now: Instant) {
        let raft = self.replica.raft();
        let is_wanted =
            if raft.is_leader() { raft.has_silent_voter() } else { self.reach.is_outreached(now) };
        if !is_wanted || raft.feature_level() < FeatureLevel::ECHOES || raft.configuration().voters.len() < 3
        {
            self.reach.survey = None;
            return;
        }
        if let Some(survey) = self.reach.survey.take_if(|it| it.rounds == ROUNDS && it.next_round <= now) {
            self.give_way(now, &survey.better());
        }
        let new = || Survey { began: now, rounds: 0, next_round: now, returned: Vec::new() };
        let survey = self.reach.survey.get_or_insert_with(new);
        if !crate::is_due(&mut survey.next_round, now, self.reach.election_timeout) {
            return;
        }
        survey.rounds += 1;
        let raft = self.replica.raft();
        let origin = raft.identity().member;
        let others: Vec<Member> =
            raft.configuration().voters.iter().filter(|voter| *voter != origin).collect();
        for via in &others {
            for to in &others {
                self.pass_on(Echo { origin, via: *via, to: *to, sent: now, hops: 0 });
            }
        }
    }

    /// Each of these voters reaches a member that this node does not.
    fn give_way(&mut self, now: Instant, better: &[(Member, Member)]) {
        let (reach, term) = (&mut self.reach, self.replica.raft().term());
        if better.is_empty() {
            return;
        }
        if !reach.is_outreached(now) {
            (reach.yields, reach.yielded) = (0, (Term(0), now));
        }
        reach.outreached_until = now.plus(reach.timeouts(OUTREACHED_TIMEOUTS));
        let is_repeated = reach.yielded.0 == term;
        if !self.replica.raft().is_leader() || (!is_repeated && now < reach.yielded.1) {
            return;
        }
        let accepts =
            |(via, _): &&(Member, Member)| self.replica.transfer_leadership(now, Some(via.id)).is_ok();
        if let Some(&(successor, cut_off)) = better.iter().find(accepts) {
            reach.yields = (reach.yields + u32::from(!is_repeated)).min(YIELDS_MAX);
            reach.yielded = (term, now.plus(reach.timeouts(ROUNDS << (2 * reach.yields))));
            self.notify(Notice::Outreached { successor, cut_off });
        }
    }

    /// None if the echo can't be read, or is not on its way from that member to this one.
    pub(super) fn handle_echo(&mut self, from: Member, bytes: &[u8]) -> Option<()> {
        let Ok((echo, [])) = postcard::take_from_bytes::<Echo>(bytes) else { return None };
        let raft = self.replica.raft();
        let (own, present) = (raft.identity().member, raft.configuration());
        if (echo.holder(echo.hops.checked_sub(1)?)?, echo.holder(echo.hops)?) != (from, own) {
            return None;
        }
        if ![echo.origin, echo.via, echo.to].into_iter().all(|member| present.names(member)) {
            return Some(());
        }
        let half = self.reach.timeouts(ROUNDS / 2);
        if echo.origin != own {
            self.pass_on(echo);
        } else if let Some(survey) = self.reach.survey.as_mut().filter(|survey| survey.began <= echo.sent) {
            let returned = (echo.via, echo.to, survey.began.plus(half) <= echo.sent);
            survey.returned.extend(Some(returned).filter(|it| !survey.returned.contains(it)));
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

#[cfg(test)]
mod tests {
    use raft_core::{Incarnation, NodeId};

    use super::*;

    fn member(id: u64) -> Member {
        Member { id: NodeId(id), incarnation: Incarnation(9) }
    }

    #[test]
    fn the_bytes_of_an_echo_do_not_change() {
        let echo = Echo { origin: member(1), via: member(2), to: member(3), sent: Instant(4), hops: 1 };
        assert_eq!(postcard::to_allocvec(&echo).unwrap(), [1, 9, 2, 9, 3, 9, 4, 1]);
    }

    /// 23 is an echo by way of 2 to 3.
    fn better(early: &[u64], late: &[u64]) -> Vec<u64> {
        let read = |half: &[u64], is_late| -> Vec<_> {
            half.iter().map(|it| (member(it / 10), member(it % 10), is_late)).collect()
        };
        let returned = [read(early, false), read(late, true)].concat();
        let survey = Survey { began: Instant(0), rounds: ROUNDS, next_round: Instant(0), returned };
        survey.better().iter().map(|(via, to)| via.id.0 * 10 + to.id.0).collect()
    }

    #[test]
    fn a_voter_is_better_only_if_it_reaches_more_for_long_and_loses_nobody() {
        assert_eq!(better(&[22, 23], &[22, 23]), [23]);
        assert_eq!(better(&[22], &[22]), [], "3 is down");
        assert_eq!(better(&[22], &[22, 23]), [], "3 may only just have started");
        assert_eq!(
            better(&[22, 23, 33], &[22, 23]),
            [],
            "3 answers echoes, and would be silent for any leader"
        );
        assert_eq!(better(&[22, 23, 44], &[22, 23]), [], "2 does not reach 4");
        assert_eq!(better(&[22, 23, 44], &[22, 23, 24]), [23]);
    }
}

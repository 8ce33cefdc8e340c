//! Who reaches whom. Raft shows a leader only its own links, so it sends echoes to each other voter: directly, and by way of each third one.
//!
//! ```text
//!   leader <--> A <--> B      The echoes by way of A come back from B, and the direct ones do not.
//!      `--- x ---------'      So A reaches more voters than the leader.
//! ```

use alloc::vec::Vec;

use raft_core::{Instant, Member, Span};
use serde::{Deserialize, Serialize};

/// A survey has so many rounds of echoes, one in each election timeout.
pub(crate) const ROUNDS: u64 = 8;
/// A link is good if so many of its echoes are back before the next round.
const PROMPT_MIN: u32 = 6;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Echo {
    pub(crate) origin: Member,
    pub(crate) via: Member,
    /// The same as `via` in a direct echo.
    pub(crate) to: Member,
    /// By the clock of the origin.
    pub(crate) sent: Instant,
    /// How many links are behind it.
    pub(crate) hops: u8,
    /// `via` does not want to lead now.
    pub(crate) declines: bool,
}

impl Echo {
    /// The member that has it after so many links.
    pub(crate) fn holder(&self, hops: u8) -> Option<Member> {
        let Echo { origin, via, to, .. } = *self;
        let path: &[Member] = if via == to { &[origin, to, origin] } else { &[origin, via, to, via, origin] };
        path.get(usize::from(hops)).copied()
    }
}

pub(crate) struct Survey {
    began: Instant,
    every: Span,
    rounds: u64,
    pub(crate) next_round: Instant,
    /// `via` and `to` of the echoes that have come back, with a bit for each round in which one was prompt and did not decline.
    returned: Vec<((Member, Member), u64)>,
}

impl Survey {
    pub(crate) fn new(now: Instant, every: Span) -> Survey {
        Survey { began: now, every, rounds: 0, next_round: now, returned: Vec::new() }
    }

    pub(crate) fn is_over(&self, now: Instant) -> bool {
        self.rounds == ROUNDS && self.next_round <= now
    }

    /// Whether echoes are to be sent now.
    pub(crate) fn begins_round(&mut self, now: Instant) -> bool {
        let is_due = crate::is_due(&mut self.next_round, now, self.every);
        self.rounds += u64::from(is_due);
        is_due
    }

    pub(crate) fn note_returned(&mut self, now: Instant, echo: &Echo) {
        if !(self.began..=now).contains(&echo.sent) {
            return;
        }
        let is_good = now.since(echo.sent) < self.every && !echo.declines;
        let bit = u64::from(is_good) << (echo.sent.since(self.began).0 / self.every.0.max(1)).min(63);
        match self.returned.iter_mut().find(|(pair, _)| *pair == (echo.via, echo.to)) {
            // It may have led during the earlier rounds, and have given up since.
            Some((_, rounds)) if echo.declines => *rounds = 0,
            Some((_, rounds)) => *rounds |= bit,
            None => self.returned.push(((echo.via, echo.to), bit)),
        }
    }

    /// Whether any echo has gone between these two; with one member twice, between it and this node.
    pub(crate) fn are_linked(&self, one: Member, other: Member) -> bool {
        self.returned.iter().any(|(pair, _)| [(one, other), (other, one)].contains(pair))
    }

    /// The voters that have good links to more others than this node has links. Each comes with one that this node does not reach.
    pub(crate) fn better(&self) -> Vec<(Member, Member)> {
        let good = || self.returned.iter().filter(|(_, rounds)| rounds.count_ones() >= PROMPT_MIN);
        let own = self.returned.iter().filter(|((via, to), _)| via == to).count();
        // The direct echo to a voter shows its link to this node.
        let is_better = |voter| good().filter(|((via, _), _)| *via == voter).count() > own;
        good()
            .map(|(pair, _)| *pair)
            .filter(|(via, to)| !self.are_linked(*to, *to) && is_better(*via))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use raft_core::{Incarnation, NodeId};

    use super::*;

    fn member(id: u64) -> Member {
        Member { id: NodeId(id), incarnation: Incarnation(9) }
    }

    /// 23 is an echo of 1 by way of 2 to 3.
    fn echo(path: u64, sent: u64) -> Echo {
        let [origin, via, to] = [1, path / 10, path % 10].map(member);
        Echo { origin, via, to, sent: Instant(sent), hops: 1, declines: false }
    }

    #[test]
    fn the_bytes_of_an_echo_do_not_change() {
        assert_eq!(postcard::to_allocvec(&echo(23, 4)).unwrap(), [1, 9, 2, 9, 3, 9, 4, 1, 0]);
    }

    /// Each path has the number of rounds in which its echo comes back, and how long that takes. Each one comes twice.
    fn better(paths: &[(u64, u64, u64)]) -> Vec<u64> {
        let mut survey = Survey::new(Instant(0), Span(100));
        for &(path, rounds, takes) in paths.iter().chain(paths) {
            (0..rounds).for_each(|it| survey.note_returned(Instant(100 * it + takes), &echo(path, 100 * it)));
        }
        survey.better().iter().map(|(via, to)| via.id.0 * 10 + to.id.0).collect()
    }

    #[test]
    fn a_voter_is_better_only_by_more_links_that_are_good() {
        let (two, three) = ((22, 8, 1), (23, 6, 99));
        assert_eq!(better(&[two, three]), [23]);
        assert_eq!(better(&[two]), [], "3 is down");
        assert_eq!(better(&[two, (23, 5, 1)]), [], "that link loses much");
        assert_eq!(better(&[two, (23, 8, 100)]), [], "it is too long");
        assert_eq!(
            better(&[two, three, (33, 1, 500)]),
            [],
            "3 answers echoes, and would be silent for any leader"
        );
        assert_eq!(better(&[two, three, (44, 8, 1)]), [], "2 reaches 3 in place of 4");
        assert_eq!(better(&[two, three, (44, 8, 1), (25, 8, 1)]), [23, 25]);
    }
}

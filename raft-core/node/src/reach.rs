//! Who reaches whom. Raft shows a leader only its own links, so it sends echoes to each other voter: directly, and by way of each third one.
//!
//! ```text
//!   leader <--> A <--> B      The echoes by way of A come back from B, and the direct ones do not.
//!      `--- x ---------'      So A reaches more voters than the leader.
//! ```

use alloc::vec::Vec;

use raft_core::{Configuration, Instant, Member, Span};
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
    /// The paths on which an echo has come back.
    paths: Vec<Path>,
}

struct Path {
    via: Member,
    to: Member,
    /// A bit for each round in which an echo was back in time.
    prompt: u64,
    /// The same, but only for the rounds since `via` last declined. It may have led before that, and have given up since.
    willing: u64,
}

fn is_good(rounds: u64) -> bool {
    rounds.count_ones() >= PROMPT_MIN
}

impl Survey {
    pub(crate) fn new(now: Instant, every: Span) -> Survey {
        Survey { began: now, every, rounds: 0, next_round: now, paths: Vec::new() }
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
        let Echo { via, to, sent, declines, .. } = *echo;
        let round = (sent.since(self.began).0 / self.every.0.max(1)).min(63);
        let bit = u64::from(now.since(sent) < self.every) << round;
        let place =
            self.paths.iter().position(|path| (path.via, path.to) == (via, to)).unwrap_or_else(|| {
                self.paths.push(Path { via, to, prompt: 0, willing: 0 });
                self.paths.len() - 1
            });
        let path = &mut self.paths[place];
        path.prompt |= bit;
        path.willing = if declines { 0 } else { path.willing | bit };
    }

    /// Whether any echo has gone between these two; with one member twice, between it and this node.
    pub(crate) fn are_linked(&self, one: Member, other: Member) -> bool {
        self.paths.iter().any(|path| [(one, other), (other, one)].contains(&(path.via, path.to)))
    }

    /// The voters that have good links to more others than this node has links. Each comes with one that this node does not reach.
    pub(crate) fn better(&self) -> Vec<(Member, Member)> {
        let good = || self.paths.iter().filter(|path| is_good(path.willing));
        let own = self.paths.iter().filter(|path| path.via == path.to).count();
        // The direct echo to a voter shows its link to this node.
        let is_better = |voter| good().filter(|path| path.via == voter).count() > own;
        self.detours(good().filter(|path| is_better(path.via)))
    }

    /// The same for a leader that can't commit with the voters that it reaches. Then any voter is better that may be able to, even if it
    /// declines. The voters that the leader does not reach are taken to be usable.
    pub(crate) fn able_to_commit(
        &self,
        (leader, voters): (Member, &Configuration),
        is_usable: &dyn Fn(Member) -> bool,
    ) -> Vec<(Member, Member)> {
        let may_help = |member| is_usable(member) || !self.are_linked(member, member);
        let good = || self.paths.iter().filter(|path| is_good(path.prompt) && may_help(path.to));
        let reaches = |via, to| good().any(|path| (path.via, path.to) == (via, to));
        let is_able = |via| is_usable(via) && voters.is_quorum(|to| to == leader || reaches(via, to));
        self.detours(good().filter(|path| is_able(path.via)))
    }

    /// `via` and `to` of those paths that lead to a voter which this node does not reach directly.
    fn detours<'s>(&self, paths: impl Iterator<Item = &'s Path>) -> Vec<(Member, Member)> {
        paths.filter(|path| !self.are_linked(path.to, path.to)).map(|path| (path.via, path.to)).collect()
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

    #[test]
    fn a_leader_that_cannot_commit_takes_any_voter_that_may() {
        let voters = Configuration::of_voters((1..=5).map(member));
        // The leader reaches 2 and 3, and the disk of 3 is full. All voters decline.
        let able = |paths: &[u64]| -> Vec<u64> {
            let mut survey = Survey::new(Instant(0), Span(100));
            for (path, sent) in paths.iter().flat_map(|path| (0..ROUNDS).map(|round| (*path, 100 * round))) {
                survey.note_returned(Instant(sent + 1), &Echo { declines: true, ..echo(path, sent) });
            }
            assert_eq!(survey.better(), []);
            let able = survey.able_to_commit((member(1), &voters), &|voter| voter.id.0 <= 2);
            able.iter().map(|(via, to)| via.id.0 * 10 + to.id.0).collect()
        };
        assert_eq!(able(&[22, 33, 24]), [24]);
        assert_eq!(able(&[22, 33, 23, 32]), [], "4 and 5 are down");
        assert_eq!(able(&[22, 33, 34, 35]), [], "only the voter with the full disk reaches them");
    }
}

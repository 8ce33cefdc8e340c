//! Majorities, counted here and not by the core's own code, which is under test (Raft §5, §6).

use raft_core::message::VoteDecision;
use raft_core::{Configuration, Member};

/// Whether `holds` is true for more than half of the voters, and for more than half of the outgoing voters if there are any.
#[doc(hidden)]
pub fn is_quorum(configuration: &Configuration, holds: impl Fn(Member) -> bool) -> bool {
    let halves = [&configuration.voters, &configuration.outgoing];
    halves.into_iter().enumerate().all(|(place, half)| {
        let (mut with, mut without) = (0, 0);
        for member in half {
            if holds(member) { with += 1 } else { without += 1 }
        }
        with > without || (place == 1 && half.is_empty())
    })
}

/// Whether a voter compared the logs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Vote {
    /// The voter compared the logs.
    Checked,
    /// The voter compared the logs, but runs on a copy of its files, which may be old.
    OfCopy,
    /// The voter abstains: its log may lack entries that it acknowledged.
    Unchecked,
}

/// Whether these votes elect a leader. An even number of voters tolerates one unchecked vote: each of its majorities shares two
/// voters with the majority that acknowledged an entry, and one of these two compared the logs. The vote of a copy is no better,
/// unless no voter has a newer log than the candidate.
pub(crate) fn elects(configuration: &Configuration, vote: impl Fn(Member) -> Option<Vote>) -> bool {
    let halves = [&configuration.voters, &configuration.outgoing];
    halves.into_iter().enumerate().all(|(place, half)| {
        let votes = |kind| half.iter().filter(|member| vote(*member) == Some(kind)).count();
        let (checked, of_copies) = (votes(Vote::Checked), votes(Vote::OfCopy));
        let unchecked = votes(Vote::Unchecked) + of_copies;
        let is_even = half.len() % 2 == 0;
        let least = half.len() / 2 + 1;
        checked >= least
            || (is_even && unchecked > 0 && checked + 1 >= least)
            || (!half.is_empty() && checked + of_copies == half.len())
            || (place == 1 && half.is_empty())
    })
}

/// [`elects`], for votes as messages have them.
#[doc(hidden)]
pub fn elects_with(configuration: &Configuration, vote: impl Fn(Member) -> VoteDecision) -> bool {
    elects(configuration, |member| match vote(member) {
        VoteDecision::Granted => Some(Vote::Checked),
        VoteDecision::GrantedUnchecked => Some(Vote::Unchecked),
        VoteDecision::GrantedByCopy => Some(Vote::OfCopy),
        VoteDecision::Refused => None,
    })
}

/// The highest value that a quorum has reached.
#[doc(hidden)]
pub(crate) fn quorum_value<T: Ord + Copy + Default>(
    configuration: &Configuration,
    value: impl Fn(Member) -> T,
) -> T {
    let voters = configuration.voters.iter().chain(&configuration.outgoing);
    let reached = |least: T| is_quorum(configuration, |member| value(member) >= least);
    voters.map(&value).fold(T::default(), |best, next| if next > best && reached(next) { next } else { best })
}

#[cfg(test)]
mod tests {
    use raft_core::{Incarnation, NodeId};

    use super::*;

    fn member(id: u64) -> Member {
        Member { id: NodeId(id), incarnation: Incarnation(1) }
    }

    fn of(voters: u64, outgoing: &[u64]) -> Configuration {
        let outgoing = outgoing.iter().map(|id| member(*id)).collect();
        Configuration { outgoing, ..Configuration::of_voters((1..=voters).map(member)) }
    }

    #[test]
    fn half_is_no_majority() {
        for (voters, least) in [(1, 1), (2, 2), (3, 2), (4, 3), (5, 3), (6, 4), (7, 4)] {
            let configuration = of(voters, &[]);
            assert!(is_quorum(&configuration, |voter| voter.id.0 <= least));
            assert!(!is_quorum(&configuration, |voter| voter.id.0 < least));
        }
        assert!(!is_quorum(&of(0, &[]), |_| true), "nobody is no quorum");
    }

    #[test]
    fn an_even_half_bears_one_unchecked_vote() {
        let votes = |checked: u64, unchecked: u64| {
            move |voter: Member| match voter.id.0 {
                id if id <= checked => Some(Vote::Checked),
                id if id <= checked + unchecked => Some(Vote::Unchecked),
                _ => None,
            }
        };
        // (voters, checked votes, unchecked votes)
        for (voters, checked, unchecked) in [(1, 1, 0), (2, 1, 1), (3, 2, 0), (4, 2, 1), (6, 3, 1)] {
            assert!(elects(&of(voters, &[]), votes(checked, unchecked)), "{voters} voters");
        }
        for (voters, checked, unchecked) in [(1, 0, 1), (2, 0, 2), (3, 1, 2), (4, 1, 3), (5, 2, 3), (6, 2, 4)]
        {
            assert!(!elects(&of(voters, &[]), votes(checked, unchecked)), "{voters} voters");
        }
        assert!(!elects(&of(4, &[2, 3, 4]), votes(2, 1)), "the odd half has one checked vote");
        assert!(elects(&of(4, &[1, 2, 3]), votes(2, 1)));
    }

    #[test]
    fn a_joint_configuration_needs_both_halves() {
        let joint = of(3, &[3, 4, 5]);
        assert!(is_quorum(&joint, |voter| [2, 3, 4].contains(&voter.id.0)));
        assert!(!is_quorum(&joint, |voter| voter.id.0 <= 3));
        assert_eq!(quorum_value(&joint, |voter| voter.id.0), 2);
        assert_eq!(quorum_value(&of(4, &[]), |voter| voter.id.0), 2);
        assert_eq!(quorum_value(&of(0, &[]), |voter| voter.id.0), 0);
    }
}

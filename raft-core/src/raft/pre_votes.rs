//! Times the pre-votes of a node that has no leader. The slowest answer counts: a far voter's comes after those of the near ones, and
//! perhaps after many later questions have left.

use serde::{Deserialize, Serialize};

use super::queue::Queue;
use crate::types::{Instant, Round, Span};

/// So many are remembered. They are an election timeout apart at least, so no longer round trip is measured.
const KEPT: usize = 32;

/// The last pre-votes: the round, when it began, and how long its last answer took.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct PreVotes(Queue<(Round, Instant, Span)>);

impl PreVotes {
    pub(super) fn begin(&mut self, round: Round, now: Instant) {
        if self.0.len() == KEPT {
            self.0.pop_front();
        }
        self.0.push_back((round, now, Span(0)));
    }

    pub(super) fn has(&self, round: Round) -> bool {
        self.0.iter().any(|(own, ..)| *own == round)
    }

    pub(super) fn note_answer(&mut self, round: Round, now: Instant) {
        if let Some((_, began, took)) = self.0.iter_mut().find(|(own, ..)| *own == round) {
            *took = now.since(*began);
        }
    }

    /// The longest time that an answer took; zero if none came.
    pub(super) fn round_trip(&self) -> Span {
        self.0.iter().map(|(.., took)| *took).max().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_far_voter_counts_though_a_near_one_has_answered_later_questions() {
        let mut pre_votes = PreVotes::default();
        for round in 1..=3 {
            pre_votes.begin(Round(round), Instant(100 * round));
            pre_votes.note_answer(Round(round), Instant(100 * round + 1));
        }
        assert_eq!(pre_votes.round_trip(), Span(1));
        pre_votes.note_answer(Round(1), Instant(350));
        assert_eq!(pre_votes.round_trip(), Span(250));
        (4..=35).for_each(|round| pre_votes.begin(Round(round), Instant(100 * round)));
        assert_eq!(pre_votes.round_trip(), Span(0), "that was long ago");
    }
}

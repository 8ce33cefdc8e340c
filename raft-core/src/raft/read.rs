//! Linearizable reads without a log entry (thesis §6.4).
//!
//! 1. A read needs an index that covers everything committed before it. A leader knows that only after it committed
//!    an entry of its own term, so reads wait for that.
//! 2. The leader then starts a round. Once a majority of each half answered that round or a later one, no other
//!    leader can have committed anything before the round started, hence before the read did.
//! 3. The read may be answered from any state that is applied through the index.
//!
//! This file has the queues of both sides; `read_rounds.rs` has the rules for the leader's queue.

use alloc::vec::Vec;

use core::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

use super::Sender;
use super::queue::Queue;
use super::rtt::Stopwatch;
use crate::config::Config;
use crate::invariant::{Checked, check, is_ascending};
use crate::message::{Message, ReadIndex};
use crate::types::{Index, Instant, Member, ReadId, Round, Span, Term};

/// Where a read at the leader came from.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum ReadOrigin {
    Local { id: ReadId, deadline: Instant },
    Remote { from: Sender, round: Round, deadline: Instant },
}

/// Reads at the leader, in the order in which they came. Their rounds grow along the queue.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct LeaderReads {
    queue: Queue<LeaderRead>,
    /// How many of them began on this node.
    local: usize,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct LeaderRead {
    origin: ReadOrigin,
    /// The index, and the round that must be confirmed; none until this term committed an entry.
    bound: Option<(Index, Round)>,
}

impl LeaderReads {
    pub(super) fn len(&self) -> usize {
        self.queue.len()
    }

    pub(super) fn local(&self) -> usize {
        self.local
    }

    /// Drops all questions of a follower but its oldest. The answer to a later one serves their reads too.
    pub(super) fn keep_oldest_of(&mut self, member: Member) {
        let mut is_oldest = true;
        self.queue.retain(|read| match read.origin {
            ReadOrigin::Remote { from, .. } if from.member == member => core::mem::take(&mut is_oldest),
            ReadOrigin::Remote { .. } | ReadOrigin::Local { .. } => true,
        });
    }

    pub(super) fn push(&mut self, origin: ReadOrigin) {
        self.local += usize::from(matches!(origin, ReadOrigin::Local { .. }));
        self.queue.push_back(LeaderRead { origin, bound: None });
    }

    /// Whether some read has no index and no round yet.
    pub(super) fn has_unbound(&self) -> bool {
        self.queue.back().is_some_and(|read| read.bound.is_none())
    }

    /// Gives an index and a round to the reads that have none.
    pub(super) fn bind(&mut self, index: Index, round: Round) {
        for read in self.queue.iter_mut().rev().take_while(|read| read.bound.is_none()) {
            read.bound = Some((index, round));
        }
    }

    /// The next read whose round, or a later one, is confirmed; and its index.
    pub(super) fn take_confirmed(&mut self, confirmed: Round) -> Option<(ReadOrigin, Index)> {
        let (index, round) = self.queue.front()?.bound?;
        if round > confirmed {
            return None;
        }
        let origin = self.queue.pop_front()?.origin;
        self.local -= usize::from(matches!(origin, ReadOrigin::Local { .. }));
        Some((origin, index))
    }

    /// Empties the queue, and returns the reads that began on this node.
    pub(super) fn take_local(&mut self) -> Vec<ReadId> {
        let local = |read: LeaderRead| match read.origin {
            ReadOrigin::Local { id, .. } => Some(id),
            ReadOrigin::Remote { .. } => None,
        };
        core::mem::take(self).queue.into_iter().filter_map(local).collect()
    }

    /// Removes the expired reads, and adds those that began on this node to `failed`.
    pub(super) fn expire(&mut self, now: Instant, failed: &mut Vec<ReadId>) {
        self.queue.retain(|read| match read.origin {
            ReadOrigin::Local { id, deadline } if deadline <= now => {
                failed.push(id);
                self.local -= 1;
                false
            }
            ReadOrigin::Remote { deadline, .. } => deadline > now,
            ReadOrigin::Local { .. } => true,
        });
    }

    /// When the first read that began on this node expires.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.queue.iter().find_map(|read| match read.origin {
            ReadOrigin::Local { deadline, .. } => Some(deadline),
            ReadOrigin::Remote { .. } => None,
        })
    }

    /// Frees spare capacity.
    pub(super) fn shrink_to_fit(&mut self) {
        self.queue.shrink_to_fit();
    }

    /// For a leader in this round, whose term has committed these indexes.
    pub(super) fn check_invariants(&self, committed: RangeInclusive<Index>, round: Round) -> Checked {
        let local = self.queue.iter().filter(|read| matches!(read.origin, ReadOrigin::Local { .. }));
        check(local.count() == self.local, "the count of local reads is that of the queue")?;
        let bounds = || self.queue.iter().map(|read| read.bound);
        check(
            bounds().all(|bound| bound.is_none() == committed.is_empty()),
            "reads get their index with the term's first commit",
        )?;
        check(
            bounds().flatten().is_sorted_by(|a, b| a.0 <= b.0 && a.1 <= b.1),
            "indexes and rounds grow along the reads",
        )?;
        check(
            bounds().flatten().all(|(index, asked)| committed.contains(&index) && asked <= round),
            "a read has an index and a round of this term",
        )
    }
}

/// Reads of this node that wait for an answer from its leader.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct LocalReads {
    next: u64,
    waiting: Queue<Waiting>,
    /// When the last question was sent.
    asked: Option<Instant>,
    /// How long the leader takes to answer.
    answers: Stopwatch,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Waiting {
    id: ReadId,
    deadline: Instant,
    /// The first question that was sent after the read began. An answer to it or to a later question ends the read.
    question: Option<Round>,
}

impl LocalReads {
    /// The number of a new read.
    pub(super) fn next_id(&mut self) -> ReadId {
        let id = ReadId(self.next);
        self.next += 1;
        id
    }

    pub(super) fn len(&self) -> usize {
        self.waiting.len()
    }

    pub(super) fn push(&mut self, id: ReadId, deadline: Instant) {
        self.waiting.push_back(Waiting { id, deadline, question: None });
    }

    /// The next read that the answer to this question ends.
    pub(super) fn take_answered(&mut self, round: Round) -> Option<ReadId> {
        self.waiting.front()?.question.filter(|question| *question <= round)?;
        self.waiting.pop_front().map(|read| read.id)
    }

    /// An answer to this question came.
    pub(super) fn note_answer(&mut self, round: Round, now: Instant) {
        self.answers.stop(round, now);
    }

    /// Whether to send the leader a question: a read has none yet, or the last question is overdue.
    pub(super) fn must_ask(&self, now: Instant, config: &Config) -> bool {
        let Some(newest) = self.waiting.back() else { return false };
        newest.question.is_none() || self.ask_again_at(config).is_none_or(|again| now >= again)
    }

    /// A question to the leader for all waiting reads.
    pub(super) fn ask(&mut self, now: Instant, term: Term, round: Round) -> Message {
        self.asked = Some(now);
        self.answers.start(round, now);
        for read in self.waiting.iter_mut() {
            read.question.get_or_insert(round);
        }
        Message::ReadIndex(ReadIndex { term, round })
    }

    /// When the question to the leader must be repeated: after `retransmit_after`, or later if answers take so long.
    pub(super) fn ask_again_at(&self, config: &Config) -> Option<Instant> {
        let usual = self.answers.took().min(config.election_timeout).0;
        let wait = config.retransmit_after.max(Span(usual + usual / 2));
        self.asked.filter(|_| self.len() > 0).map(|asked| asked.plus(wait))
    }

    /// The leader changed: the questions to the old leader are void, and the new leader gets a new one.
    pub(super) fn ask_again(&mut self) {
        self.asked = None;
        for read in self.waiting.iter_mut() {
            read.question = None;
        }
    }

    /// This node becomes the leader: its waiting reads go into the leader's queue.
    pub(super) fn become_leader(&mut self) -> LeaderReads {
        self.asked = None;
        let mut reads = LeaderReads::default();
        for Waiting { id, deadline, .. } in core::mem::take(&mut self.waiting) {
            reads.push(ReadOrigin::Local { id, deadline });
        }
        reads
    }

    /// The next read that has expired.
    pub(super) fn take_expired(&mut self, now: Instant) -> Option<ReadId> {
        self.waiting.front().filter(|read| read.deadline <= now)?;
        self.waiting.pop_front().map(|read| read.id)
    }

    /// When the first read expires.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.waiting.front().map(|read| read.deadline)
    }

    /// Frees spare capacity.
    pub(super) fn shrink_to_fit(&mut self) {
        self.waiting.shrink_to_fit();
    }

    /// `questions` is the number of the node's last question.
    pub(super) fn check_invariants(&self, questions: Round) -> Checked {
        check(
            is_ascending(self.waiting.iter().map(|read| read.id.0).chain([self.next])),
            "the reads are in the order of their numbers",
        )?;
        let asked = self.waiting.iter().map(|read| read.question.unwrap_or(questions.next()));
        check(
            asked.chain([questions.next()]).is_sorted(),
            "no read relies on an earlier question than the reads before it",
        )?;
        let has_question = self.waiting.front().is_some_and(|read| read.question.is_some());
        check(!has_question || self.asked.is_some(), "the question of a read is repeated")
    }
}

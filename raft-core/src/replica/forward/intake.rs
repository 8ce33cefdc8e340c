//! How many bytes of forwarded commands a leader with links has in its log, and not applied yet.
//!
//! Each replica [admits](crate::replica::admission) commands by itself, and one of any length. Together they may bring more than the leader's
//! line carries in time. So the leader has the same kind of budget for all forwards, and holds the others in order. It refuses
//! one that would not be done after five eighths of its sender's timeout, if it took as long as those before it. The rest of that time is for its way
//! here, and for a sender that gets the entry later than a majority does. So it also refuses those of a sender that is far behind.

use alloc::collections::VecDeque;
use core::cmp::Ordering;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::dedup::{Known, Request};
use crate::invariant::{Checked, check, is_ascending};
use crate::replica::admission::Budget;
use crate::replica::{Replica, StateMachine};
use crate::types::{Index, Instant, Span};

/// What a held forward costs beside its command.
const OVERHEAD_BYTES: u64 = 128;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(in crate::replica) struct Intake {
    /// The oldest first, each with the time of its arrival.
    held: VecDeque<(Request, Bytes, Instant)>,
    held_bytes: u64,
    /// The forwards that were accepted in this term and are not applied, with their bytes and the time of that.
    open: VecDeque<(Index, u64, Instant)>,
    /// The longest that one of them has taken, since none was held.
    took: Span,
    budget: Budget,
}

impl Intake {
    pub(in crate::replica) fn is_empty(&self) -> bool {
        self.held.is_empty() && self.open.is_empty()
    }

    /// The place for a forward, which keeps those of its sender in order; none if it is held already. A follower sends one again while
    /// it has no answer. Its new ones have higher numbers, so the search for those is short.
    fn place_of(&self, request: Request) -> Option<usize> {
        let (order, mut place) = (|it: Request| (it.term, it.boot, it.number), self.held.len());
        for (at, (held, ..)) in self.held.iter().enumerate().rev().filter(|(_, it)| it.0.from == request.from)
        {
            match order(*held).cmp(&order(request)) {
                Ordering::Greater => place = at,
                Ordering::Equal => return None,
                Ordering::Less => break,
            }
        }
        Some(place)
    }

    /// The entries of an earlier term may never be applied.
    pub(super) fn forget_open(&mut self) {
        self.open.clear();
        self.budget.forget_open();
    }

    pub(in crate::replica) fn check_invariants(&self) -> Checked {
        let held: u64 = self.held.iter().map(|(_, command, _)| command.len() as u64 + OVERHEAD_BYTES).sum();
        check(held == self.held_bytes, "the held bytes are those of the held forwards")?;
        check(
            self.held.iter().is_sorted_by_key(|(.., arrived)| *arrived),
            "the first held forward is the first to be late",
        )?;
        check(
            is_ascending(self.open.iter().map(|(index, ..)| *index)),
            "the accepted forwards are in the order of the log",
        )?;
        self.budget.check_invariants(self.open.iter().map(|(_, bytes, _)| bytes).sum())
    }
}

impl<S: StateMachine> Replica<S> {
    /// Answers a forward, or holds it.
    pub(super) fn take_in(&mut self, request: Request, command: &Bytes) {
        if (self.intake.held.is_empty() && self.has_room_for(command)) || !self.is_undecided(request) {
            return self.answer_forward(request, command, self.is_in_time(request, self.now));
        }
        let Some(place) = self.intake.place_of(request) else { return };
        let arrived = self.intake.held.get(place).map_or(self.now, |(.., arrived)| *arrived);
        self.intake.held_bytes += command.len() as u64 + OVERHEAD_BYTES;
        self.intake.held.insert(place, (request, command.clone(), arrived));
        while self.intake.held_bytes > self.config.raft.uncommitted_bytes_max && self.intake.held.len() > 1 {
            self.answer_oldest(false);
        }
    }

    fn has_room_for(&self, command: &Bytes) -> bool {
        self.intake.budget.has_room(self.period_now(), command.len() as u64)
    }

    /// Whether the sender of a forward would get its entry in time.
    fn is_in_time(&self, request: Request, arrived: Instant) -> bool {
        let needs = self.raft.time_for_next_entry(request.from).0;
        needs == 0
            || needs.saturating_add(self.now.since(arrived).0) <= self.config.raft.proposal_timeout.0 / 8 * 7
    }

    /// Whether a request could enter the log.
    fn is_undecided(&self, request: Request) -> bool {
        self.raft.is_leader() && self.raft.term() == request.term && self.dedup.lookup(request) == Known::New
    }

    /// When the oldest held forward is refused.
    pub(in crate::replica) fn intake_deadline(&self) -> Option<Instant> {
        let (.., arrived) = self.intake.held.front()?;
        let timeout = self.config.raft.proposal_timeout.0;
        Some(arrived.plus(Span((timeout / 8 * 5).saturating_sub(self.intake.took.0).min(timeout / 2))))
    }

    pub(super) fn note_accepted(&mut self, index: Index, bytes: u64) {
        if self.raft.has_links() {
            self.intake.open.push_back((index, bytes, self.now));
            self.intake.budget.open(bytes);
        }
    }

    /// Answers the oldest held forward, if it has room now or has waited for long. Returns whether it did.
    pub(in crate::replica) fn poll_intake(&mut self) -> bool {
        while let Some((_, bytes, accepted)) =
            self.intake.open.front().filter(|(index, ..)| *index <= self.applied)
        {
            self.intake.budget.end(self.period_now(), *bytes, true);
            if !self.intake.held.is_empty() {
                self.intake.took = self.intake.took.max(self.now.since(*accepted));
            }
            self.intake.open.pop_front();
        }
        let Some((request, command, _)) = self.intake.held.front() else { return false };
        let is_late = self.intake_deadline() <= Some(self.now);
        let is_due = is_late || self.has_room_for(command) || !self.is_undecided(*request);
        if is_due {
            self.answer_oldest(!is_late);
        }
        is_due
    }

    fn answer_oldest(&mut self, has_room: bool) {
        let Some((request, command, arrived)) = self.intake.held.pop_front() else { return };
        let has_room = has_room && self.is_in_time(request, arrived);
        self.intake.held_bytes -= command.len() as u64 + OVERHEAD_BYTES;
        if self.intake.held.is_empty() {
            (self.intake.held, self.intake.took) = Default::default();
        }
        self.answer_forward(request, &command, has_room);
    }
}

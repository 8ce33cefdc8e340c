//! How many bytes of forwarded commands a leader with links has in its log, and not applied yet.
//!
//! Each replica [admits](crate::replica::admission) commands by itself, and one of any length. Together they may bring more than the leader's
//! line carries in time. So the leader has the same kind of budget for all forwards, and holds the others in order. It has decided nothing
//! about those: a further copy is held too, and gets the answer of the first.

use alloc::collections::VecDeque;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::dedup::{Known, Request};
use crate::replica::admission::Budget;
use crate::replica::{Replica, StateMachine};
use crate::types::{Index, Instant};

/// What a held forward costs beside its command.
const OVERHEAD_BYTES: u64 = 128;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(in crate::replica) struct Intake {
    /// The oldest first, each with the time of its refusal.
    held: VecDeque<(Request, Bytes, Instant)>,
    held_bytes: u64,
    /// The forwards that were accepted in this term and are not applied, with their bytes.
    open: VecDeque<(Index, u64)>,
    budget: Budget,
}

impl Intake {
    pub(in crate::replica) fn is_empty(&self) -> bool {
        self.held.is_empty() && self.open.is_empty()
    }

    pub(in crate::replica) fn deadline(&self) -> Option<Instant> {
        self.held.front().map(|(.., deadline)| *deadline)
    }

    /// The entries of an earlier term may never be applied.
    pub(super) fn forget_open(&mut self) {
        self.open.clear();
        self.budget.forget_open();
    }
}

impl<S: StateMachine> Replica<S> {
    /// Answers a forward, or holds it.
    pub(super) fn take_in(&mut self, request: Request, command: &Bytes) {
        if self.intake.held.is_empty() && !self.must_hold(request, command) {
            return self.answer_forward(request, command, true);
        }
        self.intake.held_bytes += command.len() as u64 + OVERHEAD_BYTES;
        self.intake.held.push_back((request, command.clone(), self.held_until()));
        while self.intake.held_bytes > self.config.raft.uncommitted_bytes_max && self.intake.held.len() > 1 {
            self.answer_oldest(false);
        }
    }

    fn must_hold(&self, request: Request, command: &Bytes) -> bool {
        !self.intake.budget.has_room(self.period_now(), command.len() as u64)
            && self.raft.is_leader()
            && self.raft.term() == request.term
            && self.dedup.lookup(request) == Known::New
    }

    pub(super) fn note_accepted(&mut self, index: Index, bytes: u64) {
        if self.raft.has_links() {
            self.intake.open.push_back((index, bytes));
            self.intake.budget.open(bytes);
        }
    }

    /// Answers the oldest held forward, if it has room now or has waited for long. Returns whether it did.
    pub(in crate::replica) fn poll_intake(&mut self) -> bool {
        while let Some((_, bytes)) = self.intake.open.front().filter(|(index, _)| *index <= self.applied) {
            self.intake.budget.end(self.period_now(), *bytes, true);
            self.intake.open.pop_front();
        }
        let Some((request, command, deadline)) = self.intake.held.front() else { return false };
        let has_room = !self.must_hold(*request, command);
        let is_due = has_room || *deadline <= self.now;
        if is_due {
            self.answer_oldest(has_room);
        }
        is_due
    }

    fn answer_oldest(&mut self, has_room: bool) {
        let Some((request, command, _)) = self.intake.held.pop_front() else { return };
        self.intake.held_bytes -= command.len() as u64 + OVERHEAD_BYTES;
        if self.intake.held.is_empty() {
            self.intake.held.shrink_to_fit();
        }
        self.answer_forward(request, &command, has_room);
    }
}

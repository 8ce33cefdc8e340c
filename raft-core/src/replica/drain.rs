//! The frequent outputs of a replica at a host of many groups: appends, acknowledgements, writes of commands, applying and replies.
//!
//! They go straight to the host's [`ReplySink`], and pass no queue. Whatever the sink or the applier cannot take now goes to the same
//! queues as at any other replica, and [`poll_action`](Replica::poll_action) returns all other outputs.

use alloc::collections::VecDeque;
use core::mem::offset_of;

use super::detached::Backlog;
use super::types::LoggedShapes;
use super::{Applier, OutcomeOf, Replica, ReplicaAction, StateMachine, Ticket};
use crate::prefetch::{prefetch, prefetch_bytes};
use crate::raft::ranges::{Left, Sink};
use crate::types::Index;

/// Above this many bytes, entries are applied as work, which the host can interrupt between two commands.
const IN_PLACE_BYTES_MAX: u64 = 8 << 10;

/// Takes the frequent outputs of a replica.
pub trait ReplySink<S: StateMachine>: Sink {
    /// A request has ended.
    fn reply(&mut self, ticket: Ticket, outcome: OutcomeOf<S>);
    /// The session of the command at this index has kept it from the state machine. The log begins at `log_start`.
    fn skip(&mut self, index: Index, log_start: Index);
}

/// What is left after [`Replica::drain`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Drained {
    /// No action, if the replica [was steady](Replica::is_steady) and has had only frequent events since.
    All,
    /// A few entries for [`Replica::apply_in_place`].
    Entries,
    /// `poll_action` may return something.
    Actions,
}

#[doc(hidden)]
impl<S: StateMachine> Replica<S> {
    /// Passes the frequent outputs to the sink. Only if the host `may_apply` does it get [`Drained::Entries`].
    #[inline]
    pub fn drain(&mut self, sink: &mut impl ReplySink<S>, may_apply: bool) -> Drained {
        loop {
            if (self.out.capacity() > 0 && !self.pass_replies(sink)) || self.stopped.is_some() {
                return Drained::Actions;
            }
            if self.admission.needs_poll() && self.poll_admission() {
                continue;
            }
            match self.raft.drain(sink, self.journal.has_write()) {
                Left::Written(last) => self.journal.note_bypassed(last),
                Left::Write => self.queue_write(),
                Left::Entries if may_apply && self.can_apply_from_cache() => return Drained::Entries,
                Left::Entries => self.queue_entries(),
                // `poll_action` may find no action after all, again and again, so the backlog does not wait for it.
                Left::Nothing | Left::Action if may_apply && self.can_apply_backlog() => {
                    return Drained::Entries;
                }
                Left::Nothing if self.is_routine() => return Drained::All,
                Left::Nothing | Left::Action => return Drained::Actions,
            }
        }
    }

    /// Returns whether the queue of actions had only replies. Its memory is freed then, because the next replica can reuse that while the
    /// processor's cache has it.
    #[inline(never)]
    fn pass_replies(&mut self, sink: &mut impl ReplySink<S>) -> bool {
        let is_reply = |action: &mut _| matches!(action, ReplicaAction::Reply(..));
        while let Some(ReplicaAction::Reply(ticket, outcome)) = self.out.pop_front_if(is_reply) {
            sink.reply(ticket, outcome);
        }
        if self.out.is_empty() {
            self.out = VecDeque::new();
        }
        self.out.is_empty()
    }

    #[inline(never)]
    fn queue_write(&mut self) {
        self.journal.submit(self.raft.take_write());
    }

    #[inline(never)]
    fn queue_entries(&mut self) {
        let backlog = self.backlog.as_mut().expect("a replica of many groups is detached");
        match self.raft.take_loaded_entries() {
            Some(entries) => backlog.push(entries.iter()),
            None => {
                let (first, count) = self.raft.hand_out_range();
                backlog.push(self.raft.cached_range(first, count));
            }
        }
    }

    /// Whether nothing is due that [`poll_action`](Replica::poll_action) or a snapshot would add to the outputs of the core.
    #[inline]
    fn is_routine(&self) -> bool {
        self.unsettled.is_none()
            && !self.tickets.has_sends()
            && !self.admission.is_holding()
            && !self.expiry.is_due()
            && self.glance.logged_shapes != LoggedShapes::Missing
            && !self.has_grown()
    }

    /// Whether nothing is under way but the replication of commands. Call it when no action is left to poll.
    ///
    /// After an append, a heartbeat, an answer to one of them, a proposal or a sync, a steady replica needs only [`drain`](Replica::drain).
    /// Such an event may start a timer that the host learns of late: at a leader with its next heartbeat, and at a follower when its
    /// election timer would have ended. A lost probe is thus repeated up to a heartbeat late. The only other timer that may be
    /// that short is [a wake-up](Replica::has_wake_up).
    #[must_use]
    pub fn is_steady(&self) -> bool {
        self.raft.is_steady()
            && !self.snapshot_wanted
            && !self.is_joining()
            && !self.is_damaged
            && !self.has_copy()
    }

    /// Whether the state wants to be woken at some time.
    #[must_use]
    #[inline]
    pub fn has_wake_up(&self) -> bool {
        self.glance.wake_in.is_some()
    }

    /// The part of [`held_bytes`](Replica::held_bytes) that the frequent events change.
    #[must_use]
    #[inline]
    pub fn entry_bytes(&self) -> u64 {
        self.raft.cached_bytes() + self.backlog.as_ref().map_or(0, |backlog| backlog.bytes)
    }

    #[inline]
    fn may_apply_in_place(&self) -> bool {
        self.backlog.as_ref().is_some_and(|backlog| !backlog.is_out)
            && !self.is_damaged
            && self.stopped.is_none()
            && !self.raft.uses_checkpoints()
            && self.planned_digest().is_none()
    }

    #[inline]
    fn can_apply_from_cache(&self) -> bool {
        self.backlog.as_ref().is_some_and(|backlog| backlog.bytes == 0)
            && self.may_apply_in_place()
            && self.raft.has_few_entries(IN_PLACE_BYTES_MAX)
    }

    /// Whether a few entries in the backlog wait for a state in memory, so that `drain` would return [`Drained::Entries`].
    #[must_use]
    #[inline]
    pub fn can_apply_backlog(&self) -> bool {
        self.backlog.as_ref().is_some_and(|backlog| (1..=IN_PLACE_BYTES_MAX).contains(&backlog.bytes))
            && self.may_apply_in_place()
    }

    /// Applies the entries of [`Drained::Entries`] on this thread, without a `Work`.
    #[inline]
    pub fn apply_in_place(&mut self, applier: &mut Applier<S>, sink: &mut impl ReplySink<S>) {
        let (rules, queued) = (self.rules(), self.backlog.as_ref().map_or(0, Backlog::len));
        let count = if queued > 0 { queued } else { self.raft.hand_out_range().1 };
        for _ in 0..count {
            let queued = self.backlog.as_mut().and_then(Backlog::pop);
            let entry = queued.as_ref().unwrap_or_else(|| self.raft.cached_entry(self.applied.next()));
            let applied = match applier.apply(entry, rules) {
                Ok(applied) => applied,
                Err(reason) => return self.stop(reason),
            };
            if applied.is_skipped {
                sink.skip(entry.index, self.raft.status().log_start);
            }
            let awaited = self.awaited(entry, &applied);
            let reply = |out: &mut VecDeque<_>, ticket, outcome| {
                // Replies keep their order.
                if out.is_empty() {
                    sink.reply(ticket, outcome)
                } else {
                    out.push_back(ReplicaAction::Reply(ticket, outcome))
                }
            };
            if let Err(reason) = self.conclude(applied, awaited, reply) {
                return self.stop(reason);
            }
        }
        self.glance = applier.whole_glance();
        self.note_excess(applier.sessions.excess(rules.session_bytes_max));
        self.raft.handle_applied(self.applied);
        if self.backlog.as_ref().is_some_and(Backlog::is_busy) && self.applied >= self.raft.applicable() {
            self.note_rest();
        }
        self.review_unready();
    }

    /// Prefetches the fields that the frequent events use.
    #[inline(always)]
    pub fn prefetch(&self, leads: bool) {
        // The beginnings of the digests and of the admission control are all that a follower asks about.
        prefetch_bytes(self, offset_of!(Self, digests) + 48);
        self.raft.prefetch(leads);
        if leads {
            prefetch(&self.admission)
        } else {
            prefetch_bytes(&self.admission, 64)
        }
        self.tickets.prefetch(leads);
        self.journal.prefetch();
    }

    /// Prefetches the allocations that an append or its acknowledgement will use.
    #[inline]
    pub fn prefetch_parts(&self) {
        self.raft.prefetch_parts();
    }
}

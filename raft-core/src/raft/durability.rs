//! The durability tracker: the writes under way, the durable writes, and the messages that wait for them.
//!
//! ```text
//!            durable <= submitted < next
//!   ──────────┼────────────┼──────────┼──────>  numbers of writes
//!    synced     under way    pending
//! ```
//!
//! The core withholds these messages until the writes that they depend on are durable:
//!
//! | message | waits for | where |
//! |---|---|---|
//! | `RequestVote` | the term, the node's own vote and the log | `candidate.rs`, `may_ask` |
//! | `VoteAnswer` | the term and the vote | `node.rs`, `hold` |
//! | `PreVoteAnswer`, `NotMember`, `StaleTerm`, `ReadIndexAnswer`, `AbstentionAnswer` | the term | `node.rs`, `hold` |
//! | `HeartbeatAnswer`, `AppendRejection` | the term | `follower.rs`, `due_answer` |
//! | `AppendAcknowledgement` through index m | the term, and the log through m | `follower.rs`, `due_answer` |
//!
//! An acknowledgement also waits for the installation of a snapshot that covers m, and for the end of the abstention if
//! m completes a repair. Other messages wait for nothing, because a node leads only after its own vote is durable.
//!
//! The write queue is bounded by time as well as by size. Proposals are refused while the oldest write has been
//! *behind* for half an election timeout, because the next vote would otherwise wait as long. A write is behind once
//! two other batches have become durable since it was submitted. One batch would not be enough, because all writes that
//! arrive during a slow sync share the next batch.

use alloc::boxed::Box;

use serde::{Deserialize, Serialize};

use crate::diagnosis::HeldMessage;
use crate::heard::News;
use crate::invariant::{Checked, check};
use crate::message::{Envelope, Message};
use crate::raft::log::Log;
use crate::raft::queue::Queue;
use crate::short_queue::ShortQueue;
use crate::snapshot::{Discard, SnapshotMeta};
use crate::types::{Boot, Index, Instant, Span, Term};
use crate::write::{Durable, HardState, Persist, Write, WriteNumber};

/// The largest number of held messages. One more replaces the oldest, which is no worse than a lost datagram.
const HELD_MAX: usize = 256;

/// A write submitted and not yet durable.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Unsynced {
    number: WriteNumber,
    submitted: Instant,
    /// When it became the oldest write. Before that, the disk worked on other writes.
    oldest_since: Instant,
    /// [`Durability::completions`] when the write was submitted.
    completions: u64,
    bytes: u64,
    /// The log is durable through this index once this write is durable. A truncation lowers it: this write contains the old
    /// entries, and its sync does not make the new ones durable.
    log_through: Index,
}

/// A message that must not leave before a write is durable.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Held {
    needs: WriteNumber,
    term: Term,
    envelope: Envelope,
}

/// Pending changes that concern snapshots.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Snapshots {
    install: Option<Box<SnapshotMeta>>,
    discard: Option<Box<Discard>>,
}

/// Tracks writes from "changed in memory" to "synced".
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Durability {
    boot: Boot,
    /// The number of the next write.
    next: WriteNumber,
    /// Everything through this write is synced.
    durable: WriteNumber,
    /// How many times the disk has finished one or more writes.
    completions: u64,
    /// How long the disk worked on the writes that it finished last.
    last_took: Span,
    /// The longest such time. It fades with each further one.
    longest_took: Span,
    /// The write that carries the latest hard state.
    hard_state_write: WriteNumber,
    /// The write that carries the latest change of the term.
    term_write: WriteNumber,
    hard_state_changed: bool,
    truncate_from: Option<Index>,
    /// None if no change is pending.
    snapshots: Option<Box<Snapshots>>,
    /// The last index of the log that was submitted; while an install is pending, the index of the snapshot's last entry.
    submitted_through: Index,
    unsynced: ShortQueue<Unsynced, 2>,
    unsynced_bytes: u64,
    /// The log is durable through here. Invariant: never above the end of the log.
    log_durable: Index,
    held: Queue<Held>,
}

impl Durability {
    /// A tracker over a disk whose log ends at `log_end`, all of it synced.
    pub(crate) fn new(boot: Boot, log_end: Index) -> Durability {
        Durability {
            boot,
            next: WriteNumber(1),
            submitted_through: log_end,
            log_durable: log_end,
            ..Durability::default()
        }
    }

    /// Frees spare capacity.
    pub(crate) fn shrink_to_fit(&mut self) {
        self.unsynced.shrink_to_fit();
        self.held.shrink_to_fit();
    }

    /// Notes a changed hard state.
    pub(crate) fn hard_state_changed(&mut self, term_changed: bool) {
        self.hard_state_changed = true;
        self.hard_state_write = self.next;
        if term_changed {
            self.term_write = self.next;
        }
    }

    /// Notes that the entry at `from` and all entries after it were removed from the log.
    pub(crate) fn truncated(&mut self, from: Index) {
        let end = from.previous();
        self.log_durable = self.log_durable.min(end);
        for write in self.unsynced.iter_mut() {
            write.log_through = write.log_through.min(end);
        }
        if self.submitted_through >= from {
            self.submitted_through = end;
            self.truncate_from = Some(self.truncate_from.map_or(from, |earlier| earlier.min(from)));
        }
    }

    /// Notes that a received snapshot replaced the whole log. The log on disk agrees with the new one through `agreed` only; the
    /// entries after `agreed` no longer count as durable.
    pub(crate) fn install(&mut self, snapshot: SnapshotMeta, agreed: Index) {
        self.log_durable = self.log_durable.min(agreed);
        for write in self.unsynced.iter_mut() {
            write.log_through = write.log_through.min(agreed);
        }
        self.truncate_from = None;
        self.submitted_through = snapshot.last.index;
        let pending = self.snapshots.get_or_insert_default();
        pending.discard = None;
        pending.install = Some(Box::new(snapshot));
    }

    /// Notes that the beginning of the log may be discarded.
    pub(crate) fn discard(&mut self, discard: Discard) {
        self.snapshots.get_or_insert_default().discard = Some(Box::new(discard));
    }

    /// The log is durable through here.
    pub(crate) fn log_durable(&self) -> Index {
        self.log_durable
    }

    /// Whether the entry at an index was handed to the disk since it last changed, and is synced. For assertions.
    pub(crate) fn has_written(&self, index: Index) -> bool {
        index <= self.submitted_through && index <= self.log_durable
    }

    /// Whether the term is on disk.
    pub(crate) fn term_is_durable(&self) -> bool {
        self.durable >= self.term_write
    }

    /// Whether the hard state is on disk.
    pub(crate) fn hard_state_is_durable(&self) -> bool {
        self.durable >= self.hard_state_write
    }

    /// Whether a write and all before it are on disk.
    pub(crate) fn is_durable_through(&self, number: WriteNumber) -> bool {
        self.durable >= number
    }

    /// For messages that wait for no write.
    pub(crate) fn nothing(&self) -> WriteNumber {
        WriteNumber(0)
    }

    /// The write that the latest hard state is in.
    pub(crate) fn hard_state_write(&self) -> WriteNumber {
        self.hard_state_write
    }

    /// The write that the latest term is in.
    pub(crate) fn term_write(&self) -> WriteNumber {
        self.term_write
    }

    /// The write that makes all changes so far durable, of hard state and log.
    pub(crate) fn everything(&self, log: &Log) -> WriteNumber {
        match self.snapshots.as_ref().and_then(|pending| pending.install.as_ref()) {
            // Entries after the installed snapshot go into the write after it.
            Some(install) if log.last().index > install.last.index => self.next.next(),
            Some(_) => self.next,
            None if self.is_dirty(log) => self.next,
            None => self.next.previous(),
        }
    }

    /// Bytes of writes submitted and not yet synced.
    pub(crate) fn unsynced_bytes(&self) -> u64 {
        self.unsynced_bytes
    }

    /// When the oldest write was submitted, if it is behind: the disk has finished other writes twice since then. Once does not
    /// mean a queue: all writes that are submitted while the disk is busy share the next batch.
    pub(crate) fn behind_since(&self) -> Option<Instant> {
        let is_behind = |write: &&Unsynced| self.completions >= write.completions + 2;
        self.unsynced.front().filter(is_behind).map(|write| write.submitted)
    }

    /// When the oldest write that is not durable was submitted.
    pub(crate) fn oldest_submitted(&self) -> Option<Instant> {
        self.unsynced.front().map(|write| write.submitted)
    }

    /// The number of the oldest write that is not durable, and when it was submitted: now, if it is still to be handed out.
    pub(crate) fn oldest_write(&self, now: Instant) -> (u64, Instant) {
        self.unsynced.front().map_or((self.next.0, now), |write| (write.number.0, write.submitted))
    }

    /// The messages that wait for a write.
    pub(crate) fn held(&self) -> impl Iterator<Item = HeldMessage> {
        let waits = |held: &&Held| held.needs > self.durable;
        self.held.iter().filter(waits).map(|held| HeldMessage {
            message: held.envelope.message.name(),
            to: held.envelope.to,
            write: held.needs.0,
        })
    }

    /// Since when no write became durable, although one is under way.
    #[inline]
    pub(crate) fn no_progress_since(&self) -> Option<Instant> {
        self.unsynced.front().map(|write| write.oldest_since)
    }

    /// The log is durable through this index once the oldest write is durable.
    pub(crate) fn oldest_log_through(&self) -> Index {
        self.unsynced.front().map_or(self.log_durable, |write| write.log_through)
    }

    /// How long the disk worked on the writes that it finished last.
    pub(crate) fn last_took(&self) -> Span {
        self.last_took
    }

    /// The longest such time among the last few thousand.
    pub(crate) fn longest_took(&self) -> Span {
        self.longest_took
    }

    /// Whether there is anything to write.
    #[inline]
    pub(crate) fn is_dirty(&self, log: &Log) -> bool {
        self.hard_state_changed
            || self.truncate_from.is_some()
            || log.last().index > self.submitted_through
            || self.snapshots.is_some()
    }

    /// Everything pending so far, as one write.
    #[inline(always)]
    pub(crate) fn next_write(
        &mut self,
        now: Instant,
        hard_state: HardState,
        log: &mut Log,
        used_boot: Option<Boot>,
        news: News,
    ) -> Persist {
        let Snapshots { install, mut discard } =
            self.snapshots.take().map(|pending| *pending).unwrap_or_default();
        // An install ends its write: entries after it go into the next one.
        let end = install.as_ref().map_or(log.last().index, |snapshot| snapshot.last.index);
        let (append, bytes) = log.slice(self.submitted_through.next(), end, u64::MAX, 0);
        assert!(
            self.submitted_through.0 + append.len() as u64 == end.0,
            "no entry leaves memory before it is written"
        );
        let (term, hard_state) = (hard_state.term, self.hard_state_changed.then_some(hard_state));
        let truncate_from = self.truncate_from.take_if(|_| install.is_none());
        let discard_through = discard.take_if(|_| install.is_none());
        if let Some(later) = discard {
            self.discard(*later);
        }
        assert!(
            hard_state.is_some() || self.hard_state_write < self.next,
            "a hard state is in the write that its promises wait for"
        );
        self.hard_state_changed = false;
        let Durable { boot, number } = self.submit(now, log, term, append.len(), bytes);
        let write = Write { hard_state, truncate_from, append, install, discard_through, used_boot };
        Persist { boot, number, write, news }
    }

    /// The index after which the next write appends entries, if it changes nothing else.
    #[cfg(feature = "groups")]
    #[inline]
    pub(crate) fn plain_write_after(&self) -> Option<Index> {
        let is_plain = !self.hard_state_changed && self.truncate_from.is_none() && self.snapshots.is_none();
        is_plain.then_some(self.submitted_through)
    }

    /// Notes a write with the next `count` entries, in the node's term `term`. Returns its proof.
    #[inline(always)]
    pub(crate) fn submit(
        &mut self,
        now: Instant,
        log: &Log,
        term: Term,
        count: usize,
        bytes: u64,
    ) -> Durable {
        assert!(log.last().term <= term, "no entry is written before its term");
        let (number, end) = (self.next, Index(self.submitted_through.0 + count as u64));
        self.unsynced.push_back(Unsynced {
            number,
            submitted: now,
            oldest_since: now,
            completions: self.completions,
            bytes,
            log_through: end,
        });
        self.unsynced_bytes += bytes;
        self.submitted_through = end;
        self.next = number.next();
        Durable { boot: self.boot, number }
    }

    /// A write and all writes before it are synced. Returns whether more has become durable.
    #[inline]
    pub(crate) fn handle_durable(&mut self, now: Instant, done: Durable) -> bool {
        if done.boot != self.boot || done.number <= self.durable || done.number >= self.next {
            return false;
        }
        self.durable = done.number;
        self.completions += 1;
        self.last_took = self.no_progress_since().map_or(Span(0), |since| now.since(since));
        self.longest_took = self.last_took.max(Span(self.longest_took.0 - self.longest_took.0 / 4_096));
        while self.unsynced.front().is_some_and(|write| write.number <= done.number) {
            let Some(write) = self.unsynced.pop_front() else { break };
            self.unsynced_bytes -= write.bytes;
            self.log_durable = self.log_durable.max(write.log_through);
        }
        assert!(
            self.durable.0 + self.unsynced.len() as u64 + 1 == self.next.0,
            "each write is durable or under way"
        );
        if let Some(oldest) = self.unsynced.front_mut() {
            oldest.oldest_since = now;
        }
        true
    }

    /// Holds a message until a write is durable. A newer message of the same kind to the same member replaces it. Among answers
    /// to numbered questions of one boot, the answer to the highest question stays, in whatever order the questions came.
    pub(crate) fn hold(&mut self, needs: WriteNumber, term: Term, envelope: Envelope) {
        assert!(needs <= self.next, "a message waits for a write that will come");
        // What was heard of an earlier boot is not in a later answer.
        let boot_of = |message: &Message| {
            if let Message::RecallAnswer(m) = message { Some(m.heard.boot) } else { None }
        };
        let same = |Held { envelope: held, .. }: &Held| {
            (held.to, held.message.name()) == (envelope.to, envelope.message.name())
                && boot_of(&held.message) == boot_of(&envelope.message)
        };
        let is_overtaken = |held: &Held| {
            held.term == term
                && held.envelope.to_boot == envelope.to_boot
                && held.envelope.message.answered_question() > envelope.message.answered_question()
        };
        if self.held.iter().any(|held| same(held) && is_overtaken(held)) {
            return;
        }
        self.held.retain(|held| !same(held));
        if self.held.len() == HELD_MAX {
            self.held.pop_front();
        }
        self.held.push_back(Held { needs, term, envelope });
    }

    #[inline]
    pub(crate) fn has_held(&self) -> bool {
        !self.held.is_empty()
    }

    /// The next held message whose write is durable. Messages of another term are dropped: their promises may no longer hold.
    /// What was heard of a member is no promise, and stays true.
    pub(crate) fn poll_held(&mut self, term: Term) -> Option<Envelope> {
        self.held
            .retain(|held| held.term == term || matches!(held.envelope.message, Message::RecallAnswer(_)));
        let ready = self.held.iter().position(|held| held.needs <= self.durable);
        let released = ready.and_then(|at| self.held.remove(at));
        // Few messages are ever held, and each poll asks whether one is.
        self.held.free_if_empty();
        released.map(|held| held.envelope)
    }

    /// Whether a write was handed out, and is not durable.
    pub(crate) fn has_unsynced(&self) -> bool {
        !self.unsynced.is_empty()
    }

    /// The last index of the log after the writes that were handed out; none while a pending change takes entries back.
    #[inline]
    pub(crate) fn submitted_last(&self) -> Option<Index> {
        (self.truncate_from.is_none() && !self.is_installing()).then_some(self.submitted_through)
    }

    fn is_installing(&self) -> bool {
        self.snapshots.as_ref().is_some_and(|pending| pending.install.is_some())
    }

    pub(crate) fn check_invariants(&self, log: &Log, term: Term) -> Checked {
        let writes = || self.unsynced.iter();
        check(
            writes().map(|write| write.number.0).eq(self.durable.0 + 1..self.next.0),
            "the writes after the durable one are under way, in order",
        )?;
        check(
            writes().map(|write| write.bytes).sum::<u64>() == self.unsynced_bytes,
            "the unsynced bytes are those of the writes under way",
        )?;
        let mut reached = self.log_durable;
        for write in writes() {
            check(
                reached <= write.log_through,
                "no write makes less of the log durable than the one before",
            )?;
            reached = write.log_through;
        }
        check(
            reached <= self.submitted_through && self.submitted_through <= log.last().index,
            "durable <= submitted <= last",
        )?;
        check(
            reached == self.submitted_through || self.is_installing(),
            "each entry that was submitted becomes durable",
        )?;
        check(
            log.cached_from() <= self.submitted_through.next(),
            "entries stay in memory until they are submitted",
        )?;
        check(
            self.truncate_from.is_none_or(|from| from == self.submitted_through.next()),
            "the next append follows a pending truncation",
        )?;
        check(
            self.term_write <= self.hard_state_write && self.hard_state_write <= self.next,
            "the term is written with the hard state",
        )?;
        check(
            self.hard_state_changed == (self.hard_state_write == self.next),
            "a changed hard state is in the next write",
        )?;
        check(self.held.len() <= HELD_MAX, "the held messages are bounded")?;
        self.held.iter().try_for_each(|held| {
            check(
                held.term <= term && held.needs <= self.hard_state_write,
                "a held message waits for a hard state that was set",
            )?;
            let is_promise = held.term == term && held.envelope.message.promised_term().is_some();
            check(!is_promise || held.needs >= self.term_write, "a held promise waits for its term")
        })
    }
}

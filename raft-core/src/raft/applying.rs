//! Hands committed entries and snapshots to the host's state machine.

use alloc::boxed::Box;

use serde::{Deserialize, Serialize};

use super::Node;
use crate::action::Action;
use crate::config::Config;
use crate::entry::{Entries, entries_size};
use crate::invariant::{Checked, check, is_ascending};
use crate::short_queue::ShortQueue;
use crate::snapshot::SnapshotMeta;
use crate::types::{Index, LogId};
use crate::write::WriteNumber;

/// How far the host's state machine has come. Invariant: applied <= handed_out.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Applying {
    /// The entries through this index were handed out.
    pub(super) handed_out: Index,
    /// The host has applied the entries through this index.
    pub(super) applied: Index,
    /// Bytes of entries handed out since the current snapshot. A restart replays them.
    pub(super) bytes_since_snapshot: u64,
    /// The last entry of the next snapshot, and how many of those bytes it covers. Only a replica says so.
    pub(super) frozen: Option<(Index, u64)>,
    phase: Phase,
}

/// The next thing to hand out.
#[derive(Clone, Debug, Serialize, Deserialize)]
enum Phase {
    /// A snapshot, as soon as this write is durable.
    Snapshot(Box<SnapshotMeta>, WriteNumber),
    /// Nothing, until the host has restored the snapshot that was handed out.
    Restoring,
    /// Nothing, until a leader's snapshot replaces the state, which is damaged.
    Damaged,
    /// Entries, while the batches that are not confirmed leave room for more.
    Entries {
        unconfirmed: ShortQueue<Batch, 1>,
        /// Entries that were read back from the disk, and are handed out next.
        loaded: Option<Box<Entries>>,
    },
}

/// Entries that were handed out together.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Batch {
    last: Index,
    bytes: u64,
}

const ENTRIES: Phase = Phase::Entries { unconfirmed: ShortQueue::new(), loaded: None };

impl Applying {
    /// For an empty state machine. It receives the snapshot first, if there is one.
    pub(super) fn new(snapshot: Option<SnapshotMeta>) -> Applying {
        let phase = snapshot.map_or(ENTRIES, |snapshot| Phase::Snapshot(Box::new(snapshot), WriteNumber(0)));
        Applying { phase, ..Applying::after(Index(0)) }
    }

    /// For a state machine that has applied the entries through this index.
    pub(super) fn after(applied: Index) -> Applying {
        Applying { handed_out: applied, applied, bytes_since_snapshot: 0, frozen: None, phase: ENTRIES }
    }

    /// Notes an installed snapshot: it replaces the state next, whatever the host does now. It is durable with this write.
    pub(super) fn install(&mut self, snapshot: SnapshotMeta, needs: WriteNumber) {
        self.phase = Phase::Snapshot(Box::new(snapshot), needs);
        self.frozen = None;
    }

    /// Notes that the state is damaged. If a snapshot replaces it already, that is enough.
    pub(super) fn note_damage(&mut self) {
        if !self.is_replaced() {
            self.phase = Phase::Damaged;
        }
    }

    /// Whether the state is damaged, and a leader's snapshot must replace it.
    pub(super) fn is_damaged(&self) -> bool {
        matches!(self.phase, Phase::Damaged)
    }

    /// The last index that a snapshot must reach to replace a damaged state. With an older one, the state would go back, and entries
    /// would be applied again whose clients have their answers.
    pub(super) fn snapshot_least(&self) -> Index {
        self.handed_out.max(Index(1))
    }

    /// Whether a snapshot has to be handed out before any entry.
    pub(super) fn has_snapshot(&self) -> bool {
        matches!(self.phase, Phase::Snapshot(..))
    }

    /// Whether a snapshot replaces the state now or next. Until it has done so, the state belongs to no index.
    pub(super) fn is_replaced(&self) -> bool {
        matches!(self.phase, Phase::Snapshot(..) | Phase::Restoring)
    }

    /// Hands out the snapshot, if it is durable.
    fn take_snapshot(&mut self, is_durable: impl Fn(WriteNumber) -> bool) -> Option<SnapshotMeta> {
        let Phase::Snapshot(snapshot, needs) = &self.phase else { return None };
        // A confirmation of the snapshot's last index must not mean the entries through there.
        let is_next = snapshot.last.index > self.handed_out || self.applied == self.handed_out;
        if !is_next || !is_durable(*needs) {
            return None;
        }
        let Phase::Snapshot(snapshot, _) = core::mem::replace(&mut self.phase, Phase::Restoring) else {
            return None;
        };
        assert!(snapshot.last.index >= self.handed_out, "no snapshot takes the state back");
        self.handed_out = snapshot.last.index;
        self.bytes_since_snapshot = 0;
        Some(*snapshot)
    }

    /// How many bytes of entries may be handed out now; none if there is no room.
    #[inline]
    pub(super) fn room(&self, bytes_max: u64) -> Option<u64> {
        let Phase::Entries { unconfirmed, .. } = &self.phase else { return None };
        let queued: u64 =
            if unconfirmed.is_empty() { 0 } else { unconfirmed.iter().map(|batch| batch.bytes).sum() };
        bytes_max.checked_sub(queued).filter(|room| *room > 0)
    }

    /// Bytes of entries since the current snapshot that the host has confirmed.
    pub(super) fn applied_bytes(&self) -> u64 {
        let queued = self.room(u64::MAX).map_or(0, |room| u64::MAX - room);
        self.bytes_since_snapshot.saturating_sub(queued)
    }

    /// Notes entries that are handed out.
    #[inline]
    fn note_batch(&mut self, last: Index, bytes: u64) {
        if let Phase::Entries { unconfirmed, .. } = &mut self.phase {
            unconfirmed.push_back(Batch { last, bytes });
        }
        self.handed_out = last;
        self.bytes_since_snapshot += bytes;
    }

    /// The host has applied or restored the state through this index.
    #[inline]
    pub(super) fn confirm(&mut self, through: Index) {
        self.applied = self.applied.max(through.min(self.handed_out));
        match &mut self.phase {
            Phase::Snapshot(..) | Phase::Damaged => {}
            Phase::Restoring if self.applied < self.handed_out => {}
            Phase::Restoring => self.phase = ENTRIES,
            Phase::Entries { unconfirmed, .. } => {
                while unconfirmed.front().is_some_and(|batch| batch.last <= self.applied) {
                    unconfirmed.pop_front();
                }
            }
        }
    }

    /// Takes entries that were read back, if they are the next ones to hand out.
    pub(super) fn take_loaded(&mut self, first: Index, entries: Entries) {
        if let Phase::Entries { loaded, .. } = &mut self.phase
            && first == self.handed_out.next()
        {
            *loaded = Some(Box::new(entries));
        }
    }

    /// The entries that were read back and are not handed out yet.
    pub(super) fn loaded(&self) -> Option<&Entries> {
        let Phase::Entries { loaded, .. } = &self.phase else { return None };
        loaded.as_deref()
    }

    fn pop_loaded(&mut self) -> Option<Entries> {
        let Phase::Entries { loaded, .. } = &mut self.phase else { return None };
        loaded.take().map(|entries| *entries)
    }

    /// Frees spare capacity.
    pub(super) fn shrink_to_fit(&mut self) {
        if let Phase::Entries { unconfirmed, .. } = &mut self.phase {
            unconfirmed.shrink_to_fit();
        }
    }

    /// Whether a snapshot was handed out, and the host has not confirmed it.
    pub(super) fn is_restoring(&self) -> bool {
        matches!(self.phase, Phase::Restoring)
    }

    /// `current` is the last entry of the current snapshot.
    pub(super) fn check_invariants(&self, current: LogId) -> Checked {
        match &self.phase {
            Phase::Snapshot(snapshot, _) => {
                check(snapshot.last == current, "the snapshot to restore is the current one")?;
                check(
                    self.handed_out <= current.index,
                    "the snapshot to restore covers all that was handed out",
                )
            }
            Phase::Restoring => {
                check(self.handed_out == current.index, "no entry is handed out during a restore")
            }
            Phase::Damaged => Ok(()),
            Phase::Entries { unconfirmed, loaded } => {
                let ends = unconfirmed.iter().map(|batch| batch.last);
                check(
                    is_ascending([self.applied].into_iter().chain(ends)),
                    "the batches that are not confirmed follow what is applied",
                )?;
                let last = unconfirmed.back().map_or(self.applied, |batch| batch.last);
                check(last == self.handed_out, "each entry that was handed out is applied or in a batch")?;
                let first = loaded.as_ref().and_then(|loaded| loaded.first());
                check(
                    first.is_none_or(|first| first.index == last.next()),
                    "the entries that were read back are the next ones",
                )
            }
        }
    }
}

impl Node {
    /// The last index that may be handed out: it is committed, and durable on this node. No further entry may be handed out while
    /// a snapshot must go first.
    #[inline]
    pub(super) fn applicable(&self) -> Index {
        if self.applying.has_snapshot() {
            self.applying.handed_out
        } else {
            self.commit.min(self.durability.log_durable())
        }
    }

    /// The room in the apply queue, in bytes; none if it is full.
    #[inline]
    pub(super) fn apply_room(&self) -> Option<u64> {
        self.applying.room(self.config.apply_bytes_max)
    }

    /// The installed snapshot, once it is durable. No entry follows it before the host has restored it.
    pub(super) fn poll_restore(&mut self) -> Option<Action> {
        let Node { applying, durability, .. } = self;
        let snapshot = applying.take_snapshot(|needs| durability.is_durable_through(needs))?;
        assert!(durability.has_written(snapshot.last.index), "a snapshot is durable before it is restored");
        Some(Action::Restore(snapshot))
    }

    /// The room in the apply queue, if there is some, and entries for it are in memory.
    #[inline(always)]
    pub(super) fn apply_due(&self) -> Option<u64> {
        let done = self.applying.handed_out;
        let is_at_hand = || done.next() >= self.log.cached_from() || self.applying.loaded().is_some();
        if done < self.applicable() && is_at_hand() { self.apply_room() } else { None }
    }

    /// The action that applies the next entries.
    #[inline(never)]
    pub(super) fn apply(&mut self, room: u64) -> Option<Action> {
        self.take_entries(room).map(Action::Apply)
    }

    /// Hands out committed entries that are durable here, as far as the apply queue has room.
    #[inline(always)]
    pub(super) fn take_entries(&mut self, room: u64) -> Option<Entries> {
        let through = self.applicable();
        let (entries, bytes) = match self.applying.pop_loaded() {
            Some(loaded) => {
                let bytes = entries_size(&loaded);
                (loaded, bytes)
            }
            None => self.log.slice(self.applying.handed_out.next(), through, room, 0),
        };
        self.hand_out(entries.last()?.index, entries.len(), bytes);
        Some(entries)
    }

    /// Notes that the state machine gets the entries through `last`.
    #[inline(always)]
    pub(super) fn hand_out(&mut self, last: Index, count: usize, bytes: u64) {
        assert!(
            self.applying.handed_out.0 + count as u64 == last.0,
            "each entry is handed out once, in order"
        );
        assert!(self.durability.has_written(last), "only durable entries are applied");
        self.applying.note_batch(last, bytes);
        if self.proposals.len() > 0 {
            let last = self.log.id_at(last).expect("the log keeps its entries until they are applied");
            let lost = self.proposals.resolve(&self.log, last);
            self.notices.extend(lost.into_iter().map(Action::Lost));
        }
        assert!(last > Index(0) && last <= self.commit, "only committed entries are applied");
    }

    /// Evicts durable and applied entries from memory, the oldest first; the disk has them. While the state machine is slow or
    /// restores a snapshot, committed entries that wait for it would fill the memory. So entries beyond the room of the apply
    /// queue are evicted too, and are read back in time.
    #[inline]
    pub(super) fn evict(&mut self) {
        if self.log.bytes() > self.config.cache_bytes_max {
            self.evict_some();
        }
    }

    #[inline(never)]
    fn evict_some(&mut self) {
        let (durable, cache) = (self.durability.log_durable(), self.config.cache_bytes_max);
        self.log.evict(self.applying.applied.min(durable), cache);
        if self.is_applying_held_up() {
            let waiting = cache.saturating_add(self.config.apply_bytes_max);
            self.log.evict(self.commit.min(durable), waiting);
        }
    }

    /// Bounds the uncommitted entries in a follower's memory. There may be more of them than any leader accepts: when all members
    /// have restarted, none knows what is committed, and a new leader may have to send the whole log before it finds out. The
    /// durable ones are evicted, and are read back once they are committed.
    pub(super) fn evict_uncommitted(&mut self) {
        let Config { cache_bytes_max, apply_bytes_max, uncommitted_bytes_max, .. } = *self.config;
        let bytes_max = cache_bytes_max.saturating_add(apply_bytes_max).saturating_add(uncommitted_bytes_max);
        if self.log.bytes() > bytes_max {
            self.log.evict(self.durability.log_durable(), bytes_max);
        }
    }

    /// Whether the next committed entry can't be handed out from memory now.
    fn is_applying_held_up(&self) -> bool {
        self.applying.handed_out.next() < self.log.cached_from() || self.apply_room().is_none()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::membership::Configuration;
    use crate::types::{LogId, Term};

    #[test]
    fn no_entry_is_handed_out_until_a_snapshot_is_restored() {
        let last = LogId { term: Term(1), index: Index(7) };
        let configuration = Configuration::default();
        let mut applying = Applying::new(None);
        applying.note_batch(Index(3), 90);
        assert_eq!((applying.room(100), applying.room(90)), (Some(10), None));
        applying.install(SnapshotMeta { last, configuration, length: 0, digest: 0 }, WriteNumber(2));
        applying.confirm(Index(3));
        assert_eq!(applying.applied, Index(3), "the host went on while the snapshot came in");
        assert_eq!(applying.take_snapshot(|needs| needs <= WriteNumber(1)), None, "it is not durable yet");
        assert!(applying.take_snapshot(|needs| needs <= WriteNumber(2)).is_some() && applying.is_replaced());
        applying.confirm(Index(6));
        assert_eq!(applying.room(100), None, "the state is not that of the snapshot yet");
        applying.confirm(Index(7));
        assert_eq!(applying.room(100), Some(100));
    }
}

//! Adds the writes of groups to the next batch.
//!
//! Commands may be staged at any time, also while a batch is under way, because their replica is in the processor's cache only during its
//! turn. Their records go into the draft at once, but the index learns of them only when the batch is completed. So reads, collection
//! and damage never meet a run that has no place yet.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::mem;

use raft_core::{Entry, Knowledge, LogId, Payload, Span, Write};

use super::Log;
use super::layout::{Head, Run, Slot, kind};
use super::stream::{Extent, Place, Unsaved};

/// A run has one entry, or at most this many bytes. It is read, copied and kept as a whole.
const RUN_BYTES_MAX: u64 = 4 << 10;

#[derive(Debug, Default)]
pub(super) struct Staged {
    /// The runs in the draft that the index lacks, in order.
    runs: Vec<(Slot, Extent)>,
    /// In order. A batch has only the last head of each group: if damage took that one, an earlier one would hide the loss.
    pub(super) heads: Vec<(Slot, Head)>,
    /// The most bytes that their records can take.
    head_bytes: usize,
    /// Heads whose memory the next ones reuse.
    spare: Vec<Head>,
}

impl Log {
    /// Frees the memory that the largest batch has needed.
    pub(crate) fn shrink_staged(&mut self) {
        if self.staged.heads.is_empty() {
            self.staged = Staged::default();
        }
    }

    /// The most bytes that the next batch has so far.
    pub(crate) fn batch_bytes(&self) -> usize {
        self.draft.len() + self.staged.head_bytes
    }

    /// Whether no batch is under way, and the next one takes more writes.
    #[must_use]
    pub(crate) fn has_room(&self) -> bool {
        self.under_way.is_none() && self.batch_bytes() < self.batch_bytes_max
    }

    /// Adds a write to the next batch. `serial` is that of the snapshot that it names. Returns whether it has changed entries: then no
    /// snapshot of the group may follow in this batch, and [`Log::stage_head`] must. Call [`Log::poll_batch`] before anything else.
    pub fn stage(&mut self, slot: Slot, write: &Write, serial: u64) -> bool {
        assert!(self.under_way.is_none(), "one batch is under way at a time");
        self.link_runs();
        if let Some(hard_state) = write.hard_state {
            let row = &mut self.change(slot, Unsaved::Row).0.row;
            (row.hard_state, row.boot) = (hard_state, row.boot.max(write.used_boot.unwrap_or_default()));
        }
        if let Some(snapshot) = &write.install {
            let row = self.clear(slot, snapshot.last);
            row.snapshot = Some(Box::new((serial, (**snapshot).clone())));
            row.head.knowledge.has_other_voters = true;
        }
        if let Some(discard) = &write.discard_through {
            let (stream, manifest) = self.change(slot, Unsaved::Row);
            assert!(
                stream.last() == stream.row.head.last && stream.holds(discard.snapshot.last),
                "a snapshot is of the durable log"
            );
            stream.discard(discard.through, &mut |place| manifest.free(place));
            stream.row.snapshot = Some(Box::new((serial, discard.snapshot.clone())));
        }
        let stream = self.streams.get_mut(&slot).expect("the slot has a row");
        if let Some(from) = write.truncate_from {
            assert!(from > stream.row.base.index, "no snapshot is truncated");
            stream.truncate(from, &mut |place| self.manifest.free(place));
        }
        for entry in &write.append {
            if let Payload::Configuration(configuration) = &entry.payload {
                stream.configurations.reserve_exact(1);
                stream.configurations.push((entry.id(), (**configuration).clone()));
            }
        }
        let previous = stream.last();
        self.stage_runs(slot, previous, &write.append);
        write.truncate_from.is_some() || !write.append.is_empty()
    }

    /// Stores the longest lease grant of a replica with the next batch.
    pub(crate) fn stage_grant(&mut self, slot: Slot, grant: Span) {
        self.change(slot, Unsaved::Row).0.row.grant = grant;
    }

    /// Adds entries that follow `previous` to the next batch, at any time. A caller other than [`Log::stage`] may give only commands.
    /// [`Log::stage_head`] must follow.
    pub(crate) fn stage_runs(&mut self, slot: Slot, mut previous: LogId, mut entries: &[Entry]) {
        while let Some((first, others)) = entries.split_first() {
            let mut bytes = first.size();
            let fits = |entry: &&Entry| {
                bytes += entry.size();
                entry.term == first.term && bytes <= RUN_BYTES_MAX
            };
            let taken;
            (taken, entries) = entries.split_at(1 + others.iter().take_while(fits).count());
            let run = Run { previous, last: taken[taken.len() - 1].id() };
            assert!(previous.index.next() == first.index, "an append follows the log");
            let place = Place::in_draft(self.draft.push(kind::RUN, |out| run.encode(slot, taken, out)));
            self.staged.runs.push((slot, Extent { run, place }));
            previous = run.last;
        }
    }

    /// Ends the entries of a group in the next batch.
    pub fn stage_head(&mut self, slot: Slot, knowledge: &Knowledge) {
        let mut head = self.staged.spare.pop().unwrap_or_default();
        copy_knowledge(knowledge, &mut head.knowledge);
        self.staged.head_bytes += Head::bytes_max(knowledge);
        self.staged.heads.push((slot, head));
    }

    /// A replica has ended, so what it has staged is lost, as in a crash. Its runs stay in the draft, but no head leads to them.
    pub(crate) fn unstage(&mut self, slot: Slot) {
        self.staged.runs.retain(|(of, _)| *of != slot);
        self.staged.heads.retain(|(of, _)| *of != slot);
    }

    fn link_runs(&mut self) {
        for (slot, extent) in self.staged.runs.drain(..) {
            let stream = self.streams.get_mut(&slot).expect("the slot has a row");
            assert!(stream.last() == extent.run.previous, "a run follows the log");
            stream.extents.push_back(extent);
        }
    }

    /// Adds the last head of each group to the draft. Returns their slots.
    pub(super) fn write_heads(&mut self) -> Vec<Slot> {
        self.link_runs();
        self.staged.heads.reverse();
        self.staged.heads.retain_mut(|(slot, head)| {
            let stream = self.streams.get_mut(slot).expect("the slot has a row");
            head.last = stream.last();
            !mem::replace(&mut stream.has_head, true)
        });
        for (slot, head) in self.staged.heads.iter().rev() {
            self.draft.push(kind::HEAD, |out| head.encode(*slot, out));
        }
        self.staged.head_bytes = 0;
        self.staged.heads.iter().rev().map(|(slot, _)| *slot).collect()
    }

    /// The draft has got its place in a segment, so its heads and its runs count from now on.
    pub(super) fn place_staged(&mut self, placed: &dyn Fn(Place) -> Place) {
        while let Some((slot, head)) = self.staged.heads.pop() {
            let (stream, manifest) = self.change(slot, Unsaved::Head);
            (stream.row.head.last, stream.has_head) = (head.last, false);
            copy_knowledge(&head.knowledge, &mut stream.row.head.knowledge);
            for extent in stream.extents.iter_mut().rev().take_while(|extent| extent.place.segment == 0) {
                extent.place = placed(extent.place);
                manifest.keep(extent.place);
            }
            self.staged.spare.push(head);
        }
    }
}

/// A derived `clone_from` would allocate.
fn copy_knowledge(from: &Knowledge, to: &mut Knowledge) {
    (to.commit, to.has_other_voters) = (from.commit, from.has_other_voters);
    to.heard.clear();
    to.heard.reserve_exact(from.heard.len());
    to.heard.extend_from_slice(&from.heard);
}

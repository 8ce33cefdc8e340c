//! Adds the writes of groups to the next batch.
//!
//! Commands may be staged at any time, also while a batch is under way, because their replica is in the processor's cache only during its
//! visit. Their records go into the draft at once, but the index learns of them only when the batch is completed. So reads, collection
//! and damage never meet a run that has no place yet.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::mem;
use core::ops::Range;

use raft_core::shared::{EntryRange, KnowledgeRef};
use raft_core::{Entry, Heard, Index, Knowledge, LogId, Member, Payload, Span, Write};

use super::Log;
use super::layout::{Run, Slot, encode_head, head_bytes_max, kind};
use super::stream::{Extent, Place, Stream, Unsaved};
use crate::Map;
use crate::handle::Handle;

/// A pass over the groups of a batch prefetches the one that comes so many places later.
const PREFETCH_AHEAD: usize = 8;
/// Up to this number of streams, all fit into the processor's cache and need no prefetch.
const CACHED_STREAMS: usize = 256;
/// A run has one entry, or at most this many bytes. It is read, copied and kept as a whole.
const RUN_BYTES_MAX: u64 = 4 << 10;

#[derive(Debug, Default)]
pub(super) struct Staged {
    /// The runs in the draft that the index lacks, in order.
    runs: Vec<(Handle<Slot>, Extent)>,
    /// In order. A batch has only the last head of each group: if damage took that one, an earlier one would hide the loss.
    pub(super) heads: Vec<StagedHead>,
    /// The most bytes that their records can take.
    head_bytes: usize,
    /// What all of them have heard of other members.
    heard: Vec<(Member, Heard)>,
}

/// The knowledge in a head. Its last entry is that of the group's log when the batch is completed.
#[derive(Debug)]
pub(super) struct StagedHead {
    stream: Handle<Slot>,
    commit: Index,
    has_other_voters: bool,
    heard: Range<usize>,
}

impl Log {
    /// Frees the memory that the largest batch has needed.
    pub(crate) fn shrink_staged(&mut self) {
        if self.staged.heads.is_empty() {
            self.staged = Staged::default();
            self.draft.shrink_to_fit();
        }
    }

    /// The most bytes that the next batch has so far.
    pub(crate) fn batch_bytes(&self) -> usize {
        self.draft.len() + self.staged.head_bytes
    }

    /// The size in bytes at which the next batch stops accepting writes.
    pub(crate) fn batch_limit(&self) -> u64 {
        self.batch_limit.bytes as u64
    }

    /// Adjusts that limit to the duration of the last batch.
    pub(crate) fn note_pace(&mut self, took: Span, election_timeout: Span) {
        self.batch_limit.note_done(took, election_timeout);
    }

    /// Whether no batch is under way, and the next one takes more writes.
    #[must_use]
    pub(crate) fn has_room(&self) -> bool {
        self.under_way.is_none() && self.batch_bytes() < self.batch_limit.bytes
    }

    /// Adds a write to the next batch. `serial` is that of the snapshot that it names. Returns whether it has changed entries: then no
    /// snapshot of the group may follow in this batch, and [`Log::stage_head`] must. Call [`Log::poll_batch`] before anything else.
    pub fn stage(&mut self, slot: Slot, write: &Write, serial: u64) -> bool {
        assert!(self.under_way.is_none(), "one batch is under way at a time");
        self.link_runs();
        if let Some(hard_state) = write.hard_state {
            let (stream, manifest) = self.change(slot, Unsaved::Row);
            if !hard_state.abstaining {
                stream.drop_set_aside(&mut |place| manifest.free(place));
            }
            let row = &mut stream.row;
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
        self.stage_runs(self.handle(slot), previous, write.append.iter());
        write.truncate_from.is_some() || !write.append.is_empty()
    }

    /// Stores the longest lease grant of a replica with the next batch.
    pub(crate) fn stage_grant(&mut self, slot: Slot, grant: Span) {
        self.change(slot, Unsaved::Row).0.row.grant = grant;
    }

    /// Adds entries that follow `previous` to the next batch, at any time. A caller other than [`Log::stage`] may give no configuration.
    /// [`Log::stage_head`] must follow.
    #[inline]
    pub(crate) fn stage_runs<'a>(
        &mut self,
        stream: Handle<Slot>,
        mut previous: LogId,
        mut entries: impl EntryRange<'a>,
    ) {
        while let Some(first) = entries.next() {
            let mut bytes = first.size();
            let fits = |entry: &&Entry| {
                bytes += entry.size();
                entry.term == first.term && bytes <= RUN_BYTES_MAX
            };
            let others = entries.clone().take_while(fits).count();
            let run = Run {
                previous,
                last: LogId { term: first.term, index: Index(first.index.0 + others as u64) },
            };
            assert!(previous.index.next() == first.index, "an append follows the log");
            let taken = [first].into_iter().chain(entries.by_ref().take(others));
            let place = Place::in_draft(self.draft.push(kind::RUN, |out| run.encode(stream.key, taken, out)));
            self.staged.runs.push((stream, Extent { run, place }));
            previous = run.last;
        }
    }

    /// Ends the entries of a group in the next batch.
    pub fn stage_head(&mut self, slot: Slot, knowledge: &Knowledge) {
        self.stage_knowledge(self.handle(slot), knowledge.into());
    }

    /// The same with borrowed parts.
    #[inline]
    pub(crate) fn stage_knowledge(&mut self, stream: Handle<Slot>, knowledge: KnowledgeRef<'_>) {
        let (KnowledgeRef { commit, has_other_voters, heard }, staged) = (knowledge, &mut self.staged);
        let start = staged.heard.len();
        staged.heard.extend_from_slice(heard);
        staged.head_bytes += head_bytes_max(knowledge);
        staged.heads.push(StagedHead { stream, commit, has_other_voters, heard: start..staged.heard.len() });
    }

    /// A replica has ended, so what it has staged is lost, as in a crash. Its runs stay in the draft, but no head leads to them.
    pub(crate) fn unstage(&mut self, slot: Slot) {
        self.staged.runs.retain(|(of, _)| of.key != slot);
        self.staged.heads.retain(|head| head.stream.key != slot);
    }

    fn link_runs(&mut self) {
        let runs = &self.staged.runs;
        for (at, (handle, extent)) in runs.iter().enumerate() {
            prefetch_streams(&self.streams, |distance| Some(runs.get(at + distance)?.0));
            let stream = handle.get_mut(&mut self.streams).expect("the slot has a row");
            assert!(stream.last() == extent.run.previous, "a run follows the log");
            stream.extents.push_back(*extent);
        }
        self.staged.runs.clear();
    }

    /// Adds the last head of each group to the draft. Returns their slots.
    pub(super) fn write_heads(&mut self) -> Vec<Slot> {
        self.link_runs();
        let Staged { heads, heard, head_bytes, .. } = &mut self.staged;
        let mut slots = Vec::with_capacity(heads.len());
        for at in (0..heads.len()).rev() {
            prefetch_streams(&self.streams, |distance| Some(heads[at.checked_sub(distance)?].stream));
            let StagedHead { stream: handle, commit, has_other_voters, heard: ref range } = heads[at];
            let stream = handle.get_mut(&mut self.streams).expect("the slot has a row");
            if !mem::replace(&mut stream.has_head, true) {
                let knowledge = KnowledgeRef { commit, has_other_voters, heard: &heard[range.clone()] };
                self.draft.push(kind::HEAD, |out| encode_head(handle.key, stream.last(), knowledge, out));
                slots.push(handle.key);
            }
        }
        *head_bytes = 0;
        slots
    }

    /// The draft has got its place in a segment, so its heads and its runs count from now on.
    pub(super) fn place_staged(&mut self, placed: impl Fn(Place) -> Place) {
        let mut heard = mem::take(&mut self.staged.heard);
        let mut heads = mem::take(&mut self.staged.heads);
        for (at, head) in heads.iter().enumerate() {
            prefetch_streams(&self.streams, |distance| Some(heads.get(at + distance)?.stream));
            let (stream, manifest) = self.change_at(head.stream, Unsaved::Head);
            (stream.row.head.last, stream.has_head) = (stream.last(), false);
            let knowledge = &mut stream.row.head.knowledge;
            (knowledge.commit, knowledge.has_other_voters) = (head.commit, head.has_other_voters);
            knowledge.heard.clear();
            knowledge.heard.reserve_exact(head.heard.len());
            knowledge.heard.extend_from_slice(&heard[head.heard.clone()]);
            for extent in stream.extents.iter_mut().rev().take_while(|extent| extent.place.segment == 0) {
                extent.place = placed(extent.place);
                manifest.keep(extent.place);
            }
        }
        heard.clear();
        heads.clear();
        (self.staged.heard, self.staged.heads) = (heard, heads);
    }
}

/// Prefetches for a pass over streams. `later(n)` returns the stream `n` positions after the current one.
#[inline]
fn prefetch_streams(streams: &Map<Slot, Stream>, later: impl Fn(usize) -> Option<Handle<Slot>>) {
    if streams.len() > CACHED_STREAMS {
        later(2 * PREFETCH_AHEAD).into_iter().for_each(|handle| handle.prefetch(streams));
        later(PREFETCH_AHEAD)
            .and_then(|handle| handle.guess(streams))
            .into_iter()
            .for_each(Stream::prefetch_parts);
    }
}

//! One log for all groups of a node. It is public for the fuzz target and the simulator, and is no part of the API.
//!
//! ```text
//! table-<n>-a, table-<n>-b         for each replica: identity, term, vote, snapshot, head; which segments exist
//! log-<n>                          a segment: batches of runs and heads; later segments may reuse the file
//! group-<slot>-snapshot-<serial>   a snapshot, as the journal of one group has it
//! reserve-<n>                      space for the next segments and tables, without content
//! ```
//!
//! A *run* has consecutive entries, and names the entry before them. A *head* names the last entry of a group's log. So a log is what
//! leads back from its newest head, wherever those runs are. No record truncates or deletes, and their order means nothing: any segment can
//! go once its live runs are copied, and a missing run is always noticed.
//!
//! One batch is under way at a time. It writes the table first, if that has news, and then the segment.

mod batch_limit;
mod collection;
mod frames;
mod layout;
mod possible;
mod reading;
mod recovery;
mod reserve;
mod scrub;
mod segments;
mod staging;
mod stream;
mod table;

use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::vec::Vec;
use core::ops::{Range, RangeInclusive};

use raft_core::journal::{Batch, Directory, DiskOp, ReadFailed, SECTOR_BYTES, read_around_bad_sectors};
use raft_core::shared::{FirstSnapshot, SharedStart, append_numbers, next_epoch};
use raft_core::{Boot, Configuration, Epoch, HardState, Identity, Index, Knowledge, LogId, Span};

use self::batch_limit::BatchLimit;
use self::collection::Collection;
use self::frames::{BLOCK_SECTORS, CONTENT, Draft, bytes_of};
pub use self::layout::Slot;
pub(crate) use self::layout::group_file;
use self::layout::{Head, Manifest, Row, SegmentFile, kind};
pub use self::reading::Reading;
pub use self::recovery::Recovered;
use self::reserve::Reserve;
pub use self::reserve::free_reserve;
pub(crate) use self::scrub::{Check, Cursor, Decay, FilesOf};
use self::segments::SEGMENT_BYTES_MIN;
pub use self::segments::is_worth_zeros;
use self::staging::Staged;
use self::stream::{Place, Stream, Unsaved};
use self::table::Table;
use crate::Map;
use crate::error::OpenError;
use crate::handle::Handle;

/// The writer of a directory, with an index of all live runs. A method that takes a slot panics if that has no row.
#[derive(Debug)]
pub struct Log {
    segment_sectors: u32,
    batch_limit: BatchLimit,
    manifest: Manifest,
    table: Table,
    streams: Map<Slot, Stream>,
    /// The slots of which the table lacks something.
    unsaved: Vec<Slot>,
    is_table_due: bool,
    /// The table has the heads of all batches.
    is_sealed: bool,
    /// The batch that is being made.
    draft: Draft,
    staged: Staged,
    /// Where the records of the batch under way begin.
    under_way: Option<Place>,
    /// Files that no durable log needs: those to remove, and those that the next segments can use.
    dead: Vec<SegmentFile>,
    spare: Vec<SegmentFile>,
    /// Damaged or missing segments. They stay while a group has a loss that nobody can repair, since the file may be put back.
    kept: Vec<u64>,
    collection: Collection,
    reserve: Reserve,
}

impl Log {
    fn new(manifest: Manifest, table: Table, segment_bytes: u64, batch_bytes_max: u64) -> Log {
        let segment_bytes = segment_bytes.max(SEGMENT_BYTES_MIN);
        let batch_limit = BatchLimit::new(batch_bytes_max as usize, segment_bytes as usize);
        Log {
            segment_sectors: (segment_bytes / SECTOR_BYTES) as u32,
            manifest,
            table,
            streams: Map::default(),
            unsaved: Vec::new(),
            is_table_due: false,
            is_sealed: true,
            draft: Draft::default(),
            staged: Staged::default(),
            under_way: None,
            dead: Vec::new(),
            spare: Vec::new(),
            kept: Vec::new(),
            collection: Collection::default(),
            reserve: Reserve::new(segment_bytes, batch_limit.bytes_max as u64),
            batch_limit,
        }
    }

    /// Each replica with its tag, and whether it is being removed.
    pub fn rows(&self) -> impl Iterator<Item = (Slot, Identity, u64, bool)> {
        self.streams
            .iter()
            .map(|(slot, stream)| (*slot, stream.row.identity, stream.row.tag, stream.row.is_removed))
    }

    /// Adds a replica, with the initial configuration if it founds its group. Like each change of a row, that is durable with the next batch.
    pub fn create(&mut self, identity: Identity, tag: u64, mut founding: Option<Configuration>) -> Slot {
        let founded_at = founding.take_if(|it| it.voters.len() == 1).map(|alone| alone.feature_level);
        self.manifest.last_slot.0 += 1;
        let (slot, base) = (self.manifest.last_slot, LogId::default());
        let knowledge = Knowledge { has_other_voters: founded_at.is_none(), ..Knowledge::default() };
        let row = Row {
            identity,
            tag,
            founded_at,
            founding: founding.map(Box::new),
            is_removed: false,
            boot: Boot(1),
            hard_state: HardState::default(),
            grant: Span(0),
            snapshot: None,
            base,
            head: Head { last: base, knowledge },
        };
        self.streams.insert(slot, Stream::new(row));
        self.change(slot, Unsaved::Row);
        slot
    }

    pub(crate) fn handle(&self, slot: Slot) -> Handle<Slot> {
        Handle::of(&self.streams, slot)
    }

    /// What a replica starts from. None if its log is damaged, and no other voter can repair it.
    #[must_use]
    pub fn start(&self, slot: Slot) -> Option<SharedStart> {
        Some(&self.streams[&slot]).filter(|stream| !stream.is_lost).map(Stream::start)
    }

    /// Takes the next boot for a replica that has stopped.
    pub(crate) fn restart(&mut self, slot: Slot) {
        self.change(slot, Unsaved::Row).0.row.boot.0 += 1;
    }

    /// Makes a replica abstain from its next start on, if others can repair it. Returns whether they can.
    pub(crate) fn abstain(&mut self, slot: Slot) -> bool {
        let row = &mut self.change(slot, Unsaved::Row).0.row;
        row.hard_state.abstaining |= row.head.knowledge.has_other_voters;
        row.head.knowledge.has_other_voters
    }

    /// Gives up the damaged snapshot of a replica that does not run, if others can repair it. Returns whether they can.
    pub(crate) fn lose_snapshot(&mut self, slot: Slot) -> bool {
        let can_be_repaired = self.abstain(slot);
        if can_be_repaired {
            let row = self.clear(slot, LogId::default());
            (row.snapshot, row.head.knowledge.commit) = (None, Index(0));
        }
        can_be_repaired
    }

    /// Ends a replica for good. Its row stays until its files are gone.
    pub fn remove(&mut self, slot: Slot) {
        self.clear(slot, LogId::default()).is_removed = true;
    }

    pub(crate) fn is_removed(&self, slot: Slot) -> bool {
        self.streams[&slot].row.is_removed
    }

    /// Whether a replica that was not removed is amid a restore or a forced bootstrap: see `groups/restoring.rs`.
    pub(crate) fn is_unfinished(&self, slot: Slot) -> bool {
        let row = &self.streams[&slot].row;
        let of_log = row.snapshot.as_ref().map_or(Epoch(0), |snapshot| snapshot.1.configuration.epoch);
        row.is_removed || (of_log < row.identity.epoch && row.head.last.index > Index(0))
    }

    /// Whether a replica's log has any entry, or has had one before its snapshot.
    pub(crate) fn has_data(&self, slot: Slot) -> bool {
        self.streams[&slot].row.head.last.index > Index(0)
    }

    /// The first step of a forced bootstrap. It discards nothing, so a bootstrap that fails can be repeated after a repair.
    pub(crate) fn begin_epoch(&mut self, slot: Slot, random: u64) {
        let Row { identity, hard_state, .. } = &mut self.change(slot, Unsaved::Row).0.row;
        identity.epoch = next_epoch(identity.epoch, random, hard_state.abstaining);
    }

    /// Moves an empty replica that joins to the later epoch in which its group runs. Returns whether it has: then the replica must start
    /// again. A founder never moves, because it would take the voters of its own epoch along.
    pub(crate) fn adopt_epoch(&mut self, slot: Slot, epoch: Epoch) -> bool {
        let row = &self.streams[&slot].row;
        let is_founder = row.founded_at.is_some() || row.founding.is_some();
        let adopts = row.identity.epoch < epoch && row.head.last.index == Index(0) && !is_founder;
        if adopts {
            self.change(slot, Unsaved::Row).0.row.identity.epoch = epoch;
        }
        adopts
    }

    /// The last step of a restore or a forced bootstrap: the replica is the only voter, and its log begins with this snapshot.
    pub(crate) fn begin_with(&mut self, slot: Slot, snapshot: FirstSnapshot) {
        let last = snapshot.1.last;
        let row = self.clear(slot, last);
        (row.snapshot, row.is_removed) = (Some(Box::new(snapshot)), false);
        (row.founded_at, row.founding) = (None, None);
        row.hard_state = HardState { term: last.term, ..HardState::default() };
        row.head.knowledge = Knowledge { commit: last.index, ..Knowledge::default() };
        self.streams[&slot].is_lost = false;
    }

    /// Deletes the row of a removed replica.
    pub fn forget(&mut self, slot: Slot) {
        assert!(self.change(slot, Unsaved::Row).0.row.is_removed, "only a removed replica is forgotten");
        self.streams.swap_remove(&slot);
    }

    fn review_kept(&mut self) {
        let is_unrepaired = |stream: &Stream| {
            stream.is_lost
                || (stream.row.hard_state.abstaining && !stream.row.head.knowledge.has_other_voters)
        };
        if !self.kept.is_empty() && !self.streams.values().any(is_unrepaired) {
            self.kept.clear();
        }
    }

    fn change(&mut self, slot: Slot, what: Unsaved) -> (&mut Stream, &mut Manifest) {
        self.change_at(self.handle(slot), what)
    }

    #[inline]
    fn change_at(&mut self, handle: Handle<Slot>, what: Unsaved) -> (&mut Stream, &mut Manifest) {
        let stream = handle.get_mut(&mut self.streams).expect("the slot has a row");
        if stream.unsaved == Unsaved::Nothing {
            self.unsaved.push(handle.key);
        }
        stream.unsaved = stream.unsaved.max(what);
        self.is_table_due |= what == Unsaved::Row;
        (stream, &mut self.manifest)
    }

    /// The log of a group is empty after this entry.
    fn clear(&mut self, slot: Slot, last: LogId) -> &mut Row {
        let (stream, manifest) = self.change(slot, Unsaved::Row);
        stream.truncate(Index(0), &mut |place| manifest.free(place));
        stream.drop_set_aside(&mut |place| manifest.free(place));
        (stream.row.base, stream.row.head.last) = (last, last);
        &mut stream.row
    }

    fn rebuild(&mut self, slot: Slot) {
        let (stream, manifest) = self.change(slot, Unsaved::Row);
        stream.live().for_each(|extent| manifest.free(extent.place));
        stream.rebuild();
        stream.live().for_each(|extent| manifest.keep(extent.place));
    }

    /// The next batch tells the table all heads. Without that, a last batch that loses a whole sector looks like a torn write.
    pub fn seal(&mut self) {
        self.is_table_due |= !self.is_sealed;
    }

    /// Whether a batch is under way.
    #[must_use]
    pub(crate) fn is_writing(&self) -> bool {
        self.under_way.is_some()
    }

    /// The next batch, unless one is under way or there is nothing to write.
    pub fn poll_batch(&mut self) -> Option<Batch> {
        if self.under_way.is_some() {
            return None;
        }
        self.batch_limit.note_begun(self.batch_bytes());
        let slots = self.write_heads();
        if self.collection.has_copies() {
            self.stage_copies();
        }
        let (mut ops, has_records) = (Vec::new(), self.draft.len() > 0);
        if has_records {
            self.end_draft(&slots, &mut ops);
        }
        if self.is_table_due || !self.dead.is_empty() {
            self.write_table(&mut ops);
            // A file that a crash brings back is in no manifest, and the next start removes it.
            ops.extend(self.dead.drain(..).map(|file| DiskOp::Remove { file: file.name() }));
        }
        let start = if has_records {
            self.write_draft(&mut ops)
        } else {
            Place { segment: u64::MAX, at: 0, bytes: 0 }
        };
        self.under_way = (!ops.is_empty()).then_some(start);
        self.under_way.map(|_| Batch { ops })
    }

    /// Lists the slots twice, the second time at the start of a block, and begins a segment if the draft needs one.
    fn end_draft(&mut self, slots: &[Slot], ops: &mut Vec<DiskOp>) {
        let list = self.draft.push(kind::SLOTS, |out| {
            append_numbers([slots.len() as u64], out);
            slots.iter().for_each(|slot| append_numbers([slot.0], out));
        });
        let (sectors, list_sectors) = (self.draft.sectors(), list.len().div_ceil(CONTENT) as u32);
        let next_block = |start: u32| (start + sectors).next_multiple_of(BLOCK_SECTORS);
        let open = self.open_segment().filter(|open| next_block(open.used) + list_sectors <= open.sectors);
        let start = open.map(|open| open.used).unwrap_or_else(|| {
            self.begin_segment(next_block(0) + list_sectors, ops);
            0
        });
        self.draft.pad_to(next_block(start) - start);
        self.draft.repeat(list);
    }

    /// Returns where the batch begins.
    fn write_draft(&mut self, ops: &mut Vec<DiskOp>) -> Place {
        let open = self.manifest.segments.last_mut().expect("a segment has room");
        let (segment, file, start) = (open.number, open.file(), open.used);
        open.used += self.draft.sectors();
        let bytes = self.draft.finish(file.seed(self.manifest.owner), start);
        ops.push(DiskOp::Write { file: file.name(), offset: bytes_of(start), bytes });
        ops.push(DiskOp::Sync { file: file.name() });
        let placed = |place: Place| Place { segment, at: start * CONTENT as u32 + place.at, ..place };
        self.collection.places().for_each(|place| *place = placed(*place));
        self.place_staged(placed);
        self.is_sealed = false;
        placed(Place::in_draft(0..0))
    }

    /// The batch under way is durable.
    pub fn handle_batch_done(&mut self) {
        assert!(self.under_way.take().is_some(), "a batch is under way");
        self.reserve.is_in_use = false;
        self.move_to_copies();
        self.review_kept();
        // A segment that was made longer for one batch is full. Only a closed one can be freed.
        self.manifest.is_open &=
            self.manifest.segments.last().is_some_and(|last| last.sectors <= self.segment_sectors);
        self.retire_dead_segments();
    }

    /// Frees the spare capacity of a group's index.
    pub(crate) fn shrink_to_fit(&mut self, slot: Slot) {
        self.streams.get_mut(&slot).expect("the slot has a row").extents.shrink_to_fit();
    }

    /// Bytes of the runs that the logs of all groups need.
    #[must_use]
    pub fn live_bytes(&self) -> u64 {
        self.manifest.segments.iter().map(|segment| segment.live).sum()
    }

    /// The same for one group.
    #[must_use]
    pub(crate) fn live_bytes_of(&self, slot: Slot) -> u64 {
        self.streams[&slot].live().map(|extent| u64::from(extent.place.bytes)).sum()
    }

    /// Whether the runs of a group that end within a range have more than `limit` bytes.
    pub(crate) fn has_more_bytes(&self, slot: Slot, range: RangeInclusive<Index>, limit: u64) -> bool {
        let (extents, mut bytes) = (self.streams[&slot].from(*range.start()), 0);
        extents.take_while(|extent| extent.run.last.index <= *range.end()).any(|extent| {
            bytes += u64::from(extent.place.bytes);
            bytes > limit
        })
    }

    /// Checks what must hold between two batches.
    ///
    /// # Errors
    /// The broken rule: a defect of this crate.
    pub fn check_invariants(&self) -> Result<(), &'static str> {
        let is_linked = |stream: &Stream| {
            let (extents, base) = (&stream.extents, stream.row.base);
            stream.last() == stream.row.head.last
                && extents.iter().is_sorted_by(|a, b| a.run.last == b.run.previous)
                && extents.front().is_none_or(|first| first.run.previous == base || first.run.holds(base))
        };
        if !self.streams.values().all(|stream| stream.is_lost || is_linked(stream)) {
            return Err("the runs of a group lead from its base to its head");
        }
        let live: u64 = self.streams.keys().map(|slot| self.live_bytes_of(*slot)).sum();
        if live == self.live_bytes() {
            Ok(())
        } else {
            Err("the live bytes of the segments are those of the groups")
        }
    }
}

impl Place {
    fn in_draft(bytes: Range<usize>) -> Place {
        Place { segment: 0, at: bytes.start as u32, bytes: bytes.len() as u32 }
    }
}

/// The beginning of a file. A missing one is empty, and an unreadable sector is damaged.
fn read_file<'a>(directory: &'a dyn Directory, file: &str, bytes: u64) -> Result<Cow<'a, [u8]>, OpenError> {
    match read_around_bad_sectors(directory, file, 0, bytes) {
        Ok(bytes) => Ok(bytes),
        Err(ReadFailed::Missing) => Ok(Cow::default()),
        Err(ReadFailed::Failed(what)) => Err(OpenError::Unreadable { file: file.into(), what }),
    }
}

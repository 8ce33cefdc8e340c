//! Checks of the files that a start would need. They change nothing: see `groups/scrubbing.rs` for the repairs.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use raft_core::journal::{Directory, ReadFailed, read_around_bad_sectors};
use raft_core::shared::SharedStart;
use raft_core::{Index, RestoreError};

use super::Log;
use super::frames::{Frames, Sector, Seed, bytes_of};
use super::layout::{Segment, Slot, group_file, table_files, table_seed};
use super::reading::{ReadRun, Reading};
use super::recovery::TRACE_SECTORS;
use super::table::Table;

/// The files are checked in this order.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) enum Cursor {
    #[default]
    Table,
    OpenSegment,
    /// The next one from this number on.
    Segment(u64),
    /// That of the next replica from this position on.
    Snapshot(usize),
}

/// A check of one file, for any thread.
pub(crate) enum Check {
    Table {
        generation: u64,
        copies: [Written; 2],
    },
    /// A start also needs the heads in this segment, and takes damage after its last batch for a lost batch.
    OpenSegment {
        number: u64,
        file: Written,
    },
    Segment(Reading),
    Snapshot {
        slot: Slot,
        start: Box<SharedStart>,
        damage: Option<String>,
    },
}

/// A check of all sectors of a file that a start would look at.
pub(crate) struct Written {
    name: String,
    seed: Seed,
    /// The sectors before `used` must be intact. Those from there to `end` may also be unwritten.
    used: u32,
    end: u32,
    /// The length of the file.
    sectors: u32,
    has_lost_data: bool,
    /// The last damaged sector among those that were free.
    damaged_free: Option<u32>,
}

impl Written {
    fn new(name: String, seed: Seed, used: u32, sectors: u32, free_sectors: u32) -> Written {
        let end = used.saturating_add(free_sectors).min(sectors);
        Written { name, seed, used, end, sectors, has_lost_data: false, damaged_free: None }
    }

    fn run(&mut self, directory: &dyn Directory) {
        let read = |offset, bytes| read_around_bad_sectors(directory, &self.name, offset, bytes);
        let last_byte = bytes_of(self.sectors).saturating_sub(1);
        match read(0, bytes_of(self.end)).and_then(|bytes| Ok((bytes, read(last_byte, 1)?.is_empty()))) {
            Ok((bytes, is_short)) => {
                let frames = Frames::read(self.seed, 0, &bytes);
                self.has_lost_data = is_short || (0..self.used).any(|at| frames.sector(at).batch().is_none());
                self.damaged_free = (self.used..self.end).rfind(|at| *frames.sector(*at) == Sector::Damaged);
            }
            Err(failed) => self.has_lost_data = failed == ReadFailed::Missing,
        }
    }

    /// Whether the file is damaged, now that `used` sectors are written. The check may have seen a batch while it was being written.
    fn is_damaged(&self, used: u32) -> bool {
        self.has_lost_data || self.damaged_free.is_some_and(|at| at >= used)
    }
}

/// What a replica must replace by a new snapshot, and why.
pub(crate) struct Decay {
    pub(crate) slot: Slot,
    /// The log must be discarded through this entry. None for a damaged snapshot.
    pub(crate) through: Option<Index>,
    pub(crate) what: String,
}

impl Check {
    pub(crate) fn bytes(&self) -> u64 {
        match self {
            Check::Table { copies: [copy, _], .. } => 2 * bytes_of(copy.end),
            Check::OpenSegment { file, .. } => bytes_of(file.end),
            Check::Segment(reading) => reading.bytes(),
            Check::Snapshot { start, .. } => {
                start.snapshot.as_ref().map_or(0, |(_, snapshot)| snapshot.length)
            }
        }
    }

    /// An unreadable sector is damage. A file that can't be read at all is not.
    pub(crate) fn run(&mut self, directory: &dyn Directory) {
        match self {
            Check::Table { copies, .. } => copies.iter_mut().for_each(|copy| copy.run(directory)),
            Check::OpenSegment { file, .. } => file.run(directory),
            Check::Segment(reading) => reading.run(directory),
            Check::Snapshot { slot, start, damage } => {
                let opened = start.clone().open(&FilesOf { slot: *slot, directory }, 0);
                if let Err(RestoreError::Damaged { file, offset, what }) = opened {
                    *damage = Some(format!("{} at byte {offset}: {what}", group_file(*slot, &file)));
                }
            }
        }
    }
}

impl Log {
    /// The next check, or none at the end of a round. No batch may be under way.
    pub(crate) fn plan_check(&self, cursor: &mut Cursor) -> Option<Check> {
        match *cursor {
            Cursor::Table => {
                *cursor = Cursor::OpenSegment;
                let Table { generation, used, sectors, .. } = self.table;
                let copies = table_files(generation)
                    .map(|name| Written::new(name, table_seed(generation), used, sectors, 1));
                Some(Check::Table { generation, copies })
            }
            Cursor::OpenSegment => {
                *cursor = Cursor::Segment(0);
                let Some(open @ &Segment { number, used, sectors, .. }) = self.open_segment() else {
                    return self.plan_check(cursor);
                };
                let seed = open.file().seed(self.manifest.owner);
                let file = Written::new(open.file().name(), seed, used, sectors, TRACE_SECTORS + 1);
                Some(Check::OpenSegment { number, file })
            }
            Cursor::Segment(from) => {
                let next = self.manifest.segments.iter().find(|it| it.number >= from && it.live > 0);
                *cursor = next.map_or(Cursor::Snapshot(0), |segment| Cursor::Segment(segment.number + 1));
                next.map(|segment| Check::Segment(self.plan_segment(segment.number)))
                    .or_else(|| self.plan_check(cursor))
            }
            Cursor::Snapshot(from) => {
                let mut streams = self.streams.iter().enumerate().skip(from);
                let next = streams
                    .find(|(_, (slot, stream))| stream.row.snapshot.is_some() && !self.is_unfinished(**slot));
                *cursor = next.map_or(Cursor::Table, |(at, _)| Cursor::Snapshot(at + 1));
                next.map(|(_, (slot, stream))| Check::Snapshot {
                    slot: *slot,
                    start: Box::new(stream.start()),
                    damage: None,
                })
            }
        }
    }

    /// Takes a check that has run, and returns the damage that still matters. The next batch replaces a damaged table, and closes a
    /// damaged segment, of which a start then needs only the live runs.
    pub(crate) fn handle_checked(&mut self, check: Check) -> Vec<Decay> {
        let mut found: Vec<Decay> = Vec::new();
        match check {
            Check::Table { generation, copies }
                if generation == self.table.generation
                    && copies.iter().any(|copy| copy.is_damaged(self.table.used)) =>
            {
                (self.table.used, self.is_table_due) = (self.table.sectors, true);
            }
            Check::OpenSegment { number, file } => {
                let is_damaged =
                    self.open_segment().is_some_and(|it| it.number == number && file.is_damaged(it.used));
                // On a full disk, the entries that are already staged may need the rest of this segment.
                if is_damaged && !(self.is_disk_full() && self.batch_bytes() > 0) {
                    (self.manifest.is_open, self.is_table_due) = (false, true);
                    self.note_suspect(number, true);
                }
            }
            Check::Segment(reading) if reading.refused.is_none() => {
                for ReadRun { slot, extent, file, .. } in reading.runs.iter().filter(|run| run.body.is_none())
                {
                    let stream = self.streams.get(slot);
                    let Some(live) = stream.and_then(|it| Some(it.extents[it.find(extent)?])) else {
                        continue;
                    };
                    let through = Some(live.run.last.index);
                    match found.iter_mut().find(|decay| decay.slot == *slot) {
                        Some(decay) => decay.through = decay.through.max(through),
                        None => found.push(Decay {
                            slot: *slot,
                            through,
                            what: format!("{} is damaged", file.name()),
                        }),
                    }
                }
                if let Some(run) = reading.runs.first() {
                    self.note_suspect(run.extent.place.segment, !found.is_empty());
                }
            }
            Check::Snapshot { slot, start, damage: Some(what) } => {
                let current = self.streams.get(&slot).and_then(|stream| stream.row.snapshot.as_deref());
                if current == start.snapshot.as_ref() {
                    found.push(Decay { slot, through: None, what });
                }
            }
            Check::Table { .. } | Check::Segment(_) | Check::Snapshot { .. } => {}
        }
        found
    }
}

/// The files of one replica, by the names that it gives them.
pub(crate) struct FilesOf<'a> {
    pub(crate) slot: Slot,
    pub(crate) directory: &'a dyn Directory,
}

impl Directory for FilesOf<'_> {
    fn names(&self) -> Result<Vec<String>, ReadFailed> {
        let (names, prefix) = (self.directory.names()?, group_file(self.slot, ""));
        Ok(names.iter().filter_map(|name| name.strip_prefix(&prefix).map(String::from)).collect())
    }

    fn read(&self, file: &str, offset: u64, bytes: u64) -> Result<Vec<u8>, ReadFailed> {
        self.directory.read(&group_file(self.slot, file), offset, bytes)
    }
}

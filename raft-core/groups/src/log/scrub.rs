//! Checks of the files that a start would need. They change nothing: see `groups/scrubbing.rs` for the repairs.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use raft_core::journal::{Directory, ReadFailed};
use raft_core::shared::SharedStart;
use raft_core::{Index, RestoreError};

use super::Log;
use super::frames::{Frames, bytes_of};
use super::layout::{Slot, group_file, segment_file, table_files};
use super::reading::{ReadRun, Reading};

/// The files are checked in this order.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) enum Cursor {
    #[default]
    Table,
    /// The next one from this number on.
    Segment(u64),
    /// That of the next replica from this position on.
    Snapshot(usize),
}

/// A check of one file, for any thread.
pub(crate) enum Check {
    Table { generation: u64, sectors: u32, is_damaged: bool },
    Segment(Reading),
    Snapshot { slot: Slot, start: Box<SharedStart>, damage: Option<String> },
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
            Check::Table { sectors, .. } => 2 * bytes_of(*sectors),
            Check::Segment(reading) => reading.bytes(),
            Check::Snapshot { start, .. } => {
                start.snapshot.as_ref().map_or(0, |(_, snapshot)| snapshot.length)
            }
        }
    }

    /// A read that is refused proves no damage.
    pub(crate) fn run(&mut self, directory: &dyn Directory) {
        match self {
            Check::Table { generation, sectors, is_damaged } => {
                *is_damaged = table_files(*generation).iter().any(|file| {
                    let bytes = directory.read(file, 0, bytes_of(*sectors));
                    match bytes.map(|bytes| Frames::read(*generation, 0, &bytes)) {
                        Ok(frames) => (0..*sectors).any(|sector| frames.sector(sector).batch().is_none()),
                        Err(error) => error == ReadFailed::Missing,
                    }
                })
            }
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
                *cursor = Cursor::Segment(0);
                let (generation, sectors) = (self.table.generation, self.table.used);
                Some(Check::Table { generation, sectors, is_damaged: false })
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

    /// Takes a check that has run, and returns the damage that still matters. A damaged table is replaced with the next batch.
    pub(crate) fn handle_checked(&mut self, check: Check) -> Vec<Decay> {
        let mut found: Vec<Decay> = Vec::new();
        match check {
            Check::Table { generation, is_damaged, .. }
                if is_damaged && generation == self.table.generation =>
            {
                (self.table.used, self.is_table_due) = (self.table.sectors, true);
            }
            Check::Segment(reading) if reading.refused.is_none() => {
                for ReadRun { slot, extent, .. } in reading.runs.iter().filter(|run| run.body.is_none()) {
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
                            what: format!("{} is damaged", segment_file(extent.place.segment)),
                        }),
                    }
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

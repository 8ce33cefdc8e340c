//! Reads runs back, for a replica or for collection.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use raft_core::journal::{Directory, ReadFailed, read_around_bad_sectors};
use raft_core::shared::SharedStart;
use raft_core::{Entry, Index, LogId, Member, Payload};

use super::Log;
use super::frames::{CONTENT, Frames, bytes_of};
use super::layout::{Run, SegmentFile, Slot};
use super::stream::{Extent, Place, continuation};

/// Records with no more bytes between them are read in one call.
const GAP_BYTES_MAX: u32 = 4 << 10;
/// The most runs of one load. Each one may need a call of its own.
const RUNS_MAX: usize = 256;

/// Runs to read, on any thread.
#[derive(Debug)]
pub struct Reading {
    owner: Member,
    pub(super) runs: Vec<ReadRun>,
    /// The file that could not be read at all, and why. That proves no damage.
    pub refused: Option<(String, String)>,
}

#[derive(Debug)]
pub(super) struct ReadRun {
    pub(super) slot: Slot,
    pub(super) extent: Extent,
    pub(super) file: SegmentFile,
    /// That of its record, once it was read intact.
    pub(super) body: Option<Vec<u8>>,
}

impl Reading {
    pub(super) fn new(owner: Member, runs: Vec<ReadRun>) -> Reading {
        Reading { owner, runs, refused: None }
    }

    /// The memory that the entries of the records take.
    #[must_use]
    pub(crate) fn bytes(&self) -> u64 {
        self.runs.iter().map(|run| memory_of(&run.extent)).sum()
    }

    /// Whether each run was read intact.
    pub(crate) fn is_complete(&self) -> bool {
        self.runs.iter().all(|run| run.body.is_some())
    }

    /// Reads them.
    pub fn run(&mut self, directory: &dyn Directory) {
        let is_near = |a: Place, b: Place| {
            a.segment == b.segment && b.at.checked_sub(a.at + a.bytes).is_some_and(|gap| gap <= GAP_BYTES_MAX)
        };
        // A load after a restart has many short reads of one segment, so its name is made once.
        let mut named: Option<(u64, String)> = None;
        for runs in self.runs.chunk_by_mut(|a, b| is_near(a.extent.place, b.extent.place)) {
            let (first, last) = (runs[0].extent.place, runs[runs.len() - 1].extent.place);
            let (start, end) = (first.at / CONTENT as u32, (last.at + last.bytes).div_ceil(CONTENT as u32));
            named.take_if(|(segment, _)| *segment != first.segment);
            let (_, file) = named.get_or_insert_with(|| (first.segment, runs[0].file.name()));
            let bytes = match read_around_bad_sectors(directory, file, bytes_of(start), bytes_of(end - start))
            {
                Ok(bytes) => bytes,
                Err(ReadFailed::Missing) => continue,
                Err(ReadFailed::Failed(what)) => return self.refused = Some((file.clone(), what)),
            };
            let frames = Frames::read(runs[0].file.seed(self.owner), start, &bytes);
            for run in runs {
                run.body = frames.record_at(run.extent.place.at as usize).map(|record| record.body.to_vec());
            }
        }
    }

    /// Of runs in any order, the entries that continue a log after this one without a gap.
    pub(crate) fn continuation(mut self, after: LogId) -> Vec<Entry> {
        let extents = continuation(self.runs.iter().map(|run| run.extent).collect(), after);
        let mut found = BTreeMap::from_iter(self.runs.drain(..).map(|run| (run.extent.place, run)));
        let read = |extent: Extent| Some(ReadRun { extent, ..found.remove(&extent.place)? });
        self.runs.extend(extents.into_iter().map_while(read));
        self.entries(after.index.next(), Index(u64::MAX), u64::MAX)
    }

    /// The entries of a range, up to the first run that was not read: at least one, and else at most `bytes_max`.
    #[must_use]
    pub fn entries(&self, from: Index, through: Index, bytes_max: u64) -> Vec<Entry> {
        let (mut entries, mut bytes) = (Vec::new(), 0);
        for ReadRun { extent, body, .. } in &self.runs {
            let mut take = |entry: Entry| {
                if (from..=through.min(extent.run.last.index)).contains(&entry.index) {
                    bytes += entry.size();
                    if entries.is_empty() || bytes <= bytes_max {
                        entries.push(entry);
                    }
                }
            };
            let record = body.as_deref().and_then(Run::split);
            if record.and_then(|(_, run, payloads)| run.decode(payloads, &mut take)).is_none() {
                break;
            }
        }
        entries
    }
}

impl Log {
    pub(super) fn plan_run(&self, slot: Slot, extent: &Extent) -> ReadRun {
        let at = self.manifest.position(extent.place.segment).expect("a live run has its segment");
        ReadRun { slot, extent: *extent, file: self.manifest.segments[at].file(), body: None }
    }

    /// A plan to read durable entries of a group from this one on. None if the log does not hold it.
    #[must_use]
    pub fn plan_load(&self, slot: Slot, first: LogId, through: Index, bytes_max: u64) -> Option<Reading> {
        let stream =
            self.streams.get(&slot).filter(|stream| first != stream.row.base && stream.holds(first))?;
        let (mut runs, mut bytes) = (Vec::new(), 0);
        for extent in stream.from(first.index).take(RUNS_MAX) {
            bytes += memory_of(extent);
            let is_durable = self.under_way.is_none_or(|batch| extent.place < batch);
            if !is_durable || extent.run.previous.index >= through || (bytes > bytes_max && !runs.is_empty())
            {
                break;
            }
            runs.push(self.plan_run(slot, extent));
        }
        (!runs.is_empty()).then(|| Reading::new(self.manifest.owner, runs))
    }

    /// What a forced bootstrap starts from, and a plan to read that log. If the log has a gap, both end before it, and the second plan
    /// reads the runs beyond it.
    pub(crate) fn plan_bootstrap(&self, slot: Slot) -> (SharedStart, [Reading; 2]) {
        let mut stream = self.streams[&slot].clone();
        if stream.is_lost {
            stream.row.head.knowledge.has_other_voters = true;
            stream.rebuild();
        }
        let plan = |extent| self.plan_run(slot, extent);
        let runs = [stream.extents.iter().map(plan).collect(), stream.set_aside.iter().map(plan).collect()];
        (stream.start(), runs.map(|runs| Reading::new(self.manifest.owner, runs)))
    }

    /// Gives up the runs that a reading has not found where they should still be. Returns their groups, each with the file and the offset. Those
    /// replicas must stop at once, and may [start again](Log::restart).
    pub fn handle_read(&mut self, reading: &Reading) -> Vec<(Slot, String, u64)> {
        let mut hit: Vec<(Slot, String, u64)> = Vec::new();
        for ReadRun { slot, extent, file, .. } in
            reading.runs.iter().filter(|run| run.body.is_none() && reading.refused.is_none())
        {
            let Some(stream) = self.streams.get_mut(slot) else { continue };
            if let Some(at) = stream.set_aside.iter().position(|it| it.place == extent.place) {
                self.manifest.free(stream.set_aside.swap_remove(at).place);
                self.manifest.distrust(extent.place.segment);
            }
            let Some(at) = stream.find(extent) else { continue };
            stream.extents.remove(at);
            self.manifest.free(extent.place);
            self.manifest.distrust(extent.place.segment);
            if !self.kept.contains(&extent.place.segment) {
                self.kept.push(extent.place.segment);
            }
            if let Err(at) = hit.binary_search_by_key(slot, |(slot, ..)| *slot) {
                let offset = bytes_of(extent.place.at / CONTENT as u32);
                hit.insert(at, (*slot, file.name(), offset));
            }
        }
        hit.iter().for_each(|(slot, ..)| self.rebuild(*slot));
        if !hit.is_empty() {
            self.review_kept();
        }
        hit
    }
}

/// A short entry takes several times the bytes of its payload.
fn memory_of(Extent { run, place }: &Extent) -> u64 {
    let empty = Entry { term: run.last.term, index: run.last.index, payload: Payload::Noop };
    u64::from(place.bytes) + (run.last.index.0 - run.previous.index.0) * empty.size()
}

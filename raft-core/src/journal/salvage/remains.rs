//! Collects the entries of all intact batches, and decides which of them form one log.

use alloc::vec;
use alloc::vec::Vec;

use super::Purpose;
use crate::entry::{Entry, Payload};
use crate::error::RestoreError;
use crate::journal::found::Found;
use crate::journal::layout::Layout;
use crate::journal::record::Record;
use crate::journal::sector::identity_digest;
use crate::journal::segment::{self, Place};
use crate::journal::{DiskOp, directory, unknown_format};
use crate::membership::Configuration;
use crate::snapshot::SnapshotMeta;
use crate::types::{Index, LogId};

/// The records of batches, with the numbers of the batches in ascending order.
type Batches = Vec<(u64, Vec<Record>)>;

/// Reads all intact batches that count. A forced bootstrap also reads the superseded segments, as spares.
pub(super) fn read_remains(found: &mut Found<'_>, purpose: Purpose) -> Result<Remains, RestoreError> {
    let mut unread: Vec<u64> = found.segments.keys().copied().collect();
    let mut remains =
        Chain::read(found, &mut unread, found.hard_state.mark.segment, purpose)?.into_remains(found);
    if purpose == Purpose::Start {
        remains.spares.clear();
        return Ok(remains);
    }
    while !unread.is_empty() {
        let older = Chain::read(found, &mut unread, 0, purpose)?.into_remains(found);
        remains.spares.extend(older.runs.into_iter().chain(older.spares));
        remains.spare_snapshots.extend(older.snapshots);
    }
    remains.spare_snapshots.extend(found.snapshot.iter().map(|(_, snapshot)| snapshot.clone()));
    Ok(remains)
}

/// The intact batches of segments that continue each other.
#[derive(Default)]
struct Chain {
    batches: Batches,
    /// The batches that may not belong to the same log as their predecessors.
    breaks: Vec<u64>,
    /// Later segments without a header, by number. Each may be a copy that was never finished, so it supersedes nothing.
    unproven: Vec<(u64, Batches)>,
    /// Those of them that have supplied a lost batch.
    fillers: Vec<u64>,
}

impl Chain {
    /// Reads the newest chain among `unread`, and leaves the segments there that it supersedes. `named` is the last segment that is known
    /// to have been in use, or 0.
    fn read(
        found: &Found<'_>,
        unread: &mut Vec<u64>,
        named: u64,
        purpose: Purpose,
    ) -> Result<Chain, RestoreError> {
        let mut chain = Chain::default();
        // From the end: later segments supersede the segments above `through`, and the batches from `below` on.
        let (mut through, mut below) = (u64::MAX, u64::MAX);
        let is_spare = unread.len() < found.segments.len();
        let candidates = core::mem::take(unread);
        for &number in candidates.iter().rev() {
            // A superseded chain ends where it has branched off the log. Earlier segments belong to a chain of their own.
            let has_ended = is_spare && through != u64::MAX && !candidates.contains(&through);
            if number > through || has_ended {
                unread.insert(0, number);
                continue;
            }
            let segment = &found.segments[&number];
            let may_be_copy = segment.is_void() || (segment.header().is_none() && named > 0);
            let is_unproven = may_be_copy && through == u64::MAX && number > named;
            // A start needs no such copy, and must not remove it: its bad sectors may be readable when a bootstrap needs them.
            let is_unreadable =
                || found.directory.read_borrowed(&segment::file_name(number), 0, u64::MAX).is_err();
            if is_unproven && purpose == Purpose::Start && is_unreadable() {
                continue;
            }
            let mut intact = match intact_batches(found, number) {
                Err(RestoreError::Unreadable { .. }) if purpose == Purpose::Start => Vec::new(),
                read => read?,
            };
            if is_unproven {
                chain.unproven.insert(0, (number, intact));
                continue;
            }
            // No header links to this segment. If an earlier start has set it aside, its batch numbers have been used again. A start always
            // assumes that. A bootstrap would lose entries by a wrong guess, so it needs a missing segment or an overlap as evidence.
            let is_reused = purpose == Purpose::Start
                || (through != u64::MAX && !found.segments.contains_key(&through))
                || intact.last().is_some_and(|(batch, _)| *batch >= below);
            if number != through && is_reused && found.hard_state.hard_state.abstaining {
                chain.breaks.push(below);
            }
            intact.retain(|(batch, _)| *batch < below);
            for (copy, batches) in &chain.unproven {
                if fill_holes(&mut intact, batches) {
                    chain.fillers.push(*copy);
                }
            }
            below = intact.first().map_or(below, |(batch, _)| *batch);
            // The log ended there when the segment was begun. The record that has cut it may be removed.
            if let (Some(header), Some((_, records))) = (segment.header(), intact.first_mut()) {
                records.insert(0, Record::Truncate { from: header.first_index });
            }
            chain.batches.extend(intact.into_iter().rev());
            if let Some(header) = segment.header() {
                (through, below) = (header.previous, header.first_batch);
            }
        }
        chain.batches.reverse();
        Ok(chain)
    }

    /// Removes each void segment that adds nothing: an earlier attempt has left it, and it may be what fills the disk.
    fn into_remains(self, found: &mut Found<'_>) -> Remains {
        let mut remains = Remains::of(self.batches, &self.breaks);
        for (number, batches) in self.unproven {
            let adds = remains.take_unproven(batches) || self.fillers.contains(&number);
            if !adds && found.segments[&number].is_void() {
                found.segments.remove(&number);
                found
                    .repairs
                    .extend([DiskOp::Remove { file: segment::file_name(number) }, DiskOp::SyncDirectory]);
            }
        }
        remains
    }
}

/// Takes the batches that a segment has lost before its last intact one from a copy of that segment. Returns whether there were any.
fn fill_holes(segment: &mut Batches, copy: &Batches) -> bool {
    let find = |segment: &Batches, number| segment.binary_search_by_key(&number, |(number, _)| *number);
    // A copy of another segment shares no batch number with this one, and a copy of the whole log uses the numbers for other records.
    let mut shared = copy.iter().filter_map(|batch| Some(segment[find(segment, batch.0).ok()?] == *batch));
    if shared.next() != Some(true) || shared.any(|is_same| !is_same) {
        return false;
    }
    let before = segment.len();
    for batch in copy {
        if let Some(at) = find(segment, batch.0).err().filter(|at| *at < segment.len()) {
            segment.insert(at, batch.clone());
        }
    }
    segment.len() > before
}

/// The intact batches of a segment. Their checksums need no header of the segment.
pub(super) fn intact_batches(found: &Found<'_>, segment: u64) -> Result<Batches, RestoreError> {
    let place = Place { identity_digest: identity_digest(found.identity), segment };
    let name = segment::file_name(place.segment);
    let file = directory::read(found.directory, &name, 0, u64::MAX)?;
    let (mut batches, mut scratch) = (Vec::new(), Vec::new());
    for (header, bytes) in segment::scan(&file, file.len() as u64, place) {
        let records = Layout::Current.records(segment::payload(header, bytes, &mut scratch));
        batches.push((header.number, records.ok_or_else(|| unknown_format(&name, "a record"))?));
    }
    Ok(batches)
}

/// What the intact batches say.
#[derive(Default)]
pub(super) struct Remains {
    /// In the order of their indexes.
    runs: Vec<Run>,
    /// Runs from unfinished copies and superseded segments. They can extend the log, but never replace one of its entries.
    spares: Vec<Run>,
    /// The snapshots that records name, whether or not their files are whole.
    pub(super) snapshots: Vec<SnapshotMeta>,
    /// The current snapshot, and those that superseded segments name. Only their configurations are used.
    spare_snapshots: Vec<SnapshotMeta>,
    last_batch: u64,
}

/// Consecutive entries that were in the log at one time.
#[derive(Clone)]
struct Run {
    /// Invariant: not empty.
    entries: Vec<Entry>,
    /// A later batch is lost, which may have replaced some of the entries.
    is_doubtful: bool,
    commit: Index,
}

impl Run {
    fn has(&self, id: LogId) -> bool {
        self.entries.binary_search_by_key(&id, Entry::id).is_ok()
    }

    /// The entries that follow `last`, if there are any. A run that begins right after an uncommitted entry must have its term (Raft §5.3).
    fn after(&self, last: LogId, is_committed: bool) -> Option<&[Entry]> {
        let (before, after) =
            self.entries.split_at(self.entries.partition_point(|entry| entry.index <= last.index));
        let next =
            after.first().filter(|next| next.index.previous() == last.index && next.term >= last.term)?;
        let follows =
            before.last().map_or(is_committed || next.term == last.term, |entry| entry.id() == last);
        follows.then_some(after)
    }
}

impl Remains {
    fn of(batches: Batches, breaks: &[u64]) -> Remains {
        let mut remains = Remains::default();
        for (number, records) in batches {
            if breaks.contains(&number) {
                remains.doubt();
            }
            remains.take_batch(number, records);
        }
        remains
    }

    fn take_batch(&mut self, number: u64, records: Vec<Record>) {
        if number != self.last_batch.saturating_add(1) {
            self.doubt();
        }
        self.last_batch = number;
        for record in records {
            match record {
                Record::Truncate { from } => self.truncate(from),
                Record::Append { entries } => entries.into_iter().for_each(|entry| self.append(entry)),
                Record::Install { snapshot, .. } => {
                    self.truncate(Index(snapshot.last.index.0.saturating_add(1)));
                    self.doubt();
                    self.snapshots.push(*snapshot);
                }
                Record::Discard { discard, .. } => self.snapshots.push(discard.snapshot),
                Record::Knowledge { knowledge } => {
                    if let Some(run) = self.runs.last_mut().filter(|run| !run.is_doubtful) {
                        run.commit = knowledge.commit;
                    }
                }
                Record::Seal => {}
            }
        }
    }

    /// Takes the batches of what may be an unfinished copy. Returns whether they add anything.
    fn take_unproven(&mut self, batches: Batches) -> bool {
        let mut copied = Remains::of(batches.clone(), &[]).runs;
        copied.retain(|new| !self.all_runs().any(|run| new.entries.iter().all(|entry| run.has(entry.id()))));
        let has_new_runs = !copied.is_empty();
        if has_new_runs {
            // A copy that fills a hole cuts off the runs after the hole, and may be torn before it has replaced them.
            self.spares.extend(copied.into_iter().chain(self.runs.iter().cloned()));
        }
        let (mut adds, last) = (false, self.last_batch);
        for (number, mut records) in batches.into_iter().filter(|(number, _)| *number > last) {
            // In a torn copy of the whole log, an entry that is here would cut off those after it.
            if let [Record::Append { entries }] = &mut records[..] {
                entries.drain(..entries.iter().take_while(|entry| self.has(entry.id())).count());
                if entries.is_empty() {
                    records.clear();
                }
            }
            adds |= !records.is_empty();
            self.take_batch(number, records);
        }
        if !adds {
            self.last_batch = last;
        }
        adds || has_new_runs
    }

    fn all_runs(&self) -> impl DoubleEndedIterator<Item = &Run> {
        self.runs.iter().chain(&self.spares)
    }

    fn has(&self, id: LogId) -> bool {
        self.runs.iter().any(|run| run.has(id))
    }

    fn doubt(&mut self) {
        self.runs.iter_mut().for_each(|run| run.is_doubtful = true);
    }

    fn truncate(&mut self, from: Index) {
        while self.runs.pop_if(|run| run.entries[0].index >= from).is_some() {}
        if let Some(run) = self.runs.last_mut() {
            while run.entries.pop_if(|entry| entry.index >= from).is_some() {}
        }
    }

    fn append(&mut self, entry: Entry) {
        self.truncate(entry.index);
        // Two neighbours of one term are from one leader, so the logs before them are the same (Raft §5.3).
        let follows = |run: &&mut Run| {
            run.entries.last().is_some_and(|last| {
                last.index == entry.index.previous() && (!run.is_doubtful || last.term == entry.term)
            })
        };
        let rises = |run: &&mut Run| run.entries.last().is_some_and(|last| last.term <= entry.term);
        match self.runs.last_mut().filter(follows).filter(rises) {
            Some(run) => {
                run.entries.push(entry);
                run.is_doubtful = false;
            }
            None => self.runs.push(Run { entries: vec![entry], is_doubtful: false, commit: Index(0) }),
        }
    }

    /// The entries that follow a committed one, and through which index they are known to be committed.
    pub(super) fn after(&self, last: LogId) -> (Vec<Entry>, Index) {
        let first = self.all_runs().find_map(|run| Some((run.after(last, true)?.to_vec(), run.commit)));
        let (mut entries, mut commit) = first.unwrap_or_default();
        while let Some(end) = entries.last().map(Entry::id)
            && let Some(more) = self.all_runs().find_map(|run| run.after(end, false))
        {
            commit = commit.min(end.index);
            entries.extend_from_slice(more);
        }
        (entries, commit)
    }

    /// The last entry of a log that goes on from this committed one.
    pub(super) fn end_after(&self, last: LogId) -> LogId {
        self.after(last).0.last().map_or(last, Entry::id)
    }

    /// The last configuration that is left from before or at this index.
    pub(super) fn configuration_at(&self, index: Index) -> Option<&Configuration> {
        let logged =
            self.all_runs().rev().flat_map(|run| &run.entries).filter_map(|entry| match &entry.payload {
                Payload::Configuration(configuration) => Some((entry.index, &**configuration)),
                Payload::Noop | Payload::Command(_) => None,
            });
        let snapshots = self.spare_snapshots.iter().chain(&self.snapshots);
        let all = logged.chain(snapshots.map(|snapshot| (snapshot.last.index, &snapshot.configuration)));
        all.filter(|(at, _)| *at <= index).max_by_key(|(at, _)| *at).map(|(_, configuration)| configuration)
    }
}

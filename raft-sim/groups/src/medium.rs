//! What a directory has durably, read from its bytes.
//!
//! Architecture Invariant: this reader shares no code and no type with raft-groups.

mod sectors;

use std::collections::{BTreeMap, BTreeSet};

use raft_core::snapshot::SnapshotMeta;
use raft_core::{Boot, Entry, FeatureLevel, HardState, Identity, Index, Knowledge, LogId, Member};
use raft_sim_oracles::oracle::shared::OnMedium;
use raft_sim_world::disk::{SECTOR, VirtualDisk};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer};
use xxhash_rust::xxh3::xxh3_64;

use self::sectors::{File, RECORD_HEADER, Record};

const MANIFEST: u8 = 2;
const ROW: u8 = 3;
const HEAD: u8 = 4;
const RUN: u8 = 5;
const SLOTS: u8 = 6;
const LAPS: u8 = 8;

#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Row {
    pub(crate) identity: Identity,
    /// The operator gives the number of the group as its tag.
    pub(crate) group: usize,
    _founded_at: Option<FeatureLevel>,
    pub(crate) is_removed: bool,
    boot: Boot,
    #[serde(deserialize_with = "hard_state")]
    pub(crate) state: HardState,
    pub(crate) snapshot: Option<(u64, SnapshotMeta)>,
    base: LogId,
    pub(crate) last: LogId,
    pub(crate) knowledge: Knowledge,
}

#[derive(Clone, Deserialize)]
struct Manifest {
    owner: Member,
    _last_slot: u64,
    _last_segment: u64,
    segments: Vec<Segment>,
    is_open: bool,
}

#[derive(Clone, Copy, Default, Deserialize)]
struct Segment {
    number: u64,
    _sectors: usize,
    /// The number of sectors at the start of the segment whose heads have been copied to the table.
    used: usize,
    #[serde(skip)]
    lap: u64,
}

impl Segment {
    fn file(&self) -> String {
        format!("log-{:020}", self.number - self.lap)
    }
}

#[derive(Clone)]
struct Kept {
    entry: Entry,
    previous: LogId,
    /// The entry before its run, and the length of that record.
    run: (LogId, usize),
    /// The segment and the sector of that record.
    place: (u64, usize),
}

#[derive(Clone, Default)]
pub(crate) struct Medium {
    /// By slot.
    pub(crate) rows: BTreeMap<u64, Row>,
    manifest: Option<Manifest>,
    entries: BTreeMap<(u64, LogId), Kept>,
    /// How far the table and the log are read: the number of a file, and a sector.
    table: (u64, usize),
    log: (u64, usize),
}

/// The slots to which damage matters.
#[derive(Default)]
pub(crate) struct Harm {
    pub(crate) hit: BTreeSet<u64>,
    /// Nothing says whose heads are lost.
    pub(crate) hits_all: bool,
    /// They have lost a head, and the file looks as if that was never synced.
    pub(crate) traceless: BTreeSet<u64>,
}

impl Medium {
    /// Reads a directory whose recovery has ended.
    pub(crate) fn read(disk: &VirtualDisk) -> Medium {
        let mut medium = Medium::default();
        medium.follow_table(disk);
        for segment in medium.segments().to_vec() {
            medium.log = (segment.number, segment.used);
            let records = medium.view(segment, disk.durable(&segment.file())).records();
            for record in records.iter().filter(|record| record.kind == RUN && record.sector < segment.used) {
                medium.take(record);
            }
        }
        medium
    }

    /// Reads what the table has gained. Returns the slots that have changed.
    pub(crate) fn follow_table(&mut self, disk: &VirtualDisk) -> Vec<u64> {
        let newest = disk.durable_names().last().and_then(|name| number_in(name, "table-")).unwrap_or(0);
        if newest != self.table.0 {
            (self.table, self.rows) = ((newest, 0), BTreeMap::new());
        }
        let copies = ['a', 'b'].map(|copy| disk.durable(&format!("table-{newest:020}-{copy}")));
        let records;
        (records, self.table.1) = File { copies, seed: newest, lap: 0 }.stretch(self.table.1);
        records.iter().filter_map(|record| self.take(record)).collect()
    }

    /// The same for the open segment.
    pub(crate) fn follow_log(&mut self, disk: &VirtualDisk) -> Vec<u64> {
        let open = self.manifest.as_ref().filter(|it| it.is_open).and_then(|it| it.segments.last());
        let Some(&segment @ Segment { number, .. }) = open else { return Vec::new() };
        let start = if self.log.0 == number { self.log.1 } else { 0 };
        let (records, end) = self.view(segment, disk.durable(&segment.file())).stretch(start);
        self.log = (number, end);
        records.iter().filter_map(|record| self.take(record)).collect()
    }

    fn segments(&self) -> &[Segment] {
        self.manifest.as_ref().map_or(&[], |it| &it.segments)
    }

    /// The segment that a file of the log holds, as far as the table says.
    fn segment_in(&self, file: &str) -> Option<Segment> {
        let unlisted = Segment { number: number_in(file, "log-")?, ..Segment::default() };
        Some(self.segments().iter().copied().find(|it| it.file() == file).unwrap_or(unlisted))
    }

    fn view<'a>(&self, Segment { number, lap, .. }: Segment, bytes: Option<&'a [u8]>) -> File<'a> {
        let words = self.manifest.as_ref().map(|it| [it.owner.id.0, it.owner.incarnation.0, number - lap]);
        let seed = xxh3_64(words.unwrap_or_default().map(u64::to_le_bytes).as_flattened());
        File { copies: [bytes, None], seed, lap }
    }

    /// The file of the newest segment.
    pub(crate) fn last_file(&self) -> Option<String> {
        self.segments().last().map(Segment::file)
    }

    /// The last sector of any file that is not blank.
    pub(crate) fn last_written(&self, file: &str, bytes: &[u8]) -> Option<usize> {
        let view = self.view(self.segment_in(file).unwrap_or_default(), Some(bytes));
        (0..bytes.len().div_ceil(SECTOR)).rfind(|sector| !view.is_blank(*sector))
    }

    /// Returns the slot whose row has changed.
    fn take(&mut self, record: &Record) -> Option<u64> {
        let body = &mut &record.body[..];
        match record.kind {
            MANIFEST => self.manifest = Some(next(body)),
            LAPS => {
                let segments = self.manifest.iter_mut().flat_map(|it| &mut it.segments);
                segments.zip(next::<Vec<u64>>(body)).for_each(|(segment, lap)| segment.lap = lap);
            }
            ROW => {
                let (slot, row): (u64, Option<Row>) = next(body);
                self.rows.remove(&slot);
                self.rows.insert(slot, row?);
                return Some(slot);
            }
            HEAD => {
                let slot = next(body);
                let row = self.rows.get_mut(&slot)?;
                (row.last, row.knowledge) = next(body);
                return Some(slot);
            }
            RUN => {
                let (slot, mut previous, last): (u64, LogId, LogId) = next(body);
                let run = (previous, RECORD_HEADER + record.body.len());
                for index in (previous.index.0 + 1..=last.index.0).map(Index) {
                    let entry = Entry { term: last.term, index, payload: next(body) };
                    let previous = std::mem::replace(&mut previous, entry.id());
                    let kept = Kept { entry, previous, run, place: (self.log.0, record.sector) };
                    self.entries.insert((slot, kept.entry.id()), kept);
                }
            }
            _ => {}
        }
        None
    }

    pub(crate) fn find(&self, member: Member) -> Option<(u64, &Row)> {
        self.rows.iter().find(|(_, row)| row.identity.member == member).map(|(slot, row)| (*slot, row))
    }

    /// Shows a slot to the oracles.
    pub(crate) fn show<T>(&self, slot: u64, look: impl FnOnce(&OnMedium<'_>) -> T) -> T {
        let Row { boot, state, ref snapshot, base, last, .. } = self.rows[&slot];
        let entry = &|id| self.entries.get(&(slot, id)).map(|kept| (kept.entry.clone(), kept.previous));
        look(&OnMedium { boot, state, snapshot: snapshot.as_ref().map(|(_, meta)| meta), base, last, entry })
    }

    /// The length of the runs that lead back from the heads. Of a log with a gap, all that is left counts.
    pub(crate) fn live_bytes(&self) -> u64 {
        let mut runs = BTreeSet::new();
        for (slot, row) in &self.rows {
            let mut at = row.last;
            while let Some(kept) = self.entries.get(&(*slot, at)).filter(|_| at.index > row.base.index) {
                runs.insert((slot, kept.run));
                at = kept.previous;
            }
            if at != row.base {
                let left = self.entries.range((*slot, row.base)..(*slot, at.max(row.base)));
                runs.extend(left.map(|(_, kept)| (slot, kept.run)));
            }
        }
        runs.iter().map(|(_, (_, bytes))| *bytes as u64).sum()
    }

    /// The files and sectors of the entries that have replaced others, and that no snapshot covers.
    pub(crate) fn replacements(&self) -> Vec<(String, usize)> {
        let mut taken = BTreeSet::new();
        let is_needed = |slot, id: &LogId| {
            self.rows
                .get(slot)
                .is_some_and(|row| row.snapshot.as_ref().is_none_or(|(_, meta)| meta.last < *id))
        };
        let later = self
            .entries
            .iter()
            .filter(|((slot, id), kept)| !taken.insert((*slot, kept.previous)) && is_needed(slot, id));
        later.filter_map(|(_, kept)| self.place_of_record(kept)).collect()
    }

    /// The file and the sector of a group's entry, unless a snapshot covers it.
    pub(crate) fn place_of(&self, group: usize, index: Index) -> Option<(String, usize)> {
        let (slot, row) = self.rows.iter().find(|(_, row)| row.group == group && !row.is_removed)?;
        let is_needed = row.snapshot.as_ref().is_none_or(|(_, meta)| meta.last.index < index);
        let mut of_log = self.entries.range((*slot, row.base)..=(*slot, row.last));
        self.place_of_record(of_log.rfind(|((_, id), _)| is_needed && id.index == index)?.1)
    }

    fn place_of_record(&self, Kept { place: (number, sector), .. }: &Kept) -> Option<(String, usize)> {
        self.segments().iter().find(|it| it.number == *number).map(|segment| (segment.file(), *sector))
    }

    /// Whom it hits that a file had some bytes, and now has others.
    pub(crate) fn harm(&self, file: &str, before: &[u8], after: Option<&[u8]>) -> Harm {
        let mut harm = Harm { hit: number_in(file, "group-").into_iter().collect(), ..Harm::default() };
        let (Some(segment), Some(manifest)) = (self.segment_in(file), &self.manifest) else { return harm };
        // The table has no heads from this sector on.
        let tail = match manifest.segments.last() {
            Some(last) if last.number == segment.number && manifest.is_open => last.used,
            Some(last) if last.number >= segment.number => usize::MAX,
            Some(_) | None => 0,
        };
        let (earlier, later) = (self.view(segment, Some(before)), self.view(segment, after));
        let (old, new, is_blank) = (earlier.records(), later.records(), |sector| later.is_blank(sector));
        let mut hits_all = tail != usize::MAX && after.is_none_or(|after| after.len() < before.len());
        for record in &old {
            let (body, is_lost, is_in_tail) =
                (&mut &record.body[..], !new.contains(record), record.sector >= tail);
            let looks_torn = || {
                record.batch.clone().any(is_blank)
                    && new.last().is_none_or(|last| last.sector < record.batch.end)
            };
            match record.kind {
                RUN if is_lost => {
                    let (slot, _, last): (u64, LogId, LogId) = next(body);
                    harm.hit
                        .extend(self.rows.get(&slot).filter(|row| row.base.index < last.index).map(|_| slot));
                }
                HEAD if is_in_tail && looks_torn() => _ = harm.traceless.insert(next(body)),
                HEAD if is_in_tail && is_lost => _ = harm.hit.insert(next(body)),
                SLOTS if is_in_tail => {
                    hits_all |= !new.iter().any(|it| it.kind == SLOTS && it.batch == record.batch)
                }
                _ => {}
            }
        }
        // Damage to a sector that a crash has left unwritten makes a torn batch look like a damaged one.
        for sector in (tail..before.len() / SECTOR).filter(|at| earlier.is_blank(*at) && !is_blank(*at)) {
            match new.iter().find(|it| it.kind == SLOTS && it.batch.contains(&sector)) {
                Some(list) => harm.hit.extend(next::<Vec<u64>>(&mut &list.body[..])),
                None => hits_all = true,
            }
        }
        Harm { hits_all, ..harm }
    }
}

/// A row has the term, the vote and one byte of flags.
fn hard_state<'de, D: Deserializer<'de>>(deserializer: D) -> Result<HardState, D::Error> {
    let (term, vote, flags): (_, _, u8) = Deserialize::deserialize(deserializer)?;
    Ok(HardState { term, vote, abstaining: flags & 1 != 0, copied: flags & 2 != 0 })
}

fn next<T: DeserializeOwned>(bytes: &mut &[u8]) -> T {
    let value;
    (value, *bytes) = postcard::take_from_bytes(bytes).expect("an intact record has the documented format");
    value
}

/// The number in the name of a file of this kind.
pub(crate) fn number_in(file: &str, kind: &str) -> Option<u64> {
    file.strip_prefix(kind)?.get(..20)?.parse().ok()
}

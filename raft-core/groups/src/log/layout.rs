//! The names of the files, and the bodies of their records. `docs/reference/formats.md` describes every byte.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use raft_core::journal::StopMarker;
use raft_core::shared::{KnowledgeRef, append_numbers, append_payload, snapshot_serial};
use raft_core::snapshot::SnapshotMeta;
use raft_core::{
    Boot, Configuration, Entry, FeatureLevel, HardState, Heard, Identity, Index, Knowledge, LogId, Member,
    Payload, Span, Term,
};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::frames::Seed;
use super::possible::is_possible;

pub(super) const MAGIC: &[u8; 8] = b"RAFTgrps";
/// Version 2 added [`kind::GRANT`], version 3 the flag of a copy, and version 4 [`kind::LAPS`] and [`kind::FOUNDING`]. Each version reads as the next one.
pub(super) const VERSION: u32 = 4;
/// From this version on, each batch of a segment crosses the boundary between two blocks.
pub(super) const SPANS_BLOCKS_SINCE: u32 = 4;

/// The kinds of records.
pub(super) mod kind {
    /// The first record of a table: magic, version (4 bytes), the sectors of the file.
    pub(in crate::log) const FORMAT: u8 = 1;
    pub(in crate::log) const MANIFEST: u8 = 2;
    /// A slot, and its row if it still has one.
    pub(in crate::log) const ROW: u8 = 3;
    /// A slot and its head, in a segment or in the table.
    pub(in crate::log) const HEAD: u8 = 4;
    /// A [`Run`](super::Run), and the payloads of its entries.
    pub(in crate::log) const RUN: u8 = 5;
    /// The slots that have a head in this batch.
    pub(in crate::log) const SLOTS: u8 = 6;
    /// A slot and its lease grant, right after its row, unless the grant is zero.
    pub(in crate::log) const GRANT: u8 = 7;
    /// The lap of each segment, right after a manifest, unless all are zero.
    pub(in crate::log) const LAPS: u8 = 8;
    /// A slot and its initial configuration, after its row, if it is one of several founders.
    pub(in crate::log) const FOUNDING: u8 = 9;
}

/// The number of a replica in its directory. It is never used again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Slot(pub u64);

/// What the table says of the whole directory.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Manifest {
    pub(super) owner: Member,
    pub(super) last_slot: Slot,
    pub(super) last_segment: u64,
    /// Ascending.
    pub(super) segments: Vec<Segment>,
    /// Batches may follow in the last segment.
    pub(super) is_open: bool,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Segment {
    pub(super) number: u64,
    pub(super) sectors: u32,
    /// So many sectors are written. In the table they are durable, and it has their heads.
    pub(super) used: u32,
    /// Bytes of the records that some group's log needs.
    #[serde(skip)]
    pub(super) live: u64,
    /// Its number minus that of its file, which is named after its first segment. The laps have a record of their own.
    #[serde(skip)]
    pub(super) lap: u64,
    /// This process has written all that the file holds, and has seen no damage in it.
    #[serde(skip)]
    pub(super) is_recyclable: bool,
}

impl Segment {
    pub(super) fn file(&self) -> SegmentFile {
        SegmentFile { number: self.number - self.lap, lap: self.lap }
    }
}

/// A file of the log in one of its laps.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct SegmentFile {
    pub(super) number: u64,
    pub(super) lap: u64,
}

impl SegmentFile {
    pub(super) fn name(self) -> String {
        format!("log-{:020}", self.number)
    }

    pub(super) fn seed(self, owner: Member) -> Seed {
        let words = [owner.id.0, owner.incarnation.0, self.number];
        Seed { file: xxh3_64(words.map(u64::to_le_bytes).as_flattened()), lap: self.lap }
    }
}

/// What the table says of one replica.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Row {
    pub(super) identity: Identity,
    pub(super) tag: u64,
    /// It has founded its group as the only voter, at this level.
    pub(super) founded_at: Option<FeatureLevel>,
    /// It has founded its group with others, in this configuration. That has a record of its own.
    #[serde(skip)]
    pub(super) founding: Option<Box<Configuration>>,
    /// Only its files and its store are left to remove.
    pub(super) is_removed: bool,
    pub(super) boot: Boot,
    #[serde(with = "flagged")]
    pub(super) hard_state: HardState,
    /// The longest lease grant that may run. It has a record of its own.
    #[serde(skip)]
    pub(super) grant: Span,
    /// With the serial of its file.
    pub(super) snapshot: Option<Box<(u64, SnapshotMeta)>>,
    /// The log starts after this entry.
    pub(super) base: LogId,
    pub(super) head: Head,
}

/// A hard state as its term, its vote and one byte of flags. Versions 1 and 2 have a boolean there, which is the first flag.
mod flagged {
    use raft_core::HardState;
    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    const ABSTAINING: u8 = 1;
    const COPIED: u8 = 2;

    pub(super) fn serialize<S: Serializer>(state: &HardState, serializer: S) -> Result<S::Ok, S::Error> {
        let flags = if state.abstaining { ABSTAINING } else { 0 } | if state.copied { COPIED } else { 0 };
        (state.term, state.vote, flags).serialize(serializer)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<HardState, D::Error> {
        let (term, vote, flags): (_, _, u8) = Deserialize::deserialize(deserializer)?;
        if flags & !(ABSTAINING | COPIED) != 0 {
            return Err(D::Error::custom("an unknown flag"));
        }
        Ok(HardState { term, vote, abstaining: flags & ABSTAINING != 0, copied: flags & COPIED != 0 })
    }
}

/// Where a group's log ends. By Log Matching (Raft §5.3) that determines all of it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Head {
    pub(super) last: LogId,
    pub(super) knowledge: Knowledge,
}

/// The most bytes of the record of a head with this knowledge.
pub(super) fn head_bytes_max(knowledge: KnowledgeRef<'_>) -> usize {
    56 + 71 * knowledge.heard.len()
}

/// Writes what postcard writes for a slot and a [`Head`], which is how it is read. Each write has a head, and serde would take longer for it
/// than for the entries.
#[inline]
pub(super) fn encode_head(slot: Slot, last: LogId, knowledge: KnowledgeRef<'_>, out: &mut Vec<u8>) {
    let KnowledgeRef { commit, has_other_voters, heard } = knowledge;
    [slot.0, last.term.0, last.index.0, commit.0]
        .into_iter()
        .for_each(|number| append_numbers([number], out));
    append_numbers([has_other_voters.into(), heard.len() as u64], out);
    for (member, Heard { boot, nonce, term, acknowledged, voted }) in heard {
        append_numbers([member.id.0, member.incarnation.0, boot.0, nonce.0], out);
        append_numbers([term.0, acknowledged.term.0], out);
        append_numbers([acknowledged.index.0, (*voted).into()], out);
    }
}

/// Consecutive entries of one term.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Run {
    /// The entry before the first one.
    pub(super) previous: LogId,
    pub(super) last: LogId,
}

impl Run {
    pub(super) fn holds(&self, id: LogId) -> bool {
        id.term == self.last.term && self.previous.index < id.index && id.index <= self.last.index
    }

    #[inline]
    pub(super) fn encode<'a>(&self, slot: Slot, entries: impl Iterator<Item = &'a Entry>, out: &mut Vec<u8>) {
        let Run { previous, last } = self;
        append_numbers([slot.0, previous.term.0, previous.index.0, last.term.0, last.index.0], out);
        entries.for_each(|entry| append_payload(&entry.payload, out));
    }

    /// The slot and the run of a record, and the bytes of its payloads.
    pub(super) fn split(body: &[u8]) -> Option<(Slot, Run, &[u8])> {
        let ((slot, run), payloads): ((Slot, Run), _) = postcard::take_from_bytes(body).ok()?;
        let Run { previous, last } = run;
        (previous.index < last.index
            && previous.term <= last.term
            && last.term <= Term::MAX
            && is_possible(last))
        .then_some((slot, run, payloads))
    }

    /// Calls `take` for each entry. None if the bytes are anything else.
    pub(super) fn decode(&self, mut payloads: &[u8], take: &mut dyn FnMut(Entry)) -> Option<()> {
        for index in self.previous.index.0..self.last.index.0 {
            let payload: Payload;
            (payload, payloads) = postcard::take_from_bytes(payloads).ok()?;
            take(Entry { term: self.last.term, index: Index(index + 1), payload });
        }
        payloads.is_empty().then_some(())
    }
}

/// A file that the log or a replica has made. All others are left alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Name {
    Table(u64),
    /// With the number of the file.
    Segment(u64),
    Snapshot(Slot, u64),
    Reserve(u64),
}

impl Name {
    pub(super) fn parse(name: &str) -> Option<Name> {
        let (what, rest) = name.split_once('-')?;
        let (digits, rest) = rest.split_at_checked(20).filter(|(digits, _)| digits.starts_with('0'))?;
        match (what, digits.parse().ok()?, rest) {
            ("table", number, "-a" | "-b") => Some(Name::Table(number)),
            ("log", number, "") => Some(Name::Segment(number)),
            ("reserve", number, "") => Some(Name::Reserve(number)),
            ("group", slot, _) => Some(Name::Snapshot(Slot(slot), snapshot_serial(rest.strip_prefix('-')?)?)),
            _ => None,
        }
    }
}

pub(super) fn table_files(generation: u64) -> [String; 2] {
    ['a', 'b'].map(|copy| format!("table-{generation:020}-{copy}"))
}

/// A table is never recycled.
pub(super) fn table_seed(generation: u64) -> Seed {
    Seed { file: generation, lap: 0 }
}

pub(super) fn reserve_file(number: u64) -> String {
    format!("reserve-{number:020}")
}

/// The replica whose stop marker this file is.
pub(super) fn slot_of_marker(file: &str) -> Option<Slot> {
    let digits = file.strip_prefix("group-")?.strip_suffix(StopMarker::FILE)?.strip_suffix('-')?;
    digits.parse().ok().map(Slot)
}

/// The name in the directory of what a replica calls `file`.
pub(crate) fn group_file(slot: Slot, file: &str) -> String {
    format!("group-{:020}-{file}", slot.0)
}

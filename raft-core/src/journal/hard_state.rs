//! Hard state: records of one sector, in a ring of slots, in two files.
//!
//! The record with sequence `s` goes to slot `s % SLOTS` of both files, and both are synced before anything depends on it. So the
//! newest record is never overwritten in place: a torn write can't destroy a vote, and one bad copy does no harm.
//!
//! Records are written one after the other, each synced before the next. So if records newer than the newest intact one were
//! lost, the first of them was in the slot after it. If both copies of that slot are bad, a vote may be lost, and the node must
//! not start. If both copies of any other slot are bad, they held an older record, or none.
//!
//! A record also names the newest durable segment and batch, so that recovery notices a log that has lost its last file
//! and does not mistake it for a shorter log. When the node is idle, it writes a record only for that purpose, called a
//! *seal*, which marks the last batch as durable.
//!
//! A damaged slot that held an older record is zeroed, because it will later be the slot after the newest record. If
//! both files are too short and have lost the same slot, the node refuses to start, because a new file would lose what
//! only the old one held.

use alloc::borrow::ToOwned;
use alloc::format;
use alloc::vec;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::sector::{self, SECTOR, Sealed, Writer, is_zero, u64_at};
use super::{DiskOp, View};
use crate::error::RestoreError;
use crate::types::{Boot, Incarnation, Member, NodeId, Span, Term};
use crate::write::HardState;

const MAGIC: &[u8; 8] = b"RAFThard";
/// Version 2 added the flag of a copy. Each start writes a record, so this version also keeps earlier releases away from the log entries
/// and the stop marker that they would misread or ignore.
const VERSION: u32 = 2;
/// Where [`encode`](HardStateRecord::encode) puts the sequence: after magic, version, flags and identity digest.
const SEQUENCE_AT: usize = 24;
/// Where it puts the lease grant. Releases before 0.1.3 left these bytes zero.
const GRANT_AT: usize = 80;
const FLAG_VOTE: u32 = 1;
const FLAG_ABSTAINING: u32 = 2;
const FLAG_COPIED: u32 = 4;

/// Slots of a file. With two files, one slot would be safe, because the other file holds the old record. But the rule "never
/// overwrite the newest" needs two slots, and more slots spread the wear.
pub(super) const SLOTS: u64 = 64;

/// The two copies.
pub(super) const FILES: [&str; 2] = ["hard-state-a", "hard-state-b"];

/// The length of each copy.
pub(super) const FILE_BYTES: u64 = SLOTS * SECTOR as u64;

/// What a hard-state record stores about the log. Without it, a log that lost its end would look like a shorter log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogMark {
    /// This segment's header was durable.
    pub segment: u64,
    /// All batches through this one were durable.
    pub synced_to: u64,
}

/// One record in the hard-state files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HardStateRecord {
    /// The digest of the directory's identity.
    pub identity_digest: u64,
    /// The sequence number of the record, starting at 0. The record with the highest number is current.
    pub sequence: u64,
    /// The boot that wrote it.
    pub boot: Boot,
    /// Term, vote and abstention.
    pub hard_state: HardState,
    /// The durable part of the log when the record was written.
    pub mark: LogMark,
}

impl HardStateRecord {
    pub(super) fn encode(&self, grant: Span) -> [u8; SECTOR] {
        let vote = if self.hard_state.vote.is_some() { FLAG_VOTE } else { 0 };
        let abstaining = if self.hard_state.abstaining { FLAG_ABSTAINING } else { 0 };
        let copied = if self.hard_state.copied { FLAG_COPIED } else { 0 };
        let mut writer = Writer::new(MAGIC, VERSION);
        writer.u32(vote | abstaining | copied);
        writer.u64(self.identity_digest);
        writer.u64(self.sequence);
        writer.u64(self.boot.0);
        writer.u64(self.hard_state.term.0);
        writer.u64(self.hard_state.vote.map_or(0, |member| member.id.0));
        writer.u64(self.hard_state.vote.map_or(0, |member| member.incarnation.0));
        writer.u64(self.mark.segment);
        writer.u64(self.mark.synced_to);
        writer.u64(grant.0);
        writer.finish()
    }

    /// Writes the record to both files and syncs both. `grant` is the longest lease grant that may run, for which this public type has
    /// no field.
    pub(super) fn ops(&self, grant: Span, ops: &mut Vec<DiskOp>) {
        let bytes = self.encode(grant);
        let offset = self.sequence % SLOTS * SECTOR as u64;
        for file in FILES {
            ops.push(DiskOp::Write { file: file.to_owned(), offset, bytes: bytes.to_vec() });
        }
        for file in FILES {
            ops.push(DiskOp::Sync { file: file.to_owned() });
        }
    }
}

/// The state of a slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Slot {
    /// Never written.
    Zero,
    /// Written, but not intact; or the file ends before it.
    Damaged,
    /// Intact, of a version (or with a flag) that this code does not know.
    Unsupported,
    /// Intact.
    Valid(HardStateRecord),
}

impl Slot {
    fn record(self) -> Option<HardStateRecord> {
        if let Slot::Valid(record) = self { Some(record) } else { None }
    }
}

/// The record that was written to a slot.
pub(super) fn written(sector: &[u8], slot: u64) -> Option<HardStateRecord> {
    read_slot(sector, 0, slot).record()
}

/// Reads one slot of a file.
pub(super) fn slot(file: &[u8], slot: u64) -> Slot {
    read_slot(file, slot as usize * SECTOR, slot)
}

fn read_slot(bytes: &[u8], offset: usize, slot: u64) -> Slot {
    let Some(bytes) = sector::sector(bytes, offset) else { return Slot::Damaged };
    let mut fields = match sector::open(bytes, MAGIC, VERSION) {
        Sealed::Zero => return Slot::Zero,
        Sealed::Damaged => return Slot::Damaged,
        Sealed::Unsupported(_) => return Slot::Unsupported,
        Sealed::Good(fields) => fields,
    };
    let flags = fields.u32();
    if flags & !(FLAG_VOTE | FLAG_ABSTAINING | FLAG_COPIED) != 0 {
        return Slot::Unsupported;
    }
    let identity_digest = fields.u64();
    let sequence = fields.u64();
    let boot = Boot(fields.u64());
    let term = Term(fields.u64());
    let member = Member { id: NodeId(fields.u64()), incarnation: Incarnation(fields.u64()) };
    let mark = LogMark { segment: fields.u64(), synced_to: fields.u64() };
    if sequence % SLOTS != slot {
        return Slot::Damaged; // a write that went to the wrong place
    }
    let vote = (flags & FLAG_VOTE != 0).then_some(member);
    let hard_state =
        HardState { term, vote, abstaining: flags & FLAG_ABSTAINING != 0, copied: flags & FLAG_COPIED != 0 };
    Slot::Valid(HardStateRecord { identity_digest, sequence, boot, hard_state, mark })
}

/// The newest intact record of two copies, whatever the state of the other records. Computes no checksum of an older record.
pub(super) fn newest(a: Option<&[u8]>, b: Option<&[u8]>) -> Option<HardStateRecord> {
    let claims = |file: &[u8], number: u64| {
        let bytes = sector::sector(file, number as usize * SECTOR)?;
        bytes.starts_with(MAGIC).then(|| u64_at(bytes, SEQUENCE_AT))
    };
    let mut below = None;
    loop {
        let mut best = None;
        for file in [a, b].into_iter().flatten() {
            for number in 0..SLOTS {
                let claim = claims(file, number).filter(|claim| below.is_none_or(|below| *claim < below));
                best = best.max(claim);
            }
        }
        let sequence = best?;
        if let Some(record) = find(a, b, sequence) {
            return Some(record);
        }
        below = Some(sequence);
    }
}

/// The record with this sequence, if one of two copies has it intact.
pub(super) fn find(a: Option<&[u8]>, b: Option<&[u8]>, sequence: u64) -> Option<HardStateRecord> {
    // A damaged sector may claim any sequence from any slot. A valid record is in its own slot.
    let mut records = [a, b].into_iter().flatten().filter_map(|file| slot(file, sequence % SLOTS).record());
    records.find(|record| record.sequence == sequence)
}

/// Both copies, read for recovery.
pub(super) struct Both {
    /// The newest record.
    pub(super) newest: HardStateRecord,
    /// Its lease grant.
    pub(super) grant: Span,
    /// (file, slot) of each damaged copy. If both copies of a slot are damaged, they held an older record, or none.
    pub(super) damaged: Vec<(usize, u64)>,
}

/// Reads both copies.
pub(super) fn read(files: &View<'_>, identity_digest: u64) -> Result<Both, RestoreError> {
    let copies = FILES.map(|file| files.get(file).copied().unwrap_or_default());
    let mut newest: Option<HardStateRecord> = None;
    let mut grant = Span(0);
    let mut damaged = Vec::new();
    let mut lost = Vec::new(); // slots that are damaged in both
    for number in 0..SLOTS {
        let mut bad = 0;
        // The copies are nearly always the same, and a comparison costs less than a checksum.
        let [a, b] = copies.map(|file| sector::sector(file, number as usize * SECTOR));
        let first = slot(copies[0], number);
        for (copy, found) in [(0, first), (1, if a == b { first } else { slot(copies[1], number) })] {
            match found {
                Slot::Zero => {}
                Slot::Damaged => {
                    bad += 1;
                    damaged.push((copy, number));
                }
                Slot::Unsupported => {
                    return Err(super::unknown_format(FILES[copy], &format!("the format of slot {number}")));
                }
                Slot::Valid(record) if record.identity_digest != identity_digest => {
                    let what = format!("slot {number} belongs to another data directory");
                    return Err(RestoreError::WrongIdentity { file: FILES[copy].to_owned(), what });
                }
                Slot::Valid(record) if !record.is_possible() => {
                    return Err(super::possible::refusal(FILES[copy], &format!("slot {number}")));
                }
                Slot::Valid(record) => {
                    if newest.is_none_or(|newest| newest.sequence < record.sequence) {
                        newest = Some(record);
                        grant = Span(u64_at(copies[copy], number as usize * SECTOR + GRANT_AT));
                    }
                }
            }
        }
        if bad == FILES.len() {
            lost.push(number);
        }
    }
    let Some(newest) = newest else { return Err(RestoreError::HardStateLost { slot: 0 }) };
    if grant.0 >= 1 << 48 {
        return Err(super::possible::refusal(FILES[0], "the lease grant"));
    }
    let next = (newest.sequence + 1) % SLOTS;
    if lost.contains(&next) {
        return Err(RestoreError::HardStateLost { slot: next });
    }
    // Two short files can't be repaired from each other: creating one anew destroys the records that it still holds.
    match lost.first() {
        Some(slot) if copies.into_iter().all(is_short) => Err(RestoreError::HardStateLost { slot: *slot }),
        _ => Ok(Both { newest, grant, damaged }),
    }
}

fn is_short(file: &[u8]) -> bool {
    (file.len() as u64) < FILE_BYTES
}

/// Repairs each damaged copy from the good one. A slot that is damaged in both files is cleared, as if it had never been written,
/// because it may be the next slot one day. A file that is missing or too short is created anew after the other one is whole and
/// synced, because that destroys the records that it still holds.
pub(super) fn repair_ops(files: &View<'_>, both: &Both, ops: &mut Vec<DiskOp>) {
    let copies = FILES.map(|file| files.get(file).copied().unwrap_or_default());
    let order = if is_short(copies[0]) && !is_short(copies[1]) { [1, 0] } else { [0, 1] };
    for copy in order {
        let slots = || both.damaged.iter().filter(move |(file, _)| *file == copy).map(|(_, slot)| *slot);
        let repaired = |slot: u64| {
            if both.damaged.contains(&(1 - copy, slot)) {
                return [0; SECTOR].to_vec();
            }
            let at = slot as usize * SECTOR;
            copies[1 - copy][at..at + SECTOR].to_vec()
        };
        let file = FILES[copy].to_owned();
        if is_short(copies[copy]) {
            ops.push(DiskOp::Create { file: file.clone(), bytes: FILE_BYTES });
            let mut bytes = vec![0; FILE_BYTES as usize];
            bytes[..copies[copy].len()].copy_from_slice(copies[copy]);
            for slot in slots() {
                let at = slot as usize * SECTOR;
                bytes[at..at + SECTOR].copy_from_slice(&repaired(slot));
            }
            ops.push(DiskOp::Write { file: file.clone(), offset: 0, bytes });
            ops.push(DiskOp::Sync { file });
            ops.push(DiskOp::SyncDirectory);
        } else if slots().next().is_some() {
            // Adjacent slots share a write. The kernel must read a page before it changes a part of it, which fails if that page
            // is unreadable.
            for run in Vec::from_iter(slots()).chunk_by(|slot, next| slot + 1 == *next) {
                let bytes = run.iter().flat_map(|slot| repaired(*slot)).collect();
                ops.push(DiskOp::Write { file: file.clone(), offset: run[0] * SECTOR as u64, bytes });
            }
            ops.push(DiskOp::Sync { file });
        }
    }
}

/// Whether the files hold more than an initialisation writes: then a missing identity is damage, not an empty directory.
pub(super) fn is_in_use(files: &View<'_>) -> bool {
    let copy = |file: &'static str| files.get(file).copied();
    let newest = newest(copy(FILES[0]), copy(FILES[1]));
    let beyond_first = |file: &'static str| {
        copy(file).is_some_and(|bytes| !is_zero(bytes.get(SECTOR..).unwrap_or_default()))
    };
    newest.is_some_and(|newest| newest.sequence > 0) || FILES.into_iter().any(beyond_first)
}

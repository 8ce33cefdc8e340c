//! Snapshot files: blocks with a checksum each. The first block describes the content of the others.
//!
//! A file counts only once a record of the log, or the header of a segment, names it.

mod incoming;
mod reading;
mod writing;

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::layout::Layout;
use super::sector::{SECTOR, VERSION, identity_digest, u32_at, u64_at};
use crate::snapshot::SnapshotMeta;
use crate::write::Identity;

pub(super) use incoming::Incoming;
pub use reading::{RestorePlan, SnapshotSource};
pub(super) use reading::{Unread, check_blocks, read_content, verify};
pub use writing::{SnapshotPlan, SnapshotWriteError, WrittenSnapshot};

const MAGIC: &[u8; 8] = b"RAFTsnap";
/// The head of a file that has only a part of its snapshot begins with this, and ends with the number of synced blocks.
const PART_MAGIC: &[u8; 8] = b"RAFTpart";

/// A snapshot's name is this and 20 digits.
pub(super) const PREFIX: &str = "snapshot-";

/// Bytes of a block: a checksum of 8, and the body.
pub(super) const BLOCK: usize = 8 * SECTOR;
pub(super) const BODY: usize = BLOCK - 8;
/// Blocks that are written, or read, at once.
const BLOCKS_AT_ONCE: usize = 16;
/// In the body of the first block: magic, version, length of what follows the fields, identity digest, serial.
const HEAD_BYTES: usize = 8 + 4 + 4 + 8 + 8;

pub(super) fn file_name(serial: u64) -> String {
    super::sector::numbered(PREFIX, serial)
}

/// The serial in a name that starts with [`PREFIX`].
pub(super) fn parse_name(name: &str) -> Option<u64> {
    super::sector::parse_numbered(PREFIX, name)
}

/// The file of a block. The block's checksum covers it, so that a block in the wrong place is not accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Home {
    pub(super) identity_digest: u64,
    pub(super) serial: u64,
}

impl Home {
    pub(super) fn new(identity: Identity, serial: u64) -> Home {
        Home { identity_digest: identity_digest(identity), serial }
    }

    fn checksum(self, block: u64, body: &[u8]) -> u64 {
        let seed = self.identity_digest
            ^ self.serial.wrapping_mul(0x9E37_79B9_7F4A_7C15).rotate_left(17)
            ^ block.wrapping_mul(0xC2B2_AE3D_27D4_EB4F);
        xxh3_64_with_seed(body, seed)
    }

    /// Adds a block of a body, padded with zeros.
    fn seal(self, block: u64, body: &[u8], out: &mut Vec<u8>) {
        let start = out.len();
        out.resize(start + 8, 0);
        out.extend_from_slice(body);
        out.resize(start + BLOCK, 0);
        let checksum = self.checksum(block, &out[start + 8..]);
        out[start..start + 8].copy_from_slice(&checksum.to_le_bytes());
    }

    /// The body of a block, if the block is intact.
    fn open(self, block: u64, bytes: &[u8]) -> Option<&[u8]> {
        let (checksum, body) = bytes.split_first_chunk::<8>()?;
        let is_good = body.len() == BODY && u64::from_le_bytes(*checksum) == self.checksum(block, body);
        is_good.then_some(body)
    }

    /// The first block; none if the configuration is too large for it. A file that is whole has 0 `synced` blocks.
    fn head(self, snapshot: &SnapshotMeta, synced: u64) -> Option<Vec<u8>> {
        let meta = postcard::to_allocvec(snapshot)
            .expect("a vector grows, and the type has only shapes that postcard knows");
        if HEAD_BYTES + meta.len() > BODY {
            return None;
        }
        let mut body = Vec::with_capacity(BODY);
        let is_part = synced > 0 && HEAD_BYTES + meta.len() + 8 <= BODY;
        body.extend_from_slice(if is_part { PART_MAGIC } else { MAGIC });
        body.extend_from_slice(&VERSION.to_le_bytes());
        body.extend_from_slice(&(meta.len() as u32).to_le_bytes());
        body.extend_from_slice(&self.identity_digest.to_le_bytes());
        body.extend_from_slice(&self.serial.to_le_bytes());
        body.extend_from_slice(&meta);
        if is_part {
            body.extend_from_slice(&synced.to_le_bytes());
        }
        let mut block = Vec::with_capacity(BLOCK);
        self.seal(0, &body, &mut block);
        Some(block)
    }

    /// The metadata in the first block and its number of synced blocks, if the block is intact and of this file.
    fn read_head(self, block: &[u8], layout: Layout) -> Result<(SnapshotMeta, u64), Unread> {
        let damaged = || Unread::Damaged(0, String::from(reading::NOT_WRITTEN));
        let is_head = |body: &&[u8]| body.starts_with(MAGIC) || body.starts_with(PART_MAGIC);
        let body = self.open(0, block).filter(is_head).ok_or_else(damaged)?;
        let version = u32_at(body, 8);
        if version != VERSION {
            return Err(Unread::Unknown(format!("format version {version}")));
        }
        if (u64_at(body, 16), u64_at(body, 24)) != (self.identity_digest, self.serial) {
            return Err(damaged());
        }
        let (meta, rest) =
            body[HEAD_BYTES..].split_at_checked(u32_at(body, 12) as usize).ok_or_else(damaged)?;
        let meta =
            layout.snapshot(meta).ok_or_else(|| Unread::Unknown(String::from("the format of its head")))?;
        let synced = rest.first_chunk().filter(|_| body.starts_with(PART_MAGIC));
        Ok((meta, synced.map_or(0, |synced| u64::from_le_bytes(*synced))))
    }
}

/// Whether a snapshot's metadata fits the first block of its file.
pub(crate) fn can_hold(snapshot: &SnapshotMeta) -> bool {
    postcard::to_allocvec(snapshot).is_ok_and(|meta| HEAD_BYTES + meta.len() <= BODY)
}

/// Bytes of the file of a snapshot.
pub(super) fn file_bytes(length: u64) -> u64 {
    (1 + length.div_ceil(BODY as u64)) * BLOCK as u64
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::membership::Configuration;
    use crate::types::{Incarnation, LogId, Member, NodeId};

    /// A follower asks [`can_hold`] at the first piece, and relies on the answer when it writes the head.
    #[test]
    fn a_head_is_written_for_exactly_the_snapshots_that_a_file_can_hold() {
        let member = Member { id: NodeId(1), incarnation: Incarnation(1) };
        let fits = |address_bytes: &usize| {
            let mut configuration = Configuration::of_voters([member]);
            configuration.addresses.insert(member, "x".repeat(*address_bytes));
            let snapshot = SnapshotMeta { last: LogId::default(), configuration, length: 0, digest: 0 };
            let head = Home { identity_digest: 1, serial: 1 }.head(&snapshot, 7);
            assert_eq!(head.is_some(), can_hold(&snapshot), "an address of {address_bytes} bytes");
            head.is_some()
        };
        assert!((1..100).contains(&(BODY - 100..BODY).filter(fits).count()), "the limit is in this range");
    }

    #[test]
    fn the_head_of_a_part_keeps_its_layout() {
        let home = Home { identity_digest: 5, serial: 6 };
        let snapshot = SnapshotMeta {
            last: LogId::default(),
            configuration: Configuration::default(),
            length: 99,
            digest: 3,
        };
        let name = postcard::to_allocvec(&snapshot).unwrap();
        let fields: [&[u8]; 6] = [
            b"RAFTpart\x01\0\0\0",
            &[name.len() as u8, 0, 0, 0],
            b"\x05\0\0\0\0\0\0\0",
            b"\x06\0\0\0\0\0\0\0",
            &name,
            &[7],
        ];
        let mut stored = Vec::new();
        home.seal(0, &fields.concat(), &mut stored);
        assert_eq!(home.head(&snapshot, 7).as_ref(), Some(&stored));
        assert_eq!(home.read_head(&stored, Layout::Current).ok(), Some((snapshot, 7)));
    }

    /// The file of so many bytes of content, the length to which it has grown by writes, and the number of passes.
    fn written(length: usize, room_bytes: u64) -> (Vec<u8>, usize, u32) {
        use crate::journal::DiskOp;
        let (passes, content) =
            (core::cell::Cell::new(0), (0..length).map(|at| (at % 251) as u8).collect::<Vec<_>>());
        let write = |out: &mut dyn crate::snapshot::Sink| {
            passes.set(passes.get() + 1);
            content.chunks(1_000).for_each(|piece| out.write(piece));
        };
        let (mut file, mut grown, mut is_synced) = (Vec::new(), 0, false);
        let mut perform = |op| {
            is_synced = matches!(op, DiskOp::Sync { .. }) || (is_synced && op == DiskOp::SyncDirectory);
            if let DiskOp::Create { bytes, .. } = op {
                file = alloc::vec![0; bytes as usize];
            } else if let DiskOp::Write { offset, bytes, .. } = op {
                if offset as usize == file.len() {
                    file.extend(bytes);
                    grown = file.len();
                } else {
                    file[offset as usize..][..bytes.len()].copy_from_slice(&bytes);
                }
            }
            Ok::<(), ()>(())
        };
        let member = Member { id: NodeId(1), incarnation: Incarnation(1) };
        let identity = Identity { cluster: crate::ClusterId(1), epoch: crate::Epoch(0), member };
        let plan = SnapshotPlan::new(identity, 1);
        plan.write_within(room_bytes, LogId::default(), &Configuration::default(), &write, &mut perform)
            .unwrap();
        assert!(is_synced);
        (file, grown, passes.get())
    }

    #[test]
    fn one_pass_writes_the_file_of_two_and_stays_within_its_room() {
        for length in [0, 1, BODY, BODY + 1, 15 * BODY, 16 * BODY, 40 * BODY - 1] {
            let (expected, bytes) = (written(length, 0).0, file_bytes(length as u64));
            assert_eq!(expected.len() as u64, bytes);
            for room in [0, 1, BLOCK as u64, bytes / 2, bytes - 1, bytes, bytes + 1, u64::MAX] {
                let (file, grown, passes) = written(length, room);
                assert!(file == expected && grown as u64 <= room, "{length} bytes in {room}");
                assert_eq!(passes, if bytes <= room { 1 } else { 2 }, "{length} bytes in {room}");
            }
        }
    }

    /// A disk may write a block to the wrong place, or keep that of a file which was removed.
    #[test]
    fn a_block_is_accepted_only_at_its_own_place() {
        let home = |place: u64| Home { identity_digest: place / 9, serial: 1 + place / 3 % 3 };
        for written in 0..27 {
            let mut block = Vec::new();
            home(written).seal(written % 3, b"state", &mut block);
            let accepted = (0..27).filter(|read| home(*read).open(read % 3, &block).is_some());
            assert_eq!(accepted.collect::<Vec<_>>(), [written]);
        }
    }
}

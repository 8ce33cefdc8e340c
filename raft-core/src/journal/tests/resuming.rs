//! A snapshot that has arrived in part, and a restart.

extern crate std;

use std::boxed::Box;
use std::string::String;
use std::vec::Vec;
use std::{assert, assert_eq};

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

use super::disk::{Disk, FailedSync, config, persist};
use super::snapshots::{Node, chunks, content, id, meta};
use crate::journal::{Directory, DiskOp, Files, OnDamage, ReadFailed, Recovery};
use crate::snapshot::{Chunk, Resumed, SnapshotMeta};
use crate::write::Write;

const PIECE: usize = 9_000;

struct Roomy<'a>(&'a Files);

impl Directory for Roomy<'_> {
    fn names(&self) -> Result<Vec<String>, ReadFailed> {
        self.0.names()
    }

    fn read(&self, file: &str, offset: u64, bytes: u64) -> Result<Vec<u8>, ReadFailed> {
        self.0.read(file, offset, bytes)
    }

    fn has_room(&self, _: u64) -> bool {
        true
    }
}

fn snapshot() -> (SnapshotMeta, Vec<u8>) {
    let content = content(10 * PIECE, 7);
    (meta(id(2, 50), &content), content)
}

/// The disk before each operation of a transfer, with the number of the piece.
fn moments() -> Vec<(usize, Disk)> {
    let (mut node, (snapshot, content), mut moments) =
        (Node::start(Disk::initialised()), snapshot(), Vec::new());
    for (number, chunk) in chunks(&snapshot, &content, PIECE).iter().enumerate() {
        node.journal.receive(chunk);
        for op in node.journal.poll_receive().expect("a piece has come").ops {
            moments.push((number, node.disk.clone()));
            node.disk.perform(&op);
        }
        let _ = node.journal.handle_receive_done();
    }
    moments
}

/// Restarts, receives and installs the rest, and loses power. Returns the bytes that were kept.
fn go_on(mut disk: Disk, mut failed: FailedSync) -> u64 {
    let (snapshot, content) = snapshot();
    let recovery =
        Recovery::start(config(), &Roomy(&disk.cache), OnDamage::Refuse).expect("a crash is no damage");
    let mut perform = |ops: &[DiskOp]| {
        for op in ops {
            if let DiskOp::Write { file, offset, bytes } = op {
                let (start, end) = (*offset as usize, disk.cache[file].len());
                assert!(start == end || start + bytes.len() <= end, "a write crosses the end of {file}");
            }
            failed.note(op);
            disk.perform(op);
        }
    };
    perform(recovery.ops());
    let (mut journal, restored) = recovery.finish();
    let (transfer, kept) = restored.resumed.map_or((1, 0), |resumed| {
        assert_eq!(resumed.digest.digest(), xxh3_64(&content[..resumed.received as usize]));
        (Resumed::TRANSFER, resumed.received)
    });
    let bytes = Bytes::copy_from_slice(&content[kept as usize..]);
    journal.receive(&Chunk { transfer, snapshot: snapshot.clone(), offset: kept, bytes });
    perform(&journal.poll_receive().expect("a piece has come").ops);
    assert!(journal.handle_receive_done().is_some_and(|received| received.is_whole));
    journal.submit(persist(
        restored.boot,
        1,
        Write { install: Some(Box::new(snapshot)), ..Write::default() },
    ));
    perform(&journal.poll_batch().expect("it is installed").ops);
    assert!(Node::start(failed.power_loss(&disk)).state.content == content);
    kept
}

#[test]
fn a_transfer_goes_on_after_a_kill_a_failed_sync_or_a_power_loss_at_any_moment() {
    let mut dice = 0x5EED_u64;
    for (piece, mut disk) in moments() {
        let sound = || Disk::default().fail_sync();
        let mut luck = || {
            dice = xxh3_64(&dice.to_le_bytes());
            dice & 1 == 1
        };
        let kept = [
            go_on(disk.clone(), sound()),
            go_on(disk.clone(), disk.fail_sync()),
            go_on(disk.power_loss(&mut luck), sound()),
        ];
        // The last piece clears the mark.
        let least = if piece == 9 { 0 } else { piece.saturating_sub(2) * PIECE };
        assert!(kept.iter().all(|kept| *kept as usize >= least), "in piece {piece}: {kept:?}");
    }
}

/// A quota may refuse what the file system has room for.
#[test]
fn a_start_that_finds_no_room_after_all_leaves_the_part_for_the_next_one_to_remove() {
    let (_, mut disk) = moments().into_iter().find(|(piece, _)| *piece == 6).expect("there are ten");
    let recovery = Recovery::start(config(), &Roomy(&disk.cache), OnDamage::Refuse).expect("it is whole");
    assert!(recovery.resumed().is_some());
    recovery
        .ops()
        .iter()
        .take_while(|op| !matches!(op, DiskOp::Create { .. }))
        .for_each(|op| disk.perform(op));
    assert_eq!(go_on(disk, Disk::default().fail_sync()), 0);
}

#[test]
fn a_part_is_removed_if_it_is_damaged_or_the_disk_may_be_full() {
    let (_, mut disk) = moments().into_iter().find(|(piece, _)| *piece == 6).expect("there are ten");
    assert_eq!(disk.recover(OnDamage::Refuse).expect("it is whole").report().orphans, 1);
    let (_, file) =
        disk.cache.iter_mut().find(|(name, _)| name.starts_with("snapshot-")).expect("it is there");
    file[10_000] ^= 1;
    assert_eq!(go_on(disk, Disk::default().fail_sync()), 0);
}

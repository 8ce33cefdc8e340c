//! Crashes and damage, and what a recovery must make of them.

use raft_core::journal::{DiskOp, View};
use raft_core::{Entry, HardState, Incarnation, Member, NodeId};
use raft_groups::log::{Log, Recovered};
use raft_sim::disk::VirtualDisk;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::{Models, World, contents, letter};
use crate::disk::{Model, SECTOR};

pub(super) const OWNER: Member = Member { id: NodeId(1), incarnation: Incarnation(2) };
pub(super) const SEGMENT_BYTES: u64 = 32 << 10;
const BLOCK_SECTORS: usize = 8;
const BATCH_BYTES: u64 = 1 << 10;
/// See [`crash`].
const WAYS: u8 = 3;

pub(super) fn view(disk: &VirtualDisk) -> View<'_> {
    let mut view = View::new();
    view.extend(disk.names().filter_map(|name| Some((name, disk.read(name)?))));
    view
}

pub(super) fn perform(disk: &mut VirtualDisk, ops: &[DiskOp]) {
    for op in ops {
        match op {
            DiskOp::Create { file, bytes } => disk.create(file, *bytes),
            DiskOp::Write { file, offset, bytes } => {
                disk.write(file, *offset, bytes).expect("it is within a file")
            }
            DiskOp::Sync { file } => disk.sync(file).expect("it is a file"),
            DiskOp::Remove { file } => _ = disk.remove(file),
            DiskOp::SyncDirectory => disk.sync_directory(),
        }
    }
}

fn read(disk: &VirtualDisk) -> Recovered {
    Log::recover(&view(disk), OWNER, SEGMENT_BYTES, BATCH_BYTES).expect("a copy of the table is whole")
}

/// The power fails right after the recovery, since all that it returns must be durable.
pub(super) fn recover(disk: &mut VirtualDisk) -> Recovered {
    let found = read(disk);
    perform(disk, &found.ops);
    disk.power_loss(&mut || false);
    found
}

/// After so many operations the power fails, or the next one fails halfway, or the process is killed.
pub(super) fn crash(disk: &mut VirtualDisk, ops: &[DiskOp], done: usize, way: u8) {
    let mut drawn = done as u64;
    let mut luck = || {
        drawn = xxh3_64_with_seed(&[way], drawn);
        !drawn.is_multiple_of(3)
    };
    perform(disk, &ops[..done]);
    match (way % WAYS, ops.get(done)) {
        (0, _) => _ = disk.power_loss(&mut luck),
        (1, Some(DiskOp::Sync { file })) => _ = disk.fail_sync(file, &mut luck),
        (1, Some(DiskOp::Write { file, offset, bytes })) => _ = disk.write_prefix(file, *offset, bytes, 1),
        _ => {}
    }
}

/// Recovers, and returns which of the allowed states it has found.
fn recover_one_of<'a>(disk: &mut VirtualDisk, allowed: &'a [Models]) -> (Log, &'a Models) {
    let log = recover(disk).log;
    let found = contents(&log, disk);
    let models = allowed.iter().find(|models| **models == found);
    (log, models.unwrap_or_else(|| panic!("{found:?} was never written")))
}

impl World<'_> {
    pub(super) fn crash_everywhere(&mut self, ops: &[DiskOp], allowed: &[Models], luck: u8) {
        for done in 0..=ops.len() {
            for way in 0..if self.is_thorough { WAYS } else { 0 } {
                let mut disk = self.disk.clone();
                crash(&mut disk, ops, done, luck / 4 * WAYS + way);
                recover_one_of(&mut disk, allowed);
                self.count("crashes", 1);
            }
        }
    }

    /// The first try crashes too.
    pub(super) fn start(&mut self, allowed: &[Models], luck: u8) {
        let ops = read(&self.disk).ops;
        self.crash_everywhere(&ops, allowed, luck);
        crash(&mut self.disk, &ops, usize::from(luck / 4) % ops.len(), luck);
        let (log, models) = recover_one_of(&mut self.disk, allowed);
        (self.log, self.models, self.reading) = (log, models.clone(), None);
        self.replaced.clear();
        self.count("starts", 1);
    }

    /// A file, and one of its written sectors or the one after them.
    fn pick(&self, file: u8, sector: u8) -> (String, usize) {
        let files = view(&self.disk);
        let last = files.iter().find(|(name, _)| file < 128 && **name == self.tail.file);
        let any = files.iter().nth_back(usize::from(file) % files.len());
        let (name, bytes) = last.or(any).expect("there is a table");
        let used = bytes.chunks(SECTOR).rposition(|sector| sector != [0; SECTOR]).unwrap_or(0);
        let written = if last.is_some() { self.tail.end - 1 } else { used };
        ((*name).to_owned(), usize::from(sector) % (written + 2).min(bytes.len() / SECTOR).max(1))
    }

    pub(super) fn damage(&mut self, [how, file, sector, luck]: [u8; 4]) {
        // Zeros in a last batch without a seal can't be told from a crash.
        if how == 0 {
            self.log.seal();
            self.batch([0; 3], None);
        }
        let (name, sector) = self.pick(file, sector);
        let bytes = self.disk.read(&name).expect("it is listed").to_vec();
        let (first, count) =
            if how == 1 { (sector - sector % BLOCK_SECTORS, BLOCK_SECTORS) } else { (sector, 1) };
        let is_recycled = self.tail.is_recycled && name == self.tail.file;
        self.count("damage beside old sectors", usize::from(is_recycled));
        for sector in first..first + count {
            self.disk.rot(&name, sector as u64, &mut |bytes| {
                if how == 0 { bytes.fill(0) } else { bytes[2 * usize::from(luck)] ^= 1 }
            });
        }
        if how == 2 {
            self.disk.lose(&name);
        }
        let Recovered { log, hit, .. } = read(&self.disk);
        let (found, mut kept) = (contents(&log, &self.disk), self.models.clone());
        assert!(found.keys().eq(kept.keys()) && (hit.is_empty() || name.starts_with("log-")));
        for ((slot, found), model) in found.into_iter().zip(kept.values_mut()) {
            let is_hit = hit.contains(&slot);
            check_rest(&found, model, is_hit);
            let near =
                &bytes[first.saturating_sub(1) * SECTOR..bytes.len().min((first + count + 1) * SECTOR)];
            assert!(
                !is_hit || how == 2 || near.windows(8).any(|it| it == [letter(slot); 8]),
                "the damage has nothing of {slot:?}"
            );
            (model.hard_state, model.base, model.log) = (found.hard_state, found.base, found.log);
        }
        self.count("groups hit", hit.len());
        self.count("groups spared beside them", if hit.is_empty() { 0 } else { kept.len() - hit.len() });
        self.start(&[kept], luck);
    }

    /// A byte changes in a copy of the disk, and its sector gets the right checksum. Any answer will do, but a panic.
    pub(super) fn forge(&mut self, [bit, file, sector, at]: [u8; 4]) {
        let ((name, sector), mut disk) = (self.pick(file, sector), self.disk.clone());
        let is_copy =
            |other: &&str| *other == name || other.starts_with("table-") && name.starts_with("table-");
        for name in self.disk.names().filter(is_copy) {
            disk.rot(name, sector as u64, &mut |bytes| {
                let before = xxh3_64(&bytes[8..]);
                bytes[8 + usize::from(at)] ^= 1 << bit;
                let change = (before ^ xxh3_64(&bytes[8..])).to_le_bytes();
                bytes.iter_mut().zip(change).for_each(|(byte, change)| *byte ^= change);
            });
        }
        let is_refused = Log::recover(&view(&disk), OWNER, SEGMENT_BYTES, BATCH_BYTES).is_err();
        self.count(if is_refused { "forgeries refused" } else { "forgeries read" }, 1);
    }
}

/// After damage a group has all that follows its snapshot; or it abstains, and has entries that it once had in this order.
fn check_rest(found: &Model, before: &Model, is_hit: bool) {
    assert_eq!(
        found.hard_state,
        HardState { abstaining: before.hard_state.abstaining || is_hit, ..before.hard_state }
    );
    assert_eq!(found.snapshot, before.snapshot);
    let mut rest = found.clone();
    rest.base = found.snapshot.as_ref().map_or(found.base, |snapshot| snapshot.last);
    let is_open = |entry: &Entry| entry.index > rest.base.index;
    rest.log.retain(is_open);
    assert!(
        is_hit || rest.log.iter().eq(before.log.iter().filter(|entry| is_open(entry))),
        "a loss is not noticed"
    );
    assert!(rest.is_pieced_from(&[before].into_iter()), "a group has a log that it never had");
}

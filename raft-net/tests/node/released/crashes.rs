//! The migration of b2acc02 on the simulator's disk, interrupted at each of its operations.

use std::path::Path;

use raft_core::journal::{Directory, DiskOp, JournalConfig, OnDamage, Recovery};
use raft_core::snapshot::SnapshotMeta;
use raft_core::{Configuration, Entry, HardState, Incarnation, LogId, Member, NodeId, RestoreError};
use raft_net::directory;
use raft_net_support::form::short_or_full;
use raft_sim::disk::VirtualDisk;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use xxhash_rust::xxh3::xxh3_64;

use super::Early;
use super::versions::seal;

/// All that a node has promised. Recovery checks the snapshot's content against the digest in its metadata.
#[derive(Debug, PartialEq)]
struct Promised(HardState, Configuration, Option<SnapshotMeta>, LogId, Vec<Entry>);

#[derive(Clone, Copy, Debug)]
enum Crash {
    /// The cache stays.
    Kill,
    /// Nothing that is not synced stays.
    LoseAll,
    /// Some sectors and names stay.
    LoseSome,
    /// If the next operation is a sync, it fails: the cache keeps bytes that no later sync writes.
    FailSync,
}

const CRASHES: [Crash; 4] = [Crash::Kill, Crash::LoseAll, Crash::LoseSome, Crash::FailSync];

fn disk_of(path: &Path) -> VirtualDisk {
    let files = directory::journal_files(path).unwrap();
    let mut disk = VirtualDisk::default();
    for name in files.names().unwrap() {
        put(&mut disk, &name, &files.read(&name, 0, 1 << 30).unwrap());
    }
    disk
}

fn put(disk: &mut VirtualDisk, name: &str, bytes: &[u8]) {
    // Most of a segment is zeros.
    let used = bytes.chunks(512).rposition(|sector| sector != [0; 512]).map_or(0, |last| (last + 1) * 512);
    disk.create(name, bytes.len() as u64);
    disk.write(name, 0, &bytes[..used]).unwrap();
    disk.sync(name).unwrap();
    disk.sync_directory();
}

fn perform(disk: &mut VirtualDisk, ops: &[DiskOp]) {
    for op in ops {
        match op {
            DiskOp::Create { file, bytes } => disk.create(file, *bytes),
            DiskOp::Write { file, offset, bytes } => disk.write(file, *offset, bytes).unwrap(),
            DiskOp::Sync { file } => disk.sync(file).unwrap(),
            DiskOp::Remove { file } => disk.remove(file).unwrap(),
            DiskOp::SyncDirectory => disk.sync_directory(),
        }
    }
}

fn start(disk: &VirtualDisk, on_damage: OnDamage) -> Result<Recovery, RestoreError> {
    Recovery::start(JournalConfig { segment_bytes: 4_096, ..JournalConfig::default() }, disk, on_damage)
}

fn promised(recovery: Recovery) -> Promised {
    let restored = recovery.finish().1;
    let (configuration, snapshot) = (restored.configuration().clone(), restored.snapshot().cloned());
    Promised(restored.hard_state(), configuration, snapshot, restored.base(), restored.entries().to_vec())
}

/// The disk after the first `done` operations and a crash.
fn crashed(
    disk: &VirtualDisk,
    ops: &[DiskOp],
    done: usize,
    crash: Crash,
    rng: &mut ChaCha8Rng,
) -> VirtualDisk {
    let mut disk = disk.clone();
    perform(&mut disk, &ops[..done]);
    match (crash, ops.get(done)) {
        (Crash::LoseAll, _) => drop(disk.power_loss(&mut || false)),
        (Crash::LoseSome, _) => drop(disk.power_loss(&mut || rng.next_u32().is_multiple_of(2))),
        (Crash::FailSync, Some(DiskOp::Sync { file })) => drop(disk.fail_sync(file, &mut || false).unwrap()),
        (Crash::Kill | Crash::FailSync, _) => {}
    }
    disk
}

/// Crashes the migration at each operation, and the next one at `seconds` random operations. Then a recovery
/// runs to its end. What it made must survive a loss of power, and need no migration.
fn check_crashes(disk: &VirtualDisk, on_damage: OnDamage, seconds: usize) -> usize {
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    let first = start(disk, on_damage).unwrap();
    let (ops, wanted) = (first.ops().to_vec(), promised(first));
    assert!(ops.contains(&DiskOp::Remove { file: "migration".into() }), "the directory is an early one");
    for (done, crash) in (0..=ops.len()).flat_map(|done| CRASHES.map(|crash| (done, crash))) {
        let once = crashed(disk, &ops, done, crash, &mut rng);
        let place = format!("{crash:?} after {done} operations");
        let start = |disk: &_| start(disk, on_damage).unwrap_or_else(|error| panic!("{place}: {error}"));
        let second = start(&once);
        let mut states = vec![(once.clone(), second.clone())];
        for _ in 0..seconds {
            let done = rng.next_u32() as usize % second.ops().len();
            let crash = CRASHES[rng.next_u32() as usize % CRASHES.len()];
            let twice = crashed(&once, second.ops(), done, crash, &mut rng);
            states.push((twice.clone(), start(&twice)));
        }
        for (mut disk, recovery) in states {
            perform(&mut disk, recovery.ops());
            assert_eq!(promised(recovery), wanted, "{place}");
            disk.power_loss(&mut || false);
            let again = start(&disk);
            assert!(!again.ops().contains(&DiskOp::Remove { file: "migration".into() }), "{place}");
            assert_eq!(promised(again), wanted, "{place}, and a loss of power after the recovery");
        }
    }
    ops.len()
}

#[test]
fn long_the_migration_survives_a_crash_at_each_operation() {
    let all = [("three-nodes", 1), ("one-node", 1), ("three-nodes", 2), ("three-nodes", 3), ("deletion", 1)];
    for (name, id) in &all[..short_or_full(2, all.len())] {
        let disk = disk_of(&Early::unpack(name).node(*id));
        let operations = check_crashes(&disk, OnDamage::Refuse, short_or_full(0, 2));
        println!("{name}, node {id}: {operations} operations, {} kinds of crash", CRASHES.len());
    }
}

/// The new `migration` may be in the cache alone when `identity` is replaced.
#[test]
fn a_failed_sync_and_then_a_loss_of_power_at_each_operation_cost_no_identity() {
    check_after_failed_sync(&empty_early_directory(0));
}

fn check_after_failed_sync(disk: &VirtualDisk) {
    let mut rng = ChaCha8Rng::seed_from_u64(2);
    let first = start(disk, OnDamage::Refuse).unwrap();
    let (ops, wanted) = (first.ops().to_vec(), promised(first));
    for done in (0..ops.len()).filter(|done| matches!(ops[*done], DiskOp::Sync { .. })) {
        let once = crashed(disk, &ops, done, Crash::FailSync, &mut rng);
        let second = start(&once, OnDamage::Refuse).unwrap();
        for (later, _) in (0..=second.ops().len()).flat_map(|later| (0..4).map(move |round| (later, round))) {
            let twice = crashed(&once, second.ops(), later, Crash::LoseSome, &mut rng);
            let recovery = start(&twice, OnDamage::Refuse);
            assert_eq!(recovery.map(promised).as_ref(), Ok(&wanted), "after {done} and {later} operations");
        }
    }
}

/// The journal of a migration knows the new files as well as that of a later start does.
#[test]
fn the_next_snapshot_after_a_migration_gets_a_file_of_its_own() {
    let mut disk = disk_of(&Early::unpack("three-nodes").node(1));
    let recovery = start(&disk, OnDamage::Refuse).unwrap();
    perform(&mut disk, recovery.ops());
    let (mut journal, restored) = recovery.finish();
    let mut check = |op| {
        let replaces = matches!(&op, DiskOp::Create { file, .. } if disk.read(file).is_some());
        if replaces { Err(op) } else { Ok(()) }
    };
    journal.plan_snapshot().write(restored.last(), restored.configuration(), &|_| (), &mut check).unwrap();
}

#[test]
fn attempts_that_fail_do_not_fill_the_disk() {
    let mut disk = disk_of(&Early::unpack("three-nodes").node(1));
    let files = disk.names().count();
    for _ in 0..3 {
        let recovery = start(&disk, OnDamage::Refuse).unwrap();
        let creates_segment =
            |op: &DiskOp| matches!(op, DiskOp::Create { file, .. } if file.starts_with("segment-"));
        perform(&mut disk, &recovery.ops()[..=recovery.ops().iter().position(creates_segment).unwrap()]);
        assert_eq!(disk.names().count(), files + 2);
    }
}

#[test]
fn a_damaged_early_log_is_refused_or_migrated_with_an_abstention() {
    let mut disk = disk_of(&Early::unpack("three-nodes").node(1));
    let snapshot = disk.names().find(|name| name.starts_with("snapshot-")).unwrap().to_owned();
    assert!(disk.rot(&snapshot, 9, &mut |sector| sector[7] ^= 1));
    assert!(matches!(start(&disk, OnDamage::Refuse), Err(RestoreError::Damaged { .. })));
    let recovery = start(&disk, OnDamage::Abstain).unwrap();
    perform(&mut disk, recovery.ops());
    let Promised(hard_state, _, snapshot, _, entries) = promised(start(&disk, OnDamage::Refuse).unwrap());
    assert!(hard_state.abstaining && snapshot.is_none() && entries.is_empty());
}

/// With two more bytes, each copy of the founding configuration takes another sector.
#[test]
fn a_founding_configuration_that_outgrows_its_sector_survives_each_crash() {
    let disk = empty_early_directory(502);
    assert_eq!(disk.read("founding").unwrap().len(), 1_024);
    check_crashes(&disk, OnDamage::Refuse, 4);
    let mut after = disk.clone();
    perform(&mut after, start(&disk, OnDamage::Refuse).unwrap().ops());
    assert_eq!(after.read("founding").unwrap().len(), 2_048);
}

/// A directory as b2acc02 initialised it, by `docs/reference/formats.md`, whose member has an address of this length.
fn empty_early_directory(address_bytes: usize) -> VirtualDisk {
    let member = Member { id: NodeId(1), incarnation: Incarnation(1) };
    let identity =
        raft_core::Identity { cluster: raft_core::ClusterId(1), epoch: raft_core::Epoch(0), member };
    let mut configuration = Configuration::of_voters([member]);
    configuration.addresses.insert(member, "x".repeat(address_bytes));
    let mut disk = VirtualDisk::default();
    perform(&mut disk, &raft_core::journal::initialise(identity, &configuration));
    let mut sector = disk.read("identity").unwrap()[..512].to_vec();
    // Without the epoch and the feature level.
    let length = u64::from_le_bytes(sector[40..48].try_into().unwrap()) - 2;
    let mut founding = disk.read("founding").unwrap()[..length as usize].to_vec();
    sector[40..48].copy_from_slice(&length.to_le_bytes());
    sector[48..56].copy_from_slice(&xxh3_64(&founding).to_le_bytes());
    seal(&mut sector);
    founding.resize(founding.len().next_multiple_of(512), 0);
    put(&mut disk, "founding", &founding.repeat(2));
    put(&mut disk, "identity", &sector.repeat(2));
    disk
}

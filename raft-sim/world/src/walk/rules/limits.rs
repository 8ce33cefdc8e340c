//! A node keeps the limits of its settings: in its messages, in its memory and on its disk.
//!
//! An operator may lower a limit while work is under way, so a process is held to the widest limits that it has had. Each part of the
//! memory may exceed its bound by one entry, because below the bound one more entry is accepted, however long it is.

use raft_core::journal::DiskOp;
use raft_core::message::Message;
use raft_core::replica::erased::Erased;
use raft_core::replica::{DiskUse, Replica};
use raft_core::{Config, Entry};

use super::{Verdict, broken};
use crate::disk::{SECTOR, VirtualDisk};
use crate::disk_ops::{SEGMENTS, describe, is_sync};
use crate::walk::host::Process;
use crate::walk::settings::Settings;

/// A command of the ledger takes fewer bytes of the log, beside the padding of its walk.
const ENTRY_BYTES_MAX: u64 = 1_300;
/// The most bytes that a probe carries, unless a single entry is longer.
const PROBE_BYTES_MAX: u64 = 1_024;

/// Raises the limits that are checked here to those of the settings that a process has now.
pub(in crate::walk) fn widen(widest: &mut Config, config: &Config) {
    widest.append_bytes_max = widest.append_bytes_max.max(config.append_bytes_max);
    widest.window_bytes_max = widest.window_bytes_max.max(config.window_bytes_max);
    widest.uncommitted_bytes_max = widest.uncommitted_bytes_max.max(config.uncommitted_bytes_max);
    widest.unsynced_bytes_max = widest.unsynced_bytes_max.max(config.unsynced_bytes_max);
    widest.apply_bytes_max = widest.apply_bytes_max.max(config.apply_bytes_max);
    widest.cache_bytes_max = widest.cache_bytes_max.max(config.cache_bytes_max);
}

/// Only a single entry may be longer than the limit of an append.
#[allow(clippy::wildcard_enum_match_arm, reason = "no setting limits the others")]
pub(in crate::walk) fn check_message(node: usize, message: &Message, process: &Process) -> Verdict {
    let (bytes, most) = match message {
        Message::Append(it) if it.entries.len() > 1 => {
            (it.entries.iter().map(Entry::size).sum(), process.widest.append_bytes_max)
        }
        Message::SnapshotChunk(it) => (it.bytes.len() as u64, process.widest.chunk_bytes_max),
        Message::Forward(_) if !process.settings.replica.forwarding => {
            return broken("violation", node, "forwards a command, although forwarding is off");
        }
        _ => return Ok(()),
    };
    if bytes <= most {
        return Ok(());
    }
    broken(
        "message-size",
        node,
        &format!("sends {} with {bytes} bytes, and its limit is {most}", message.name()),
    )
}

/// A host reports a batch as durable, so it must end with a sync.
pub(in crate::walk) fn check_batch(node: usize, ops: &[DiskOp]) -> Verdict {
    match ops.last().filter(|last| !is_sync(last)) {
        Some(last) => {
            broken("batch-synced", node, &format!("ends a batch without a sync: {}", describe(last)))
        }
        None => Ok(()),
    }
}

/// The file of a snapshot is created with its whole length, so that a full disk shows at once. It may grow only within `room` bytes.
pub(in crate::walk) fn check_allocated(node: usize, ops: &[DiskOp], room: u64) -> Verdict {
    let (mut created, mut written) = (0, 0);
    for op in ops {
        match op {
            DiskOp::Create { bytes, .. } => created = *bytes,
            DiskOp::Write { offset, bytes, .. } => written = written.max(offset + bytes.len() as u64),
            DiskOp::Sync { .. } | DiskOp::Remove { .. } | DiskOp::SyncDirectory => {}
        }
    }
    if created == written || (created == 0 && written <= room) {
        return Ok(());
    }
    broken(
        "snapshot-allocated",
        node,
        &format!("creates a file of {created} bytes for a snapshot of {written}"),
    )
}

/// A node whose disk is idle tells its host truly how much its log can grow without another file.
pub(in crate::walk) fn check_segment_room(node: usize, told: DiskUse, disk: &VirtualDisk) -> Verdict {
    let last = disk.names().filter(|name| name.starts_with(SEGMENTS)).last().and_then(|name| disk.read(name));
    let Some(last) = last else { return Ok(()) };
    let room = last.len().checked_sub(told.segment_room as usize).map(|used| &last[used..]);
    if room.is_some_and(|room| room.iter().take(SECTOR).all(|byte| *byte == 0)) {
        return Ok(());
    }
    broken(
        "disk-use",
        node,
        &format!("reports {} free bytes in its segment, and has fewer", told.segment_room),
    )
}

/// A job does not repeat all its reads. It may read the batch again at which one read ends and the next begins. `reads` has the file, the offset and the length of each read.
pub(in crate::walk) fn check_reads(node: usize, reads: &[(String, u64, u64)]) -> Verdict {
    let is_repeated = |read| reads.iter().filter(|other| *other == read).count() > 1;
    if reads.len() > 1 && reads.iter().all(is_repeated) {
        return broken("waste", node, &format!("reads each part of {} twice", reads[0].0));
    }
    Ok(())
}

/// Finds a queue that grows without a bound, long before a machine would run out of memory. The core reports these parts itself.
pub(in crate::walk) fn check_memory(node: usize, process: &Process, settings: &Settings) -> Verdict {
    let (replica, limits): (&Replica<Erased>, _) = (process.node.replica(), &process.widest);
    // With mixed settings, the limits of the leader say how far a follower's disk may be behind.
    if settings.is_mixed || process.has_met_other_limits {
        return Ok(());
    }
    let (raft, entry) = (replica.raft(), ENTRY_BYTES_MAX + settings.padding);
    // The first entry and the probe of each new leader are always accepted.
    let terms = raft.term().0 + 1 - raft.id_at(replica.applied()).map_or(0, |it| it.term.min(raft.term()).0);
    let uncommitted = limits.uncommitted_bytes_max + entry;
    let window = limits.window_bytes_max.max(limits.unsynced_bytes_max) + limits.append_bytes_max + entry;
    let unsynced = window.max(limits.unsynced_bytes_max + uncommitted) + terms * (PROBE_BYTES_MAX + entry);
    let cached = limits.cache_bytes_max.max(process.settings.journal.recovered_bytes_max);
    let applying = limits.apply_bytes_max + entry;
    let for_follower =
        limits.append_bytes_max.max(limits.window_bytes_max) + 2 * limits.chunk_bytes_max + entry;
    let has = raft.memory();
    let parts = [
        ("entries of the log", has.log, cached + applying + uncommitted + unsynced),
        ("writes that are not durable", has.unsynced, unsynced),
        ("chunks of a snapshot", has.incoming, limits.unsynced_bytes_max + limits.chunk_bytes_max),
        ("data that was read back", has.read_back, settings.machines as u64 * for_follower + applying),
    ];
    match parts.into_iter().find(|(_, bytes, most)| bytes > most) {
        Some((part, bytes, most)) => {
            broken("memory", node, &format!("keeps {bytes} bytes of {part}; the limit is {most}"))
        }
        None => Ok(()),
    }
}

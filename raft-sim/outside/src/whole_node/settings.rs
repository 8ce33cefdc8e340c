//! The settings of raft-net, with the limits of bytes divided by their weight.

use raft_core::journal::JournalConfig;
use raft_core::replica::ReplicaConfig;
use raft_node::{COMMAND_BYTES_MAX, Limits, SEGMENT_BYTES};
use raft_sim_world::subject::Io;

use super::parts;

pub(super) struct Settings {
    pub(super) replica: ReplicaConfig,
    pub(super) journal: JournalConfig,
    pub(super) limits: Limits,
}

impl Settings {
    pub(super) fn of(io: &mut Io<'_>) -> Settings {
        // As while leases are turned on, one member after the other.
        let is_left_out = io.setting("leases only at n1", &[false, false, false, true]) && io.id() > 1;
        let raft = raft_core::Config {
            command_bytes_max: COMMAND_BYTES_MAX,
            priority: io.priority(),
            quiescence: io.setting("quiescence", &[false, true]),
            lease_drift_ppm: io.setting("lease_drift_ppm", &[None, Some(1_000)]).filter(|_| !is_left_out),
            ..raft_core::Config::default()
        };
        let mut replica = ReplicaConfig { raft, ..ReplicaConfig::default() };
        let mut journal = JournalConfig { segment_bytes: SEGMENT_BYTES, ..JournalConfig::default() };
        let (mut limits, raft, weight) = (Limits::default(), &mut replica.raft, parts(io).byte_weight());
        [
            &mut raft.append_bytes_max,
            &mut raft.window_bytes_max,
            &mut raft.uncommitted_bytes_max,
            &mut raft.command_bytes_max,
            &mut raft.unsynced_bytes_max,
            &mut raft.apply_bytes_max,
            &mut raft.reorder_bytes_max,
            &mut raft.cache_bytes_max,
            &mut raft.chunk_bytes_max,
            &mut raft.snapshot_bytes_max,
            &mut raft.pinned_bytes_max,
            &mut replica.snapshot_after_bytes,
            &mut journal.batch_bytes_max,
            &mut journal.segment_bytes,
            &mut limits.reserve_bytes,
        ]
        .into_iter()
        .for_each(|bytes| *bytes /= weight);
        Settings { replica, journal, limits }
    }
}

//! The settings of raft-net, with the limits of bytes divided by their weight.

use raft_core::journal::JournalConfig;
use raft_core::replica::ReplicaConfig;
use raft_core::wire::WireConfig;
use raft_core::{Config, Span};
use raft_node::{COMMAND_BYTES_MAX, Limits, SEGMENT_BYTES};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::lasting::{priority_of, setting_of};
use crate::steps::{Deployment, Variety, Walk};
use crate::walk::host::Cluster;
use crate::walk::settings::{ProcessSettings, Settings};

/// The longest payloads of raft-net's datagrams, and of the frames of its streams.
const DATAGRAM_BYTES_MAX: usize = 1_167;
const FRAME_BYTES_MAX: usize = (64 << 10) - 1;

impl Settings {
    /// These settings, or those of the walk's deployment if it has one.
    pub(in crate::walk) fn deployed(self, walk: &Walk) -> Settings {
        let Some(deployment) = walk.lasting else { return self };
        let (machines, seed) = (self.voters, walk.settings.0);
        Settings { deployment: Some(deployment), seed, machines, is_mixed: true, has_wires: true, ..self }
    }

    pub(in crate::walk) fn wire(&self) -> WireConfig {
        let usual = WireConfig::default();
        let Some(timing) = self.deployment.and(self.timing) else { return usual };
        let is_stream = timing.network.stream_buffer_bytes.is_some();
        WireConfig {
            datagram_bytes_max: if is_stream { FRAME_BYTES_MAX } else { DATAGRAM_BYTES_MAX },
            ..usual
        }
    }
}

impl Cluster<'_> {
    /// The settings of a process that starts.
    pub(in crate::walk) fn deployed_settings(&self, deployment: Deployment, node: usize) -> ProcessSettings {
        let (variety, seed) = (deployment.settings, self.settings.seed);
        let is_on = |name, values: &[bool]| setting_of(variety, seed, name, values);
        // As while leases are turned on, one member after the other.
        let is_left_out = is_on("leases only at n1", &[false, false, false, true]) && node > 0;
        let drift_ppm = self.settings.drift.bound_ppm().max(1_000);
        let raft = Config {
            command_bytes_max: COMMAND_BYTES_MAX,
            priority: priority_of(variety, seed, node),
            quiescence: is_on("quiescence", &[false, true]),
            lease_drift_ppm: (is_on("lease_drift_ppm", &[false, true]) && !is_left_out).then_some(drift_ppm),
            ..Config::default()
        };
        let mut replica = ReplicaConfig { raft, ..ReplicaConfig::default() };
        if variety == Variety::Mixed {
            let bits = xxh3_64_with_seed(&[node as u8 + 1, self.nodes[node].reconfigurations], seed);
            mix(bits, &mut replica, drift_ppm);
        }
        weighed(replica, deployment.byte_weight)
    }
}

fn weighed(mut replica: ReplicaConfig, weight: u64) -> ProcessSettings {
    let mut journal = JournalConfig { segment_bytes: SEGMENT_BYTES, ..JournalConfig::default() };
    let (mut limits, raft) = (Limits::default(), &mut replica.raft);
    [
        &mut raft.append_bytes_max,
        &mut raft.window_bytes_max,
        &mut raft.uncommitted_bytes_max,
        &mut raft.command_bytes_max,
        &mut raft.unsynced_bytes_max,
        &mut raft.apply_bytes_max,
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
    ProcessSettings { replica, journal, limits }
}

/// Gives a machine settings of its own, and new ones whenever the operator restarts it. `docs/how-to/upgrades.md` allows each such
/// difference, as long as every election timeout has at least three of the longest heartbeat intervals.
fn mix(mut bits: u64, replica: &mut ReplicaConfig, drift_ppm: u32) {
    let raft = &mut replica.raft;
    let mut below = |count: u64| {
        let rest = bits / count;
        std::mem::replace(&mut bits, rest) % count
    };
    raft.election_timeout = Span::from_millis(300 + 100 * below(4));
    raft.heartbeat_interval = Span::from_millis(25 << below(3));
    (raft.priority, raft.quiescence) = (below(3) as u8, below(2) == 1);
    raft.lease_drift_ppm = (below(2) == 1).then_some(drift_ppm);
    raft.append_bytes_max >>= below(3);
    raft.chunk_bytes_max >>= below(3);
    raft.trailing_entries >>= below(4);
    replica.snapshot_after_bytes <<= below(2);
}

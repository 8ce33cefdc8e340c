//! The settings that hosts give their nodes.

use bytes::Bytes;
use raft_core::replica::ReplicaConfig;
use raft_core::{Config, Span};
use raft_sim_oracles::failure::Breach;
use xxhash_rust::xxh3::xxh3_64;

use super::{Hooks, Host};
use crate::rules::fact::Fact;

/// So many bytes that mean nothing.
pub(in crate::replicas) fn filler(bytes: u64) -> Bytes {
    Bytes::from(vec![0x5a; bytes as usize])
}

impl<'s, F: Hooks<'s>> Host<'_, 's, F> {
    /// The settings with which a node starts.
    pub(in crate::replicas) fn config(&self, node: usize) -> ReplicaConfig {
        let mut config = self.env.setup.settings.replica();
        config.raft.priority = self.scene().priority(node);
        config.raft.feature_level = self.cluster.versions.of(node);
        if let Some(bytes) = self.scene().snapshot_limit() {
            config.raft.snapshot_bytes_max = bytes;
        }
        if self.env.is_closing() {
            config.raft.catch_up_timeout = Config::default().catch_up_timeout;
        }
        if self.cluster.skips_recall {
            config.raft.recall_timeout = Span(0);
        }
        if self.env.setup.varied >> node & 1 == 1 {
            let start = [self.env.setup.seed, node as u64, self.env.machines[node].generation.into()];
            vary(&mut config, xxh3_64(start.map(u64::to_le_bytes).as_flattened()));
        }
        config
    }

    /// The limit of the deployment for snapshots does not hold for the settings from now on.
    pub(in crate::replicas) fn raise_snapshot_limit(&mut self) {
        self.cluster.has_raised_limit = true;
    }

    /// From now on, nodes start without the rollback check.
    pub(in crate::replicas) fn skip_recall(&mut self) {
        self.cluster.skips_recall = true;
    }

    /// From now on, snapshots have so many bytes of ballast.
    pub(in crate::replicas) fn set_ballast(&mut self, bytes: u64) {
        self.cluster.ballast = filler(bytes);
        (0..self.cluster.nodes.len()).for_each(|node| self.prepare_state(node));
    }

    /// Replaces the settings of a node, if it runs.
    pub(in crate::replicas) fn reconfigure(&mut self, node: usize, config: Config) -> Result<(), Breach> {
        if self.env.is_paused(node) {
            return Ok(());
        }
        let now = self.scene().reading(node);
        let Some(running) = self.cluster.nodes[node].running_mut() else { return Ok(()) };
        match running.replica.reconfigure(now, config.clone()) {
            Ok(()) => {
                self.cluster.nodes[node].election_timeout = config.election_timeout.0;
                self.tell(Fact::Reconfigured { node, config: &config })?
            }
            Err(error) => self.tell(Fact::SettingsRefused { node, error: &error })?,
        }
        self.drain(node)
    }
}

/// Divides the settings in which members may differ by 1 to 4, as the bits of a number say. The rules keep the bounds of the setup. The
/// election timeout grows up to twofold, and leases are off at one start in three, as they are during a rolling restart that changes them.
fn vary(config: &mut ReplicaConfig, mut bits: u64) {
    let raft = &mut config.raft;
    for value in [
        &mut raft.heartbeat_interval.0,
        &mut raft.catch_up_timeout.0,
        &mut raft.retransmit_after.0,
        &mut raft.append_bytes_max,
        &mut raft.chunk_bytes_max,
        &mut raft.cache_bytes_max,
        &mut raft.trailing_entries,
        &mut raft.apply_bytes_max,
        &mut config.forward_retry.0,
        &mut config.snapshot_after_bytes,
    ] {
        *value = value.div_ceil(1 + bits % 4);
        bits /= 4;
    }
    raft.commit_notices |= bits & 1 == 1;
    raft.election_timeout.0 += raft.election_timeout.0 * (bits / 2 % 5) / 4;
    raft.lease_drift_ppm.take_if(|_| (bits / 10).is_multiple_of(3));
}

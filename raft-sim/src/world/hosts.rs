//! What hosts tell their nodes while they run: that the leader is gone, and other settings. Both may be wrong or useless, and do no harm.

use raft_core::Span;
use raft_core::replica::ReplicaConfig;
use xxhash_rust::xxh3::xxh3_64;

use super::World;
use super::lifecycle::Crash;
use crate::counts::Effect;
use crate::failure::Failure;
use crate::machine::Machine;
use crate::schedule::Target;
use crate::workload::Workload;

impl<S: Machine, W: Workload<S>> World<S, W> {
    /// The settings with which a node starts.
    pub(super) fn config(&self, node: usize) -> ReplicaConfig {
        let mut config = self.setup.settings.replica();
        config.raft.priority = self.priority(node);
        config.raft.feature_level = self.versions.of(node);
        if let Some(bytes) = self.deployment.snapshot_bytes_max {
            config.raft.snapshot_bytes_max = bytes;
        }
        if self.skips_recall {
            config.raft.recall_timeout = Span(0);
        }
        if self.deployment.varied >> node & 1 == 1 {
            let start = [self.setup.seed, node as u64, self.nodes[node].generation.into()];
            vary(&mut config, xxh3_64(start.map(u64::to_le_bytes).as_flattened()));
        }
        config
    }

    /// The hosts of all other nodes learn that the leader is gone. Half of the time that is true.
    pub(super) fn report_leader_gone(&mut self, down: u64) -> Result<(), Failure> {
        let Some(leader) = self.leader() else { return Ok(()) };
        let gone = self.members[leader];
        if self.choices.below(self.fault_stream, 2) == 1 {
            self.crash(leader, Crash::Kill { down: Some(down) })?;
        }
        for node in (0..self.nodes.len()).filter(|node| *node != leader) {
            if self.now < self.nodes[node].condition.paused_until {
                continue;
            }
            let now = self.nodes[node].clock.at(self.now);
            let Some(running) = self.nodes[node].running_mut() else { continue };
            running.replica.handle_leader_gone(now, gone);
            running.heard_leader = None; // It may campaign at once.
            self.counts.add(Effect::LeadersReportedGone);
            self.drain(node)?;
        }
        Ok(())
    }

    /// The hosts of these nodes lower some bounds by this factor. The healing, or a restart, ends that.
    pub(super) fn lower_bounds(&mut self, target: Target, by: u64) -> Result<(), Failure> {
        for node in self.targets(target) {
            let mut config = self.config(node).raft;
            for bound in [
                &mut config.append_bytes_max,
                &mut config.window_bytes_max,
                &mut config.apply_bytes_max,
                &mut config.uncommitted_bytes_max,
            ] {
                *bound = (*bound / by).max(1);
            }
            config.cache_bytes_max /= by;
            config.trailing_entries /= by;
            config.commit_notices = !config.commit_notices;
            self.reconfigure(node, config)?;
            self.counts.add(Effect::SettingsChanged);
        }
        Ok(())
    }

    /// Replaces the settings of a node, if it runs.
    pub(super) fn reconfigure(&mut self, node: usize, config: raft_core::Config) -> Result<(), Failure> {
        if self.now < self.nodes[node].condition.paused_until {
            return Ok(());
        }
        let now = self.nodes[node].clock.at(self.now);
        let Some(running) = self.nodes[node].running_mut() else { return Ok(()) };
        if let Err(error) = running.replica.reconfigure(now, config) {
            self.violation.get_or_insert_with(|| format!("n{} refuses its settings: {error}", node + 1));
        }
        self.drain(node)
    }
}

/// Divides the settings in which members may differ by 1 to 4, as the bits of a number say. The rules keep the bounds of the setup.
fn vary(config: &mut ReplicaConfig, mut bits: u64) {
    let raft = &mut config.raft;
    for value in [
        &mut raft.retransmit_after.0,
        &mut raft.append_bytes_max,
        &mut raft.chunk_bytes_max,
        &mut raft.cache_bytes_max,
        &mut raft.reorder_bytes_max,
        &mut raft.trailing_entries,
        &mut raft.apply_bytes_max,
        &mut config.forward_retry.0,
        &mut config.snapshot_after_bytes,
    ] {
        *value = value.div_ceil(1 + bits % 4);
        bits /= 4;
    }
    raft.commit_notices |= bits & 1 == 1;
}

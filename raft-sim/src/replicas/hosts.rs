//! What hosts tell their nodes while they run: that the leader is gone, and other settings. Both may be wrong or useless, and do no harm.

use raft_core::replica::ReplicaConfig;
use raft_core::{Config, Span};
use xxhash_rust::xxh3::xxh3_64;

use super::Host;
use crate::counts::Effect;
use crate::env::Crash;
use crate::failure::Breach;
use crate::rules::fact::Fact;
use crate::schedule::{Target, nodes_of};

impl Host<'_, '_> {
    /// The settings with which a node starts.
    pub(super) fn config(&self, node: usize) -> ReplicaConfig {
        let mut config = self.env.setup.settings.replica();
        config.raft.priority = self.scene().priority(node);
        config.raft.feature_level = self.cluster.versions.of(node);
        if let Some(bytes) = self.snapshot_limit() {
            config.raft.snapshot_bytes_max = bytes;
        }
        if self.env.is_closing() {
            config.raft.catch_up_timeout = Config::default().catch_up_timeout;
        }
        if self.faults.skips_recall {
            config.raft.recall_timeout = Span(0);
        }
        if self.env.deployment.varied >> node & 1 == 1 {
            let start = [self.env.setup.seed, node as u64, self.env.machines[node].generation.into()];
            vary(&mut config, xxh3_64(start.map(u64::to_le_bytes).as_flattened()));
        }
        config
    }

    /// The limit of the deployment for snapshots, until the operator has raised it.
    pub(super) fn snapshot_limit(&self) -> Option<u64> {
        self.env.deployment.snapshot_bytes_max.filter(|_| !self.faults.has_raised_limit)
    }

    /// If a node of the healed core says that snapshots are too long, the operator raises their limit on all nodes.
    pub(super) fn follow_advice(&mut self, core: u16) -> Result<(), Breach> {
        let advises = |node: usize| {
            let advice = self.cluster.nodes[node].running().and_then(|running| running.replica.advice());
            advice.and_then(|advice| advice.setting()) == Some("snapshot_bytes_max")
        };
        if self.snapshot_limit().is_none() || !nodes_of(core).any(advises) {
            return Ok(());
        }
        self.env.trace(None, "snapshot_bytes_max is raised", String::new);
        (self.faults.has_raised_limit, self.env.struck) = (true, self.env.struck.max(self.env.now));
        self.note(Fact::LimitRaised);
        nodes_of(core).try_for_each(|node| self.reconfigure(node, self.config(node).raft))
    }

    /// The hosts of all other nodes learn that the leader is gone. Half of the time that is true.
    pub(super) fn report_leader_gone(&mut self, down: u64) -> Result<(), Breach> {
        let Some(leader) = self.cluster.leader() else { return Ok(()) };
        let gone = self.cluster.members[leader];
        if self.env.choices.below(self.env.fault_stream, 2) == 1 {
            self.crash(leader, Crash::Kill { down: Some(down) })?;
        }
        for node in (0..self.cluster.nodes.len()).filter(|node| *node != leader) {
            if self.env.now < self.env.machines[node].condition.paused_until {
                continue;
            }
            let now = self.scene().reading(node);
            let Some(running) = self.cluster.nodes[node].running_mut() else { continue };
            running.replica.handle_leader_gone(now, gone);
            self.note(Fact::ToldLeaderGone { node });
            self.env.counts.add(Effect::LeadersReportedGone);
            self.drain(node)?;
        }
        Ok(())
    }

    /// The hosts of these nodes lower some bounds by this factor, and times too if their settings vary. The healing, or a restart, ends that.
    pub(super) fn lower_bounds(&mut self, target: Target, by: u64) -> Result<(), Breach> {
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
            if self.env.deployment.varied >> node & 1 == 1 {
                for span in [&mut config.heartbeat_interval, &mut config.retransmit_after] {
                    *span = Span(span.0.div_ceil(by.min(4)));
                }
            }
            config.cache_bytes_max /= by;
            config.trailing_entries /= by;
            config.commit_notices = !config.commit_notices;
            self.reconfigure(node, config)?;
            self.env.counts.add(Effect::SettingsChanged);
        }
        Ok(())
    }

    /// Replaces the settings of a node, if it runs.
    pub(super) fn reconfigure(&mut self, node: usize, config: Config) -> Result<(), Breach> {
        if self.env.now < self.env.machines[node].condition.paused_until {
            return Ok(());
        }
        let now = self.scene().reading(node);
        let Some(running) = self.cluster.nodes[node].running_mut() else { return Ok(()) };
        if let Err(error) = running.replica.reconfigure(now, config) {
            self.env.violation.get_or_insert_with(|| format!("n{} refuses its settings: {error}", node + 1));
        }
        self.drain(node)
    }
}

/// Divides the settings in which members may differ by 1 to 4, as the bits of a number say. The rules keep the bounds of the setup. The
/// election timeout grows up to twofold, unless leases need it to be the same.
fn vary(config: &mut ReplicaConfig, mut bits: u64) {
    let raft = &mut config.raft;
    for value in [
        &mut raft.heartbeat_interval.0,
        &mut raft.catch_up_timeout.0,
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
    if raft.lease_drift_ppm.is_none() {
        raft.election_timeout.0 += raft.election_timeout.0 * (bits / 2 % 5) / 4;
    }
}

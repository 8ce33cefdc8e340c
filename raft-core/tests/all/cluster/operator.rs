//! What an operator does with a cluster of replicas: creating it, choosing its leader and its members, and maintaining its disks.

use raft_core::journal::{FoundedAnew, OnDamage, found_anew, perform};
use raft_core::replica::ReplicaConfig;
use raft_core::{ChangeOutcome, Configuration, Epoch, NodeId, Refused, Span, Target, Violation};

use super::{Cluster, Command, filler, member, voters};

/// Clusters in which messages take no time. Their hosts are audited.
impl Cluster {
    pub(crate) fn new(size: u64) -> Cluster {
        Cluster::with_config(size, ReplicaConfig::default())
    }

    pub(crate) fn with_config(size: u64, config: ReplicaConfig) -> Cluster {
        Cluster::with_members(config, voters(size), size)
    }

    pub(crate) fn with_members(config: ReplicaConfig, founding: Configuration, servers: u64) -> Cluster {
        let mut cluster: Cluster = Cluster::empty(config);
        cluster.hosts.are_audited = true;
        cluster.bootstrap(&founding, servers)
    }

    /// Restarts all servers with detached replicas.
    pub(crate) fn detached(mut self) -> Cluster {
        self.hosts.are_detached = true;
        self.ids().into_iter().for_each(|id| self.start(id));
        self
    }
}

/// Clusters in which messages take time. Their clock advances in steps of a millisecond.
impl Cluster {
    /// The voters have just started.
    pub(crate) fn timed(size: u64, round_trip_ms: u64, config: ReplicaConfig) -> Cluster {
        let founding = Configuration { feature_level: config.raft.feature_level, ..voters(size) };
        let mut cluster: Cluster = Cluster::empty(config);
        (cluster.time_step, cluster.on_damage) = (Some(Span::from_millis(1)), OnDamage::Abstain);
        cluster.journal.segment_bytes = 256 << 10;
        cluster.network.latency = Span::from_millis(round_trip_ms / 2);
        // Disks that were replaced or rolled back cause these.
        cluster.hosts.tolerates = Some(|violation| {
            use Violation::{BootWentBack, CommittedConflict, Misaddressed};
            matches!(violation, Misaddressed | BootWentBack { .. } | CommittedConflict { .. })
        });
        cluster.bootstrap(&founding, size)
    }

    /// Server 1 leads, and all have applied an addition of 1.
    pub(crate) fn led(size: u64, round_trip_ms: u64, config: ReplicaConfig) -> Cluster {
        Cluster::timed(size, round_trip_ms, config).warmed_up()
    }

    /// The same with a short round trip and the default settings.
    pub(crate) fn local(size: u64) -> Cluster {
        Cluster::led(size, 2, ReplicaConfig::default())
    }

    /// Restarts all servers with links. Afterwards the cluster is like one from [`Cluster::led`].
    pub(crate) fn with_links(mut self) -> Cluster {
        self.hosts.have_links = true;
        self.ids().into_iter().for_each(|id| self.start(id));
        self.warmed_up()
    }

    fn warmed_up(mut self) -> Cluster {
        self.make_leader(1);
        self.write(1, 1);
        self.run(100 + 2 * self.latency_ms());
        self
    }

    fn latency_ms(&self) -> u64 {
        self.network.latency.0 / 1_000
    }
}

/// Leaders and members.
impl Cluster {
    /// The server that leads the newest term.
    pub(crate) fn leader(&self) -> Option<u64> {
        let running = self.processes.iter().filter(|(_, process)| process.replica.stopped().is_none());
        let leaders = running.filter(|(_, process)| process.replica.raft().is_leader());
        leaders.max_by_key(|(_, process)| process.replica.raft().term()).map(|(id, _)| *id)
    }

    /// The first running server other than the leader.
    pub(crate) fn follower(&self, leader: u64) -> u64 {
        *self.processes.keys().find(|id| **id != leader).unwrap()
    }

    /// Waits for a leader that has committed its whole log.
    #[track_caller]
    pub(crate) fn elect(&mut self) -> u64 {
        self.run_until(|cluster| {
            let status = cluster.leader().map(|id| cluster.at(id).status());
            status.is_some_and(|status| status.commit == status.last.index)
        });
        self.leader().unwrap()
    }

    pub(crate) fn make_leader(&mut self, id: u64) {
        let leader = self.elect();
        self.run(100 + 4 * self.latency_ms());
        if leader != id {
            let now = self.now;
            self.at(leader).transfer_leadership(now, Some(NodeId(id))).unwrap();
            self.run_until(|cluster| cluster.leader() == Some(id));
            self.elect();
        }
    }

    /// Asks a server to make these servers the voters, each with its present disk.
    pub(crate) fn change_voters(&mut self, id: u64, voters: &[u64]) -> Result<(), Refused> {
        let present = |id| self.processes.get(id).map(|process| process.replica.raft().identity().member);
        let target = Target::of_voters(voters.iter().map(|id| present(id).unwrap_or(member(*id))));
        let now = self.now;
        self.at(id).change_membership(now, target).map(drop)
    }

    /// Waits until a membership change ends.
    #[track_caller]
    pub(crate) fn change_outcome(&mut self) -> ChangeOutcome {
        self.run_until(|cluster| !cluster.hosts.changes.is_empty());
        self.hosts.changes.remove(0)
    }
}

/// Disks.
impl Cluster {
    /// Stops all servers, and plans a new epoch on the disk of one.
    pub(crate) fn plan_epoch(&mut self, id: u64, random: u64) -> FoundedAnew {
        self.processes.clear();
        let (journal, restored) = self.recover(id).unwrap();
        found_anew(journal, &restored, random).unwrap()
    }

    /// Stops all servers, and forces a bootstrap from one, which then leads.
    pub(crate) fn force_bootstrap(&mut self, id: u64, random: u64) -> Epoch {
        let FoundedAnew { epoch, ops, .. } = self.plan_epoch(id, random);
        perform(self.disk(id), &ops);
        self.start(id);
        self.make_leader(id);
        epoch
    }

    /// A server takes a snapshot, and restarts after that snapshot and the beginning of its log were corrupted.
    pub(crate) fn damage_disk(&mut self, id: u64) {
        self.at(id).take_snapshot();
        self.run(100);
        let is_data = |name: &str| name.starts_with("snapshot-") || name.starts_with("segment-");
        for (name, bytes) in self.disk(id).iter_mut().filter(|(name, _)| is_data(name)) {
            // The first batch of each segment too, or the log would stand in for the snapshot.
            let (skipped, count) = if name.starts_with("segment-") { (1_024, 512) } else { (0, usize::MAX) };
            bytes.iter_mut().skip(skipped).take(count).step_by(100).for_each(|byte| *byte ^= 0x10);
        }
        self.start(id);
        assert!(self.at(id).status().abstaining);
    }

    /// Enlarges the state, and makes the running servers compact their logs. Server 1 must lead.
    pub(crate) fn pad_and_compact(&mut self, kib: u64) {
        self.run_for(self.config.raft.election_timeout); // Until then, it keeps its log for a server that has crashed.
        let mut last = self.propose(1, Command::Pad(kib));
        for _ in 0..=self.config.raft.trailing_entries {
            last = self.propose(1, filler(0));
        }
        self.await_done(1, last);
        self.run(100 + self.latency_ms());
        for process in self.processes.values_mut() {
            process.replica.take_snapshot();
            process.replies.clear();
        }
        self.run(10 + self.hosts.snapshot_time.0 / 1_000);
    }
}

//! The part of a plan that only the preset `groups` has.

use serde::{Deserialize, Serialize};

/// The multi-Raft nodes of a walk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MultiRaft {
    /// The operator founds groups until there are this many.
    pub count: usize,
    pub has_sessions: bool,
    /// Whether a share of the requests and of the moves goes through the `Services` of the nodes.
    pub has_services: bool,
    /// Whether the nodes poll with `poll_action_applying`.
    pub applies_in_place: bool,
    pub options: GroupOptions,
}

/// Each field has the name of its field in `raft_groups::Options`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GroupOptions {
    pub heartbeat_interval: u64,
    pub command_bytes_max: u64,
    pub append_bytes_max: u64,
    pub chunk_bytes_max: u64,
    pub cache_bytes_max: u64,
    pub trailing_entries: u64,
    pub pinned_bytes_max: u64,
    pub lease_drift_ppm: Option<u32>,
    pub snapshot_after_bytes: u64,
    pub digest_every: u64,
    pub memory_bytes_max: u64,
    pub segment_bytes: u64,
    pub batch_bytes_max: u64,
    pub log_bytes_max: u64,
    pub copies_max: usize,
    pub wakes_max: usize,
    pub datagram_bytes_max: usize,
    pub balances_leaders: bool,
    /// Without it, the pause is the default one, which is longer than any run.
    #[serde(default)]
    pub scrub_pause: Option<u64>,
}

/// A stage that may follow the phase of random faults. A seed has at most one of the stages from `Overload` on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Stage {
    /// One node keeps a fault, and some groups stay stuck in a command or a snapshot, until each group with a healthy
    /// majority has served a request. Then each unharmed group that can spare a replica loses one and must get a new
    /// one, while the stuck groups stay stuck. In half of the seeds the node's fault lasts too.
    Lasting,
    /// All faults are healed, and the cluster must become quiescent.
    Rest,
    /// One node dies, is cut off or has a hung disk, and later returns; or it is drained.
    Outage,
    /// All nodes lose power, and an entry that has replaced another one is damaged.
    PowerLoss,
    /// Each group is read, and its clients send their closing operations.
    Close,
    /// In one seed of 32, 150 to 249 more groups are created, each link is limited to 8, 16 or 32 kB/s, and all groups
    /// are read five times. They must become quiescent within 120 election timeouts, plus 3 for each group.
    Overload,
    /// The disk of a leader's node has no free byte for about twenty election timeouts, and the node is restarted again
    /// and again. Then it must remove a replica.
    StartOnFullDisk,
    /// The same, but the node is asked for snapshots.
    SnapshotOnFullDisk,
    /// The same, but the node gets writes.
    WritesOnFullDisk,
    /// A node misses writes and returns with an empty disk. The groups must become quiescent before the operator
    /// repairs them.
    EmptyDisk,
    /// 30 groups of one node get a second voter behind a narrow link. Meanwhile a voter of another group returns, needs
    /// a snapshot from that node, and must catch up within 20 election timeouts.
    Growth,
    /// The state machine of one follower is stuck, while its group writes four times `log_bytes_max`.
    StuckFollower,
    /// One node has a slow disk for 100 election timeouts, and all groups get writes.
    SlowNode,
    /// A group loses all replicas but one. It is restored from a backup, or gets a forced bootstrap, amid up to three
    /// crashes.
    Recovery,
    /// Commands of 20 kB for one group arrive at a follower, faster than its link carries them. Another group gets
    /// short writes there.
    BusyFollower,
    /// The states in memory keep the replicated time and have a deadline a day away. They must append nothing for 40
    /// election timeouts.
    FarDeadline,
    /// A newcomer starts with another digest than the founder, and must not become a voter.
    OtherState,
    /// The operator forces a bootstrap at a follower that cannot reach its leader, or whose configuration is outdated.
    NeedlessBootstrap,
    /// The sectors around the end of an idle node's log are damaged, and scrubbing must repair that.
    IdleDamage,
    /// A follower starts from a file copy that lacks a write, while the only other member that has the write is down.
    OldCopy,
    /// All disks are full, and all nodes restart ten times, together or in turn. Reads must be answered each time. In half of the runs,
    /// the nodes first restart with longer segments.
    RestartsOnFullDisks,
    /// A leader's node loses its links to some of the others, in one direction or both. The operator tries to bootstrap and to remove
    /// its replicas, and then moves the leaders to voters that reach all members. Both ends of the cut must then serve.
    PartialPartition,
    /// Twice, two faults last until each group with a healthy majority has served writes and reads. One of them strikes a leader.
    TwoFaults,
}

impl Stage {
    /// Whether it leaves a group in a state that the operator and the rules of a further step do not understand.
    pub(crate) fn ends_walk(self) -> bool {
        matches!(self, Stage::Recovery | Stage::NeedlessBootstrap)
    }
}

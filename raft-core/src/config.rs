//! All limits and times of a node.

use serde::{Deserialize, Serialize};

use crate::types::{FeatureLevel, Span};

/// The settings of a node. Members may differ in them, as they do during a rolling restart; `docs/how-to/upgrades.md` says what a difference costs.
///
/// # Example
/// ```
/// let config = raft_core::Config::default();
/// assert!(config.validate().is_ok());
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Config {
    /// A follower starts an election after 1 to 2 times this timeout, chosen at random, without a message
    /// from a leader (Raft §5.2). Members may differ in it.
    pub election_timeout: Span,
    /// A leader hands its leadership over to a voter with a higher priority that has all committed entries. A voter of priority 0
    /// never asks for that, and one that is a round trip of `election_timeout` away does not get it. Members may have different
    /// priorities.
    pub priority: u8,
    /// A leader sends heartbeats at least this often. At most a third of the election timeout.
    pub heartbeat_interval: Span,
    /// A message without an acknowledgement is retransmitted after this time. Once round trips are measured,
    /// the leader waits twice the usual round trip instead: at least `retransmit_min`, and longer than this
    /// time only if round trips are that long. A follower with a link is only asked what it has.
    pub retransmit_after: Span,
    /// The shortest wait before a retransmission. See `retransmit_after`.
    pub retransmit_min: Span,
    /// The time limit of the rollback check. At startup a node asks the other members for the latest term,
    /// vote and acknowledgement that they have seen from it, to detect a disk that was rolled back to an
    /// older state. It neither votes nor acknowledges until they have replied or this time is over. On long links
    /// it waits twice as long as the first answer took, and two election timeouts at most.
    ///
    /// 0 turns the check off, in a cluster that has never had it on. To go back to a backup, restore one directory
    /// and force a bootstrap: see `docs/how-to/operations.md`.
    pub recall_timeout: Span,
    /// Bytes of entries in one append. At least one entry always fits.
    pub append_bytes_max: u64,
    /// Bytes of unacknowledged entries to one follower. With a link, it may have as many as that has room for, up to
    /// `unsynced_bytes_max`.
    pub window_bytes_max: u64,
    /// Unacknowledged appends to one follower without a link.
    pub window_appends_max: usize,
    /// Bytes of uncommitted entries. Above it, a leader refuses proposals, and a follower keeps the durable ones on disk only.
    pub uncommitted_bytes_max: u64,
    /// Bytes of one command; a longer one is refused.
    pub command_bytes_max: u64,
    /// Bytes of writes that the host has and that are not durable yet; above it, proposals are refused. Use the same value
    /// on every member: a follower with a lower one gets parts of a snapshot several times.
    pub unsynced_bytes_max: u64,
    /// Bytes of entries handed out to apply and not yet confirmed by `handle_applied`; above it, no more are handed out.
    pub apply_bytes_max: u64,
    /// Bytes of the reorder buffer, which keeps appends that arrive before their predecessors. 0 keeps none. It should
    /// hold a whole window: what finds no room counts as lost, and the leader slows down.
    pub reorder_bytes_max: u64,
    /// Bytes of entries that stay in memory after they are durable and applied. Evicted entries are read back from the disk
    /// when a follower needs them. 0 keeps none.
    pub cache_bytes_max: u64,
    /// Bytes of one chunk of a snapshot.
    pub chunk_bytes_max: u64,
    /// Bytes of a snapshot. A node refuses a longer one, from its own state machine and from a leader. A leader's snapshot
    /// that is refused takes no disk space. Use the same value on every member.
    pub snapshot_bytes_max: u64,
    /// Unacknowledged chunks of a snapshot to one follower without a link.
    pub chunks_in_flight_max: usize,
    /// Entries that stay in the log although a snapshot covers them, so that a follower that lags a little needs no snapshot.
    /// Those that are more than 8 MiB before the end of the log go all the same, unless `cache_bytes_max` is too small to tell.
    pub trailing_entries: u64,
    /// While a follower receives a snapshot, or catches up on entries that it covers, no newer one replaces it until this many
    /// bytes of later entries are applied. It should hold all that clients write during one transfer.
    pub pinned_bytes_max: u64,
    /// Whether a leader sends a new commit index to its followers at once. If not, followers learn it from the next append or
    /// heartbeat. That saves a third of the messages for commands that come one by one. But until the next heartbeat arrives,
    /// followers neither apply the last of these commands nor answer their own clients.
    pub commit_notices: bool,
    /// New voters catch up as learners before they vote. If they need longer than this, the membership change
    /// is undone.
    pub catch_up_timeout: Span,
    /// Leases (thesis §6.4.1): a leader answers its own reads without a round of messages, as long as no other node can have been
    /// elected. The value is a bound for the clocks that hosts read: between two members, their rates may differ by at most this many
    /// parts per million. None: no leases, and clocks never decide whether a read is right.
    ///
    /// **If a clock breaks the bound, reads may miss committed writes.** So each member needs a monotonic clock that never jumps ahead
    /// and that counts the time in which its machine sleeps (on Linux, `std::time::Instant` does not). Pass its readings in the order
    /// in which they were taken: if threads share a node, read the clock under the lock.
    ///
    /// A leader has a lease only while a majority of the voters have this setting on, and only from [`FeatureLevel::LEASE_GRANTS`] on.
    /// Otherwise it confirms each read with a quorum. So this setting and `election_timeout` can be changed by a rolling restart.
    pub lease_drift_ppm: Option<u32>,
    /// An idle cluster quiesces: after its last entry is applied everywhere, nobody sends heartbeats, and
    /// [`Raft::next_tick`](crate::Raft::next_tick) is none. For hosts with thousands of clusters.
    ///
    /// A quiescent cluster notices only with the next request that its leader is gone, and then needs one or
    /// two election timeouts more than otherwise. A host that learns that a machine is gone calls
    /// [`Raft::handle_leader_gone`](crate::Raft::handle_leader_gone) for each of its clusters. As long as any
    /// member is down, or has this setting off, a cluster stays awake. A follower's
    /// [priority](Config::priority) also keeps it awake.
    pub quiescence: bool,
    /// The latest feature level that this node knows. A lower one makes it behave like an earlier version, for tests of upgrades.
    /// Otherwise leave it as it is, and use [`Raft::change_feature_level`](crate::Raft::change_feature_level).
    pub feature_level: FeatureLevel,
    /// Reads that wait for their read index; above it, reads are refused. A leader keeps as many questions of its followers besides,
    /// and at least two of each.
    pub reads_max: usize,
    /// A read fails if it has no answer after this time.
    pub read_timeout: Span,
    /// A proposal whose outcome is not known after this time is reported as unknown. A replica with links may hold it for a quarter
    /// of this time before.
    pub proposal_timeout: Span,
    /// Proposals of this node whose outcome is not known yet; above it, proposals are refused.
    pub proposals_max: usize,
}

impl Default for Config {
    fn default() -> Config {
        Config {
            election_timeout: Span::from_millis(300),
            priority: 0,
            heartbeat_interval: Span::from_millis(50),
            retransmit_after: Span::from_millis(100),
            retransmit_min: Span::from_millis(5),
            recall_timeout: Span::from_millis(100),
            append_bytes_max: 64 << 10,
            window_bytes_max: 1 << 20,
            window_appends_max: 64,
            uncommitted_bytes_max: 16 << 20,
            command_bytes_max: 1 << 20,
            unsynced_bytes_max: 16 << 20,
            apply_bytes_max: 4 << 20,
            reorder_bytes_max: 2 << 20,
            cache_bytes_max: 16 << 20,
            chunk_bytes_max: 64 << 10,
            snapshot_bytes_max: 64 << 30,
            chunks_in_flight_max: 8,
            trailing_entries: 1_024,
            pinned_bytes_max: 64 << 20,
            commit_notices: true,
            catch_up_timeout: Span::from_millis(600_000),
            lease_drift_ppm: None,
            quiescence: false,
            feature_level: FeatureLevel::LATEST,
            reads_max: 16_384,
            read_timeout: Span::from_millis(3_000),
            proposal_timeout: Span::from_millis(10_000),
            proposals_max: 65_536,
        }
    }
}

/// A setting that can't work, and why.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConfigError {
    /// The field.
    pub setting: &'static str,
    /// The rule that its value breaks.
    pub rule: &'static str,
}

impl core::fmt::Display for ConfigError {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "config: {} {}", self.setting, self.rule)
    }
}

impl core::error::Error for ConfigError {}

impl Config {
    /// Checks the settings against each other.
    ///
    /// # Errors
    /// The first setting that can't work.
    pub fn validate(&self) -> Result<(), ConfigError> {
        let rules = [
            (self.heartbeat_interval.0 > 0, "heartbeat_interval", "must be above zero"),
            (
                self.election_timeout.0 / 3 >= self.heartbeat_interval.0,
                "election_timeout",
                "must be at least three heartbeat intervals",
            ),
            (self.election_timeout.0 < 1 << 48, "election_timeout", "must be below 2^48 microseconds"),
            (self.retransmit_after.0 > 0, "retransmit_after", "must be above zero"),
            (self.append_bytes_max > 0, "append_bytes_max", "must be above zero"),
            (self.window_bytes_max > 0, "window_bytes_max", "must be above zero"),
            (self.window_appends_max > 0, "window_appends_max", "must be above zero"),
            (self.uncommitted_bytes_max > 0, "uncommitted_bytes_max", "must be above zero"),
            (self.unsynced_bytes_max > 0, "unsynced_bytes_max", "must be above zero"),
            (self.apply_bytes_max > 0, "apply_bytes_max", "must be above zero"),
            (self.chunk_bytes_max > 0, "chunk_bytes_max", "must be above zero"),
            (self.chunk_bytes_max <= 1 << 20, "chunk_bytes_max", "must be at most 2^20"),
            (self.snapshot_bytes_max > 0, "snapshot_bytes_max", "must be above zero"),
            (self.chunks_in_flight_max > 0, "chunks_in_flight_max", "must be above zero"),
            (self.catch_up_timeout.0 > 0, "catch_up_timeout", "must be above zero"),
            (self.lease_drift_ppm.unwrap_or(0) < 1_000_000, "lease_drift_ppm", "must be below 1,000,000"),
            (self.feature_level <= FeatureLevel::LATEST, "feature_level", "must be at most the latest one"),
            (self.reads_max > 0, "reads_max", "must be above zero"),
            (self.read_timeout.0 > 0, "read_timeout", "must be above zero"),
            (self.proposal_timeout.0 > 0, "proposal_timeout", "must be above zero"),
            (self.proposals_max > 0, "proposals_max", "must be above zero"),
        ];
        for (holds, setting, rule) in rules {
            if !holds {
                return Err(ConfigError { setting, rule });
            }
        }
        Ok(())
    }
}

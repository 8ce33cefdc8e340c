//! The settings of a replica.

use serde::{Deserialize, Serialize};

use crate::config::{Config, ConfigError};
use crate::types::Span;

/// The settings of a replica: sessions, forwarding, snapshots and state comparison.
///
/// # Admission under load
///
/// A replica limits the bytes of commands in flight. The limit is what the replica has
/// completed in about the past 1.25 s, plus at most 256 KiB. Further commands wait in a queue. A command is refused
/// after it has waited for 2.5 s at the leader, or for 1.9 s at a follower. A forwarded command can wait another 3.1 s
/// at the leader.
///
/// During an overload, each of these waits is 0.6 s shorter, to leave time for a retry. A replica assumes an overload
/// for 10 s after a command has timed out in the queue. It also assumes an overload when a forwarded command arrives at
/// a queue that has not been empty for 1.25 s.
///
/// These times are for the default [`proposal_timeout`](Config::proposal_timeout) of 10 s, and scale with it.
///
/// # Example
/// ```
/// use raft_core::Span;
/// use raft_core::replica::ReplicaConfig;
///
/// let mut config = ReplicaConfig::default();
/// config.raft.election_timeout = Span::from_millis(1_000);
/// config.snapshot_after_bytes = 64 << 20;
/// assert!(config.validate().is_ok());
///
/// config.sessions_max = 0;
/// assert_eq!(config.validate().unwrap_err().setting, "sessions_max");
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaConfig {
    /// The settings of the consensus algorithm.
    pub raft: Config,
    /// The maximum number of open client sessions, above which the least recently used session expires.
    ///
    /// Use is measured by log index. The leader's limit is in the log and applies to all members.
    pub sessions_max: usize,
    /// The maximum total size of the responses that sessions store for retries, above which the least recently used
    /// sessions expire.
    ///
    /// Each response counts as its length plus [`RESPONSE_OVERHEAD_BYTES`]. The leader closes sessions through the log, so
    /// the responses of commands that are already in the log can exceed the limit.
    ///
    /// The leader decides because two versions of a program may encode the same response in different lengths. If each
    /// replica evicted sessions by size, the replicas would diverge during an upgrade.
    ///
    /// [`RESPONSE_OVERHEAD_BYTES`]: super::sessions::RESPONSE_OVERHEAD_BYTES
    pub session_bytes_max: u64,
    /// The `sessions_max` and `session_bytes_max` with which release 0.1 ran this cluster, if they differ from the present ones.
    ///
    /// Entries that 0.1 wrote below feature level 4 carry no limits, so each member applies them with these. They must be
    /// equal on all members while any log has such entries.
    pub early_session_limits: Option<(usize, u64)>,
    /// The maximum number of requests in progress at this member, each of which is identified by a *ticket*. Further
    /// requests are refused.
    pub tickets_max: usize,
    /// Whether a follower forwards commands to the leader instead of refusing them.
    pub forwarding: bool,
    /// A snapshot is taken after this many bytes of log entries have been applied since the previous snapshot.
    ///
    /// A restart replays these entries. For a large state, `snapshot_after_percent` raises the threshold.
    pub snapshot_after_bytes: u64,
    /// A snapshot also waits until the applied entries reach this percentage of the previous snapshot's size.
    ///
    /// Each snapshot of an in-memory state writes all of it. With a threshold that grows with the state, the bytes that
    /// snapshots write stay in proportion to the commands. It does not apply to a state on disk.
    pub snapshot_after_percent: u64,
    /// A snapshot is also taken when the log spans more than this many terms, because each term takes memory.
    pub snapshot_after_terms: usize,
    /// How long a follower waits for the leader's answer before it retransmits a forwarded command.
    ///
    /// The wait doubles each time, up to 64 times this value. While the leader answers nothing, only a few commands are
    /// retransmitted at a time. A retransmission goes only to the same leader in the same term.
    pub forward_retry: Span,
    /// The number of log entries after which the members compare their states at the latest, or 0 to never compare them.
    ///
    /// Members also compare within four election timeouts of a write, or within 2 s if that is shorter, and before a new
    /// member answers. That interval grows in a cluster of more than five members. A replica that differs from a majority stops. A comparison costs one [`StateMachine::digest`] and
    /// one short message to each other member.
    ///
    /// A large state is compared less often: after each comparison, a member pauses for 1 s for each 4 MB that it has
    /// hashed, or for 20 times the duration if that is longer. This setting then does not apply to a `Plain` state above
    /// 256 KiB, or to a state machine without a `digest`.
    ///
    /// [`StateMachine::digest`]: super::StateMachine::digest
    pub digest_every: u64,
    /// Identifies the program's executable. raft-net replaces the default of 0 with a hash of the executable, and any
    /// other host should set it likewise.
    ///
    /// A state machine without a `digest` is compared by the output of its `write`, which may change from one release to
    /// the next. Members therefore compare that output only if their builds are equal.
    pub build: u64,
}

impl ReplicaConfig {
    /// A program that has turned snapshots off may have no working `freeze`, `write` or `restore`.
    pub(super) fn takes_snapshots(&self) -> bool {
        self.snapshot_after_bytes < 1 << 40
    }

    /// Checks the settings.
    ///
    /// # Errors
    /// Returns the first invalid setting.
    pub fn validate(&self) -> Result<(), ConfigError> {
        let rules = [
            (self.sessions_max > 0, "sessions_max"),
            (self.session_bytes_max > 0, "session_bytes_max"),
            (self.tickets_max > 0, "tickets_max"),
            (self.snapshot_after_bytes > 0, "snapshot_after_bytes"),
            (self.snapshot_after_terms > 0, "snapshot_after_terms"),
            (self.forward_retry.0 > 0, "forward_retry"),
        ];
        for (holds, setting) in rules {
            if !holds {
                return Err(ConfigError { setting, rule: "must be above zero" });
            }
        }
        self.raft.validate()
    }
}

impl Default for ReplicaConfig {
    fn default() -> ReplicaConfig {
        ReplicaConfig {
            raft: Config::default(),
            sessions_max: 65_536,
            session_bytes_max: 64 << 20,
            early_session_limits: None,
            tickets_max: 65_536,
            forwarding: true,
            snapshot_after_bytes: 16 << 20,
            snapshot_after_percent: 50,
            snapshot_after_terms: 1_024,
            forward_retry: Span::from_millis(200),
            digest_every: 4_096,
            build: 0,
        }
    }
}

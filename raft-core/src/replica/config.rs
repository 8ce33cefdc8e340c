//! The settings of a replica.

use serde::{Deserialize, Serialize};

use crate::config::{Config, ConfigError};
use crate::types::Span;

/// The limits and times of the replica, beside those of the core.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaConfig {
    /// The settings of the core.
    pub raft: Config,
    /// Open sessions at most. The least recently used session, by log index, expires first. From feature level 4 on,
    /// the leader's limit is in the log and counts for all members. While any log has entries of a lower level, it must be
    /// the same on all members and at every restart; otherwise members diverge.
    pub sessions_max: usize,
    /// Bytes of stored responses at most, over all sessions. Each response counts [`RESPONSE_OVERHEAD_BYTES`] more than its
    /// length. Above it, the leader closes the least recently used sessions, so the responses of commands that are in the log already
    /// come on top. Below feature level 3 they expire at once, and the limit must be the same on all members, like `sessions_max`.
    ///
    /// [`RESPONSE_OVERHEAD_BYTES`]: super::sessions::RESPONSE_OVERHEAD_BYTES
    pub session_bytes_max: u64,
    /// Open requests at most; above it, requests are refused.
    pub tickets_max: usize,
    /// Whether a follower forwards proposals to the leader.
    pub forwarding: bool,
    /// A snapshot is taken when this many bytes of entries were applied since the last one. A restart replays these entries.
    pub snapshot_after_bytes: u64,
    /// A snapshot is also taken when the log has more terms than this, because each term needs memory.
    pub snapshot_after_terms: usize,
    /// A forwarded proposal without an answer is retransmitted after this time. The wait doubles each time,
    /// up to 64 times this value. While the leader answers none, only a few are repeated at a time.
    /// It goes only to the same leader in the same term.
    pub forward_retry: Span,
    /// Members compare the digests of their states after each entry whose index is a multiple of this number, and a replica that
    /// differs from a majority stops. 0 turns the comparison off. A digest costs one call of [`StateMachine::digest`] and one
    /// short message to each other member. Members with different values compare at the common multiples.
    ///
    /// [`StateMachine::digest`]: super::StateMachine::digest
    pub digest_every: u64,
}

impl ReplicaConfig {
    /// Checks the settings.
    ///
    /// # Errors
    /// The first setting that can't work.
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
            tickets_max: 65_536,
            forwarding: true,
            snapshot_after_bytes: 16 << 20,
            snapshot_after_terms: 1_024,
            forward_retry: Span::from_millis(200),
            digest_every: 4_096,
        }
    }
}

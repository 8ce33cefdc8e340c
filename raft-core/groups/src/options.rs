//! The settings of a node.

use raft_core::journal::SECTOR_BYTES;
use raft_core::replica::{ReplicaConfig, Scrubber};
use raft_core::wire::DATAGRAM_BYTES_MIN;
use raft_core::{Config, ConfigError, FeatureLevel, Span};

/// The settings of a node of many groups. Nodes may differ in them; `docs/how-to/upgrades.md` says what a difference costs.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Options {
    /// The settings of each replica. Thousands of replicas share the node's memory and disk, so these defaults differ from those of a
    /// single group. All others are equal.
    ///
    /// | setting | single group | here |
    /// |---|---|---|
    /// | `raft.quiescence` | false | true |
    /// | `raft.window_bytes_max` | 1 MiB | 256 KiB |
    /// | `raft.uncommitted_bytes_max` | 16 MiB | 1 MiB |
    /// | `raft.unsynced_bytes_max` | 16 MiB | 512 KiB |
    /// | `raft.apply_bytes_max` | 4 MiB | 256 KiB |
    /// | `raft.cache_bytes_max` | 16 MiB | 16 KiB |
    /// | `raft.pinned_bytes_max` | 64 MiB | 16 MiB |
    /// | `raft.trailing_entries` | 1,024 | 0 |
    /// | `raft.reads_max` | 16,384 | 4,096 |
    /// | `raft.proposals_max` | 65,536 | 4,096 |
    /// | `tickets_max` | 65,536 | 4,096 |
    /// | `sessions_max` | 65,536 | 1,024 |
    /// | `session_bytes_max` | 64 MiB | 4 MiB |
    /// | `snapshot_after_bytes` | 16 MiB | 4 MiB |
    /// | `snapshot_after_terms` | 1,024 | 64 |
    pub replica: ReplicaConfig,
    /// Replicas on this node.
    pub groups_max: usize,
    /// Bytes of a segment of the log: a multiple of 512. Keep it above `unsynced_bytes_max`, because the reserve for a full disk is two
    /// segments, and a longer burst of writes would stop the node there.
    pub segment_bytes: u64,
    /// A batch takes no further group once it has so many bytes, and no further write of a group that has a quarter of them.
    pub batch_bytes_max: u64,
    /// Above so many bytes of entries on the disk, the groups with the longest logs take snapshots. Above twice as many, groups that do
    /// not keep up get no more entries. A start reads the whole log.
    pub log_bytes_max: u64,
    /// Bytes of entries and commands in the memory of all replicas. A quarter is kept in equal shares, so busy groups can't stop the others.
    pub memory_bytes_max: u64,
    /// This many snapshots are written at a time. As many are sent to voters, and as many to newcomers; the same holds for receiving. A few
    /// more are written beside ones that may be stuck: see `docs/how-to/multi-raft.md`.
    pub copies_max: usize,
    /// So many groups without a request start at a time, or wake because a node has gone or come.
    pub wakes_max: usize,
    /// Bytes of one datagram.
    pub datagram_bytes_max: usize,
    /// Whether this node hands groups over to nodes that lead fewer.
    pub balances_leaders: bool,
    /// The average rate at which the node reads its files again to find damage. 0 turns scrubbing off.
    pub scrub_bytes_per_second: u64,
    /// The time between two rounds of scrubbing, and before the first one.
    pub scrub_pause: Span,
}

impl Default for Options {
    fn default() -> Options {
        let raft = Config {
            quiescence: true,
            window_bytes_max: 256 << 10,
            uncommitted_bytes_max: 1 << 20,
            unsynced_bytes_max: 512 << 10,
            apply_bytes_max: 256 << 10,
            cache_bytes_max: 16 << 10,
            pinned_bytes_max: 16 << 20,
            // No snapshot frees these, and they would add up beyond `log_bytes_max`.
            trailing_entries: 0,
            reads_max: 4_096,
            proposals_max: 4_096,
            ..Config::default()
        };
        Options {
            replica: ReplicaConfig {
                raft,
                sessions_max: 1_024,
                session_bytes_max: 4 << 20,
                tickets_max: 4_096,
                snapshot_after_bytes: 4 << 20,
                snapshot_after_terms: 64,
                ..ReplicaConfig::default()
            },
            groups_max: 65_536,
            segment_bytes: 16 << 20,
            batch_bytes_max: 1 << 20,
            log_bytes_max: 512 << 20,
            memory_bytes_max: 256 << 20,
            copies_max: 2,
            wakes_max: 256,
            datagram_bytes_max: 1_200,
            balances_leaders: true,
            scrub_bytes_per_second: Scrubber::BYTES_PER_SECOND,
            scrub_pause: Scrubber::PAUSE,
        }
    }
}

impl Options {
    /// Checks the settings.
    ///
    /// # Errors
    /// The first setting that can't work.
    pub fn validate(&self) -> Result<(), ConfigError> {
        self.replica.validate()?;
        let raft = &self.replica.raft;
        let write_bytes = self.message_bytes().max(raft.unsynced_bytes_max).max(raft.uncommitted_bytes_max);
        let rules = [
            (raft.priority == 0, "priority", "must be 0, since a priority keeps each group awake"),
            (raft.feature_level >= FeatureLevel::LINKS, "feature_level", "must be at least 3"),
            (
                write_bytes <= 1 << 28,
                "replica",
                "must have at most 2^28 bytes in a command, an append, unsynced and uncommitted",
            ),
            ((1..=1 << 17).contains(&self.groups_max), "groups_max", "must be from 1 to 2^17"),
            (self.segment_bytes.is_multiple_of(SECTOR_BYTES), "segment_bytes", "must be a multiple of 512"),
            ((1 << 13..=1 << 30).contains(&self.segment_bytes), "segment_bytes", "must be from 2^13 to 2^30"),
            (
                (1 << 10..=1 << 28).contains(&self.batch_bytes_max),
                "batch_bytes_max",
                "must be from 2^10 to 2^28",
            ),
            (
                self.memory_bytes_max / 8 >= self.message_bytes(),
                "memory_bytes_max",
                "must hold eight of the longest commands, appends or chunks",
            ),
            (self.copies_max > 0, "copies_max", "must be above zero"),
            (self.wakes_max > 0, "wakes_max", "must be above zero"),
            (self.datagram_bytes_max >= DATAGRAM_BYTES_MIN, "datagram_bytes_max", "must be at least 128"),
        ];
        rules
            .into_iter()
            .find(|(holds, ..)| !holds)
            .map_or(Ok(()), |(_, setting, rule)| Err(ConfigError { setting, rule }))
    }

    /// The longest content of a message.
    pub(crate) fn message_bytes(&self) -> u64 {
        let raft = &self.replica.raft;
        raft.command_bytes_max.max(raft.append_bytes_max).max(raft.chunk_bytes_max)
    }
}

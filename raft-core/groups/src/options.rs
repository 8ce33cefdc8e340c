//! The settings of a node.

use raft_core::journal::SECTOR_BYTES;
use raft_core::replica::{ReplicaConfig, Scrubber};
use raft_core::wire::DATAGRAM_BYTES_MIN;
use raft_core::{Config, ConfigError, Span};

/// The settings of a multi-Raft node. Nodes may use different settings; `docs/how-to/upgrades.md` explains the
/// consequences.
///
/// ```
/// use raft_groups::Options;
///
/// let mut options = Options::default();
/// assert_eq!(options.replica.sessions_max, 1_024);
/// options.replica.sessions_max = 4_096;
/// options.memory_bytes_max = 1 << 30;
/// assert!(options.validate().is_ok());
///
/// options.segment_bytes = 1_000_000;
/// assert_eq!(options.validate().unwrap_err().setting, "segment_bytes");
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Options {
    /// The settings of each replica, with lower default limits than for a single group.
    ///
    /// Thousands of replicas share the node's memory and disk, so the following defaults differ. All others are the
    /// same.
    ///
    /// | setting | single group | here |
    /// |---|---|---|
    /// | `raft.quiescence` | false | true |
    /// | `raft.command_bytes_max`, which includes a header | 1,025 KiB in raft-net's `NodeConfig` | 1 MiB |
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
    /// The maximum number of replicas on this node.
    pub groups_max: usize,
    /// The size of one segment file of the shared log, which must be a multiple of 512. At least 32 KiB are used. Each
    /// sync takes 4 KiB or more, and a busy log keeps up to 16 dead files.
    ///
    /// The next segments reuse those files. They are removed when the log is idle or the disk is low.
    ///
    /// Keep it above `unsynced_bytes_max`. On a full disk the log has a reserve of only two segments, and a burst of
    /// writes that exceeds the reserve stops the node. Another program, or a store, that immediately takes all freed
    /// space can also use up that reserve.
    pub segment_bytes: u64,
    /// The most bytes of log writes that share one fsync. A batch exceeds 1 MiB only while the disk is quick.
    ///
    /// A vote waits for the batch under way. So the limit starts at 1 MiB, doubles after a quick batch, and is halved
    /// after one that has taken more than an eighth of the election timeout. It does not grow beyond half a segment.
    ///
    /// A single group may fill a quarter of a batch, and always gets at least one write.
    pub batch_bytes_max: u64,
    /// When the uncompacted entries of all groups exceed this size, the groups with the longest logs take snapshots.
    ///
    /// If the log still grows to twice this size, the node throttles the groups whose state machines lag. A group then
    /// gets no new entries while its committed but unapplied entries exceed its share, which is this size divided by
    /// the number of groups. A leader hands its group over if a stuck command or snapshot has kept it from appending
    /// for an election timeout. Entries that `trailing_entries` retains count on top of this limit.
    ///
    /// The node reads the whole log when it starts. The disk needs space for about twice this size, and for four times
    /// this size while state machines lag. If the log alone fills a smaller disk, removing groups frees space only once
    /// more than half of the log is garbage.
    pub log_bytes_max: u64,
    /// The maximum memory for the log entries and pending commands of all replicas together.
    ///
    /// Any group accepts new commands while less than a quarter of this memory is in use. Beyond that, a group accepts
    /// them only within its own share, so that busy groups cannot starve the others. A share is a quarter of the memory
    /// divided by the number of replicas. For example, with 256 MiB and 1,024 replicas, all groups draw on one pool of
    /// 64 MiB, and each group has a share of 64 KiB.
    ///
    /// A group is *stuck* if its entries stay in memory, for example because its state machine hangs. While stuck
    /// groups hold a quarter of the memory, a command that is longer than its group's share is refused. Once half of
    /// the memory is in use, a stuck group takes only one more entry. If usage still reaches three quarters, every
    /// group is limited to its share.
    ///
    /// A replica keeps an applied entry in memory only as a leader, while a follower lacks it, and up to
    /// `cache_bytes_max`. The entries that leaders append themselves, about 100 bytes each, may exceed the limit,
    /// because no leader could be elected without them.
    ///
    /// The limit does not cover state machines, sessions, pending queries, the log's index (48 bytes for each stretch
    /// of consecutive entries), or network buffers (at most about 70 MiB outgoing and 40 MiB incoming for each peer).
    /// Messages that wait for the next poll may take a sixteenth of the limit in addition.
    pub memory_bytes_max: u64,
    /// The maximum number of snapshots that the node writes at a time, which also limits concurrent snapshot transfers.
    ///
    /// The limit applies separately to sending and receiving, and separately to voters and new members, so the repair
    /// of a voter never waits for a rebalancing. The transfers are divided equally among the peers that want them. If
    /// there are more such peers than this limit, a peer may have to wait for a running transfer to end. A transfer
    /// that stalls for 3 election timeouts loses its turn.
    ///
    /// A snapshot that never ends must not block the others. So once all running snapshots have lasted 768 election
    /// timeouts, the node starts one snapshot beyond the limit. If a follower needs the waiting snapshot, the node
    /// starts it after only 3 election timeouts. Both waits double for each further snapshot.
    ///
    /// The copy of a store stays on the leader's disk until it has been sent, so a node keeps at most twice this number
    /// of copies for voters, and as many for new members. It writes one more if no transfer has advanced for 3 election
    /// timeouts, and this wait doubles too.
    pub copies_max: usize,
    /// The maximum number of groups that the node starts or wakes at a time. A group with a client request is not held
    /// back by this limit.
    ///
    /// Groups wake when a node fails or returns. The same limit applies to groups that repeat an election, and in
    /// raft-net-groups to concurrent calls of `found` and `enter`. Commands and reads wake their group regardless of
    /// the limit. While a connection is congested, the limit is lower, leaders send only two heartbeats per election
    /// timeout, and leader balancing pauses, so that the overload ends.
    pub wakes_max: usize,
    /// The maximum size of a datagram between two nodes.
    pub datagram_bytes_max: usize,
    /// Whether this node transfers leadership to nodes that lead fewer groups.
    ///
    /// A node counts as slow for 32 election timeouts after a log write has taken half an election timeout, or a state
    /// machine has taken a whole one. A slow node is given leadership only by other slow nodes, or by a draining node
    /// that has no other choice.
    pub balances_leaders: bool,
    /// The average rate at which the node rereads its files to detect damage (scrubbing), or 0 to turn that off.
    pub scrub_bytes_per_second: u64,
    /// The pause before the first pass of scrubbing, and between two passes.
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
            batch_bytes_max: 8 << 20,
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
            (
                write_bytes <= 1 << 28,
                "replica",
                "must limit commands, appends, chunks, unsynced and uncommitted entries to 2^28 bytes",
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
                "must be at least 8 times the size of the largest command, append or chunk",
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

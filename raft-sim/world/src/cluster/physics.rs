//! The times that links and disks need, whatever the core does. The bounds of the rules of progress are made of them.

use raft_core::Index;

use super::Scene;

/// Four syncs with random times take longer than this many times their average once in 300,000 transfers.
const SYNCS: u64 = 20;

/// The bound of each of the first two stages, in election timeouts. Both stages together need two in half of all runs, and
/// fifteen in one run of a hundred.
const TIMEOUTS_MAX: u64 = 100;

impl Scene<'_> {
    /// The time in which an append, or a piece of a snapshot, is read, sent, written and answered, if nothing is lost.
    pub(crate) fn cycle(&self) -> u64 {
        // An entry may begin a segment. This takes up to six syncs, and the time for the segment's bytes.
        let (disk, settings) = (&self.env.setup.disk, &self.env.setup.settings);
        let written = disk.read_latency
            + 8 * (disk.sync_latency + disk.sync_steady + disk.write_latency)
            + takes(settings.segment_bytes + settings.batch_bytes_max, disk.bytes_per_second);
        self.env.round_trip()
            + written
            + takes(settings.append_bytes_max, self.env.setup.network.bytes_per_second)
    }

    /// The longest time that one entry takes, or one piece of a snapshot. With the smallest window, a follower that lacks the whole log
    /// receives one of them in each such time.
    pub(crate) fn entry_span(&self) -> u64 {
        let (network, settings) = (&self.env.setup.network, &self.env.setup.settings);
        // Of three messages one arrives (see `mild_ppm_max`), and of three answers two. A loss costs the longest wait of a
        // leader.
        let vain = 4 * settings.retransmit_after.max(2 * self.env.round_trip()) + network.noise.spike;
        self.cycle() + self.long_command_span() + if network.noise.loss_ppm > 0 { vain } else { 0 }
    }

    /// The time for so many entries, of which few are long if long commands are rare.
    pub(crate) fn entries_span(&self, entries: u64) -> u64 {
        let short =
            if self.env.setup.long_ppm > 0 { entries.saturating_sub(self.env.long_commands + 2) } else { 0 };
        entries * self.entry_span() - short * self.long_command_span()
    }

    /// The round trips that the settings demand for one transfer of the longest snapshot.
    pub(crate) fn snapshot_span(&self) -> u64 {
        let longest =
            (0..self.cluster.nodes.len()).map(|node| self.cluster.oracles.snapshot_bytes(node)).max();
        longest.unwrap_or(0) / self.snapshot_window() * self.env.round_trip()
    }

    /// The bytes of a snapshot that a leader may have under way, whatever its link allows.
    pub(crate) fn snapshot_window(&self) -> u64 {
        let settings = &self.env.setup.settings;
        settings.window_bytes_max.min(settings.unsynced_bytes_max).max(settings.chunk_bytes_max)
    }

    /// What the longest command takes beyond another entry.
    fn long_command_span(&self) -> u64 {
        let (network, settings) = (&self.env.setup.network, &self.env.setup.settings);
        let longer = self.env.setup.load.padding.saturating_sub(settings.append_bytes_max);
        takes(longer, network.bytes_per_second)
    }

    /// The longest election timeout that a member may have.
    pub(crate) fn longest_timeout(&self) -> u64 {
        self.env.setup.settings.election_timeout << u32::from(self.env.setup.varied != 0)
    }

    /// Whether one election can succeed: the successor writes its vote, and then the voters write theirs, two syncs each. With slower
    /// disks or longer links, or by a fast clock, the first attempt may fail.
    pub(crate) fn can_vote_in_time(&self) -> bool {
        let (disk, timeout) = (&self.env.setup.disk, self.env.setup.settings.election_timeout);
        let synced = SYNCS * (disk.sync_latency + disk.write_latency) + 4 * disk.sync_steady;
        let took = synced + self.env.round_trip();
        self.env.machines.iter().all(|one| took.max(one.clock.span(took)) < timeout)
    }

    /// The deadline of a stage that begins now.
    pub(crate) fn bound(&self) -> u64 {
        let entries = (0..self.cluster.nodes.len())
            .map(|node| self.end_of(node))
            .fold(self.cluster.oracles.committed(), Index::max)
            .0;
        let timeout = self.longest_timeout();
        self.env.now + timeout * TIMEOUTS_MAX + self.entries_span(entries)
    }
}

/// The microseconds that so many bytes take at a rate; none if the rate has no limit.
pub(crate) fn takes(bytes: u64, bytes_per_second: u64) -> u64 {
    (bytes * 1_000_000).checked_div(bytes_per_second).unwrap_or(0)
}

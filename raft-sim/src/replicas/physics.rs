//! The times that links and disks need, whatever the core does. The bounds of the rules of progress are made of them.

use super::Host;

/// A lossy link needs so many times the tries. Each datagram of a long command then crosses it six times, and at 5 % one of 900 is lost
/// that often in one run of 70,000.
const LOSSY_TRIES: u64 = 3;

impl Host<'_, '_> {
    /// The time in which an append, or a piece of a snapshot, is read, sent, written and answered, if nothing is lost.
    pub(super) fn cycle(&self) -> u64 {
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
    pub(super) fn entry_span(&self) -> u64 {
        let (network, settings) = (&self.env.setup.network, &self.env.setup.settings);
        // Of three messages one arrives (see `mild_ppm_max`), and of three answers two. A loss costs the longest wait of a
        // leader.
        let vain = 4 * settings.retransmit_after.max(2 * self.env.round_trip()) + network.noise.spike;
        self.cycle() + self.long_command_span() + if network.noise.loss_ppm > 0 { vain } else { 0 }
    }

    /// The time for so many entries, of which few are long if long commands are rare.
    pub(super) fn entries_span(&self, entries: u64) -> u64 {
        let short = if self.env.deployment.long_ppm > 0 {
            entries.saturating_sub(self.env.long_commands + 2)
        } else {
            0
        };
        entries * self.entry_span() - short * self.long_command_span()
    }

    /// What the longest command takes beyond another entry.
    fn long_command_span(&self) -> u64 {
        let (network, settings) = (&self.env.setup.network, &self.env.setup.settings);
        let longer = self.env.setup.load.padding.saturating_sub(settings.append_bytes_max);
        let further_tries =
            (self.env.queuefuls() - 1) * if network.noise.loss_ppm > 0 { LOSSY_TRIES } else { 1 };
        takes(longer, network.bytes_per_second)
            + further_tries * 4 * settings.retransmit_after.max(self.env.round_trip())
    }
}

/// The microseconds that so many bytes take at a rate; none if the rate has no limit.
pub(super) fn takes(bytes: u64, bytes_per_second: u64) -> u64 {
    (bytes * 1_000_000).checked_div(bytes_per_second).unwrap_or(0)
}

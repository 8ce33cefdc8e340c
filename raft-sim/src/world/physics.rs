//! The times that links and disks need, whatever the core does. The bounds of the rules of progress are made of them.

use super::World;
use crate::exemptions::Exemption;
use crate::machine::Machine;
use crate::workload::Workload;

/// A lossy link needs so many times the tries. Each datagram of a long command then crosses it six times, and at 5 % one of 900 is lost
/// that often in one run of 70,000.
const LOSSY_TRIES: u64 = 3;

impl<S: Machine, W: Workload<S>> World<S, W> {
    /// The time from one node to another and back, with the jitter and the asymmetry of the links.
    pub(super) fn round_trip(&self) -> u64 {
        let network = &self.setup.network;
        2 * ((network.latency + network.jitter) * network.asymmetry.max(1)
            + self.deployment.longest_distance())
    }

    /// The time in which an append, or a piece of a snapshot, is read, sent, written and answered, if nothing is lost.
    pub(super) fn cycle(&self) -> u64 {
        // An entry may begin a segment. This takes up to six syncs, and the time for the segment's bytes.
        let (disk, settings) = (&self.setup.disk, &self.setup.settings);
        let written = disk.read_latency
            + 8 * (disk.sync_latency + disk.sync_steady + disk.write_latency)
            + takes(settings.segment_bytes + settings.batch_bytes_max, disk.bytes_per_second);
        self.round_trip() + written + takes(settings.append_bytes_max, self.setup.network.bytes_per_second)
    }

    /// The longest time that one entry takes, or one piece of a snapshot. With the smallest window, a follower that lacks the whole log
    /// receives one of them in each such time.
    pub(super) fn entry_span(&self) -> u64 {
        let (network, settings) = (&self.setup.network, &self.setup.settings);
        // Of three messages one arrives (see `mild_ppm_max`), and of three answers two. A loss costs the longest wait of a
        // leader.
        let vain = 4 * settings.retransmit_after.max(2 * self.round_trip()) + network.noise.spike;
        self.cycle() + self.long_command_span() + if network.noise.loss_ppm > 0 { vain } else { 0 }
    }

    /// The time for so many entries, of which few are long if long commands are rare.
    pub(super) fn entries_span(&self, entries: u64) -> u64 {
        let short =
            if self.deployment.long_ppm > 0 { entries.saturating_sub(self.long_commands + 2) } else { 0 };
        entries * self.entry_span() - short * self.long_command_span()
    }

    /// What the longest command takes beyond another entry.
    fn long_command_span(&self) -> u64 {
        let (network, settings) = (&self.setup.network, &self.setup.settings);
        let longer = self.setup.load.padding.saturating_sub(settings.append_bytes_max);
        let further_tries = (self.queuefuls() - 1) * if network.noise.loss_ppm > 0 { LOSSY_TRIES } else { 1 };
        takes(longer, network.bytes_per_second)
            + further_tries * 4 * settings.retransmit_after.max(self.round_trip())
    }

    /// How many times the longest command fills the queue of a link. Hosts send a message at once, so it needs as many tries.
    pub(super) fn queuefuls(&self) -> u64 {
        let (network, longest) = (&self.setup.network, self.setup.load.padding);
        if network.bytes_per_second == 0 { 1 } else { longest.div_ceil(network.queue_bytes.max(1)).max(1) }
    }

    /// A client sends one of the rare long commands.
    pub(super) fn note_command_bytes(&mut self, bytes: u64) {
        self.long_commands += 1;
        if self.queuefuls() > 1 && bytes > self.setup.network.queue_bytes {
            self.counts.exempt(Exemption::LongCommand);
        }
    }
}

/// The microseconds that so many bytes take at a rate; none if the rate has no limit.
pub(super) fn takes(bytes: u64, bytes_per_second: u64) -> u64 {
    (bytes * 1_000_000).checked_div(bytes_per_second).unwrap_or(0)
}

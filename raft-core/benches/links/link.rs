//! One direction between two nodes: a queue, a rate, a delay, and losses by chance. Times are virtual nanoseconds.

use std::collections::VecDeque;

use xxhash_rust::xxh3::xxh3_64_with_seed;

/// 100 Mbit/s.
pub(crate) const BYTES_PER_SECOND: u64 = 12_500_000;
pub(crate) const SECOND: u64 = 1_000_000_000;
/// The headers of IPv4 and UDP.
const HEADERS: u64 = 28;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Path {
    pub(crate) round_trip_ms: u64,
    pub(crate) loss_percent: u8,
    /// A datagram is dropped if it would wait longer.
    pub(crate) queue_ms: u64,
}

pub(crate) struct Link {
    pub(crate) path: Path,
    pub(crate) is_cut: bool,
    seed: u64,
    sent: u64,
    busy_until: u64,
    under_way: VecDeque<(u64, Vec<u8>)>,
}

impl Link {
    pub(crate) fn new(path: Path, seed: u64) -> Link {
        Link { path, is_cut: false, seed, sent: 0, busy_until: 0, under_way: VecDeque::new() }
    }

    pub(crate) fn send(&mut self, now: u64, datagram: &[u8]) {
        if self.is_cut || self.busy_until > now + self.path.queue_ms * SECOND / 1_000 {
            return;
        }
        self.busy_until =
            self.busy_until.max(now) + (datagram.len() as u64 + HEADERS) * SECOND / BYTES_PER_SECOND;
        self.sent += 1;
        if xxh3_64_with_seed(&self.sent.to_le_bytes(), self.seed) % 100 >= u64::from(self.path.loss_percent) {
            let arrival = self.busy_until + self.path.round_trip_ms * SECOND / 2_000;
            self.under_way.push_back((arrival, datagram.to_vec()));
        }
    }

    pub(crate) fn take_arrived(&mut self, now: u64) -> Option<Vec<u8>> {
        self.under_way.front().filter(|(at, _)| *at <= now)?;
        self.under_way.pop_front().map(|(_, datagram)| datagram)
    }
}

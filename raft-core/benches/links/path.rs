//! The way of a datagram: a line with a rate and a queue, and then a distance with losses. Times are virtual nanoseconds.

use std::collections::BTreeMap;

use xxhash_rust::xxh3::xxh3_64_with_seed;

pub(crate) const SECOND: u64 = 1_000_000_000;
pub(crate) const MILLI: u64 = SECOND / 1_000;
/// The headers of IPv4 and UDP.
const HEADERS: u64 = 28;
/// The time at which a route changes, after the measurement has begun.
const REROUTE_AFTER: u64 = 4 * SECOND;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Path {
    pub(crate) megabits: u64,
    pub(crate) round_trip_ms: u64,
    /// A datagram is dropped if it would wait longer.
    pub(crate) queue_ms: u64,
    pub(crate) loss_percent: u8,
    pub(crate) oddity: Oddity,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Oddity {
    None,
    /// All that a node sends takes one line.
    OneLine,
    /// Each datagram takes up to so many milliseconds more, and may overtake others.
    Reordering(u64),
    /// The same, but a datagram waits for those before it.
    Jitter(u64),
    /// Losses come so many in a row.
    Bursts(u64),
    /// The round trip becomes so many milliseconds.
    Reroute(u64),
}

impl Path {
    pub(crate) fn new(round_trip_ms: u64, queue_ms: u64, loss_percent: u8) -> Path {
        Path { megabits: 100, round_trip_ms, queue_ms, loss_percent, oddity: Oddity::None }
    }

    /// Bytes a second that arrive, with all headers.
    pub(crate) fn delivered(self) -> u64 {
        self.megabits * 125_000 * u64::from(100 - self.loss_percent) / 100
    }
}

/// A bottleneck.
#[derive(Default)]
pub(crate) struct Line {
    busy_until: u64,
}

impl Line {
    /// When so many bytes have left; none if the queue is full.
    pub(crate) fn pass(&mut self, path: Path, now: u64, bytes: usize) -> Option<u64> {
        (self.wait(now) <= path.queue_ms * MILLI).then(|| {
            self.busy_until = self.busy_until.max(now) + (bytes as u64 + HEADERS) * 8_000 / path.megabits;
            self.busy_until
        })
    }

    pub(crate) fn wait(&self, now: u64) -> u64 {
        self.busy_until.saturating_sub(now)
    }
}

/// One direction between two nodes, behind its line.
pub(crate) struct Distance {
    pub(crate) is_cut: bool,
    /// From then on the path has its losses.
    pub(crate) measured_from: Option<u64>,
    seed: u64,
    sent: u64,
    last_arrival: u64,
    under_way: BTreeMap<(u64, u64), Vec<u8>>,
}

impl Distance {
    pub(crate) fn new(seed: u64) -> Distance {
        Distance {
            is_cut: false,
            measured_from: None,
            seed,
            sent: 0,
            last_arrival: 0,
            under_way: BTreeMap::new(),
        }
    }

    fn chance(&self, number: u64, below: u64) -> u64 {
        xxh3_64_with_seed(&number.to_le_bytes(), self.seed ^ below << 32) % below
    }

    /// A datagram leaves the line at this time.
    pub(crate) fn send(&mut self, path: Path, left: u64, datagram: &[u8]) {
        self.sent += 1;
        let (mut burst, mut at) = (1, left + path.round_trip_ms * MILLI / 2);
        match path.oddity {
            Oddity::Reordering(ms) => at += self.chance(self.sent, ms * MILLI),
            Oddity::Jitter(ms) => at = self.last_arrival.max(at + self.chance(self.sent, ms * MILLI)),
            Oddity::Bursts(datagrams) => burst = datagrams,
            Oddity::Reroute(ms) if self.measured_from.is_some_and(|from| from + REROUTE_AFTER <= left) => {
                at = left + ms * MILLI / 2;
            }
            Oddity::None | Oddity::OneLine | Oddity::Reroute(_) => {}
        }
        self.last_arrival = at;
        let is_lost =
            self.measured_from.is_some() && self.chance(self.sent / burst, 100) < path.loss_percent.into();
        if !self.is_cut && !is_lost {
            self.under_way.insert((at, self.sent), datagram.to_vec());
        }
    }

    pub(crate) fn take_arrived(&mut self, now: u64) -> Option<Vec<u8>> {
        Some(self.under_way.first_entry().filter(|first| first.key().0 <= now)?.remove())
    }
}

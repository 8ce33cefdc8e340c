//! The round trip of a link, and how much of it is spent in queues.
//!
//! The *base* is the shortest round trip of this period and the last one. Each period begins with a moment in which the links of a node
//! let their own queues run empty (`congestion.rs`). So the base follows a route that has become longer, and it includes what other
//! senders keep in a queue, but it never includes our own queue. Periods are counted on the node's clock, so that all its links have the
//! same ones: they may share a line.
//!
//! While the peer sends bulk too, its queue is a part of the round trip, and no cut of our window shortens it. The peer's clock tells the
//! two queues apart, as in RFC 6817. That only ever shortens what counts as ours, and by a bounded time, so a wrong clock does little harm.

use crate::types::{Instant, Span};

pub(super) const PERIOD: Span = Span::from_millis(2_000);
/// The round trip before the first measurement.
const ASSUMED: Span = Span::from_millis(100);
/// No round trip counts as longer. This keeps all products of times and bytes far below 2^64.
const LONGEST: Span = Span::from_millis(30_000);
/// The precision of a host's timers.
const PRECISION: Span = Span::from_millis(1);
/// A delay above the base is noise up to this, and up to an eighth of the base.
const NOISE: Span = Span::from_millis(2);
/// It is noise too up to so many times the jitter, but not beyond half of the base. Where packets keep their order, each
/// waits for the slowest one before it: the more are sent, the longer all take, as in a queue.
const JITTERS: u64 = 6;
/// The jitter is measured with at most so many bytes on the path. More would add the ups and downs of our own queue.
const LIGHT_BYTES: u64 = 12_000;
/// The longest queue that a link keeps by itself.
const QUEUE_MAX: Span = Span::from_millis(50);
/// The peer's queue counts for so long after its last bulk, and is at most so long.
const PEER_BUSY_FOR: Span = Span::from_millis(500);
const PEER_QUEUE_MAX: Span = Span(QUEUE_MAX.0 * 3 / 2);
/// The recent round trip is the shortest of two groups of so many measurements at least, so that jitter does not look like a queue.
const GROUP_SAMPLES: u32 = 4;

/// What a measurement has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum News {
    None,
    /// It is the first one of a period.
    Period,
    /// The same, and the base is now clearly longer.
    LongerPath,
}

/// What one acknowledgement tells.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sample {
    pub(super) took: Span,
    /// The microseconds of the way there, plus the difference of the two clocks. It wraps.
    pub(super) there: u32,
    pub(super) in_flight: u64,
}

/// The shortest of some times.
#[derive(Clone, Copy, Debug, Default)]
struct Shortest {
    /// Of the last period, and of this one.
    of_periods: [u64; 2],
    /// Of the last group, and of this one.
    of_groups: [u64; 2],
}

impl Shortest {
    fn new(time: u64) -> Shortest {
        Shortest { of_periods: [time; 2], of_groups: [time; 2] }
    }

    fn note(&mut self, time: u64, is_new_period: bool, is_new_group: bool) {
        for (two, is_new) in [(&mut self.of_periods, is_new_period), (&mut self.of_groups, is_new_group)] {
            *two = if is_new { [two[1], time] } else { [two[0], two[1].min(time)] };
        }
    }

    fn lasting(&self) -> u64 {
        self.of_periods[0].min(self.of_periods[1])
    }

    fn recent(&self) -> u64 {
        self.of_groups[0].min(self.of_groups[1])
    }
}

/// All times are microseconds.
#[derive(Clone, Debug, Default)]
pub(super) struct Delay {
    /// As in RFC 6298. Zero before the first measurement.
    smoothed: u64,
    variation: u64,
    latest: u64,
    /// The usual difference of two measurements in a row, as in RFC 3550. A queue changes more slowly.
    jitter: u64,
    /// It is the mean of the first so many differences, and later of about the last 16.
    jitter_samples: u64,
    least: u64,
    raised: u64,
    /// The round trip when the link last had little to send, or a shorter one since.
    unloaded: u64,
    period: u64,
    round_trips: Shortest,
    /// The way there, and its latest time. Only their differences mean something.
    ways_there: (Shortest, u64),
    /// How much of the recent round trip is the peer's queue, and when its bulk last came.
    on_way_back: u64,
    bulk_of_peer_at: Option<Instant>,
    /// The measurements of this group, and its beginning.
    group: (u32, Instant),
}

impl Delay {
    pub(super) fn measure(&mut self, now: Instant, Sample { took, there, in_flight }: Sample) -> News {
        let (took, period) = (took.0.clamp(1, LONGEST.0), now.0 / PERIOD.0);
        if self.smoothed == 0 {
            (self.smoothed, self.variation, self.least, self.period) = (took, took / 2, took, period);
            let there = 1 << 63 | u64::from(there);
            (self.round_trips, self.ways_there) = (Shortest::new(took), (Shortest::new(there), there));
        } else if in_flight <= LIGHT_BYTES {
            let before = self.jitter_samples;
            self.jitter = (before * self.jitter + took.abs_diff(self.latest)) / (before + 1);
            self.jitter_samples = (before + 1).min(15);
        }
        self.variation = (3 * self.variation + took.abs_diff(self.smoothed)) / 4;
        (self.smoothed, self.latest) = ((7 * self.smoothed + took) / 8, took);
        (self.least, self.raised) = (self.least.min(took), self.raised.min(took));
        self.unloaded = self.unloaded.min(took);
        let is_new_group = self.group.0 >= GROUP_SAMPLES && now.since(self.group.1).0 >= self.smoothed / 8;
        self.group = if is_new_group { (1, now) } else { (self.group.0.saturating_add(1), self.group.1) };
        let (is_new_period, before) =
            (core::mem::replace(&mut self.period, period) != period, self.without_queue());
        self.round_trips.note(took, is_new_period, is_new_group);

        let (ways, latest) = &mut self.ways_there;
        *latest = latest.wrapping_add_signed((there.wrapping_sub(*latest as u32) as i32).into());
        ways.note(*latest, is_new_period, is_new_group);
        let [ours, both] =
            [*ways, self.round_trips].map(|times| times.recent().saturating_sub(times.lasting()));
        let is_peer_busy = self.bulk_of_peer_at.is_some_and(|at| now.since(at) < PEER_BUSY_FOR);
        self.on_way_back = if is_peer_busy { both.saturating_sub(ours).min(PEER_QUEUE_MAX.0) } else { 0 };

        match is_new_period {
            false => News::None,
            true if self.base() > before => News::LongerPath,
            true => News::Period,
        }
    }

    pub(super) fn note_bulk_of_peer(&mut self, now: Instant) {
        self.bulk_of_peer_at = Some(now);
    }

    pub(super) fn on_way_back(&self) -> u64 {
        self.on_way_back
    }

    /// The recent round trip seems to have no queue of ours. It counts as the base until a shorter one is measured.
    pub(super) fn raise_base(&mut self) {
        self.raised = self.recent();
    }

    /// The link has little to send, so the recent round trip is that of the path, even if the base is still that of a shorter route. This
    /// does not change [`accepted`](Delay::accepted), because the delay may also be the queue of another link on the same line.
    pub(super) fn note_unloaded(&mut self) {
        self.unloaded = self.recent();
    }

    pub(super) fn measured(&self) -> Option<Span> {
        (self.smoothed > 0).then_some(Span(self.smoothed))
    }

    pub(super) fn usual(&self) -> Span {
        self.measured().unwrap_or(ASSUMED)
    }

    pub(super) fn latest(&self) -> Span {
        Span(self.latest)
    }

    /// An answer hardly ever takes longer.
    pub(super) fn worst(&self) -> Span {
        Span(self.usual().0 + (4 * self.variation).max(PRECISION.0))
    }

    fn shortest(&self) -> u64 {
        self.round_trips.lasting()
    }

    fn base(&self) -> u64 {
        self.shortest().max(self.raised)
    }

    /// The round trip now, without its jitter and the peer's queue.
    pub(super) fn recent(&self) -> u64 {
        (self.round_trips.recent() - self.on_way_back).max(1)
    }

    /// The longest round trip that shows no queue.
    fn without_queue(&self) -> u64 {
        let base = self.base();
        with_noise(base).max(base + (JITTERS * self.jitter).min(base / 2))
    }

    /// The part of a window that is on the path, if another part may be in a queue. A raised base does not count here: it is only a guess.
    pub(super) fn window_without_queue(&self, window: u64) -> Option<u64> {
        // A queue that counts as noise must run empty too. It would become part of the base, and the next one would grow on top of it.
        // So must one that a wrong clock shows as the peer's.
        let recent = self.round_trips.recent();
        (self.shortest() + NOISE.0 < recent)
            .then(|| window * with_noise(self.shortest()).min(recent) / recent)
    }

    pub(super) fn has_queue(&self) -> bool {
        self.recent() > self.without_queue().max(with_noise(self.unloaded))
    }

    /// How long a queue the link may keep. Where others keep a long one, a short one would leave it no share of the path.
    pub(super) fn queue_max(&self) -> u64 {
        QUEUE_MAX.0.max(if self.shortest() > with_noise(self.least) { self.shortest() / 2 } else { 0 })
    }

    /// The longest round trip that the link accepts.
    pub(super) fn accepted(&self) -> u64 {
        (self.base() + self.queue_max()).max(self.without_queue())
    }
}

fn with_noise(round_trip: u64) -> u64 {
    round_trip + (round_trip / 8).max(NOISE.0)
}

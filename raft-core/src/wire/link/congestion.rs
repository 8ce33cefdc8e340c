//! The congestion window, and the pacing of what it allows. Urgent messages wait for neither.
//!
//! The window is that of CUBIC (RFC 9438), so it shares a path with TCP. It differs in three things:
//!
//! | | why |
//! |---|---|
//! | a loss counts only beside a queue and above the path's usual loss, or if a fifth is lost | a path that loses packets by chance is not full |
//! | a long queue counts like a loss | heartbeats wait in that queue too, also those to other peers |
//! | it grows quickly while there is no queue | after a cut, CUBIC needs many seconds to fill a long path |
//!
//! A queueing delay of 50 ms counts as long. The links of a node may share one line, so busy links share an initial
//! window of 19 kB, and all share what they know of random loss. A long queue shrinks the window by less if the
//! follower is falling behind, so that the follower keeps up under overload. If three reductions leave the round trip
//! unchanged, the link assumes that the route has become longer, and resumes with at least half of its former window.

use super::delay::{Delay, News, PERIOD};
use super::flight::Sent;
use super::pacer::Pacer;
use crate::invariant::{Checked, check};
use crate::types::{Instant, Span};

/// The unit of the window, whatever the size of a datagram.
const PACKET: u64 = 1_200;
/// As in RFC 6928.
pub(super) const FIRST: u64 = 10 * PACKET;
/// The first windows of the links of a node that begin together. They may share a slow line, in which heartbeats wait behind them.
const ALL_FIRST: u64 = 16 * PACKET;
/// No loss cuts the window below this. A long queue does, down to a link's share of it: on a slow line more would keep that queue long,
/// and it would count as that of other senders.
const LEAST: u64 = 4 * PACKET;
/// Smaller shares of those two would be mostly headers.
const SHARES_MAX: u64 = 8;
const MOST: u64 = 16 << 20;
/// A cut leaves this much of the window: beta in RFC 9438.
const CUT_PERCENT: u64 = 70;
/// What a long queue leaves of the window of a link whose peer is falling behind. With equal shares of a saturated line, that peer would
/// stay behind for ever, and its clients would be refused. For the same reason, such a link keeps twice its share of [`LEAST`].
const CUT_PERCENT_BEHIND: u64 = 95;
/// With such cuts, a window that grows by this much of a packet in each round trip is as fast as TCP Reno: alpha in RFC 9438.
const RENO_GROWTH_PERCENT: u64 = 53;
/// CUBIC's constant, in bytes for each second to the third power.
const CUBIC: u64 = PACKET * 4 / 10;
/// A path that loses more than this, beside what the host expects, is full.
const HEAVY_LOSS_PERCENT: u64 = 20;
/// A path loses packets by chance if it loses one in so many without a queue, of about the last so many.
const LOSSY_FROM: u64 = 250;
const CHANCE_PACKETS: u64 = 4_096;
/// The share of losses is judged after a round trip, and so many packets at least.
const JUDGED_PACKETS: u64 = 64;
/// A link lets its queue run empty for as long as that may be, and so much more: other links measure only with their heartbeats.
const DRAIN: Span = Span::from_millis(100);
/// After so many cuts, all links on a line have shortened their queues.
const CUTS_IN_VAIN: u64 = 3;
/// After so many round trips without a queue and a cut, the window grows quickly.
const CALM_ROUND_TRIPS: u64 = 16;

#[derive(Clone, Debug)]
pub(super) struct Congestion {
    /// Invariant: from `LEAST / SHARES_MAX` to [`MOST`].
    window: u64,
    /// Invariant: from 2 to [`SHARES_MAX`]. So many links may share the line.
    shares: u64,
    /// None in a slow start.
    curve: Option<Curve>,
    /// What was sent before this time cuts the window no more.
    cut_at: Instant,
    /// Present while the round trip is too long.
    long_queue: Option<LongQueue>,
    /// When the path was last full.
    queue_at: Instant,
    /// When half of the window was last in use. None while the window is a share of the first one.
    used_at: Option<Instant>,
    drain: Option<Drain>,
    /// Packets that have arrived, packets that were lost, and since when.
    tally: (u64, u64, Instant),
    chance: Chance,
    /// That of all links of the node.
    chance_of_all: Chance,
    pacer: Pacer,
    /// Bytes since the peer was last asked for an acknowledgement at once.
    unasked: u64,
    pub(super) expected_loss_percent: u8,
    /// Whether the peer is falling behind the majority.
    pub(super) is_peer_behind: bool,
}

/// The round trip and the window at the moment when the round trip became too long, and the number of cuts since.
#[derive(Clone, Copy, Debug)]
struct LongQueue {
    round_trip: u64,
    window: u64,
    cuts: u64,
}

/// A temporary limit of the window. It empties the link's own queue, so that the base round trip can be measured.
#[derive(Clone, Copy, Debug)]
struct Drain {
    window: u64,
    until: Instant,
}

/// The window grows along a cubic curve, which is flat where the last cut was.
#[derive(Clone, Copy, Debug)]
struct Curve {
    top: u64,
    top_at: Instant,
    /// The window that TCP Reno would have, in 1,024ths of a byte.
    reno: u64,
}

/// How many of the packets that met no queue were lost.
#[derive(Clone, Copy, Debug, Default)]
struct Chance {
    packets: u64,
    lost: u64,
}

/// What all links of a node know together. They may share a line.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::wire) struct Line {
    /// Those with bulk to carry, whose paths have not shown more than a first window.
    slow_links: u64,
    chance: Chance,
}

impl Default for Congestion {
    fn default() -> Congestion {
        Congestion {
            window: FIRST,
            shares: 2,
            curve: None,
            cut_at: Instant(0),
            long_queue: None,
            queue_at: Instant(0),
            used_at: None,
            drain: None,
            tally: (0, 0, Instant(0)),
            chance: Chance::default(),
            chance_of_all: Chance::default(),
            pacer: Pacer::new(),
            unasked: 0,
            expected_loss_percent: 0,
            is_peer_behind: false,
        }
    }
}

impl Congestion {
    pub(super) fn window(&self) -> u64 {
        self.window
    }

    /// Forgets what the path has carried.
    pub(super) fn restart(&mut self) {
        *self = Congestion { expected_loss_percent: self.expected_loss_percent, ..Congestion::default() };
    }

    /// Counts this link too.
    pub(super) fn add_to(&self, line: Line, is_busy: bool) -> Line {
        let Chance { packets, lost } = line.chance;
        let chance = Chance { packets: packets + self.chance.packets, lost: lost + self.chance.lost };
        Line { slow_links: line.slow_links + u64::from(is_busy && self.window <= FIRST), chance }
    }

    /// Takes what all links know, this one included.
    pub(super) fn share_line(&mut self, line: Line) {
        (self.shares, self.chance_of_all) = (line.slow_links.clamp(2, SHARES_MAX), line.chance);
        if self.used_at.is_none() {
            self.window = if line.slow_links > 1 { ALL_FIRST / self.shares } else { FIRST };
        }
    }

    /// On a stream a packet can be long, and an urgent message waits for the one before it.
    pub(super) fn packet_bytes_max(&self) -> usize {
        (self.window / 4).max(PACKET / 2) as usize
    }

    /// A round trip was measured.
    pub(super) fn handle_delay(&mut self, now: Instant, delay: &mut Delay, news: News) {
        let unused_for = self.used_at.map_or(u64::MAX, |at| now.since(at).0);
        let is_unused = unused_for > 2 * delay.usual().0;
        if is_unused {
            delay.note_unloaded();
        }
        // After a pause, the links that begin together share a first window again.
        if is_unused && unused_for > PERIOD.0 / 2 && self.window <= FIRST {
            self.used_at = None;
        }
        if news == News::None {
            return;
        }
        // An old window says nothing of the path, and the links on one line would all use theirs at once.
        if is_unused && unused_for > PERIOD.0 {
            (self.window, self.curve) = ((self.window / 2).max(FIRST.min(self.window)), None);
        }
        if news == News::LongerPath {
            self.curve = None;
        }
        if let Some(window) = delay.window_without_queue(self.window) {
            let window = (window * 3 / 4).max((2 * LEAST / self.shares).min(self.window));
            self.drain = Some(Drain { window, until: now.plus(DRAIN).plus(Span(delay.queue_max())) });
        }
    }

    pub(super) fn handle_arrival(&mut self, now: Instant, sent: &Sent, delay: &mut Delay) {
        if sent.bytes == 0 {
            return;
        }
        self.tally.0 += 1;
        self.chance.note(false, delay);
        self.judge_losses(now, delay);
        if sent.at <= self.cut_at {
            return;
        }
        if delay.recent() > delay.accepted() {
            return self.shorten_queue(now, delay);
        }
        self.long_queue = None;
        if delay.has_queue() {
            self.queue_at = now;
            self.curve.get_or_insert(Curve { top: self.window, top_at: now, reno: self.window << 10 });
        }
        // On a slow line, a queue would double several times before it counts as the recent round trip.
        let is_draining = self.drain.is_some_and(|drain| now < drain.until);
        let may_grow = !is_draining && delay.latest().0 <= delay.accepted() + delay.on_way_back();
        if may_grow && self.used_at.is_some_and(|at| at >= sent.at) {
            self.window = (self.window + self.growth(now, sent.bytes, delay)).min(MOST);
        }
    }

    /// Cuts shorten our own queue at once. If the delay stays, it is that of other senders or of a longer route.
    fn shorten_queue(&mut self, now: Instant, delay: &mut Delay) {
        let recent = delay.recent();
        let first = self.long_queue.unwrap_or(LongQueue { round_trip: recent, window: self.window, cuts: 0 });
        if first.cuts >= CUTS_IN_VAIN && recent >= first.round_trip * 7 / 8 {
            // A delay that has not grown either is a longer route, so a slow start resumes from half the former window. The cuts may have left a
            // hundredth of that, and each doubling now takes a long round trip.
            let is_steady = recent <= first.round_trip * 9 / 8;
            let window = (2 * self.window).clamp(if is_steady { first.window / 2 } else { 0 }, first.window);
            delay.raise_base();
            (self.window, self.curve, self.long_queue) = (window, None, None);
        } else {
            let (percent, least) =
                if self.is_peer_behind { (CUT_PERCENT_BEHIND, 2 * LEAST) } else { (CUT_PERCENT, LEAST) };
            self.cut(now, self.window * delay.accepted() / recent, percent, least / self.shares);
            self.long_queue = Some(LongQueue { cuts: first.cuts + 1, ..first });
        }
    }

    fn growth(&mut self, now: Instant, bytes: u64, delay: &Delay) -> u64 {
        let Some(curve) = &mut self.curve else { return bytes };
        curve.reno += (bytes << 10) * PACKET * RENO_GROWTH_PERCENT / 100 / self.window;
        let goal = curve.at(now.plus(delay.usual())).max(curve.reno >> 10).min(self.window * 3 / 2);
        let is_calm = now.since(self.queue_at).0 / CALM_ROUND_TRIPS >= delay.usual().0;
        (goal.saturating_sub(self.window) * bytes / self.window).max(if is_calm { bytes / 8 } else { 0 })
    }

    pub(super) fn handle_loss(&mut self, now: Instant, sent: &Sent, delay: &Delay) {
        if sent.bytes == 0 || sent.at <= self.cut_at {
            return;
        }
        self.tally.1 += 1;
        self.chance.note(true, delay);
        // Links that have found their line lossy keep a queue in it. Another one would never find that out, and would yield to them.
        let (lost, packets) = (self.tally.1, self.tally.0 + self.tally.1);
        let is_usual = self.chance.explains(lost, packets)
            || (self.chance.packets < 3 * LOSSY_FROM && self.chance_of_all.explains(lost, packets));
        if delay.has_queue() && !is_usual {
            self.cut(now, self.window, CUT_PERCENT, LEAST);
        }
        self.judge_losses(now, delay);
    }

    fn judge_losses(&mut self, now: Instant, delay: &Delay) {
        let (arrived, lost, since) = self.tally;
        if arrived + lost >= JUDGED_PACKETS && now.since(since) >= delay.usual() {
            self.tally = (0, 0, now);
            if lost * 100 > (arrived + lost) * (HEAVY_LOSS_PERCENT + u64::from(self.expected_loss_percent)) {
                self.cut(now, self.window, CUT_PERCENT, LEAST);
            }
        }
    }

    /// The path has carried no more than `top`. The window falls to `percent` of that, but not below `least`.
    fn cut(&mut self, now: Instant, top: u64, percent: u64, least: u64) {
        (self.window, self.cut_at, self.tally) =
            ((top * percent / 100).max(least.min(self.window)), now, (0, 0, now));
        self.queue_at = now;
        let millis = cube_root(top.saturating_sub(self.window) * 1_000_000_000 / CUBIC);
        self.curve =
            Some(Curve { top, top_at: now.plus(Span::from_millis(millis)), reno: self.window << 10 });
    }

    /// Bytes a second. They are a little more than a window in a round trip, so that the window can be used, and can grow.
    fn rate(&self, delay: &Delay) -> u64 {
        let window = if self.curve.is_none() { 2 * self.window } else { self.window * 9 / 8 };
        (window * 1_000_000 / delay.usual().0).max(1)
    }

    /// Bulk waits to be sent behind `in_flight` bytes. Brings all that depends on the time up to date.
    pub(super) fn note_demand(&mut self, now: Instant, in_flight: u64, delay: &Delay) {
        self.pacer.refill(now, self.rate(delay));
        if in_flight + PACKET >= self.window / 2 {
            self.used_at = Some(now);
        }
        // A drain also ends if the queue for which it was planned is no longer allowed.
        let longest = Span(DRAIN.0 + delay.queue_max());
        self.drain.take_if(|drain| now >= drain.until || drain.until.since(now) > longest);
    }

    /// Whether a packet may follow `in_flight` bytes.
    pub(super) fn may_send(&self, in_flight: u64) -> bool {
        in_flight < self.allowed() && self.pacer.has_credit()
    }

    fn allowed(&self) -> u64 {
        self.drain.map_or(self.window, |drain| drain.window.min(self.window))
    }

    /// When a packet may follow `in_flight` bytes; none if that takes an acknowledgement.
    pub(super) fn sends_at(&self, in_flight: u64, delay: &Delay) -> Option<Instant> {
        (in_flight < self.allowed()).then(|| self.pacer.credit_at(self.rate(delay)))
    }

    /// A packet follows so many bytes. Returns whether the window needs its acknowledgement at once.
    pub(super) fn note_sent(&mut self, bytes: u64, in_flight: u64) -> bool {
        self.pacer.spend(bytes);
        self.unasked = self.unasked.min(in_flight) + bytes;
        let is_pressing = self.unasked >= (self.allowed() / 4).min(32 * PACKET);
        if is_pressing {
            self.unasked = 0;
        }
        is_pressing
    }

    pub(super) fn check_invariants(&self) -> Checked {
        check(
            (LEAST / SHARES_MAX..=MOST).contains(&self.window),
            "the congestion window is within its bounds",
        )?;
        check((2..=SHARES_MAX).contains(&self.shares), "the shares of a line are within their bounds")?;
        check(self.chance.lost <= self.chance.packets, "no more packets are lost than were sent")
    }
}

impl Chance {
    fn note(&mut self, is_lost: bool, delay: &Delay) {
        if !delay.has_queue() {
            (self.packets, self.lost) = (self.packets + 1, self.lost + u64::from(is_lost));
        }
        if self.packets >= CHANCE_PACKETS {
            (self.packets, self.lost) = (self.packets / 2, self.lost / 2);
        }
    }

    /// Whether so many losses among so many packets are usual on this path.
    fn explains(&self, lost: u64, packets: u64) -> bool {
        let is_lossy = self.lost >= 3 && self.lost * LOSSY_FROM >= self.packets;
        is_lossy && lost <= 3 + 2 * packets * self.lost / self.packets
    }
}

impl Curve {
    fn at(&self, time: Instant) -> u64 {
        let rise = |span: Span| (span.0 / 1_000).min(100_000).pow(3) * CUBIC / 1_000_000_000;
        (self.top + rise(time.since(self.top_at))).saturating_sub(rise(self.top_at.since(time)))
    }
}

/// Rounded down.
fn cube_root(number: u64) -> u64 {
    (0..21)
        .rev()
        .fold(0, |root: u64, bit| if (root | 1 << bit).pow(3) <= number { root | 1 << bit } else { root })
}

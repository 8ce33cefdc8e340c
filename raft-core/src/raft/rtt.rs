//! Measures how long an answer takes, and so after how long a message without an answer counts as lost (after RFC 6298, in
//! integers).

use serde::{Deserialize, Serialize};

use crate::config::Config;
use crate::types::{Instant, Round, Span};

/// How often an append without acknowledgement is sent again before the leader discards the window and probes. An append that is
/// lost after so many repeats was not lost by chance: more is under way than the path can carry.
pub(crate) const REPEATS_MAX: u32 = 3;
/// Repeated timeouts wait twice as long each, this often.
const DOUBLINGS_MAX: u32 = 6;

/// However long answers took, no message waits longer than this many election timeouts to be sent again. An answer that a link held back
/// once would count for long, and a disk that is slower is no longer waited for either.
const ELECTION_TIMEOUTS_MAX: u64 = 8;

/// An append in a reported gap counts as lost after so many round trips of heartbeats at the latest.
const GAP_LINKS: u64 = 8;

/// So many answers in a row that came only after a timeout show that the timeout is too short. Losses hardly ever do that.
const LATE_ANSWERS_MAX: u8 = 8;

/// Times one numbered question at a time. An answer names its question, so this works however often others were sent meanwhile.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Stopwatch {
    running: Option<(Round, Instant)>,
    /// What the last one took; zero before the first.
    took: Span,
}

impl Stopwatch {
    /// A question leaves. It is timed unless an earlier one is.
    pub(crate) fn start(&mut self, round: Round, now: Instant) {
        self.running.get_or_insert((round, now));
    }

    /// An answer comes. If it is to a later question, the timed one or its answer is lost.
    pub(crate) fn stop(&mut self, round: Round, now: Instant) {
        if let Some((timed, at)) = self.running.take_if(|(timed, _)| *timed <= round)
            && timed == round
        {
            self.took = now.since(at);
        }
    }

    pub(crate) fn took(&self) -> Span {
        self.took
    }
}

/// Smoothed round trips to one peer, its disk included.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct RoundTrip {
    /// Zero before the first measurement.
    smoothed: Span,
    variation: Span,
    timeouts: u32,
    /// Heartbeats measure the link alone. Appends and pieces can't once they are all repeated too early (Karn's rule).
    pub(crate) heartbeats: Stopwatch,
    /// The appends in a row that were acknowledged only after a timeout, and the shortest time that one took from its first copy.
    late: (u8, Span),
    /// Since the last progress, the peer has answered a repeat with the news that its disk is still at work.
    is_writing: bool,
}

impl RoundTrip {
    /// Takes the time between a message and its answer. The message was sent only once.
    pub(crate) fn measure(&mut self, sample: Span) {
        self.late = (0, Span(0));
        if self.smoothed == Span(0) {
            self.smoothed = Span(sample.0.max(1));
            self.variation = Span(sample.0 / 2);
            return;
        }
        let off = sample.0.abs_diff(self.smoothed.0);
        self.variation = Span((3 * self.variation.0 + off) / 4);
        self.smoothed = Span(((7 * self.smoothed.0 + sample.0) / 8).max(1));
    }

    /// Takes the time between the first copy of an append that was repeated and its acknowledgement. The peer's disk may have become
    /// slower than the timeout.
    pub(crate) fn note_repeated(&mut self, since_first: Span) {
        if !self.is_writing {
            return; // It was lost. Its time is that of the timeout, which would grow by measuring itself.
        }
        let (count, shortest) = self.late;
        self.late = (count + 1, if count == 0 { since_first } else { shortest.min(since_first) });
        if self.late.0 == LATE_ANSWERS_MAX {
            self.measure(self.late.1);
        }
    }

    /// The peer had what was repeated after a timeout.
    pub(crate) fn note_writing(&mut self) {
        self.is_writing = true;
    }

    /// The round trip of the link, without the peer's disk.
    pub(crate) fn link(&self) -> Span {
        self.heartbeats.took()
    }

    /// The usual round trip.
    pub(crate) fn usual(&self) -> Option<Span> {
        Some(self.smoothed).filter(|smoothed| *smoothed > Span(0))
    }

    /// How long an acknowledgement may well take, by the late ones too.
    pub(crate) fn worst(&self) -> Span {
        Span(self.smoothed.0 + 4 * self.variation.0).max(self.late.1)
    }

    /// Whether a message was sent again since the last progress, so that an answer may be to either copy.
    pub(crate) fn has_timed_out(&self) -> bool {
        self.timeouts > 0
    }

    /// An answer made progress.
    pub(crate) fn handle_progress(&mut self) {
        (self.timeouts, self.is_writing) = (0, false);
    }

    /// No answer came in time.
    pub(crate) fn handle_timeout(&mut self) {
        self.timeouts = (self.timeouts + 1).min(DOUBLINGS_MAX);
    }

    /// An append in a gap that the peer reports counts as lost once it is so old: the usual round trip.
    pub(crate) fn gap_age(&self, config: &Config) -> Span {
        // Without a shortest age, each of many answers about one gap would cause a retransmission of the whole gap.
        let usual = if self.smoothed == Span(0) { config.retransmit_min.max(Span(1)) } else { self.smoothed };
        // No disk delays a report. And while each append is repeated, nothing corrects a round trip that was once long.
        let links = Span(self.link().0.saturating_mul(GAP_LINKS));
        let usual = if links == Span(0) { usual } else { usual.min(links.max(config.retransmit_min)) };
        // The report itself comes after one round trip of the link. A quarter more lets datagrams overtake each other (RFC 8985).
        usual.max(Span(self.link().min(config.election_timeout).0 / 4 * 5))
    }

    /// A message without an answer counts as lost after this time: twice the usual round trip, or more if round trips vary,
    /// between `retransmit_min` and `retransmit_after`. Before the first measurement, it is `retransmit_after`. It is always longer
    /// than the link takes.
    pub(crate) fn timeout(&self, config: &Config) -> Span {
        let (link, most) =
            (self.link().0 + self.link().0 / 2, ELECTION_TIMEOUTS_MAX * config.election_timeout.0);
        if self.smoothed == Span(0) {
            return config.retransmit_after.max(Span(link.min(most)));
        }
        let usual = (2 * self.smoothed.0).max(self.smoothed.0 + 4 * self.variation.0).max(link).min(most);
        let longest = config.retransmit_after.0.max(usual);
        Span((usual.max(config.retransmit_min.0) << self.timeouts).min(longest.max(config.retransmit_min.0)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_answer_that_was_held_back_for_long_does_not_delay_repeats_for_as_long() {
        let config = Config::default();
        let mut round_trip = RoundTrip::default();
        round_trip.measure(Span(1_000 * config.election_timeout.0));
        let longest = Span(8 * config.election_timeout.0);
        assert_eq!(round_trip.timeout(&config), longest);
        for _ in 0..100 {
            round_trip.measure(Span(1_000));
        }
        assert!(round_trip.timeout(&config) < config.retransmit_after);
    }

    #[test]
    fn a_reported_gap_does_not_wait_for_a_round_trip_that_was_once_long() {
        let (config, mut round_trip) = (Config::default(), RoundTrip::default());
        round_trip.measure(Span::from_millis(500));
        assert_eq!(round_trip.gap_age(&config), Span::from_millis(500));
        round_trip.heartbeats.start(Round(1), Instant(0));
        round_trip.heartbeats.stop(Round(1), Instant(1_000));
        assert_eq!(round_trip.gap_age(&config), Span::from_millis(8));
    }

    #[test]
    fn appends_that_wait_for_their_timeout_lengthen_it_only_if_a_disk_is_why() {
        for (is_writing, usual) in [(false, 1_000), (true, 2_000)] {
            let mut round_trip = RoundTrip::default();
            round_trip.measure(Span(1_000));
            for _ in 0..LATE_ANSWERS_MAX {
                round_trip.handle_timeout();
                if is_writing {
                    round_trip.note_writing();
                }
                round_trip.note_repeated(Span(9_000));
                round_trip.handle_progress();
            }
            assert_eq!(round_trip.usual(), Some(Span(usual)));
        }
    }

    /// The weights are those of RFC 6298, 2.2 and 2.3.
    #[test]
    fn a_sample_counts_an_eighth_and_its_deviation_a_quarter() {
        let mut round_trip = RoundTrip::default();
        for (sample, smoothed, variation) in [(8_000, 8_000, 4_000), (16_000, 9_000, 5_000)] {
            round_trip.measure(Span(sample));
            assert_eq!((round_trip.smoothed, round_trip.variation), (Span(smoothed), Span(variation)));
        }
    }
}

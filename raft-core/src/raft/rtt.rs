//! Measures how long an answer takes, and so after how long a message without an answer counts as lost (after RFC 6298, in
//! integers).

use serde::{Deserialize, Serialize};

use crate::config::Config;
use crate::types::{Instant, Round, Span};

/// Repeated timeouts wait twice as long each, this often.
const DOUBLINGS_MAX: u32 = 6;

/// However long the last heartbeat took, no message waits longer than this many election timeouts to be sent again.
const ELECTION_TIMEOUTS_MAX: u64 = 8;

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
    /// Heartbeats measure the link alone, without the peer's disk.
    pub(crate) heartbeats: Stopwatch,
}

impl RoundTrip {
    /// Takes the time between a message and its answer. The message was sent only once.
    pub(crate) fn measure(&mut self, sample: Span) {
        if self.smoothed == Span(0) {
            self.smoothed = Span(sample.0.max(1));
            self.variation = Span(sample.0 / 2);
            return;
        }
        let off = sample.0.abs_diff(self.smoothed.0);
        self.variation = Span((3 * self.variation.0 + off) / 4);
        self.smoothed = Span(((7 * self.smoothed.0 + sample.0) / 8).max(1));
    }

    /// The round trip of the link, without the peer's disk.
    pub(crate) fn link(&self) -> Span {
        self.heartbeats.took()
    }

    /// The usual round trip.
    pub(crate) fn usual(&self) -> Option<Span> {
        Some(self.smoothed).filter(|smoothed| *smoothed > Span(0))
    }

    /// How long an acknowledgement may well take.
    pub(crate) fn worst(&self) -> Span {
        Span(self.smoothed.0 + 4 * self.variation.0)
    }

    /// Whether a message was sent again since the last progress, so that an answer may be to either copy.
    pub(crate) fn has_timed_out(&self) -> bool {
        self.timeouts > 0
    }

    /// An answer made progress.
    pub(crate) fn handle_progress(&mut self) {
        self.timeouts = 0;
    }

    /// No answer came in time.
    pub(crate) fn handle_timeout(&mut self) {
        self.timeouts = (self.timeouts + 1).min(DOUBLINGS_MAX);
    }

    /// A message without an answer counts as lost after this time: twice the usual round trip, or more if round trips vary,
    /// between `retransmit_min` and `retransmit_after`. Before the first measurement, it is `retransmit_after`. It is always longer
    /// than the link takes.
    ///
    /// Acknowledgements raise it to an election timeout at most, because a sample includes any outage that delayed its
    /// acknowledgement. A follower with a slower disk is merely asked again, which takes one short message.
    pub(crate) fn timeout(&self, config: &Config) -> Span {
        let election_timeout = config.election_timeout.0;
        let link = (self.link().0 + self.link().0 / 2).min(ELECTION_TIMEOUTS_MAX * election_timeout);
        if self.smoothed == Span(0) {
            return config.retransmit_after.max(Span(link));
        }
        let usual = (2 * self.smoothed.0).max(self.worst().0).min(election_timeout).max(link);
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
        assert_eq!(round_trip.timeout(&config), config.election_timeout);
        for _ in 0..100 {
            round_trip.measure(Span(1_000));
        }
        assert!(round_trip.timeout(&config) < config.retransmit_after);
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

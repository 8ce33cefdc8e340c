//! Finds that the leader's process has died, before an election timeout is over.
//!
//! ```text
//!   heard ── silent for 1.5 heartbeats ──> probe ── a sign ──> four pings ── no answer ──> gone
//!     ^──────────────────── any payload of the leader ─────────────┘
//! ```
//!
//! A *sign* is the transport's word that nobody listens at the leader's address. It may be forged or old, so it only begins the pings. And it
//! counts only for a leader that has said that it has no leases: those rest on the whole timeout.

use raft_core::{Instant, Member, Span, Term};

const PINGS: u64 = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Ask the transport for a sign.
    Probe,
    Ping,
    Gone,
}

/// Watches the leader of one term.
pub(crate) struct Detector {
    pub(crate) of: (Member, Term),
    heartbeat: Span,
    round_trip: Span,
    /// When to measure the round trip again. None once two answers in a row have taken about the same time.
    measure_at: Option<Instant>,
    heard: Instant,
    stage: Stage,
    /// None while the cluster is quiet, and its leader with it.
    due: Option<Instant>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// No ping was answered yet.
    New,
    HasLeases,
    Trusted,
    /// After a sign, and so many pings.
    Suspected(u64),
}

impl Detector {
    pub(crate) fn new(now: Instant, of: (Member, Term), heartbeat: Span) -> Detector {
        Detector {
            of,
            heartbeat,
            round_trip: Span(0),
            measure_at: None,
            heard: now,
            stage: Stage::New,
            due: Some(now),
        }
    }

    pub(crate) fn note_pong(&mut self, now: Instant, sent: Instant, has_leases: bool) {
        let before = core::mem::replace(&mut self.round_trip, now.since(sent));
        let tolerance = (self.heartbeat.0 / 8).max(before.0 / 4);
        let is_doubtful = before.0.abs_diff(self.round_trip.0) > tolerance && !has_leases;
        self.measure_at = is_doubtful.then(|| now.plus(self.heartbeat));
        self.stage = if has_leases { Stage::HasLeases } else { Stage::Trusted };
        self.note_heard(now);
    }

    pub(crate) fn note_heard(&mut self, now: Instant) {
        self.heard = now;
        if matches!(self.stage, Stage::Trusted | Stage::Suspected(_)) {
            (self.stage, self.due) = (Stage::Trusted, Some(self.overdue(now)));
        }
    }

    pub(crate) fn note_sign(&mut self) {
        if self.stage == Stage::Trusted {
            (self.stage, self.due) = (Stage::Suspected(0), Some(self.overdue(self.heard)));
        }
    }

    fn overdue(&self, heard: Instant) -> Instant {
        heard.plus(self.heartbeat).plus(Span(self.heartbeat.0 / 2))
    }

    pub(crate) fn next_tick(&self) -> Option<Instant> {
        let due = self.due.filter(|_| self.stage != Stage::HasLeases)?;
        Some(self.measure_at.map_or(due, |at| at.min(due)))
    }

    pub(crate) fn tick(&mut self, now: Instant, is_quiet: bool) -> Option<Step> {
        let rests = is_quiet && !matches!(self.stage, Stage::Suspected(_));
        self.due = (!rests).then(|| self.due.unwrap_or(self.overdue(now).plus(self.round_trip)));
        if !rests && self.measure_at.is_some_and(|at| at <= now) {
            self.measure_at = Some(now.plus(self.round_trip).plus(self.heartbeat));
            // A step that is due too goes first, so that no timer stays in the past.
            if self.due > Some(now) {
                return Some(Step::Ping);
            }
        }
        self.due.filter(|due| *due <= now)?;
        let (step, stage, wait) = match self.stage {
            Stage::HasLeases => return None,
            Stage::New => (Step::Ping, Stage::New, self.heartbeat.0),
            Stage::Trusted => (Step::Probe, Stage::Trusted, self.heartbeat.0),
            Stage::Suspected(PINGS) => (Step::Gone, Stage::Trusted, self.heartbeat.0),
            Stage::Suspected(pings) => {
                let answer = if pings + 1 == PINGS { self.round_trip.0.saturating_mul(2) } else { 0 };
                let pause = self.heartbeat.0.div_ceil(2 * PINGS);
                (Step::Ping, Stage::Suspected(pings + 1), answer.saturating_add(pause))
            }
        };
        (self.stage, self.due) = (stage, Some(now.plus(Span(wait))));
        Some(step)
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use raft_core::{Incarnation, NodeId};

    use super::Step::{Gone, Ping, Probe};
    use super::*;

    /// The steps until the time 220, with heartbeats of 80. The leader answers the first ping at 10.
    fn steps(has_leases: Option<bool>, is_quiet: bool, sign_at: u64, heard_at: u64) -> Vec<(u64, Step)> {
        let leader = Member { id: NodeId(1), incarnation: Incarnation(1) };
        let mut detector = Detector::new(Instant(0), (leader, Term(1)), Span(80));
        assert_eq!(detector.tick(Instant(0), false), Some(Ping));
        has_leases.inspect(|has_leases| detector.note_pong(Instant(10), Instant(0), *has_leases));
        let step = |now| {
            if now == sign_at {
                detector.note_sign();
            }
            if now == heard_at {
                detector.note_heard(Instant(now));
            }
            let is_due = detector.next_tick().is_some_and(|due| due.0 <= now);
            detector.tick(Instant(now), is_quiet).inspect(|_| assert!(is_due)).map(|step| (now, step))
        };
        (10..220).filter_map(step).collect()
    }

    #[test]
    fn a_leader_is_gone_only_after_a_silence_a_sign_and_pings() {
        assert_eq!(steps(Some(false), false, 0, 0), [(130, Probe), (210, Probe)]);
        assert_eq!(
            steps(Some(false), false, 140, 0),
            [(130, Probe), (140, Ping), (150, Ping), (160, Ping), (170, Ping), (200, Gone)]
        );
        assert_eq!(steps(Some(false), false, 20, 0).last(), Some(&(190, Gone)));
    }

    /// The first answer takes 300 and later ones take 2. The leader dies at 1,000.
    #[test]
    fn one_late_answer_does_not_delay_the_verdict() {
        let leader = Member { id: NodeId(1), incarnation: Incarnation(1) };
        let mut detector = Detector::new(Instant(0), (leader, Term(1)), Span(80));
        detector.note_pong(Instant(300), Instant(0), false);
        let mut pings = 0;
        for now in (300..=1_000).step_by(10) {
            detector.note_heard(Instant(now));
            if detector.tick(Instant(now), false) == Some(Ping) {
                detector.note_pong(Instant(now + 2), Instant(now), false);
                pings += 1;
            }
        }
        detector.note_sign();
        let gone = (1_000..2_000).find(|now| detector.tick(Instant(*now), false) == Some(Gone));
        assert_eq!((gone, pings), (Some(1_164), 2));
    }

    #[test]
    fn any_word_of_the_leader_voids_a_sign() {
        assert_eq!(steps(Some(false), false, 20, 30), [(150, Probe)]);
        assert_eq!(steps(Some(false), false, 20, 189).last(), Some(&(160, Ping)));
    }

    #[test]
    fn no_sign_counts_against_a_leader_that_may_have_a_lease() {
        assert_eq!(steps(Some(true), false, 20, 0), []);
        assert_eq!(steps(None, false, 20, 15), [(80, Ping), (160, Ping)]);
    }

    #[test]
    fn a_quiet_cluster_sends_nothing_without_a_sign() {
        assert_eq!(steps(Some(false), true, 0, 0), []);
        assert_eq!(steps(Some(false), true, 20, 0).last(), Some(&(190, Gone)));
    }
}

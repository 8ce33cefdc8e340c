//! The pings of a [`Detector`] to its leader.

use raft_core::{FeatureLevel, Instant, Member, Span, Term};
use serde::{Deserialize, Serialize};

use super::Node;
use crate::action::{Action, Notice};
use crate::detector::{Detector, Step};
use crate::encode_note;

/// A [`Note`] follows, in postcard.
pub(super) const PING: &str = "ping ";

/// Append-only: the position of a variant is its number on the wire.
#[derive(Serialize, Deserialize)]
enum Note {
    Ping {
        sent: Instant,
    },
    /// The answer of a leader. It leads a term in one process, so what it says of its leases holds for that term.
    Pong {
        sent: Instant,
        term: Term,
        has_leases: bool,
    },
    /// That of any other node, unless it leaves. A leader of release 0.1.2 needs it to pick its successor when it stops.
    Present,
}

pub(super) struct Pings {
    heartbeat: Span,
    has_leases: bool,
    detector: Option<Detector>,
}

impl Pings {
    pub(super) fn new(config: &raft_core::Config) -> Pings {
        Pings {
            heartbeat: config.heartbeat_interval,
            has_leases: config.lease_drift_ppm.is_some(),
            detector: None,
        }
    }

    pub(super) fn next_tick(&self) -> Option<Instant> {
        self.detector.as_ref().and_then(Detector::next_tick)
    }

    pub(super) fn note_heard(&mut self, now: Instant, from: Member) {
        if let Some(detector) = self.detector_of(from) {
            detector.note_heard(now);
        }
    }

    fn detector_of(&mut self, leader: Member) -> Option<&mut Detector> {
        self.detector.as_mut().filter(|detector| detector.of.0 == leader)
    }
}

impl Node {
    /// The transport says that nobody listens at the address of a peer. It need not be right.
    pub fn handle_sign(&mut self, peer: Member) {
        if let Some(detector) = self.pings.detector_of(peer) {
            detector.note_sign();
        }
    }

    pub(super) fn watch_leader(&mut self, now: Instant) {
        let (raft, own) = (self.replica.raft(), &mut self.pings);
        let watches = !raft.is_leader() && !own.has_leases && raft.feature_level() >= FeatureLevel::ECHOES;
        let of = raft.leader().filter(|_| watches).map(|leader| (leader, raft.term()));
        if own.detector.as_ref().map(|detector| detector.of) != of {
            own.detector = of.map(|of| Detector::new(now, of, own.heartbeat));
        }
        let Some(detector) = &mut own.detector else { return };
        let (leader, _) = detector.of;
        match detector.tick(now, raft.is_quiet()) {
            Some(Step::Probe) => self.out.push_back(Action::Probe(leader)),
            Some(Step::Ping) => self.send_ping(leader, &Note::Ping { sent: now }),
            Some(Step::Gone) => {
                self.replica.handle_leader_gone(now, leader);
                self.notify(Notice::LeaderGone(leader));
            }
            None => {}
        }
    }

    /// None if the note can't be read.
    pub(super) fn handle_ping(&mut self, now: Instant, from: Member, bytes: &[u8]) -> Option<()> {
        let Ok((note, [])) = postcard::take_from_bytes(bytes) else { return None };
        let (raft, own) = (self.replica.raft(), &mut self.pings);
        match (note, &mut own.detector) {
            (Note::Ping { sent }, _) if raft.is_leader() => {
                let pong = Note::Pong { sent, term: raft.term(), has_leases: own.has_leases };
                self.send_ping(from, &pong);
            }
            (Note::Pong { sent, term, has_leases }, Some(detector)) if detector.of == (from, term) => {
                detector.note_pong(now, sent, has_leases);
            }
            (Note::Ping { .. }, _) if !self.leaving.has_begun() => self.send_ping(from, &Note::Present),
            (Note::Ping { .. } | Note::Pong { .. } | Note::Present, _) => {}
        }
        Some(())
    }

    fn send_ping(&mut self, to: Member, note: &Note) {
        self.send_note(to, &encode_note(PING, note));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bytes_of_the_notes_do_not_change() {
        let (sent, bytes) = (Instant(300), |note| postcard::to_allocvec(&note).expect("it can be written"));
        assert_eq!(bytes(Note::Ping { sent }), [0, 0xAC, 2]);
        assert_eq!(bytes(Note::Pong { sent, term: Term(7), has_leases: true }), [1, 0xAC, 2, 7, 1]);
        assert_eq!(bytes(Note::Present), [2]);
    }
}

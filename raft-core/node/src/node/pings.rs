//! The pings of a [`Detector`] to its leader.

use raft_core::{Instant, Member, Span, Term};

use super::Node;
use crate::action::{Action, Notice};
use crate::detector::{Detector, Step};
use crate::message::NodeMessage;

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

    /// `of` is the leader that has answered, and its term.
    pub(super) fn note_pong(&mut self, now: Instant, of: (Member, Term), sent: Instant, has_leases: bool) {
        if let Some(detector) = self.detector.as_mut().filter(|detector| detector.of == of) {
            detector.note_pong(now, sent, has_leases);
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
        let watches = !raft.is_leader() && !own.has_leases;
        let of = raft.leader().filter(|_| watches).map(|leader| (leader, raft.term()));
        if own.detector.as_ref().map(|detector| detector.of) != of {
            own.detector = of.map(|of| Detector::new(now, of, own.heartbeat));
        }
        let Some(detector) = &mut own.detector else { return };
        let (leader, _) = detector.of;
        match detector.tick(now, raft.is_quiet()) {
            Some(Step::Probe) => self.out.push_back(Action::Probe(leader)),
            Some(Step::Ping) => self.send_to_node(leader, &NodeMessage::Ping { sent: now }),
            Some(Step::Gone) => {
                self.replica.handle_leader_gone(now, leader);
                self.notify(Notice::LeaderGone(leader));
            }
            None => {}
        }
    }

    pub(super) fn handle_ping(&mut self, from: Member, sent: Instant) {
        let raft = self.replica.raft();
        if raft.is_leader() {
            let pong = NodeMessage::Pong { sent, term: raft.term(), has_leases: self.pings.has_leases };
            self.send_to_node(from, &pong);
        }
    }
}

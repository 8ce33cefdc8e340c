//! The state of one peer: its sessions, the handshake under way, the payloads that wait for a session, and its timers.

use std::collections::VecDeque;
use std::net::SocketAddr;

use raft_core::{Boot, Instant, Span};

use super::config::Peer;
use super::handshake::Initiating;
use super::session::Sessions;

/// The most payloads that wait for a session. The oldest is dropped first, since Raft sends important messages again.
pub(crate) const WAITING_MAX: usize = 32;
/// The time between the first and the second initiation if no answer comes. It doubles each time.
const RETRY_MIN: Span = Span::from_millis(100);
/// The longest time between two initiations, without jitter. With jitter it is 800 ms, less than an election timeout of a second.
/// Only an answer to the last initiation counts, so a round trip must take less than three quarters of this.
const RETRY_MAX: Span = Span::from_millis(640);
/// If nothing was sent for this long after a received payload, an empty datagram is sent, so that the peer keeps the session.
const KEEPALIVE: Span = Span::from_millis(100);
/// If nothing was received in a session for this long after a datagram was sent, the peer may have lost the session. This is
/// [`KEEPALIVE`] and a round trip of 400 ms; slower links cause needless handshakes.
const SILENCE: Span = Span::from_millis(500);

/// A handshake that this member began and that has no answer yet.
pub(crate) struct Pending {
    /// The index of the handshake. The answer contains it.
    pub(crate) local: u32,
    /// None while a job computes a step of it.
    pub(crate) initiating: Option<Initiating>,
    /// The mark of the cluster secret that it was begun with.
    pub(crate) secret: u64,
    /// The peer's highest boot at that time. If the answer has a lower boot, the peer's boot went back.
    pub(crate) known: Boot,
}

/// The state of one peer. Its size is bounded: three sessions, one handshake and [`WAITING_MAX`] payloads.
pub(crate) struct PeerState {
    pub(crate) peer: Peer,
    /// The source address of the peer's last datagram; at first, its address in the table.
    pub(crate) address: SocketAddr,
    pub(crate) sessions: Sessions,
    pub(crate) pending: Option<Pending>,
    /// Initiations since the last success.
    pub(crate) attempts: u32,
    /// The next initiation is not sent before this time.
    pub(crate) retry_at: Instant,
    /// The boot and the number of the peer's newest handshake. The number is 0 if the peer only answered.
    pub(crate) newest: (Boot, u64),
    /// When the first payload arrived after the last sent datagram.
    unreturned: Option<Instant>,
    waiting: VecDeque<Vec<u8>>,
    pub(crate) traffic: Traffic,
}

/// The traffic counters of a peer, since it was added to the peer table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// Handshakes completed.
    pub handshakes: u64,
    /// Initiations sent.
    pub initiations: u64,
    /// Sealed datagrams.
    pub sealed: u64,
    /// Bytes of the payloads in sealed datagrams.
    pub sealed_bytes: u64,
    /// Authentic datagrams that arrived.
    pub opened: u64,
    /// Bytes of the payloads in authentic datagrams.
    pub opened_bytes: u64,
    /// Payloads that were dropped because too many waited for a session or for the socket.
    pub unsent: u64,
}

impl PeerState {
    pub(crate) fn new(peer: Peer, now: Instant) -> PeerState {
        PeerState {
            address: peer.address,
            peer,
            sessions: Sessions::default(),
            pending: None,
            attempts: 0,
            retry_at: now,
            newest: (Boot(0), 0),
            unreturned: None,
            waiting: VecDeque::new(),
            traffic: Traffic::default(),
        }
    }

    pub(crate) fn owns(&self, local: u32) -> bool {
        self.sessions.owns(local) || self.pending.as_ref().is_some_and(|pending| pending.local == local)
    }

    /// Stores a payload until there is a session.
    pub(crate) fn wait(&mut self, payload: &[u8]) {
        if self.waiting.len() == WAITING_MAX {
            self.waiting.pop_front();
            self.traffic.unsent += 1;
        }
        self.waiting.push_back(payload.to_vec());
    }

    pub(crate) fn take_waiting(&mut self) -> VecDeque<Vec<u8>> {
        std::mem::take(&mut self.waiting)
    }

    /// Notes a datagram sent in a session.
    pub(crate) fn note_sealed(&mut self, payload_bytes: usize) {
        self.unreturned = None;
        self.traffic.sealed += 1;
        self.traffic.sealed_bytes += payload_bytes as u64;
    }

    /// Notes an authentic datagram.
    pub(crate) fn note_opened(&mut self, now: Instant, payload_bytes: usize) {
        if payload_bytes > 0 {
            self.unreturned.get_or_insert(now);
        }
        self.traffic.opened += 1;
        self.traffic.opened_bytes += payload_bytes as u64;
    }

    /// Notes that a handshake is complete, whichever side began it.
    pub(crate) fn note_handshake(&mut self) {
        self.pending = None;
        self.attempts = 0;
        self.retry_at = Instant(0);
        self.traffic.handshakes += 1;
    }

    /// Notes a sent initiation, and sets the time of the next one. The time between them grows. `jitter` is any number.
    pub(crate) fn note_initiation(&mut self, now: Instant, jitter: u64) {
        let doubled = RETRY_MIN.0.saturating_mul(1 << self.attempts.min(16)).min(RETRY_MAX.0);
        // From three quarters to five quarters of the span.
        let span = doubled - doubled / 4 + jitter % (doubled / 2 + 1);
        self.retry_at = now.plus(Span(span));
        self.attempts = self.attempts.saturating_add(1);
        self.traffic.initiations += 1;
    }

    /// Delays this member's next initiation after an answer to the peer's: the peer's handshake will be complete sooner.
    pub(crate) fn note_answered(&mut self, now: Instant, allowance: Span) {
        self.retry_at = self.retry_at.max(now.plus(RETRY_MIN).plus(allowance));
    }

    /// The address for the next initiation: by turns the peer's last source address and its address in the table. None as long as neither
    /// is known.
    pub(crate) fn initiation_address(&self) -> Option<SocketAddr> {
        let (last, of_table) = (self.address, self.peer.address);
        let (first, second) =
            if self.attempts.is_multiple_of(2) { (last, of_table) } else { (of_table, last) };
        [first, second].into_iter().find(|address| !address.ip().is_unspecified())
    }

    /// When the next initiation is due: at once without a session, or else when the session must be renewed or the peer is
    /// silent.
    pub(crate) fn initiation_at(&self, now: Instant, secret: u64) -> Instant {
        if self.pending.as_ref().is_some_and(|pending| pending.initiating.is_none()) {
            return Instant(u64::MAX);
        }
        let wanted = match self.sessions.current() {
            None => Instant(0),
            Some(session) => {
                let rekey = session.rekey_at(now, secret);
                session.unanswered().map_or(rekey, |since| rekey.min(since.plus(SILENCE)))
            }
        };
        wanted.max(self.retry_at)
    }

    /// When an empty datagram is due.
    pub(crate) fn keepalive_at(&self) -> Option<Instant> {
        self.sessions.current().and(self.unreturned).map(|since| since.plus(KEEPALIVE))
    }

    /// When [`Secure::tick`](super::Secure::tick) next has an effect for this peer.
    pub(crate) fn due_at(&self, now: Instant, secret: u64) -> Instant {
        let rest = [self.keepalive_at(), self.sessions.expires_at()].into_iter().flatten().min();
        let initiation = self.initiation_at(now, secret);
        rest.map_or(initiation, |rest| rest.min(initiation))
    }
}

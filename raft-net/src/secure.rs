//! Authenticated, encrypted sessions between members over datagrams: the layer between the socket and [`raft_core::wire`],
//! without I/O.
//!
//! Raft trusts its peers, so a forged message could destroy data. Each datagram is therefore *sealed* (encrypted and
//! authenticated), in the style of WireGuard. A session begins with a `Noise_IKpsk2_25519_AESGCM_BLAKE2s` handshake,
//! which uses each member's static key and the cluster secret. After that, each datagram carries a counter, and is
//! accepted at most once. The sender of a payload is identified by the session, never by the payload's content.
//! Datagrams from a member whose key is not in the peer table are dropped.
//!
//! - **Unauthenticated senders get no answer.** A handshake datagram must prove that its sender has the cluster secret,
//!   and the proof is bound to this cluster, epoch and receiver. The check costs one short hash. No answer is longer
//!   than its request.
//! - **Old datagrams have no effect.** Handshakes are ordered by the sender's *boot number*, which rises at each start,
//!   and then by a sequence number. Each session has its own keys, and a peer's restart ends its earlier sessions.
//! - **Memory use is constant.** Each peer has at most three sessions, one handshake and a few queued payloads. Nothing
//!   is allocated for a datagram until it has passed either the handshake's MAC check and the rate limit, or the check
//!   of a session's authentication tag.
//! - **Members stay connected.** Each member starts sessions with all its peers immediately. It starts a new session
//!   when a peer has been silent for half a second, and before the old session expires. Once the network delivers
//!   datagrams, a payload that is resent every 100 ms arrives within 900 ms plus one round trip, regardless of earlier
//!   losses and restarts. Round trips may take up to 400 ms.
//!
//! Limits: the Noise library `snow` **has had no formal audit**, according to its own documentation, and it leaves copies of keys
//! in memory. An attacker with the cluster secret but without a member's key can use up the rate limit of handshakes, but can't
//! affect a session. Lengths and times of datagrams are not hidden.
//!
//! Architecture Invariant: nothing here reads a clock or uses a socket.

mod config;
mod connection;
mod datagram;
mod dropped;
mod handshake;
mod initiating;
mod jobs;
mod keys;
mod limit;
mod opening;
mod peer;
mod randomness;
mod responding;
mod secrets;
mod session;
mod window;

use std::collections::VecDeque;
use std::net::SocketAddr;

use raft_core::{Boot, Instant, Member};

use dropped::DropCounters;
use jobs::Jobs;
use limit::HandshakeLimit;
use peer::PeerState;
use secrets::Secrets;

pub use config::{
    DATAGRAM_BYTES_LIMIT, DATAGRAM_BYTES_MIN, PEERS_MAX, Peer, SecureConfig, SecureError, SessionLimits,
};
pub use connection::{Connection, ConnectionState};
pub(crate) use datagram::SEAL_BYTES;
pub use dropped::Dropped;
pub(crate) use jobs::{Computed, Job};
pub use keys::{ClusterSecret, ClusterSecrets, KeyError, PrivateKey, PublicKey};
pub use peer::Traffic;
pub use randomness::Randomness;

/// The maximum number of outgoing datagrams that wait to be polled. Further datagrams are dropped, and counted as
/// `unsent`.
pub(crate) const TRANSMITS_MAX: usize = 8_192;

/// A datagram to be sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transmit {
    /// The destination.
    pub address: SocketAddr,
    /// Its bytes, at most `datagram_bytes_max`.
    pub datagram: Vec<u8>,
}

/// A payload with an authenticated sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Received<'a> {
    /// The member that sealed it.
    pub from: Member,
    /// That member's boot number, which rises at each start.
    pub boot: Boot,
    /// The payload.
    pub payload: &'a [u8],
}

/// Evidence that a peer's data directory is a copy, or was restored from a copy.
///
/// The peer answered a handshake with a lower boot number than this member had already seen when the handshake began. A
/// delayed message can't cause this.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WentBack {
    /// The peer.
    pub member: Member,
    /// The peer's highest boot number that this member had seen.
    pub known: Boot,
    /// The boot number in the peer's answer.
    pub seen: Boot,
}

/// Why a payload can't be sealed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SealError {
    /// The member is not in the table of peers.
    #[error("{0} is not among the peers")]
    UnknownPeer(Member),
    /// The payload is longer than [`Secure::payload_bytes_max`].
    #[error("a payload of {bytes} bytes, more than the {bytes_max} that fit one datagram")]
    TooLarge {
        /// The payload's bytes.
        bytes: usize,
        /// The limit.
        bytes_max: usize,
    },
}

/// The sessions of one member with all its peers.
///
/// - Pass each incoming datagram to `handle_datagram`.
/// - Call `seal` to send a payload, and `set_peers` to change the peers.
/// - Call `tick` at the time that [`next_tick`](Secure::next_tick) returns, or more often.
/// - Call `poll_transmit` until it returns `None`, and send the datagrams that it returns.
///
/// # Example
/// ```
/// use raft_core::{Boot, ClusterId, Epoch, Incarnation, Instant, Member, NodeId};
/// use raft_net::secure::{ClusterSecret, Peer, PrivateKey, Secure, SecureConfig, SessionLimits};
///
/// let member = |id| Member { id: NodeId(id), incarnation: Incarnation(7) };
/// let address = |id: u64| std::net::SocketAddr::from(([127, 0, 0, 1], 7_000 + id as u16));
/// let keys = [PrivateKey::generate()?, PrivateKey::generate()?];
/// let publics = [keys[0].public(), keys[1].public()];
/// let secret = ClusterSecret::generate()?;
/// let [mut one, mut two] = [(0, 1), (1, 0)].map(|(own, other)| {
///     let peer = Peer { member: member(other), public: publics[other as usize], address: address(other) };
///     let config = SecureConfig {
///         own: member(own), boot: Boot(1), cluster: ClusterId(9), epoch: Epoch(0), key: keys[own as usize].clone(),
///         secrets: secret.clone().into(), peers: vec![peer], datagram_bytes_max: 1_200,
///         limits: SessionLimits::default(),
///     };
///     Secure::new(config, Instant(0)).unwrap()
/// });
/// one.seal(Instant(1), member(1), b"append these")?;
/// let mut heard = Vec::new();
/// while let Some(transmit) = one.poll_transmit() {
///     if let Some(received) = two.handle_datagram(Instant(2), address(0), &transmit.datagram)? {
///         heard.push((received.from, received.payload.to_vec()));
///     }
///     while let Some(transmit) = two.poll_transmit() {
///         one.handle_datagram(Instant(3), address(1), &transmit.datagram)?;
///     }
/// }
/// assert_eq!(heard, [(member(0), b"append these".to_vec())]);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct Secure {
    /// The settings. The fields below replace its `peers` and `secrets`.
    config: SecureConfig,
    public: PublicKey,
    prologue: [u8; 24],
    secrets: Secrets,
    /// Invariant: at most [`PEERS_MAX`], no two with one member or one key.
    peers: Vec<PeerState>,
    /// Numbers the initiations of this boot, from 1.
    initiations: u64,
    randomness: Randomness,
    limit: HandshakeLimit,
    /// None if the steps of handshakes are computed at once.
    jobs: Option<Jobs>,
    transmits: VecDeque<Transmit>,
    /// Datagrams for which `transmits` had no room.
    overflowed: u64,
    dropped: DropCounters,
    went_back: Option<WentBack>,
    /// The last payload that was opened.
    opened: Vec<u8>,
    /// The latest time that the host gave. It never goes back.
    now: Instant,
}

impl Secure {
    /// Starts handshakes with all peers.
    ///
    /// # Errors
    /// Returns the first invalid setting. Also fails if the operating system cannot supply random numbers.
    pub fn new(config: SecureConfig, now: Instant) -> Result<Secure, SecureError> {
        Secure::with_randomness(config, now, Randomness::os())
    }

    /// Like [`new`](Secure::new), but uses the given source of randomness.
    ///
    /// # Errors
    /// The same as for [`new`](Secure::new).
    pub fn with_randomness(
        config: SecureConfig,
        now: Instant,
        randomness: Randomness,
    ) -> Result<Secure, SecureError> {
        Secure::start(config, now, randomness, None)
    }

    /// As [`new`](Secure::new), for a host that computes the handshakes: see [`poll_job`](Secure::poll_job).
    pub(crate) fn with_jobs(config: SecureConfig, now: Instant) -> Result<Secure, SecureError> {
        Secure::start(config, now, Randomness::os(), Some(Jobs::default()))
    }

    fn start(
        mut config: SecureConfig,
        now: Instant,
        mut randomness: Randomness,
        jobs: Option<Jobs>,
    ) -> Result<Secure, SecureError> {
        config.validate()?;
        randomness.number().map_err(|_| SecureError::NoRandomness)?;
        let peers = std::mem::take(&mut config.peers);
        let mut secure = Secure {
            public: config.key.public(),
            prologue: datagram::prologue(config.cluster, config.epoch),
            secrets: Secrets::new(&config),
            peers: peers.into_iter().map(|peer| PeerState::new(peer, now)).collect(),
            initiations: 0,
            randomness,
            limit: HandshakeLimit::new(now),
            jobs,
            transmits: VecDeque::new(),
            overflowed: 0,
            dropped: DropCounters::default(),
            went_back: None,
            opened: vec![0; DATAGRAM_BYTES_LIMIT],
            now,
            config,
        };
        secure.tick(now);
        Ok(secure)
    }

    /// The longest payload that fits in one sealed datagram, in bytes.
    #[must_use]
    pub fn payload_bytes_max(&self) -> usize {
        self.config.datagram_bytes_max - SEAL_BYTES
    }

    /// Encrypts a payload for a member, and queues it for sending. If there is no session yet, the payload waits for a
    /// session. Only a few payloads can wait, and the oldest is dropped first.
    ///
    /// # Errors
    /// Returns a [`SealError`], in which case nothing is sent.
    pub fn seal(&mut self, now: Instant, to: Member, payload: &[u8]) -> Result<(), SealError> {
        self.advance(now);
        let bytes_max = self.payload_bytes_max();
        if payload.len() > bytes_max {
            return Err(SealError::TooLarge { bytes: payload.len(), bytes_max });
        }
        let place = self.peers.iter().position(|peer| peer.peer.member == to);
        let place = place.ok_or(SealError::UnknownPeer(to))?;
        self.peers[place].sessions.expire(self.now);
        if self.peers[place].sessions.current().is_some() {
            self.send(place, payload);
        } else {
            self.peers[place].wait(payload);
            self.initiate_if_due(place);
        }
        Ok(())
    }

    /// The next datagram to send.
    #[must_use]
    pub fn poll_transmit(&mut self) -> Option<Transmit> {
        self.transmits.pop_front()
    }

    /// Returns the most recent peer whose boot number was found to have decreased since the last call. Handshakes that
    /// this peer initiates are refused until its boot number reaches the earlier value again.
    #[must_use]
    pub fn poll_went_back(&mut self) -> Option<WentBack> {
        self.went_back.take()
    }

    /// Advances the time. This starts and retries handshakes, sends keepalives, and discards expired sessions.
    pub fn tick(&mut self, now: Instant) {
        self.advance(now);
        for place in 0..self.peers.len() {
            self.peers[place].sessions.expire(self.now);
            self.initiate_if_due(place);
            if self.peers[place].keepalive_at().is_some_and(|due| due <= self.now) {
                self.send(place, &[]);
            }
        }
    }

    /// Returns when [`tick`](Secure::tick) next has work to do, or `None` if there are no peers.
    #[must_use]
    pub fn next_tick(&self) -> Option<Instant> {
        let secret = self.secrets.current.mark;
        self.peers.iter().map(|peer| peer.due_at(self.now, secret)).min()
    }

    /// Replaces the table of peers. A peer with the same member and key keeps its sessions. The sessions of removed peers end at
    /// once.
    ///
    /// # Errors
    /// Fails if the new table is invalid. The old table then remains in use.
    pub fn set_peers(&mut self, now: Instant, peers: Vec<Peer>) -> Result<(), SecureError> {
        self.advance(now);
        self.config.validate_peers(self.public, &peers)?;
        let mut before = std::mem::take(&mut self.peers);
        for peer in peers {
            let same = |held: &PeerState| held.peer.member == peer.member && held.peer.public == peer.public;
            let state = match before.iter().position(same) {
                Some(place) => {
                    let mut state = before.swap_remove(place);
                    if state.peer.address != peer.address && !peer.address.ip().is_unspecified() {
                        state.address = peer.address;
                    }
                    state.peer = peer;
                    state
                }
                None => PeerState::new(peer, self.now),
            };
            self.peers.push(state);
        }
        self.tick(now);
        Ok(())
    }

    /// All peers with the state of their connections.
    #[must_use]
    pub fn connections(&self) -> Vec<Connection> {
        self.peers.iter().map(|peer| Connection::of(peer, self.now)).collect()
    }

    /// The number of dropped datagrams for each reason, also for reasons that never occurred.
    pub fn dropped(&self) -> impl Iterator<Item = (&'static str, u64)> + '_ {
        self.dropped.iter()
    }

    /// The datagrams that were dropped because [`TRANSMITS_MAX`] were waiting.
    pub(crate) fn overflowed(&self) -> u64 {
        self.overflowed
    }

    /// Takes a new time, unless it is before the last one.
    fn advance(&mut self, now: Instant) {
        self.now = self.now.max(now);
    }

    fn own_is_smaller_than(&self, peer: Member) -> bool {
        self.config.own < peer
    }

    /// Sends in the current session of a peer.
    fn send(&mut self, place: usize, payload: &[u8]) {
        let peer = &mut self.peers[place];
        if self.transmits.len() >= TRANSMITS_MAX {
            peer.traffic.unsent += 1;
            self.overflowed += 1;
            return;
        }
        if let Some(session) = peer.sessions.current_mut() {
            let datagram = session.seal(self.now, payload);
            peer.note_sealed(payload.len());
            self.transmits.push_back(Transmit { address: peer.address, datagram });
        }
    }

    /// Sends the waiting payloads in a new session, or an empty datagram if none wait.
    ///
    /// At least one datagram must leave, since each side waits for one. The responder sends nothing in the session before it
    /// received a datagram, and the initiator starts another handshake if it receives no answer.
    fn flush(&mut self, place: usize) {
        let waiting = self.peers[place].take_waiting();
        if waiting.is_empty() {
            self.send(place, &[]);
        }
        for payload in waiting {
            self.send(place, &payload);
        }
    }

    /// An index that no session or handshake here has.
    fn free_index(&mut self) -> Option<u32> {
        // Fewer than 2^9 of the 2^32 indexes are taken.
        (0..8).find_map(|_| {
            let index = self.randomness.number().ok()? as u32;
            let taken = self.peers.iter().any(|peer| peer.owns(index));
            (!taken).then_some(index)
        })
    }
}

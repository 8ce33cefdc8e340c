//! The state of a connection, for operators.

use std::net::SocketAddr;

use raft_core::{Boot, Instant, Member, Span};

use super::peer::{PeerState, Traffic};

/// A peer and the state of its session, for operators and metrics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Connection {
    /// The peer.
    pub member: Member,
    /// Where its datagrams are sent.
    pub address: SocketAddr,
    /// Whether there is a session.
    pub state: ConnectionState,
    /// The number of handshakes that this member has started since the last completed handshake. A value above a few
    /// means that the peer is not answering, even if a session still exists.
    pub attempts: u32,
    /// The traffic counters since the peer was added to the peer table.
    pub traffic: Traffic,
}

/// Whether there is a session with a peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConnectionState {
    /// Payloads can be sent.
    Connected {
        /// The peer's boot.
        boot: Boot,
        /// The age of the session.
        age: Span,
    },
    /// There is no session. Handshakes are sent.
    Connecting,
}

impl Connection {
    pub(crate) fn of(peer: &PeerState, now: Instant) -> Connection {
        let state = match peer.sessions.current() {
            Some(session) => ConnectionState::Connected { boot: session.origin.boot, age: session.age(now) },
            None => ConnectionState::Connecting,
        };
        let PeerState { address, attempts, traffic, .. } = *peer;
        Connection { member: peer.peer.member, address, state, attempts, traffic }
    }

    /// Whether there is a session.
    #[must_use]
    pub fn is_connected(&self) -> bool {
        matches!(self.state, ConnectionState::Connected { .. })
    }
}

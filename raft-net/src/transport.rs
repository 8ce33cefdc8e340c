//! The transport interface, which carries payloads between nodes and authenticates their senders.
//!
//! [`Node::start`](crate::Node::start) runs on [`Noise`], and [`Node::start_on`](crate::Node::start_on) on any
//! [`Transport`]. The feature `tls` adds the module `tls`: TCP with mutual TLS. All members of a cluster need the same
//! transport.
//!
//! # What a transport must do
//!
//! - **Report the authenticated sender** of each payload. Raft trusts its peers, so a payload that is attributed to the
//!   wrong sender can destroy data. The node drops a payload from a member that is not its peer, and a message whose
//!   claimed sender differs from the sender that the transport reports.
//! - **Never block.** All methods of an [`Endpoint`] run in the event loop, between heartbeats.
//! - **Deliver a payload complete and unchanged, or not at all.** The transport may lose, duplicate and reorder
//!   payloads, because the node retransmits as needed. It must not let a third party replay them later.
//! - **Bound its memory use**, and reconnect automatically after a failure.
//!
//! A transport that learns that a peer's process has died can call [`Inbox::note_gone`], so that an election begins sooner. The
//! built-in transports replace a silent connection after a fixed time, whatever `election_timeout` is: 0.5 seconds for UDP, and
//! 2 seconds for TLS.
//!
//! Before a [forced bootstrap](crate::directory::plan_forced_bootstrap), the built-in transports tell anyone who knows the cluster id
//! which member runs at their address, and whether it has a leader. A member on your own transport can't be asked.
//!
//! # Protections that only Noise provides
//!
//! - Noise refuses handshakes from a peer whose boot number has decreased, which means that its data directory was
//!   rolled back, and reports that in [`safety_broken`](crate::NodeStatus::safety_broken). Such a peer gets a session
//!   only by answering a handshake, so that the core can tell it to stop. On another transport, a node that runs from
//!   an old copy of a data directory can connect, and may displace the real member's connection. Only the core's own
//!   checks can then detect the copy.
//! - Noise uses the key in the data directory and the cluster's [`secrets`](crate::NodeConfig::secrets), and gives
//!   unauthenticated senders no other answer. On another transport the key protects nothing, and the secret may be
//!   [none](crate::secure::ClusterSecret::none).
//! - Noise rejects every replayed datagram. Another transport must do that itself.
//!
//! # Example
//! A transport between the nodes of one process. Only its own code can use the channels, so the sender is proven.
//!
//! ```
//! use std::collections::BTreeMap;
//! use std::io;
//! use std::task::{Context, Poll, ready};
//!
//! use raft_net::transport::{Endpoint, Inbox, Opening, Transport};
//! use raft_net::{Member, StartError};
//! use tokio::sync::mpsc::{Receiver, Sender};
//!
//! struct Channels {
//!     own: Member,
//!     others: BTreeMap<Member, Sender<(Member, Vec<u8>)>>,
//!     arrivals: Receiver<(Member, Vec<u8>)>,
//! }
//!
//! impl Transport for Channels {
//!     fn open(self, _: Opening) -> Result<Box<dyn Endpoint>, StartError> {
//!         Ok(Box::new(self))
//!     }
//! }
//!
//! impl Endpoint for Channels {
//!     fn payload_bytes_max(&self) -> usize {
//!         64 << 10
//!     }
//!
//!     fn send(&mut self, to: Member, payload: &[u8]) {
//!         if let Some(channel) = self.others.get(&to) {
//!             // If the channel is full, the payload is lost.
//!             let _ = channel.try_send((self.own, payload.to_vec()));
//!         }
//!     }
//!
//!     fn poll_receive(&mut self, context: &mut Context<'_>, inbox: &mut Inbox) -> Poll<io::Result<()>> {
//!         let (from, payload) = ready!(self.arrivals.poll_recv(context)).ok_or(io::ErrorKind::BrokenPipe)?;
//!         inbox.push(from, &payload);
//!         Poll::Ready(Ok(()))
//!     }
//! }
//! ```

mod inbox;
pub(crate) mod inquiry;
mod noise;
#[cfg(feature = "tls")]
pub mod tls;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::{Context, Poll};

use raft_core::{Boot, ClusterId, Member};

use crate::error::StartError;
use crate::secure::{ClusterSecrets, Connection, Peer, PrivateKey};

pub use inbox::Inbox;
pub use noise::Noise;

/// A way for the members of a cluster to reach each other. The [module](self) says what it must do.
pub trait Transport {
    /// Opens the endpoint of one node. The node calls this inside its runtime, after it has recovered its data directory.
    ///
    /// # Errors
    /// An error prevents the node from starting. Use [`StartError::System`] for your own message, and say what failed,
    /// where, and what to do.
    fn open(self, opening: Opening) -> Result<Box<dyn Endpoint>, StartError>;
}

/// The open transport of one node. No method may block.
///
/// The node drops its endpoint when it stops. From then on nothing may be sent, and the address should be free.
pub trait Endpoint: Send {
    /// Returns the maximum size of a payload in bytes, which must be at least 128 and must never change. The node
    /// splits longer messages into several payloads.
    ///
    /// The node does not split an [`add_member`](crate::Node::add_member) request or a
    /// [`note`](crate::NodeConfig::note). 1,024 bytes are enough for both, unless the note is long.
    fn payload_bytes_max(&self) -> usize;

    /// Sends a payload to a peer, either immediately or at the next [`flush`](Endpoint::flush). If the send buffer is
    /// full, drop the payload. A payload is never empty.
    fn send(&mut self, to: Member, payload: &[u8]);

    /// Called at the end of each round of the event loop, when the node has nothing more to send for now.
    fn flush(&mut self) {}

    /// Moves received payloads into the inbox, until there are no more or the inbox [is full](Inbox::is_full).
    ///
    /// After `Ready`, the node processes the inbox (which may be empty), flushes the endpoint, and polls again. Return
    /// `Pending` only if you have added nothing to the inbox, and wake the waker of `context` when there is more to do.
    ///
    /// # Errors
    /// Return an error only if the endpoint has failed permanently. The node then stops with
    /// [`StopReason::Broken`](crate::StopReason::Broken). For a transient error, call [`Inbox::note_error`] instead.
    fn poll_receive(&mut self, context: &mut Context<'_>, inbox: &mut Inbox) -> Poll<io::Result<()>>;

    /// Called when the node's leader, `peer`, has gone silent. If possible, check whether any process still listens at
    /// that peer's address. If none does, call [`Inbox::note_gone`] in a later poll.
    fn probe(&mut self, peer: Member) {
        let _ = peer;
    }

    /// Replaces the list of [peers](Opening::peers), because the members or their addresses have changed. The node
    /// itself drops payloads to and from members that are not in the list.
    ///
    /// # Errors
    /// If the endpoint can't use these peers, return an error and keep the previous list. The node logs the error.
    fn set_peers(&mut self, peers: &[Peer]) -> io::Result<()> {
        let _ = peers;
        Ok(())
    }

    /// Returns the list that [`Node::connections`](crate::Node::connections) reports.
    fn connections(&self) -> Vec<Connection> {
        Vec::new()
    }

    /// The counters for the node's status and metrics.
    fn figures(&self) -> Figures {
        Figures::default()
    }
}

/// Describes the node for which a transport is being opened. It is the argument of [`Transport::open`].
#[derive(Debug)]
#[non_exhaustive]
pub struct Opening {
    /// The node's own identity.
    pub member: Member,
    /// The member's boot number, which rises at each start.
    pub boot: Boot,
    /// Its cluster.
    pub cluster: ClusterId,
    /// The setting [`listen`](crate::NodeConfig::listen).
    pub listen: SocketAddr,
    /// The initial peers. A peer whose address is unknown has the address `0.0.0.0:0`, and must connect first. While a
    /// member is being replaced, two peers may have the same node id and address.
    pub peers: Vec<Peer>,
    /// The maximum size of a message, in bytes.
    pub message_bytes_max: usize,
    pub(crate) key: PrivateKey,
    pub(crate) secrets: ClusterSecrets,
    pub(crate) datagram_bytes_max: usize,
    pub(crate) socket_buffer_bytes: usize,
    pub(crate) responder: Arc<inquiry::Responder>,
}

/// The counters of an endpoint since it was opened. On a transport without datagrams, each frame counts as one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Figures {
    /// Datagrams that arrived, valid or not.
    pub datagrams_in: u64,
    /// Datagrams that were sent.
    pub datagrams_out: u64,
    /// Datagrams that could not be sent.
    pub datagrams_unsent: u64,
    /// How often the endpoint refused something, by reason. A reason is a label of `raft_dropped_total`. The node itself
    /// uses `no_room`, `not_a_peer`, `violation`, `wire` and `wrong_sender`.
    pub dropped: Vec<(&'static str, u64)>,
}

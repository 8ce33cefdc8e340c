//! What carries the payloads of a node, and names their senders.
//!
//! [`Node::start`](crate::Node::start) runs on [`Noise`], and [`Node::start_on`](crate::Node::start_on) on any
//! [`Transport`]. The feature `tls` adds the module `tls`: TCP with mutual TLS. All members of a cluster need the same
//! transport.
//!
//! # What a transport must do
//!
//! - **Name the authenticated sender** of each payload. Raft trusts its peers: a payload with a wrong sender can destroy
//!   data. The node drops a payload from a member that is not its peer, and a message that names another sender than the
//!   transport does.
//! - **Never block.** All methods of an [`Endpoint`] run in the event loop, between heartbeats.
//! - **Deliver a payload whole and unchanged, or not at all.** It may lose, double and reorder payloads, since the node
//!   repeats what matters. It must not let a third party replay them later.
//! - **Bound its memory**, and connect again by itself after a failure.
//!
//! A transport that learns that a peer's process has died can call [`Inbox::note_gone`], so that an election begins sooner. The
//! built-in transports replace a silent connection after a fixed time, whatever `election_timeout` is: 0.5 seconds for UDP, and
//! 2 seconds for TLS.
//!
//! # What only Noise gives
//!
//! - It refuses the calls of a peer whose boot went back, and reports that in [`safety_broken`](crate::NodeStatus::safety_broken).
//!   Such a peer gets a session only by answering a call, so that the core can stop it. On another transport an old copy of a data directory gets a
//!   connection, and may take it from the real member. Then only the checks of the core find the copy.
//! - It uses the key in the data directory and the cluster's [`secrets`](crate::NodeConfig::secrets), and does not answer
//!   strangers. On another transport the key protects nothing, and the secret may be [none](crate::secure::ClusterSecret::none).
//! - It refuses each replayed datagram. With another transport, that is the transport's job.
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
mod noise;
#[cfg(feature = "tls")]
pub mod tls;

use std::io;
use std::net::SocketAddr;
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
    /// The node does not start then. [`StartError::System`] takes any text: say what failed, where, and what to do.
    fn open(self, opening: Opening) -> Result<Box<dyn Endpoint>, StartError>;
}

/// The open transport of one node. No method may block.
///
/// The node drops its endpoint when it stops. From then on nothing may be sent, and the address should be free.
pub trait Endpoint: Send {
    /// The longest payload, in bytes: at least 128, and always the same. The node splits longer messages.
    ///
    /// A request of [`add_member`](crate::Node::add_member) and a [`note`](crate::NodeConfig::note) are not split. 1,024
    /// bytes are enough for them, unless the note is long.
    fn payload_bytes_max(&self) -> usize;

    /// Sends a payload to a peer, at once or at the next [`flush`](Endpoint::flush). If there is no room, it drops the payload.
    /// A payload is never empty.
    fn send(&mut self, to: Member, payload: &[u8]);

    /// Ends a round of the event loop: the node has nothing more to send for now.
    fn flush(&mut self) {}

    /// Puts payloads that have arrived into the inbox, and stops when it [is full](Inbox::is_full).
    ///
    /// After `Ready` the node handles the inbox, which may be empty, flushes, and polls again. `Pending` means that nothing was
    /// put there, and that the waker of `context` is woken when there is more to do.
    ///
    /// # Errors
    /// The endpoint will never work again. The node stops with [`StopReason::Broken`](crate::StopReason::Broken). For an
    /// error that may pass, call [`Inbox::note_error`].
    fn poll_receive(&mut self, context: &mut Context<'_>, inbox: &mut Inbox) -> Poll<io::Result<()>>;

    /// The node's leader is silent. If the endpoint can, it finds out whether anybody listens at that peer's address. If nobody does, it
    /// calls [`Inbox::note_gone`] in a later poll.
    fn probe(&mut self, peer: Member) {
        let _ = peer;
    }

    /// Replaces the [peers](Opening::peers), because members or their addresses have changed. The node itself drops payloads
    /// to and from all others.
    ///
    /// # Errors
    /// The endpoint can't use these peers, and keeps those that it had. The node logs the error.
    fn set_peers(&mut self, peers: &[Peer]) -> io::Result<()> {
        let _ = peers;
        Ok(())
    }

    /// The answer of [`Node::connections`](crate::Node::connections).
    fn connections(&self) -> Vec<Connection> {
        Vec::new()
    }

    /// The counters for the node's status and metrics.
    fn figures(&self) -> Figures {
        Figures::default()
    }
}

/// The node that opens a transport.
#[derive(Debug)]
#[non_exhaustive]
pub struct Opening {
    /// The member that the node is.
    pub member: Member,
    /// The number of this start of the member.
    pub boot: Boot,
    /// Its cluster.
    pub cluster: ClusterId,
    /// The setting [`listen`](crate::NodeConfig::listen).
    pub listen: SocketAddr,
    /// The members to talk to at first. The address of one that has to call first is `0.0.0.0:0`. During a replacement, two of
    /// them may have the same number and address.
    pub peers: Vec<Peer>,
    /// The longest message, in bytes. To a peer without a link, the node sends all payloads of a message in one round.
    pub message_bytes_max: usize,
    pub(crate) key: PrivateKey,
    pub(crate) secrets: ClusterSecrets,
    pub(crate) datagram_bytes_max: usize,
    pub(crate) socket_buffer_bytes: usize,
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

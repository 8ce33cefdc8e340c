//! TCP with mutual TLS 1.3, for networks without UDP. It needs the feature `tls`.
//!
//! # Certificates
//!
//! Each member needs a certificate from your own certificate authority, for the DNS name that [`name`] returns. The
//! name contains the member's incarnation, node id and cluster id, and is never resolved. The certificate must allow
//! both server and client authentication. A node communicates with the holder of such a certificate only while that
//! member is one of its peers.
//!
//! Create the data directory before you issue the certificate, because the directory determines the incarnation. With a
//! wildcard in place of the first label, one certificate covers all incarnations of a node. A replacement member then
//! needs no new certificate, but the old machine can use its copy to impersonate any later member with that node id.
//!
//! The certificate of a removed or replaced member stops working ten seconds later. The exception is a member that a forced
//! bootstrap has left behind: it remains a peer, so that it can learn that its epoch is over.
//!
//! A key must be Ed25519, P-256 or P-384 (with the curve's name and an uncompressed public part), or RSA with 2,048, 3,072 or
//! 4,096 bits.
//!
//! Post-quantum key exchange and revocation lists are not supported. Anybody who reaches the port can read the node's
//! certificate.
//!
//! Expiry is checked only when a connection begins, so an expired certificate goes unnoticed until the next reconnect.
//! No metric reports the expiry date. Monitor it yourself, and pass a new certificate to [`Tls::renew`] in time.
//!
//! # Connections
//!
//! A node connects to each peer with which it has no connection, and a connection carries payloads in both directions.
//! A connection that is silent for two seconds is replaced. Handshakes run on a separate thread, and time out after
//! five seconds.
//!
//! | what | at most | beyond that |
//! |---|---|---|
//! | handshakes of callers | 64 | the oldest is ended |
//! | connections with a peer | 2: one that each side began | the older one is closed |
//! | a payload | 64 KiB | its connection is closed as soon as its length is read |
//! | unsent bytes of a connection | twice `message_bytes_max`, and at least 1 MiB | new payloads are dropped |
//! | payloads that wait for a connection | 32 for each peer | the oldest is dropped |
//!
//! Messages to a peer share one stream. Congestion control limits the data that is queued in that stream, so a
//! heartbeat normally waits behind at most about 50 ms of entries. It waits longer when TCP retransmits a packet, or
//! when a long command is sent again on a slow connection while its first copy is still queued.
//!
//! [`Node::dropped`](crate::Node::dropped) counts the connections that this node has refused or ended:
//!
//! | reason | meaning |
//! |---|---|
//! | `bad_handshake` | the caller speaks no TLS 1.3 or another protocol, refuses this node, hangs up, or takes too long |
//! | `bad_certificate` | the caller has no valid certificate from the authority |
//! | `wrong_identity` | its certificate is not that of the member that it claims to be, in this cluster |
//! | `unknown_peer` | it is a member that is no peer of this node |
//! | `rate_limited` | its handshake gave way to a newer one |
//! | `too_large` | a peer announced a payload above the limit |
//! | `silent` | nothing came from a peer for two seconds |
//!
//! # Bytes
//!
//! The ALPN protocol name is `raft-net/1`. After the TLS handshake, the connecting node sends a greeting: its node id,
//! incarnation and boot number, 8 bytes each. If the other node accepts the greeting, it answers with its own. Both
//! nodes then send frames, each of which is a 4-byte length followed by a payload of that length. An empty frame is a
//! keepalive. All numbers are little-endian.
//!
//! # Example
//! ```no_run
//! use raft_net::transport::tls::{self, Pem, Tls};
//! use raft_net::{Node, NodeConfig, StateMachine, directory};
//!
//! # async fn start<S>(config: NodeConfig, state: S) -> Result<(), Box<dyn std::error::Error>>
//! # where S: StateMachine<Command: Send, Response: Send, Query: Send, Answer: Send> + Send + 'static {
//! // Once: have a certificate issued for this name.
//! let cluster = directory::founding_record(&config.directory)?.cluster;
//! println!("{}", tls::name(cluster, directory::member(&config.directory)?.member));
//!
//! let tls = Tls::new(&Pem::read("ca.pem")?, &Pem::read("node.pem")?, &Pem::read("node.key")?)?;
//! let node = Node::start_on(config, state, tls).await?;
//! # Ok(())
//! # }
//! ```

mod credentials;
mod endpoint;
mod greeting;
mod handshakes;
mod link;
mod peer;
mod pem;
mod refusals;

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use raft_core::{ClusterId, Member};

use self::credentials::Credentials;
use self::endpoint::Connections;
use super::{Endpoint, Opening, Transport};
use crate::error::StartError;

pub use pem::Pem;

/// The DNS name that the certificate of a member must have among its subject alternative names.
///
/// The incarnation and the cluster are in hexadecimal, as in the file `members` of the data directory.
///
/// ```
/// use raft_net::raft_core::{ClusterId, Incarnation, Member, NodeId};
///
/// let member = Member { id: NodeId(3), incarnation: Incarnation(0xbeef) };
/// let name = raft_net::transport::tls::name(ClusterId(0xcafe), member);
/// assert_eq!(name, "x000000000000beef.n3.c000000000000cafe.raft.internal");
/// ```
#[must_use]
pub fn name(cluster: ClusterId, member: Member) -> String {
    format!("x{:016x}.n{}.c{:016x}.raft.internal", member.incarnation.0, member.id.0, cluster.0)
}

/// The TLS transport, with the credentials of one member. The [module](self) describes it.
#[derive(Clone)]
pub struct Tls {
    shared: Arc<Mutex<Shared>>,
}

struct Shared {
    credentials: Arc<Credentials>,
    /// The members that run with them.
    holders: Vec<Weak<(ClusterId, Member)>>,
}

/// A running member's way to its present credentials.
#[derive(Clone)]
struct Holder {
    tls: Tls,
    _name: Arc<(ClusterId, Member)>,
}

impl Holder {
    fn credentials(&self) -> Arc<Credentials> {
        Arc::clone(&self.tls.shared().credentials)
    }
}

impl Tls {
    /// Reads and checks the credentials of a member.
    ///
    /// - `authority` contains the certificates of all authorities to trust. The system's trust store is not used.
    /// - `certificate` contains the member's certificate, followed by any intermediate certificates.
    /// - `key` contains the member's unencrypted private key: ECDSA on P-256 or P-384, Ed25519, or RSA.
    ///
    /// # Errors
    /// Fails if an argument can't be parsed, if the key does not match the certificate, or if the certificate is not
    /// currently valid under the trusted authorities.
    pub fn new(authority: &Pem, certificate: &Pem, key: &Pem) -> Result<Tls, TlsError> {
        let credentials = Arc::new(Credentials::new(authority, certificate, key)?);
        Ok(Tls { shared: Arc::new(Mutex::new(Shared { credentials, holders: Vec::new() })) })
    }

    /// Replaces the credentials of this transport and all its clones, even while a node is running on one of them.
    /// Later handshakes use the new credentials. Existing connections stay open, even if the peer's authority is no
    /// longer trusted.
    ///
    /// To change the certificate authority, complete each of these steps on all members before you begin the next:
    ///
    /// 1. Trust both the old and the new authority.
    /// 2. Switch to a certificate from the new authority.
    /// 3. Trust only the new authority.
    ///
    /// # Errors
    /// Returns the errors of [`new`](Tls::new), and also fails if the certificate lacks the name of the running member.
    /// After an error, the old credentials remain in use.
    pub fn renew(&self, authority: &Pem, certificate: &Pem, key: &Pem) -> Result<(), TlsError> {
        let credentials = Credentials::new(authority, certificate, key)?;
        let mut shared = self.shared();
        shared
            .holders
            .iter()
            .filter_map(Weak::upgrade)
            .try_for_each(|name| credentials.check_name(name.0, name.1))?;
        shared.credentials = Arc::new(credentials);
        Ok(())
    }

    fn hold(&self, cluster: ClusterId, member: Member) -> Result<Holder, TlsError> {
        let (mut shared, name) = (self.shared(), Arc::new((cluster, member)));
        shared.credentials.check_name(cluster, member)?;
        shared.holders.retain(|holder| holder.strong_count() > 0);
        shared.holders.push(Arc::downgrade(&name));
        Ok(Holder { tls: self.clone(), _name: name })
    }

    fn shared(&self) -> MutexGuard<'_, Shared> {
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Transport for Tls {
    fn open(self, opening: Opening) -> Result<Box<dyn Endpoint>, StartError> {
        let holder = self.hold(opening.cluster, opening.member);
        let holder = holder.map_err(|error| StartError::System(error.to_string()))?;
        Ok(Box::new(Connections::open(holder, &opening)?))
    }
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tls").finish_non_exhaustive()
    }
}

/// The TLS credentials can't be used. The message says which credential is at fault, why, and what to do. It never
/// includes the credentials' content.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{origin}: {what}; {cure}")]
pub struct TlsError {
    /// The name of the [`Pem`].
    origin: String,
    what: String,
    cure: &'static str,
}

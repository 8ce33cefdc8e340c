//! A member's address and public key, as they are stored in the cluster's configuration.

use std::fmt;
use std::net::SocketAddr;
use std::str::FromStr;

use crate::secure::{Peer, PublicKey};

/// The information that other members need to reach a member. Its text form is stored as the member's address in the
/// [`Configuration`](raft_core::Configuration), so it is replicated to all members through the log.
///
/// ```
/// use raft_net::Contact;
/// use raft_net::secure::PrivateKey;
///
/// let public = PrivateKey::from_bytes([7; 32]).public();
/// let contact = Contact { public, address: "10.0.0.4:7001".parse()?, note: "http://10.0.0.4:8001".into() };
/// assert_eq!(contact.to_string().parse(), Ok(contact));
/// # Ok::<(), std::net::AddrParseError>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Contact {
    /// Its public key.
    pub public: PublicKey,
    /// The address at which the member listens. Once its datagrams arrive, peers use their source address instead.
    pub address: SocketAddr,
    /// One line of your own text about the member. This crate does not interpret it.
    pub note: String,
}

impl fmt::Display for Contact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        raft_node::Contact { key: self.public.to_string(), address: self.address, note: self.note.clone() }
            .fmt(f)
    }
}

impl FromStr for Contact {
    type Err = String;

    fn from_str(text: &str) -> Result<Contact, String> {
        raft_node::Contact::read(text, read_key).map(Contact::of_node)
    }
}

impl Contact {
    pub(crate) fn of_node(raft_node::Contact { key, address, note }: raft_node::Contact) -> Contact {
        Contact { public: key_of(&key), address, note }
    }
}

/// The node knows a key by its text.
pub(crate) fn read_key(text: &str) -> Result<String, String> {
    text.parse::<PublicKey>().map(|key| key.to_string()).map_err(|error| error.to_string())
}

pub(crate) fn key_of(text: &str) -> PublicKey {
    text.parse().expect("each key of the node has passed `read_key`")
}

pub(crate) fn peers_of(table: &[raft_node::Peer]) -> Vec<Peer> {
    table
        .iter()
        .map(|peer| Peer { member: peer.member, public: key_of(&peer.key), address: peer.address })
        .collect()
}

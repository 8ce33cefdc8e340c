//! What nodes send each other beside the messages of their replicas.

use alloc::vec::Vec;

use raft_core::{Instant, Term};
use serde::{Deserialize, Serialize};

use crate::reach::Echo;

/// The first byte of a payload with a [`NodeMessage`]. A datagram of the links begins with its version, and a
/// payload of multi-Raft with `0xFE`.
pub(crate) const NODE_MESSAGE: u8 = 0xFD;
/// The same in release 0.1. Such payloads are dropped and reported like its datagrams.
pub(crate) const NODE_MESSAGE_OF_VERSION_1: u8 = 0xFF;

/// A message between nodes. It travels outside of the links, so it may be lost.
///
/// New variants are added only at the end, because the position of a variant is its number on the wire.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum NodeMessage<'a> {
    /// A node that knows no leader asks who the members are. Its leader may have joined while it was away, and then it does not
    /// have the leader's key.
    MembersRequest,
    /// One answer to that request: the text of a member's [`Record`](crate::contact::Record).
    Member(&'a str),
    /// The text of the sender's own [`Contact`](crate::Contact).
    Contact(&'a str),
    /// The sender's disk is low on space.
    LowDisk,
    /// A request to change a member, or its answer, for [`Service::handle_note`](crate::Service::handle_note).
    Service(&'a [u8]),
    /// A probe of the connections between members.
    Echo(Echo),
    /// A follower checks that its leader is alive.
    Ping { sent: Instant },
    /// The answer of a leader. It leads a term in one process, so what it says of its leases holds for that term.
    Pong { sent: Instant, term: Term, has_leases: bool },
}

impl<'a> NodeMessage<'a> {
    pub(crate) fn to_payload(&self) -> Vec<u8> {
        postcard::to_allocvec(&(NODE_MESSAGE, self))
            .expect("a node message has only shapes that postcard knows")
    }

    /// Decodes what follows the first byte of a payload.
    pub(crate) fn decode(bytes: &'a [u8]) -> Option<NodeMessage<'a>> {
        let Ok((message, [])) = postcard::take_from_bytes(bytes) else { return None };
        Some(message)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bytes_of_node_messages_do_not_change() {
        let sent = Instant(300);
        let cases: [(_, &[u8]); 7] = [
            (NodeMessage::MembersRequest, &[0]),
            (NodeMessage::Member("m"), &[1, 1, b'm']),
            (NodeMessage::Contact("c"), &[2, 1, b'c']),
            (NodeMessage::LowDisk, &[3]),
            (NodeMessage::Service(&[9]), &[4, 1, 9]),
            (NodeMessage::Ping { sent }, &[6, 0xAC, 2]),
            (NodeMessage::Pong { sent, term: Term(7), has_leases: true }, &[7, 0xAC, 2, 7, 1]),
        ];
        for (message, bytes) in cases {
            assert_eq!(message.to_payload(), [&[0xFD], bytes].concat());
            assert_eq!(NodeMessage::decode(bytes), Some(message));
            assert_eq!(NodeMessage::decode(&[bytes, &[0]].concat()), None);
        }
    }
}

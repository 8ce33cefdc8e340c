//! The bytes of the wire: what goes in comes out, and nothing else does.

mod allocation;
mod any;
mod canonical;
mod damage;
mod golden;
mod links;
mod roundtrip;

use raft_core::message::Envelope;
use raft_core::wire::{WireError, to_bytes};
use raft_core::{Instant, Member};
use xxhash_rust::xxh3::xxh3_64;

use self::links::{links, member};

/// A datagram around any content, with the checksum that belongs to it.
fn framed(content: &[u8]) -> Vec<u8> {
    let mut datagram = [&[2, 0], content].concat();
    datagram.extend(xxh3_64(&datagram).to_le_bytes());
    datagram
}

/// The first packet of a link, with these frames. It is written from `docs/reference/formats.md`, not by the code under test.
pub(crate) fn packet(from: Member, to: Member, frames: &[u8]) -> Vec<u8> {
    let checked = [7, from.id.0, from.incarnation.0, to.id.0, to.incarnation.0].map(u64::to_le_bytes);
    let link = 7 << 16 | xxh3_64(checked.as_flattened()) & 0xffff;
    framed(&[&link.to_le_bytes()[..], &[0, 0, 0], frames].concat())
}

/// A datagram for [`decode`] with one complete message.
fn datagram_with(message: &[u8]) -> Vec<u8> {
    packet(member(0), member(1), &[&[0x80], message].concat())
}

fn datagram(envelope: &Envelope) -> Vec<u8> {
    datagram_with(&to_bytes(envelope))
}

/// What a node that has just started makes of a datagram.
fn decode(datagram: &[u8]) -> Result<Option<Envelope>, WireError> {
    thread_local!(static FRESH: raft_core::wire::Links = links(1, 1));
    let mut links = FRESH.with(Clone::clone);
    links.handle_datagram(Instant(0), member(0), datagram).map(|()| links.poll_message())
}

//! Packets of a link that a test writes itself, so that their messages can say anything.

use std::sync::atomic::{AtomicU64, Ordering};

use raft_core::Member;
use raft_core::message::Envelope;
use raft_core::wire::to_bytes;
use xxhash_rust::xxh3::xxh3_64;

/// The first packet of a new link between two members, with one complete message. See `docs/reference/formats.md`.
pub fn packet(from: Member, to: Member, envelope: &Envelope) -> Vec<u8> {
    static LINKS: AtomicU64 = AtomicU64::new(1);
    let number = LINKS.fetch_add(1, Ordering::Relaxed);
    let checked = [number, from.id.0, from.incarnation.0, to.id.0, to.incarnation.0].map(u64::to_le_bytes);
    let link = number << 16 | xxh3_64(checked.as_flattened()) & 0xffff;
    let mut packet = [&[2, 0], &link.to_le_bytes()[..], &[0, 0, 0, 0x80], &to_bytes(envelope)].concat();
    packet.extend(xxh3_64(&packet).to_le_bytes());
    packet
}

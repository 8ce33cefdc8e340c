//! Any bytes as a message and as packets: nothing panics, memory is bounded, and what is read is written the same.
//!
//! As packets, the input is a list in which each packet follows its length (u16, little-endian). A fuzzer can guess neither a
//! checksum nor the id of a link, so a packet begins with its flags, and the target adds the rest.

use raft_core::wire::{WireConfig, from_bytes, to_bytes};
use raft_core::{Boot, Instant};
use xxhash_rust::xxh3::xxh3_64;

use crate::link::{links, member};

/// What a link counts for each part beside its bytes, and the fewest bytes that a part has in a packet.
const PART_OVERHEAD_BYTES: usize = 64;
const PART_BYTES_MIN: usize = 6;

/// Runs the target on an input.
///
/// # Panics
/// If something that must hold does not.
pub fn run(input: &[u8]) {
    message(input);
    packets(input);
}

fn message(input: &[u8]) {
    let Ok(envelope) = from_bytes(input) else { return };
    assert_eq!(to_bytes(&envelope), input, "one message, one spelling");
    // Every byte counts: neither less nor more of them is a message.
    assert!(from_bytes(&input[..input.len() - 1]).is_err(), "it can be shorter");
    assert!(from_bytes(&[input, &[0]].concat()).is_err(), "it can be longer");
}

fn packets(input: &[u8]) {
    let config = WireConfig { message_bytes_max: 4_096, ..WireConfig::default() };
    let (mut links, mut rest, mut now) = (links(&config, 1, Boot(1)), input, Instant(0));
    assert!(links.handle_datagram(now, member(0), input).is_err(), "it lacks its checksum");
    while let Some((length, after)) = rest.split_first_chunk::<2>() {
        let packet;
        (packet, rest) = after.split_at(usize::from(u16::from_le_bytes(*length)).min(after.len()));
        now.0 += 30_000;
        _ = links.handle_datagram(now, member(0), &datagram(packet));
        while let Some(envelope) = links.poll_message() {
            assert!(to_bytes(&envelope).len() <= config.message_bytes_max, "a message above the limit");
        }
        while let Some((_, answer)) = links.poll_transmit(now) {
            assert!(answer.len() <= config.datagram_bytes_max, "a datagram above the limit");
        }
        assert_eq!(links.check_invariants(), Ok(()));
        let held_max = input.len() + input.len() / PART_BYTES_MIN * PART_OVERHEAD_BYTES;
        assert!(links.reassembly_bytes() <= held_max, "it holds more than has arrived");
    }
}

/// Adds the version, the id of a link from the first member to the second one, and the checksum.
fn datagram(packet: &[u8]) -> Vec<u8> {
    let (from, to) = (member(0), member(1));
    let checked = [0, from.id.0, from.incarnation.0, to.id.0, to.incarnation.0].map(u64::to_le_bytes);
    let link = xxh3_64(checked.as_flattened()) & 0xffff;
    let mut datagram = [&[2, 0], &link.to_le_bytes()[..], packet].concat();
    datagram.extend(xxh3_64(&datagram).to_le_bytes());
    datagram
}

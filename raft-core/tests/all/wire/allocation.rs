//! Memory follows what arrived, not what is claimed.

use allocation_counter::measure;
use proptest::prelude::*;
use raft_core::message::{Append, Message};
use raft_core::wire::{from_bytes, to_bytes};
use raft_core::*;

use super::links::{links, member};
use super::{any, packet};

/// Bytes in memory for each byte that arrived, at most: an empty entry is 3 bytes on the wire and about 120 in
/// memory, in a vector that doubles (the old one is there while the new one is filled).
const FACTOR: u64 = 128;
/// A first room for a few entries.
const START: u64 = 4_096;

#[test]
fn a_claimed_length_costs_nothing() {
    let empty = any::append(0, 0);
    let bytes = to_bytes(&empty);
    // ... count of entries, commit (two bytes).
    let count_at = bytes.len() - 3;
    assert_eq!(bytes[count_at], 0);
    for claim in [&[0x7F][..], &[0xFF, 0x7F], &[0xFF, 0xFF, 0xFF, 0xFF, 0x07], &[0xFF; 9]] {
        let mut claiming = bytes.clone();
        claiming.splice(count_at..=count_at, claim.iter().copied());
        if claim.len() == 9 {
            claiming.insert(count_at + 9, 1);
        }
        let used = measure(|| assert!(from_bytes(&claiming).is_err()));
        assert!(used.bytes_max <= START, "{claim:02x?}: {used:?}");
    }
}

#[test]
fn a_claimed_command_text_set_or_map_costs_nothing() {
    for envelope in any::one_of_each() {
        let bytes = to_bytes(&envelope);
        for at in 0..bytes.len() {
            let mut claiming = bytes.clone();
            claiming.splice(at..=at, [0xFF, 0xFF, 0xFF, 0xFF, 0x07]);
            let used = measure(|| drop(from_bytes(&claiming)));
            assert!(used.bytes_max <= START + FACTOR * claiming.len() as u64, "{used:?}");
        }
    }
}

#[test]
fn many_small_entries_cost_in_proportion() {
    let entry = Entry { term: Term(1), index: Index(1), payload: Payload::Noop };
    let envelope = any::around(Message::Append(Append {
        term: Term(1),
        round: Round(1),
        previous: LogId { term: Term(0), index: Index(0) },
        entries: vec![entry; 20_000].into(),
        commit: Index(0),
    }));
    let bytes = to_bytes(&envelope);
    let used = measure(|| drop(from_bytes(&bytes).unwrap()));
    assert!(used.bytes_max <= START + FACTOR * bytes.len() as u64, "{used:?} for {}", bytes.len());
}

/// The links of a node that has heard its peer, so that the memory of the link itself is not measured.
fn receiver() -> wire::Links {
    let mut links = links(1, 1);
    assert_eq!(links.handle_datagram(Instant(0), member(0), &packet(member(0), member(1), &[])), Ok(()));
    links
}

/// A packet with a part of the first message of the lane of entries.
fn part(total: usize, offset: usize, content: &[u8]) -> Vec<u8> {
    let place = postcard::to_allocvec(&(0x81u8, 0u64, 0u64, total, offset)).expect("these are numbers");
    packet(member(0), member(1), &[&place, content].concat())
}

proptest! {
    #[test]
    fn any_bytes_cost_in_proportion(bytes in prop::collection::vec(any::<u8>(), 0..300), first in 0x80..0x84u8) {
        let (mut links, datagram) = (receiver(), packet(member(0), member(1), &[&[first], &bytes[..]].concat()));
        let used = measure(|| _ = links.handle_datagram(Instant(0), member(0), &datagram));
        prop_assert!(used.bytes_max <= START + FACTOR * bytes.len() as u64, "{:?}", used);
    }
}

#[test]
fn a_part_costs_what_it_brings() {
    for offset in [0, 1 << 20] {
        let (mut links, datagram) = (receiver(), part(2 << 20, offset, &[7; 1_024]));
        let used = measure(|| assert_eq!(links.handle_datagram(Instant(0), member(0), &datagram), Ok(())));
        assert!(used.bytes_max < START, "{used:?}");
        assert!((1_024..1_200).contains(&links.reassembly_bytes()), "{}", links.reassembly_bytes());
    }
}

#[test]
fn the_smallest_parts_cost_a_small_multiple_of_what_is_counted() {
    let mut links = receiver();
    let used = measure(|| {
        for number in 1..=10_000 {
            assert_eq!(
                links.handle_datagram(Instant(0), member(0), &part(1 << 20, 2 * number, &[1])),
                Ok(())
            );
        }
    });
    assert!(used.bytes_current as usize <= 2 * links.reassembly_bytes(), "{used:?}");
}

#[test]
fn the_bound_holds_whatever_arrives() {
    let mut links = receiver();
    for offset in 1..1_000 {
        let datagram = part(2 << 20, offset, &[1; 60_000]);
        assert_eq!(links.handle_datagram(Instant(0), member(0), &datagram), Ok(()));
    }
    assert!((39 << 20..=40 << 20).contains(&links.reassembly_bytes()), "{}", links.reassembly_bytes());
}

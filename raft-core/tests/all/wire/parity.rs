//! Parity pieces take the place of lost ones.

use proptest::prelude::*;
use raft_core::Instant;
use raft_core::message::Envelope;
use raft_core::wire::{Decoder, Encoder, LOSS_PERCENT_MAX, WireConfig, WireError, to_bytes};
use xxhash_rust::xxh3::xxh3_64;

use super::canonical::framed;
use super::{any, datagrams, encode, smallest};

/// Where the ordinal and the content of a piece begin.
const ORDINAL: usize = 35;
const CONTENT: usize = 55;

fn with_parity(config: &WireConfig, loss_percent: u8, envelope: &Envelope) -> Vec<Vec<u8>> {
    let mut encoder = Encoder::new(config.clone());
    encoder.expect_loss(loss_percent).expect("it is within the limit");
    encode(&mut encoder, envelope)
}

fn joined<'a>(decoder: &mut Decoder, sent: impl IntoIterator<Item = &'a Vec<u8>>) -> Vec<Envelope> {
    let take =
        |datagram: &Vec<u8>| decoder.handle_datagram(Instant(0), datagram).expect("an honest datagram");
    sent.into_iter().filter_map(take).collect()
}

/// The datagram after a change, under a correct checksum.
fn changed(datagram: &[u8], change: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let mut bytes = datagram[..datagram.len() - 8].to_vec();
    change(&mut bytes);
    framed(bytes[2], &bytes[3..])
}

#[test]
fn any_datagrams_will_do_if_they_are_as_many_as_the_pieces() {
    let envelope = any::append(1, 230);
    let (pieces, sent) = (datagrams(&smallest(), &envelope), with_parity(&smallest(), 15, &envelope));
    assert_eq!(sent[..pieces.len()], pieces, "what a decoder without parity reads is the same");
    assert!(pieces.len() >= 4 && sent.len() >= 2 * pieces.len(), "{} and {}", pieces.len(), sent.len());
    for arrived in 0..1u32 << sent.len() {
        let mut decoder = Decoder::new(smallest());
        let some = (0..).zip(&sent).filter(|(at, _)| arrived >> at & 1 == 1).map(|(_, datagram)| datagram);
        // Parity alone begins no message.
        let is_enough = arrived.count_ones() as usize >= pieces.len()
            && (arrived.trailing_zeros() as usize) < pieces.len();
        assert_eq!(
            joined(&mut decoder, some),
            Vec::from_iter(is_enough.then(|| envelope.clone())),
            "{arrived:b}"
        );
        assert!(!is_enough || decoder.joining_messages() == 0, "spare parity is not kept");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    /// Up to four groups. The limit has room for nothing but the message.
    #[test]
    fn lost_and_shuffled_pieces_are_joined_within_the_limit(bytes in 200..30_000usize, seed: u64) {
        let envelope = any::append(1, bytes);
        let length = to_bytes(&envelope).len();
        let config = WireConfig { message_bytes_max: length, joining_bytes_max: length, ..smallest() };
        let mut sent = with_parity(&config, 10, &envelope);
        let luck = |datagram: &Vec<u8>| xxh3_64(datagram) ^ seed;
        sent[1..].sort_by_key(luck);
        sent.truncate(sent.len() - sent.len() / 20 - 1);
        let mut decoder = Decoder::new(config);
        let mut found = None;
        for datagram in &sent {
            found = found.or(joined(&mut decoder, [datagram]).pop());
            prop_assert!(decoder.joining_bytes() <= length);
        }
        prop_assert_eq!(found, Some(envelope));
    }
}

#[test]
fn a_long_append_crosses_a_lossy_link_only_with_parity() {
    let (config, envelope) = (WireConfig::default(), any::append(1, 64 << 10));
    let arrivals = [0, 5].map(|expected| {
        let sent = with_parity(&config, expected, &envelope);
        let arrives = |trial: &u64| {
            let is_kept = |(at, _): &(u64, _)| xxh3_64(&(trial << 32 | at).to_le_bytes()) % 100 >= 5;
            let kept = (0..).zip(&sent).filter(is_kept).map(|(_, datagram)| datagram);
            !joined(&mut Decoder::new(config.clone()), kept).is_empty()
        };
        (0..50).filter(arrives).count()
    });
    assert!(arrivals[0] <= 8 && arrivals[1] == 50, "{arrivals:?} of 50");
}

#[test]
fn wrong_parity_is_refused_and_makes_no_message() {
    let envelope = any::append(1, 100);
    let (count, sent) = (datagrams(&smallest(), &envelope).len(), with_parity(&smallest(), 5, &envelope));
    let verdict = |change: &dyn Fn(&mut Vec<u8>)| {
        let mut decoder = Decoder::new(smallest());
        assert_eq!(joined(&mut decoder, &sent[1..count]), []);
        decoder.handle_datagram(Instant(0), &changed(&sent[count], change))
    };
    assert_eq!(verdict(&|_| {}), Ok(Some(envelope.clone())));
    assert_eq!(verdict(&|bytes| bytes[CONTENT] ^= 1), Err(WireError::Inconsistent));
    assert_eq!(verdict(&|bytes| bytes[ORDINAL] = 127), Err(WireError::Inconsistent));
    assert_eq!(verdict(&|bytes| bytes[ORDINAL] = 128), Err(WireError::Malformed));
    assert_eq!(verdict(&|bytes| bytes.push(0)), Err(WireError::Length));
}

#[test]
fn a_loss_above_the_limit_is_refused_and_a_short_message_gets_no_parity() {
    let mut encoder = Encoder::new(WireConfig::default());
    assert_eq!(encoder.expect_loss(LOSS_PERCENT_MAX), Ok(()));
    assert_eq!(encoder.expect_loss(LOSS_PERCENT_MAX + 1).map_err(|error| error.setting), Err("loss_percent"));
    assert_eq!(encode(&mut encoder, &any::append(1, 100)).len(), 1);
}

/// The bytes never change. This one has two groups.
#[test]
fn parity_is_what_the_format_says() {
    let sent = with_parity(&smallest(), 1, &any::append(1, 9_000));
    let contents =
        |kind| sent.iter().filter(move |one| one[2] == kind).map(|one| &one[CONTENT..one.len() - 8]);
    let (pieces, parities): (Vec<_>, Vec<_>) = (contents(2).collect(), contents(3).collect());
    assert_eq!((pieces.len().div_ceil(128), parities.len()), (2, 12));
    let times = |a: u8, b: u8| {
        let product = (0..8).filter(|bit| b >> bit & 1 == 1).fold(0, |sum, bit| sum ^ u16::from(a) << bit);
        (0..8)
            .rev()
            .fold(product, |rest, bit| if rest >> (8 + bit) & 1 == 1 { rest ^ 0x11b << bit } else { rest })
            as u8
    };
    let over = |byte: u8, divisor: usize| (0..=255).find(|quotient| times(*quotient, divisor as u8) == byte);
    for (j, parity) in parities.iter().enumerate() {
        for at in [0, parity.len() - 1] {
            let group = pieces.iter().enumerate().filter(|(i, _)| i % 2 == j % 2);
            let shares = group.filter_map(|(i, piece)| over(*piece.get(at)?, (128 + j / 2) ^ (i / 2)));
            assert_eq!(parity[at], shares.fold(0, |sum, share| sum ^ share), "byte {at} of parity piece {j}");
        }
    }
}

//! The bytes of an envelope on a shared link: three random numbers of a fixed width, and the rest in canonical postcard.
//!
//! Each command costs two appends and two acknowledgements, and serde takes about three times as long for them as the functions here.
//! These write and read the same bytes as serde, and leave all other messages to it.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::mem;

use bytes::Bytes;

use crate::encode;
use crate::entry::{Entries, Entry, Payload};
use crate::message::{Append, AppendAcknowledgement, Envelope, FollowerState, Message, StateCondition};
use crate::raft::ranges::EntryRange;
use crate::types::{
    Boot, ClusterId, Epoch, FeatureLevel, Incarnation, Index, LogId, Member, NodeId, Round, Span, Term,
};
use crate::wire::canonical;

/// The positions of variants in [`Message`] and in [`Payload`].
const APPEND: u64 = 4;
const ACKNOWLEDGEMENT: u64 = 5;
const COMMAND: u64 = 1;
/// In the order of the variants.
const CONDITIONS: [StateCondition; 3] =
    [StateCondition::Intact, StateCondition::Unready, StateCondition::Damaged];
/// A vector with room for more entries is not reused.
const SPARE_ENTRIES_MAX: usize = 1_024;

/// Appends what [`read_envelope`] reads. Its three random numbers have a fixed width: as varints they are longer, and slow.
#[allow(clippy::wildcard_enum_match_arm, reason = "serde writes all others")]
pub fn append_envelope(envelope: &Envelope, out: &mut Vec<u8>) {
    match &envelope.message {
        Message::AppendAcknowledgement(m) => {
            append_addresses(envelope, out);
            append_numbers([ACKNOWLEDGEMENT, m.term.0], out);
            encode::number(m.round.0, out);
            encode::number(m.matched.0, out);
            let FollowerState { feature_level, lease_grant, state } = m.follower;
            append_numbers([feature_level.0.into(), lease_grant.0, state as u64], out);
        }
        Message::Append(m) => append_envelope_with(envelope, m.entries.iter(), out),
        message => {
            append_addresses(envelope, out);
            super::append_value(message, out);
        }
    }
}

/// The same for an append, with these entries in place of its own.
///
/// # Panics
/// If the envelope has another message.
#[inline]
pub fn append_envelope_with<'a>(envelope: &Envelope, entries: impl EntryRange<'a>, out: &mut Vec<u8>) {
    let Message::Append(m) = &envelope.message else { panic!("only an append has entries") };
    append_addresses(envelope, out);
    append_numbers([APPEND, m.term.0], out);
    for number in [m.round.0, m.previous.term.0, m.previous.index.0, entries.len() as u64] {
        encode::number(number, out);
    }
    for entry in entries {
        encode::number(entry.term.0, out);
        encode::number(entry.index.0, out);
        append_payload(&entry.payload, out);
    }
    encode::number(m.commit.0, out);
}

#[inline(always)]
fn append_addresses(envelope: &Envelope, out: &mut Vec<u8>) {
    let Envelope { cluster, epoch, from, from_boot, to, to_boot, .. } = envelope;
    out.extend_from_slice(
        [cluster.0, from.incarnation.0, to.incarnation.0].map(u64::to_le_bytes).as_flattened(),
    );
    append_numbers([epoch.0.into(), from.id.0, from_boot.0, to.id.0, to_boot.0], out);
}

/// Appends a payload in postcard.
#[inline]
pub fn append_payload(payload: &Payload, out: &mut Vec<u8>) {
    let Payload::Command(command) = payload else { return super::append_value(payload, out) };
    out.push(COMMAND as u8);
    encode::number(command.len() as u64, out);
    out.extend_from_slice(command);
}

/// Appends numbers as postcard writes them.
#[inline(always)]
pub fn append_numbers<const N: usize>(numbers: [u64; N], out: &mut Vec<u8>) {
    if numbers.iter().fold(0, |bits, number| bits | number) < 0x80 {
        out.extend_from_slice(&numbers.map(|number| number as u8));
    } else {
        numbers.iter().for_each(|number| encode::number(*number, out));
    }
}

/// Replaces `out` by the envelope in these bytes. Returns none if they are anything else. An append may take the empty vector `spare` for
/// its entries.
#[must_use]
#[inline(always)]
pub fn read_envelope(bytes: &[u8], out: &mut Envelope, spare: &mut Vec<Entry>) -> Option<()> {
    let (random, mut rest) = bytes.split_first_chunk::<24>()?;
    let [cluster, sender, receiver] = core::array::from_fn(|at| u64::from_le_bytes(random.as_chunks().0[at]));
    let [epoch, from, from_boot, to, to_boot] = read_numbers(&mut rest)?;
    (out.cluster, out.epoch) = (ClusterId(cluster), Epoch(epoch.try_into().ok()?));
    (out.from, out.from_boot) =
        (Member { id: NodeId(from), incarnation: Incarnation(sender) }, Boot(from_boot));
    (out.to, out.to_boot) = (Member { id: NodeId(to), incarnation: Incarnation(receiver) }, Boot(to_boot));
    read_frequent(rest, &mut out.message, spare).or_else(|| read_other(rest, &mut out.message))
}

#[inline(never)]
fn read_other(bytes: &[u8], out: &mut Message) -> Option<()> {
    canonical::parse(bytes).ok().map(|message| *out = message)
}

/// Takes back the vector that [`read_envelope`] has used.
#[inline]
pub fn recycle_envelope(envelope: &mut Envelope, spare: &mut Vec<Entry>) {
    if let Message::Append(append) = &mut envelope.message
        && let Some(entries) = append.entries.as_owned().filter(|it| it.capacity() <= SPARE_ENTRIES_MAX)
    {
        entries.clear();
        mem::swap(entries, spare);
    }
}

/// An acknowledgement, or an append that has only commands.
#[inline(always)]
fn read_frequent(mut bytes: &[u8], out: &mut Message, spare: &mut Vec<Entry>) -> Option<()> {
    let [kind @ (APPEND | ACKNOWLEDGEMENT), term] = read_numbers(&mut bytes)? else { return None };
    let (term, round) = (Term(term), Round(read_number(&mut bytes)?));
    if kind == ACKNOWLEDGEMENT {
        let matched = Index(read_number(&mut bytes)?);
        let [level, grant, state] = read_numbers(&mut bytes).filter(|_| bytes.is_empty())?;
        let follower = FollowerState {
            feature_level: FeatureLevel(level.try_into().ok()?),
            lease_grant: Span(grant),
            state: *CONDITIONS.get(usize::try_from(state).ok()?)?,
        };
        *out = Message::AppendAcknowledgement(AppendAcknowledgement { term, round, matched, follower });
        return Some(());
    }
    let previous = LogId { term: Term(read_number(&mut bytes)?), index: Index(read_number(&mut bytes)?) };
    let count = read_number(&mut bytes)?;
    let mut entries = mem::take(spare);
    // Several commands share one allocation.
    let block = (count > 1).then(|| Bytes::copy_from_slice(bytes));
    for _ in 0..count {
        let (term, index) = (read_number(&mut bytes)?, read_number(&mut bytes)?);
        bytes = bytes.strip_prefix(&[COMMAND as u8])?;
        let length = read_number(&mut bytes)?;
        let from_end = bytes.len();
        let command = bytes.split_off(..usize::try_from(length).ok()?)?;
        let command = match &block {
            Some(block) => block.slice(block.len() - from_end..block.len() - bytes.len()),
            None => Bytes::from(Box::<[u8]>::from(command)),
        };
        entries.push(Entry { term: Term(term), index: Index(index), payload: Payload::Command(command) });
    }
    let commit = Index(read_number(&mut bytes).filter(|_| bytes.is_empty())?);
    *out = Message::Append(Append { term, round, previous, entries: Entries::owned(entries), commit });
    Some(())
}

/// Reads numbers that mostly have one byte each.
#[inline(always)]
fn read_numbers<const N: usize>(bytes: &mut &[u8]) -> Option<[u64; N]> {
    let (short, rest) = bytes.split_first_chunk::<N>()?;
    let mut numbers = short.map(u64::from);
    if short.iter().fold(0, |bits, byte| bits | byte) < 0x80 {
        *bytes = rest;
    } else {
        numbers.iter_mut().try_for_each(|number| read_number(bytes).map(|read| *number = read))?;
    }
    Some(numbers)
}

/// As in [`canonical`], a varint must not be longer than necessary.
#[inline(always)]
fn read_number(bytes: &mut &[u8]) -> Option<u64> {
    let number;
    (number, *bytes) = match **bytes {
        [byte @ ..0x80, ref rest @ ..] => (byte.into(), rest),
        [low, high @ 1..0x80, ref rest @ ..] => (u64::from(low & 0x7F) | u64::from(high) << 7, rest),
        _ => read_long_number(bytes)?,
    };
    Some(number)
}

fn read_long_number(bytes: &[u8]) -> Option<(u64, &[u8])> {
    let (number, rest) = postcard::take_from_bytes(bytes).ok()?;
    (bytes[bytes.len() - rest.len() - 1] != 0).then_some((number, rest))
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::message::Wake;

    /// The reference reader: all but the random numbers by serde.
    fn read_by_serde(bytes: &[u8]) -> Option<Envelope> {
        let (random, rest) = bytes.split_first_chunk::<24>()?;
        let [cluster, sender, receiver] =
            core::array::from_fn(|at| u64::from_le_bytes(random.as_chunks().0[at]));
        let (epoch, from, from_boot, to, to_boot, message) = canonical::parse(rest).ok()?;
        let (from, to) = (
            Member { id: from, incarnation: Incarnation(sender) },
            Member { id: to, incarnation: Incarnation(receiver) },
        );
        Some(Envelope { cluster: ClusterId(cluster), epoch, from, from_boot, to, to_boot, message })
    }

    fn envelopes() -> impl Strategy<Value = Envelope> {
        let numbers = vec((any::<u64>(), 0..64).prop_map(|(number, shift)| number >> shift), 14);
        let payload = prop_oneof![1 => Just(Payload::Noop), 4 => vec(any::<u8>(), 0..200).prop_map(|it| Payload::Command(it.into()))];
        (numbers, vec(payload, 0..3), any::<bool>()).prop_map(|(n, payloads, is_append)| {
            let (term, round, index) = (Term(n[8]), Round(n[9]), Index(n[10]));
            let entries = payloads
                .into_iter()
                .map(|payload| Entry { term: Term(n[11]), index: Index(n[12]), payload })
                .collect();
            let message = if is_append {
                Message::Append(Append {
                    term,
                    round,
                    previous: LogId { term: Term(n[13]), index },
                    entries,
                    commit: Index(n[0]),
                })
            } else {
                let follower = FollowerState {
                    feature_level: FeatureLevel(n[11] as _),
                    lease_grant: Span(n[0]),
                    state: CONDITIONS[n[12] as usize % 3],
                };
                Message::AppendAcknowledgement(AppendAcknowledgement {
                    term,
                    round,
                    matched: index,
                    follower,
                })
            };
            let [from, to] =
                [1, 3].map(|at| Member { id: NodeId(n[at]), incarnation: Incarnation(n[at + 1]) });
            Envelope {
                cluster: ClusterId(n[0]),
                epoch: Epoch(n[5] as _),
                from,
                from_boot: Boot(n[6]),
                to,
                to_boot: Boot(n[7]),
                message,
            }
        })
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(2_000))]

        #[test]
        fn the_bytes_are_those_of_serde_even_when_they_are_damaged(envelope in envelopes(), at in 24..90_usize, byte in prop_oneof![Just(0), Just(0x80), any::<u8>()]) {
            let read = |bytes: &[u8]| {
                let mut out = envelope.clone();
                (out.cluster.0, out.message) = (!out.cluster.0, Message::Wake(Wake { term: Term(0) }));
                read_envelope(bytes, &mut out, &mut Vec::new()).map(|()| out)
            };
            let mut bytes = Vec::new();
            append_envelope(&envelope, &mut bytes);
            prop_assert_eq!(read_by_serde(&bytes), Some(envelope.clone()));
            prop_assert_eq!(read(&bytes), Some(envelope.clone()));
            let at = at.min(bytes.len() - 1);
            let (before, after) = bytes.split_at(at);
            let overlong = [before, &[after[0] | 0x80, 0], &after[1..]].concat();
            for other in [[before, &[byte], after].concat(), [before, &[byte], &after[1..]].concat(), before.to_vec(), overlong] {
                prop_assert_eq!(read(&other), read_by_serde(&other));
            }
        }
    }
}

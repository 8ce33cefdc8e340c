//! The bytes of an envelope on a shared link: three random numbers of a fixed width, and the rest in canonical postcard.
//!
//! Each command costs two appends and two acknowledgements, and serde takes about three times as long for them as the functions here.
//! These write and read the same bytes as serde, and leave all other messages to it.

use alloc::vec::Vec;

use bytes::Bytes;

use crate::encode;
use crate::entry::{Entries, Entry, Payload};
use crate::message::{Append, AppendAcknowledgement, Envelope, FollowerState, Message};
use crate::types::{
    Boot, ClusterId, Epoch, FeatureLevel, Incarnation, Index, LogId, Member, NodeId, Round, Span, Term,
};
use crate::wire::canonical;

/// The positions of variants in [`Message`] and in [`Payload`].
const APPEND: u64 = 4;
const ACKNOWLEDGEMENT: u64 = 5;
const COMMAND: u64 = 1;

/// Appends what [`read_envelope`] reads. Its three random numbers have a fixed width: as varints they are longer, and slow.
#[allow(clippy::wildcard_enum_match_arm, reason = "serde writes all others")]
pub fn append_envelope(envelope: &Envelope, out: &mut Vec<u8>) {
    let Envelope { cluster, epoch, from, from_boot, to, to_boot, message } = envelope;
    out.extend_from_slice(
        [cluster.0, from.incarnation.0, to.incarnation.0].map(u64::to_le_bytes).as_flattened(),
    );
    append_numbers([epoch.0.into(), from.id.0, from_boot.0, to.id.0, to_boot.0], out);
    match message {
        Message::AppendAcknowledgement(m) => {
            append_numbers(
                [
                    ACKNOWLEDGEMENT,
                    m.term.0,
                    m.round.0,
                    m.matched.0,
                    m.follower.feature_level.0.into(),
                    m.follower.lease_grant.0,
                    m.follower.is_unready.into(),
                ],
                out,
            );
        }
        Message::Append(m) => {
            let count = m.entries.len() as u64;
            append_numbers([APPEND, m.term.0, m.round.0, m.previous.term.0, m.previous.index.0, count], out);
            for entry in &m.entries {
                append_numbers([entry.term.0, entry.index.0], out);
                append_payload(&entry.payload, out);
            }
            encode::number(m.commit.0, out);
        }
        _ => super::append_value(message, out),
    }
}

/// Appends a payload in postcard.
#[inline]
pub fn append_payload(payload: &Payload, out: &mut Vec<u8>) {
    let Payload::Command(command) = payload else { return super::append_value(payload, out) };
    append_numbers([COMMAND, command.len() as u64], out);
    out.extend_from_slice(command);
}

/// Appends numbers as postcard writes them.
#[inline(always)]
pub fn append_numbers<const N: usize>(numbers: [u64; N], out: &mut Vec<u8>) {
    out.reserve(10 * N);
    numbers.into_iter().for_each(|number| encode::number(number, out));
}

/// None if the bytes are anything else.
#[must_use]
#[inline]
pub fn read_envelope(bytes: &[u8]) -> Option<Envelope> {
    let (random, mut rest) = bytes.split_first_chunk::<24>()?;
    let [cluster, sender, receiver] = core::array::from_fn(|at| u64::from_le_bytes(random.as_chunks().0[at]));
    let [epoch, from, from_boot, to, to_boot] = read_numbers(&mut rest)?;
    Some(Envelope {
        cluster: ClusterId(cluster),
        epoch: Epoch(epoch.try_into().ok()?),
        from: Member { id: NodeId(from), incarnation: Incarnation(sender) },
        from_boot: Boot(from_boot),
        to: Member { id: NodeId(to), incarnation: Incarnation(receiver) },
        to_boot: Boot(to_boot),
        message: read_frequent(rest).or_else(|| canonical::parse(rest).ok())?,
    })
}

/// An acknowledgement, or an append of one command. In a longer append, the commands share the cost.
#[inline(always)]
fn read_frequent(mut bytes: &[u8]) -> Option<Message> {
    let [kind, term, round] = read_numbers(&mut bytes)?;
    let (term, round) = (Term(term), Round(round));
    if kind == ACKNOWLEDGEMENT {
        let [matched, level, grant, unready @ 0..=1] =
            read_numbers(&mut bytes).filter(|_| bytes.is_empty())?
        else {
            return None;
        };
        let follower = FollowerState {
            feature_level: FeatureLevel(level.try_into().ok()?),
            lease_grant: Span(grant),
            is_unready: unready == 1,
        };
        let acknowledgement = AppendAcknowledgement { term, round, matched: Index(matched), follower };
        return Some(Message::AppendAcknowledgement(acknowledgement));
    }
    let [previous_term, previous, 1, entry_term, index, COMMAND, length] =
        read_numbers(&mut bytes).filter(|_| kind == APPEND)?
    else {
        return None;
    };
    let (command, mut rest) = bytes.split_at_checked(length.try_into().ok()?)?;
    let [commit] = read_numbers(&mut rest).filter(|_| rest.is_empty())?;
    let payload = Payload::Command(Bytes::copy_from_slice(command));
    let entries = Entries::single(Entry { term: Term(entry_term), index: Index(index), payload });
    let previous = LogId { term: Term(previous_term), index: Index(previous) };
    Some(Message::Append(Append { term, round, previous, entries, commit: Index(commit) }))
}

#[inline(always)]
fn read_numbers<const N: usize>(bytes: &mut &[u8]) -> Option<[u64; N]> {
    let mut numbers = [0; N];
    for number in &mut numbers {
        *number = match **bytes {
            [byte @ ..0x80, ref rest @ ..] => {
                *bytes = rest;
                byte.into()
            }
            _ => read_long_number(bytes)?,
        };
    }
    Some(numbers)
}

/// A varint of several bytes. As in [`canonical`], it must not be longer than necessary.
fn read_long_number(bytes: &mut &[u8]) -> Option<u64> {
    let (number, rest) = postcard::take_from_bytes(bytes).ok()?;
    let last = bytes[bytes.len() - rest.len() - 1];
    *bytes = rest;
    (last != 0).then_some(number)
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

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
                    is_unready: n[12] % 2 == 1,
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
            let mut bytes = Vec::new();
            append_envelope(&envelope, &mut bytes);
            prop_assert_eq!(read_by_serde(&bytes), Some(envelope.clone()));
            prop_assert_eq!(read_envelope(&bytes), Some(envelope));
            let at = at.min(bytes.len() - 1);
            let (before, after) = bytes.split_at(at);
            let overlong = [before, &[after[0] | 0x80, 0], &after[1..]].concat();
            for other in [[before, &[byte], after].concat(), [before, &[byte], &after[1..]].concat(), before.to_vec(), overlong] {
                prop_assert_eq!(read_envelope(&other), read_by_serde(&other));
            }
        }
    }
}

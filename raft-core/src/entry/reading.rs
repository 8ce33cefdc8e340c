//! Reads a list of entries, with all their commands in one block of memory. A block for each would take two allocations.

use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::vec::Vec;
use core::fmt;

use bytes::Bytes;
use serde::de::value::SeqAccessDeserializer;
use serde::de::{SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

use super::{Entries, Entry, Payload};
use crate::collections::growing_vec;
use crate::membership::Configuration;
use crate::types::{Index, Term};

#[derive(Deserialize)]
#[serde(rename = "Entry")]
struct Read<'a> {
    term: Term,
    index: Index,
    #[serde(borrow)]
    payload: Content<'a>,
}

#[derive(Deserialize)]
#[serde(rename = "Payload")]
enum Content<'a> {
    Noop,
    Command(#[serde(borrow, deserialize_with = "command")] Cow<'a, [u8]>),
    Configuration(Box<Configuration>),
}

pub(super) fn entries<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Entries, D::Error> {
    growing_vec(deserializer).map(join)
}

fn join(list: Vec<Read<'_>>) -> Entries {
    let commands = list
        .iter()
        .filter_map(|read| if let Content::Command(bytes) = &read.payload { Some(bytes) } else { None });
    let mut block = Vec::with_capacity(commands.clone().map(|command| command.len()).sum());
    commands.for_each(|command| block.extend_from_slice(command));
    let mut block = Bytes::from(block);
    let entry = |Read { term, index, payload }| {
        let payload = match payload {
            Content::Noop => Payload::Noop,
            Content::Command(bytes) => Payload::Command(block.split_to(bytes.len())),
            Content::Configuration(configuration) => Payload::Configuration(configuration),
        };
        Entry { term, index, payload }
    };
    list.into_iter().map(entry).collect()
}

/// Takes all forms that `Bytes` takes, since users may have messages in another format than postcard.
fn command<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Cow<'de, [u8]>, D::Error> {
    struct Command;

    impl<'de> Visitor<'de> for Command {
        type Value = Cow<'de, [u8]>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("byte array")
        }

        fn visit_borrowed_bytes<E>(self, bytes: &'de [u8]) -> Result<Self::Value, E> {
            Ok(bytes.into())
        }

        fn visit_bytes<E>(self, bytes: &[u8]) -> Result<Self::Value, E> {
            Ok(bytes.to_vec().into())
        }

        fn visit_str<E>(self, text: &str) -> Result<Self::Value, E> {
            Ok(Vec::from(text).into())
        }

        fn visit_seq<A: SeqAccess<'de>>(self, bytes: A) -> Result<Self::Value, A::Error> {
            growing_vec(SeqAccessDeserializer::new(bytes)).map(Cow::Owned)
        }
    }

    deserializer.deserialize_byte_buf(Command)
}

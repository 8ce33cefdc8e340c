//! The records of a batch, in postcard, the kind first.

use alloc::boxed::Box;
use alloc::vec::Vec;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::encode;
use crate::entry::{Entry, Payload};
use crate::heard::Knowledge;
use crate::snapshot::{Discard, SnapshotMeta};
use crate::types::Index;

/// The position of [`Payload::Command`].
const COMMAND: u8 = 1;

/// One change of the log. New variants go to the end: the position of a variant is its number on disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// An entry and all entries after it are removed.
    Truncate {
        /// The first removed entry.
        from: Index,
    },
    /// Entries are added after the log's last one.
    Append {
        /// The entries, consecutive.
        entries: Vec<Entry>,
    },
    /// Reserved, and has no effect. A batch is sealed by the mark in a hard-state record instead, which protects more
    /// than a log record could. See [`Journal::seal`](super::Journal::seal).
    Seal,
    /// The snapshot in this file is current, and the log is empty after it.
    Install {
        /// The number in the file's name.
        file: u64,
        /// The snapshot.
        snapshot: Box<SnapshotMeta>,
    },
    /// The snapshot in this file is current, and the log's beginning is discarded.
    Discard {
        /// The number in the file's name.
        file: u64,
        /// The snapshot, and the last discarded entry.
        discard: Box<Discard>,
    },
    /// What the node knows about the cluster in addition to its log. This is the last record of a batch, and does not
    /// change the log.
    Knowledge {
        /// The complete value, which supersedes all older records.
        knowledge: Knowledge,
    },
}

/// [`Record`] without owning the entries; the same bytes.
#[derive(Serialize)]
pub(super) enum Borrowed<'a> {
    Truncate {
        from: Index,
    },
    /// The entries follow.
    Append {
        count: usize,
    },
    #[expect(dead_code, reason = "it keeps the numbers of those after it")]
    Seal,
    Install {
        file: u64,
        snapshot: &'a SnapshotMeta,
    },
    Discard {
        file: u64,
        discard: &'a Discard,
    },
    Knowledge {
        knowledge: &'a Knowledge,
    },
}

pub(super) fn encode_append(entries: &[Entry], out: &mut Vec<u8>) {
    encode(&Borrowed::Append { count: entries.len() }, out);
    for entry in entries {
        // Each member writes each command, and serde takes a call for each field.
        if let Payload::Command(command) = &entry.payload {
            encode::number(entry.term.0, out);
            encode::number(entry.index.0, out);
            out.push(COMMAND);
            encode::number(command.len() as u64, out);
            out.extend_from_slice(command);
        } else {
            encode(entry, out);
        }
    }
}

pub(super) fn encode(record: &impl Serialize, out: &mut Vec<u8>) {
    encode::append(record, out).expect("a vector grows, and the types have only shapes that postcard knows");
}

/// All records of a payload; none if it holds anything else.
pub(super) fn decode(payload: &[u8]) -> Option<Vec<Record>> {
    decode_as::<Record>(payload)
}

/// The same for the layout in which a record is a `T`.
pub(super) fn decode_as<T: DeserializeOwned + Into<Record>>(mut payload: &[u8]) -> Option<Vec<Record>> {
    let mut records = Vec::new();
    while !payload.is_empty() {
        let (record, rest) = postcard::take_from_bytes::<T>(payload).ok()?;
        records.push(record.into());
        payload = rest;
    }
    Some(records)
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::types::Term;

    proptest! {
        #[test]
        fn an_append_has_the_bytes_that_postcard_writes(
            drawn in vec((any::<[u64; 2]>(), 0..64u32, proptest::option::of(0..300usize)), 0..140),
        ) {
            let entry = |([term, index], shift, length): ([u64; 2], u32, Option<usize>)| Entry {
                term: Term(term >> shift),
                index: Index(index >> (63 - shift)),
                payload: length.map_or(Payload::Noop, |length| Payload::Command([7].repeat(length).into())),
            };
            let (entries, mut bytes): (Vec<Entry>, _) = (drawn.into_iter().map(entry).collect(), Vec::new());
            encode_append(&entries, &mut bytes);
            prop_assert_eq!(Ok(bytes), postcard::to_allocvec(&Record::Append { entries }));
        }
    }
}

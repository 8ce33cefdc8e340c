//! What a store keeps for its replica: the index of its state, and notes.
//!
//! ```text
//! key "h"                      the head: version, cluster, member, the last entry (postcard)
//! all other keys               the session table: see `sessions/notes.rs`
//! ```

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::collections::inserted;
use crate::encode::decode_all;
use crate::types::{ClusterId, Index, LogId, Member};

const HEAD: &[u8] = b"h";
/// Version 2 added the notes for types, fingerprints and lost indexes.
const VERSION: u8 = 2;

/// A changed note: its key, and its value unless it is removed.
pub(in crate::replica) type Change = (Vec<u8>, Option<Bytes>);

/// Whose state it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::replica) struct Owner {
    pub(in crate::replica) cluster: ClusterId,
    pub(in crate::replica) member: Member,
}

/// The metadata that a store must save atomically with each batch: the index of the batch's last entry, and changes to
/// the replica's *notes*.
///
/// Notes are key-value pairs that are opaque to the store. The replica keeps its client sessions in them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mark {
    index: Index,
    changes: Vec<Change>,
}

impl Mark {
    pub(in crate::replica) fn new(owner: Owner, last: LogId, mut changes: Vec<Change>) -> Mark {
        let head = postcard::to_allocvec(&(VERSION, owner, last)).expect("numbers can be encoded");
        changes.push((HEAD.to_vec(), Some(head.into())));
        Mark { index: last.index, changes }
    }

    /// A mark without notes, for tests of a store.
    #[must_use]
    pub fn at(index: Index) -> Mark {
        Mark { index, changes: Vec::new() }
    }

    /// The state has all entries through this index.
    #[must_use]
    pub fn index(&self) -> Index {
        self.index
    }

    /// The notes that change, as keys with their new values. A value of `None` means that the note must be removed. A
    /// key has 1 to 17 bytes.
    pub fn notes(&self) -> impl Iterator<Item = (&[u8], Option<&[u8]>)> {
        self.changes.iter().map(|(key, value)| (key.as_slice(), value.as_deref()))
    }
}

/// The combined result of all marks in a store: the index of the last mark, and all current notes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stored {
    index: Index,
    notes: BTreeMap<Vec<u8>, Vec<u8>>,
}

impl Stored {
    /// Creates a value from the index of the last mark and all notes, as key-value pairs in any order.
    pub fn new(index: Index, notes: impl IntoIterator<Item = (Vec<u8>, Vec<u8>)>) -> Stored {
        Stored { index, notes: inserted(notes) }
    }

    /// Adds a mark.
    pub fn add(&mut self, mark: &Mark) {
        self.index = mark.index;
        for (key, value) in mark.notes() {
            match value {
                Some(value) => self.notes.insert(key.to_vec(), value.to_vec()),
                None => self.notes.remove(key),
            };
        }
    }

    /// The state has all entries through this index.
    #[must_use]
    pub fn index(&self) -> Index {
        self.index
    }

    /// The owner and the last entry; none in a new store.
    pub(in crate::replica) fn head(&self) -> Result<Option<(Owner, LogId)>, String> {
        let index = self.index;
        let (owner, last): (Owner, LogId) = match self.notes.get(HEAD).map(Vec::as_slice) {
            None if *self == Stored::default() => return Ok(None),
            None => return Err(format!("it has index {index}, and lacks a note")),
            Some([1..=VERSION, head @ ..]) => decode_all(head).map_err(|error| format!("{error}"))?,
            Some(other) => return Err(format!("its notes have the unknown version {:?}", other.first())),
        };
        if last.index != index {
            return Err(format!("it has index {index}, and notes of index {}", last.index));
        }
        if !last.is_possible() {
            return Err(format!("it ends at {last}, which no log reaches"));
        }
        Ok(Some((owner, last)))
    }

    /// All notes but the head, in the order of their keys.
    pub(in crate::replica) fn others(&self) -> impl DoubleEndedIterator<Item = (&[u8], &[u8])> {
        self.notes
            .iter()
            .map(|(key, value)| (key.as_slice(), value.as_slice()))
            .filter(|(key, _)| *key != HEAD)
    }
}

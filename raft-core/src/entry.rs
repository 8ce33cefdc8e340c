//! Log entries.

mod entries;
mod reading;

use alloc::boxed::Box;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::membership::Configuration;
use crate::types::{Index, LogId, Term};

pub use entries::Entries;

/// One entry of the replicated log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The term of the leader that created it.
    pub term: Term,
    /// Its position.
    pub index: Index,
    /// Its content.
    pub payload: Payload,
}

/// The content of an entry. New variants are added only at the end, because the position of a variant is its number on
/// disk and on the wire.
///
/// A node refuses a message with an entry of an unknown kind. It never skips an entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Payload {
    /// The empty first entry of a new leader. Committing it also commits all entries before it (Raft §8, thesis §6.4).
    Noop,
    /// A command for the state machine.
    ///
    /// The commands of a decoded append share one allocation, so copy a command that you keep for long.
    Command(Bytes),
    /// A configuration, in force as soon as it is in the log (Raft §6).
    Configuration(Box<Configuration>),
}

impl Entry {
    /// Its identity.
    #[must_use]
    pub fn id(&self) -> LogId {
        LogId { term: self.term, index: self.index }
    }

    /// A copy that keeps no command of another entry in memory.
    #[cold]
    pub(crate) fn unshared(&self) -> Entry {
        let Payload::Command(command) = &self.payload else { return self.clone() };
        Entry { payload: Payload::Command(Bytes::copy_from_slice(command)), ..*self }
    }

    /// The entry's size in bytes, as counted by all limits. It is the payload plus a fixed overhead, so that empty
    /// entries count too.
    #[must_use]
    #[inline]
    pub fn size(&self) -> u64 {
        let payload = match &self.payload {
            Payload::Command(command) => command.len() as u64,
            Payload::Noop => 0,
            Payload::Configuration(configuration) => configuration_size(configuration),
        };
        payload + ENTRY_OVERHEAD_BYTES
    }
}

#[cold]
fn configuration_size(configuration: &Configuration) -> u64 {
    32 * configuration.members().count() as u64
}

/// See [`Entry::size`].
pub(crate) const ENTRY_OVERHEAD_BYTES: u64 = 32;

/// The total size of many entries; see [`Entry::size`].
#[must_use]
pub(crate) fn entries_size(entries: &[Entry]) -> u64 {
    entries.iter().map(Entry::size).sum()
}

/// The last id of a run of entries that follows `previous`.
#[must_use]
pub(crate) fn last_id(previous: LogId, entries: &[Entry]) -> LogId {
    entries.last().map_or(previous, Entry::id)
}

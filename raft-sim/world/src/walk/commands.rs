//! The commands of a walk. Their type has changed twice, and each is stored in the oldest version that can hold it.

use bytes::Bytes;
use raft_core::replica::{Format, PlainMachine, Versioned};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Command {
    /// Each try of a request has its own number.
    pub(super) attempt: usize,
    pub(super) frees_room: bool,
    /// The state wants to be woken after so many microseconds.
    pub(super) alarm: Option<u64>,
    pub(super) padding: Bytes,
    pub(super) flaw: Option<Flaw>,
}

/// Each try has its own number, so only the presence of an alarm makes two commands different.
pub(super) const COMMANDS: Format<Command> = Format::VERSIONED.hashed_by(|bytes| {
    // Only the third version has an alarm.
    let third = bytes.strip_prefix(&[0xFF, 3]).filter(|_| bytes.len() != size_of::<First>());
    let head = third.and_then(|value| postcard::from_bytes::<(usize, bool, Option<u64>)>(value).ok());
    Some((1, head.is_some_and(|(_, _, alarm)| alarm.is_some()).into()))
});

/// A command with one of these must never enter a log.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) enum Flaw {
    #[serde(skip_serializing)]
    Unwritable,
    #[serde(skip_deserializing)]
    Unreadable,
}

/// The attempt and the padding.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Second(usize, Bytes);

/// The attempt. Any eight bytes are one, also those of a later version.
type First = [u8; 8];

impl Versioned for Command {
    type Previous = Second;
    const PREVIOUS: Format<Second> = Format::VERSIONED;

    fn upgrade(Second(attempt, padding): Second) -> Command {
        Command { attempt, frees_room: false, alarm: None, padding, flaw: None }
    }

    fn downgrade(&self) -> Option<Second> {
        Some(Second(self.attempt, self.padding.clone()))
    }
}

impl Versioned for Second {
    type Previous = First;
    const PREVIOUS: Format<First> = Format::FIRST;

    fn upgrade(attempt: First) -> Second {
        Second(u64::from_le_bytes(attempt) as usize, Bytes::new())
    }

    fn downgrade(&self) -> Option<First> {
        self.1.is_empty().then_some((self.0 as u64).to_le_bytes())
    }
}

/// The state machine of the release before. It can't read a snapshot of today, nor a command of the third version.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Earlier(pub(super) u64);

impl Versioned for Earlier {
    type Previous = ();
    const PREVIOUS: Format<()> = Format::FIRST;

    fn upgrade((): ()) -> Earlier {
        Earlier(0)
    }

    fn downgrade(&self) -> Option<()> {
        None
    }
}

impl PlainMachine for Earlier {
    type Command = Second;
    type Response = ();
    type Query = ();
    type Answer = ();

    const COMMANDS: Format<Second> = Format::VERSIONED;
    const STATE: Format<Earlier> = Format::VERSIONED;

    fn apply(&mut self, _: Second) {
        self.0 += 1;
    }

    fn query(&self, (): ()) {}
}

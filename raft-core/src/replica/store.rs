//! State machines whose state is on disk: [`DiskMachine`] is the contract, and [`OnDisk`] makes a [`StateMachine`] of one.
//!
//! ```text
//!  log    base ─── checkpoint ─────────── durable in the store ─── applied ─── last
//!                  the store was synced   a restart goes on here
//! ```
//!
//! The log is cut behind a *checkpoint*: a snapshot without content, which is written after the store was synced. A whole snapshot
//! is written only for a follower that needs one, and the next checkpoint replaces it.
//!
//! Architecture Invariant: all that a replica must know of a state is in the store's notes, which change atomically with it.

mod mark;
mod opening;

use alloc::format;
use alloc::string::{String, ToString};
use core::fmt;

use serde::Serialize;
use serde::de::DeserializeOwned;

pub(super) use self::mark::Owner;
pub use self::mark::{Mark, Stored};
pub use self::opening::Misfit;
use super::{Format, Now, StateMachine, Time};
use crate::snapshot::{Sink, Source, SourceError};
use crate::types::Index;

/// A state machine that keeps its state in a store of its own, such as an embedded database. Run it as [`OnDisk`].
///
/// Commands come in *batches*: some calls of [`apply`](DiskMachine::apply), then one of [`commit`](DiskMachine::commit). Within a batch,
/// `advance` and `time` are called too, and `time` must return what the last `advance` got, committed or not. All other methods are
/// called between batches. The store must keep two promises:
///
/// 1. **A batch and its [`Mark`] are atomic.** After a crash the store has the batches up to some commit, and no part of a later one.
/// 2. **After [`sync`](DiskMachine::sync) has returned `Ok`, no crash loses an earlier batch.**
///
/// An error stops the node, and no further method is called. So it is for failures of the store. A command that can't be carried out
/// gets a response that says so, on all members alike. The effects of commands must be deterministic.
pub trait DiskMachine {
    /// A command, which changes the state.
    type Command: Serialize + DeserializeOwned + Clone;
    /// The response to a command.
    type Response: Serialize + DeserializeOwned + Clone;
    /// A query, which does not change the state.
    type Query: Clone;
    /// The answer to a query.
    type Answer;
    /// A view of the state whose content never changes, such as a read transaction.
    type View: Clone + Send;
    /// See [`StateMachine::COMMANDS`].
    const COMMANDS: Format<Self::Command> = Format::FIRST;
    /// See [`StateMachine::RESPONSES`].
    const RESPONSES: Format<Self::Response> = Format::FIRST;

    /// The first call after a start. Returns what the marks of all surviving batches add up to; for a new store, the default.
    fn open(&mut self) -> Result<Stored, StoreError>;
    /// Applies a committed command, as a part of the present batch. `index` grows from call to call.
    fn apply(&mut self, index: Index, command: Self::Command) -> Result<Self::Response, StoreError>;
    /// Ends the batch, which may have no command, and stores the mark with it. It need not be durable yet.
    fn commit(&mut self, mark: &Mark) -> Result<(), StoreError>;
    /// Makes all batches durable.
    fn sync(&mut self) -> Result<(), StoreError>;
    /// Answers a query from all batches, durable or not.
    fn query(&self, query: Self::Query) -> Result<Self::Answer, StoreError>;
    /// A view of the state, for a follower that needs a copy.
    fn freeze(&self) -> Result<Self::View, StoreError>;
    /// Writes a view without the notes, piece by piece. It must write the same bytes each time. It runs in parallel with `apply`.
    fn write(view: &Self::View, out: &mut dyn Sink) -> Result<(), StoreError>;
    /// Replaces the whole state by the bytes of [`write`](DiskMachine::write), and all notes by those of the mark: atomically and
    /// durably. If `input` fails, return its error and keep the old state: the node may go on.
    fn install(&mut self, input: &mut dyn Source, mark: &Mark) -> Result<(), StoreError>;

    /// See [`StateMachine::digest`]. Only a digest that is kept up to date is cheap enough.
    fn digest(&self) -> Option<u64> {
        None
    }
    /// See [`StateMachine::frees_room`].
    fn frees_room(_command: &Self::Command) -> bool {
        false
    }
    /// About how many bytes [`write`](DiskMachine::write) would write now, if that is cheap to tell. Above 64 MiB, a leader keeps up to as
    /// many bytes of log for a follower that is away, which then needs no copy.
    fn state_bytes(&self) -> Option<u64> {
        None
    }
    /// See [`StateMachine::time`].
    fn time(&self) -> Option<Time> {
        None
    }
    /// See [`StateMachine::advance`]. It is a part of the present batch.
    fn advance(&mut self, _now: Now) -> Result<(), StoreError> {
        Ok(())
    }
    /// See [`StateMachine::wake_at`].
    fn wake_at(&self) -> Option<Time> {
        None
    }
}

/// A store has failed. `?` makes one of any error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreError(String);

impl StoreError {
    /// An error with this text.
    pub fn new(what: impl fmt::Display) -> StoreError {
        StoreError(what.to_string())
    }
}

impl<E: core::error::Error> From<E> for StoreError {
    fn from(error: E) -> StoreError {
        StoreError::new(error)
    }
}

/// It does not implement `Error` itself, since then it could not be made of all errors.
impl From<StoreError> for alloc::boxed::Box<dyn core::error::Error + '_> {
    fn from(error: StoreError) -> Self {
        error.0.into()
    }
}

impl From<StoreError> for alloc::boxed::Box<dyn core::error::Error + Send + Sync + '_> {
    fn from(error: StoreError) -> Self {
        error.0.into()
    }
}

impl fmt::Display for StoreError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The methods of a [`DiskMachine`] that can fail, for [`StateMachine::store`]. Only wrappers of state machines implement it.
#[doc(hidden)]
pub trait Store<S: StateMachine> {
    fn open(&mut self) -> Result<Stored, StoreError>;
    fn advance(&mut self, now: Now) -> Result<(), StoreError>;
    fn apply(&mut self, index: Index, command: S::Command) -> Result<S::Response, StoreError>;
    fn commit(&mut self, mark: &Mark) -> Result<(), StoreError>;
    fn sync(&mut self) -> Result<(), StoreError>;
    fn query(&mut self, query: S::Query) -> Result<S::Answer, StoreError>;
    fn freeze(&mut self) -> Result<S::Image, StoreError>;
    fn install(&mut self, input: &mut dyn Source, mark: &Mark) -> Result<(), StoreError>;
}

/// Makes a [`StateMachine`] of a [`DiskMachine`], for [`Replica::detached`](super::Replica::detached).
///
/// A replica calls the methods that can fail. Those of [`StateMachine`] panic at an error, and `restore` always fails.
#[derive(Clone, Debug)]
pub struct OnDisk<M>(pub M);

impl<M: DiskMachine> StateMachine for OnDisk<M> {
    type Command = M::Command;
    type Response = M::Response;
    type Query = M::Query;
    type Answer = M::Answer;
    type Image = M::View;
    const COMMANDS: Format<M::Command> = M::COMMANDS;
    const RESPONSES: Format<M::Response> = M::RESPONSES;

    fn apply(&mut self, index: Index, command: M::Command) -> M::Response {
        self.0.apply(index, command).expect("the store applies")
    }

    fn query(&self, query: M::Query) -> M::Answer {
        self.0.query(query).expect("the store answers")
    }

    fn freeze(&self) -> M::View {
        self.0.freeze().expect("the store has a view")
    }

    fn write(view: &M::View, out: &mut dyn Sink) {
        M::write(view, out).expect("the store can be read");
    }

    fn restore(_: &mut dyn Source) -> Result<OnDisk<M>, SourceError> {
        let what =
            format!("{} is on disk, and only a running replica installs it", core::any::type_name::<M>());
        Err(SourceError { what })
    }

    fn digest(&self) -> Option<u64> {
        self.0.digest()
    }

    fn frees_room(command: &M::Command) -> bool {
        M::frees_room(command)
    }

    fn snapshot_bytes(&self) -> Option<u64> {
        self.0.state_bytes()
    }

    fn time(&self) -> Option<Time> {
        self.0.time()
    }

    fn advance(&mut self, now: Now) {
        self.0.advance(now).expect("the store takes the time");
    }

    fn wake_at(&self) -> Option<Time> {
        self.0.wake_at()
    }

    fn store(&mut self) -> Option<&mut dyn Store<Self>> {
        Some(self)
    }

    fn try_write(view: &M::View, out: &mut dyn Sink) -> Result<(), StoreError> {
        M::write(view, out)
    }
}

impl<M: DiskMachine> Store<OnDisk<M>> for OnDisk<M> {
    fn open(&mut self) -> Result<Stored, StoreError> {
        self.0.open()
    }

    fn advance(&mut self, now: Now) -> Result<(), StoreError> {
        self.0.advance(now)
    }

    fn apply(&mut self, index: Index, command: M::Command) -> Result<M::Response, StoreError> {
        self.0.apply(index, command)
    }

    fn commit(&mut self, mark: &Mark) -> Result<(), StoreError> {
        self.0.commit(mark)
    }

    fn sync(&mut self) -> Result<(), StoreError> {
        self.0.sync()
    }

    fn query(&mut self, query: M::Query) -> Result<M::Answer, StoreError> {
        self.0.query(query)
    }

    fn freeze(&mut self) -> Result<M::View, StoreError> {
        self.0.freeze()
    }

    fn install(&mut self, input: &mut dyn Source, mark: &Mark) -> Result<(), StoreError> {
        self.0.install(input, mark)
    }
}

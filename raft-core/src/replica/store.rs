//! State machines that keep their state on disk. Implement [`DiskMachine`], and wrap it in [`OnDisk`] to get a
//! [`StateMachine`].
//!
//! ```text
//!  log    base ─── checkpoint ─────────── durable in the store ─── applied ─── last
//!                  the store was synced   a restart goes on here
//! ```
//!
//! The log is compacted up to a *checkpoint*, which is a snapshot without content that is written after the store has
//! been synced. A full snapshot is written only for a follower that needs one, and the next checkpoint replaces it.
//!
//! Client sessions are kept in the store too, because a store may become durable after any batch, and a response cannot
//! be recomputed without the state that preceded it.
//!
//! # Full snapshots
//!
//! A full snapshot is a file at both the sender and the receiver. It is sent only after it has been written completely,
//! and installed only after it has arrived completely, because its length and digest are sent first and any chunk may
//! have to be sent again.
//!
//! During the transfer, the leader does not compact its log, but still syncs its store after each `snapshot_after_bytes`. It abandons
//! the transfer if the log outgrows both the snapshot and `pinned_bytes_max`, or if the follower is silent, either for
//! `catch_up_timeout` or while the log outgrows the snapshot. The same limit applies to the log that the follower fetches afterwards.
//!
//! A receiver that restarts reads what has arrived, and the transfer resumes from there. The transfer starts over if the receiver's
//! log is damaged, if its disk has no space for two log segments, or if the leader has a different snapshot by then. A custom host
//! must implement `Directory::has_room` for this.
//!
//! raft-net frees the space of a removed snapshot in steps of 16 MiB. Another program that still reads that file sees it shrink,
//! unless the file has a second hard link.
//!
//! # Log retention
//!
//! A leader retains log for a follower that is behind or down: up to `pinned_bytes_max` or the size of the state, whichever is
//! larger. It does so for at most `catch_up_timeout`, and not while its own disk space is low. It knows the size from
//! [`DiskMachine::state_bytes`], or from its last full snapshot. If `trailing_entries` is below its default, a leader with a state of
//! up to 64 MiB retains only that many entries, counting up to 8 KiB each.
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

/// A state machine that keeps its state in a *store* on disk, such as an embedded database. Run it as [`OnDisk`].
///
/// For redb, use the `raft-redb` crate, which implements this trait.
///
/// Commands arrive in *batches*: several calls of [`apply`](DiskMachine::apply), then one call of
/// [`commit`](DiskMachine::commit). Within a batch, `advance` and `time` are called too, and `time` must return what
/// the last `advance` received, committed or not. All other methods are called between batches. The store must keep
/// two promises:
///
/// 1. **A batch and its [`Mark`] are atomic.** After a crash, the store has all batches up to some commit and no part
///    of a later batch.
/// 2. **After [`sync`](DiskMachine::sync) has returned `Ok`, no crash loses an earlier batch.**
///
/// The effects of commands must be deterministic.
///
/// # Errors
///
/// An error stops the node, and no further method is called, so return errors only for failures of the store. Reject
/// an invalid command in its response, in the same way on all members.
///
/// # Example
///
/// A counter that shows what each method is responsible for. Three fields stand in for a database: its open
/// transaction, its committed data, and the data that would survive a crash.
///
/// ```
/// use raft_core::Index;
/// use raft_core::replica::store::{DiskMachine, Mark, StoreError, Stored};
/// use raft_core::snapshot::{Sink, Source, read_value, write_value};
///
/// #[derive(Clone, Default)]
/// struct Data {
///     total: u64,
///     marks: Stored,
/// }
///
/// #[derive(Default)]
/// struct Counter {
///     transaction: Data,
///     committed: Data,
///     durable: Data,
/// }
///
/// impl DiskMachine for Counter {
///     type Command = u64;
///     type Response = u64;
///     type Query = ();
///     type Answer = u64;
///     type View = u64;
///
///     fn open(&mut self) -> Result<Stored, StoreError> {
///         (self.transaction, self.committed) = (self.durable.clone(), self.durable.clone());
///         Ok(self.durable.marks.clone())
///     }
///
///     fn apply(&mut self, _: Index, add: u64) -> Result<u64, StoreError> {
///         self.transaction.total += add;
///         Ok(self.transaction.total)
///     }
///
///     fn commit(&mut self, mark: &Mark) -> Result<(), StoreError> {
///         self.transaction.marks.add(mark); // In the same transaction as the commands.
///         self.committed = self.transaction.clone();
///         Ok(())
///     }
///
///     fn sync(&mut self) -> Result<(), StoreError> {
///         self.durable = self.committed.clone();
///         Ok(())
///     }
///
///     fn query(&self, (): ()) -> Result<u64, StoreError> {
///         Ok(self.committed.total)
///     }
///
///     fn freeze(&self) -> Result<u64, StoreError> {
///         Ok(self.committed.total)
///     }
///
///     fn write(total: &u64, out: &mut dyn Sink) -> Result<(), StoreError> {
///         write_value(total, out);
///         Ok(())
///     }
///
///     fn install(&mut self, input: &mut dyn Source, mark: &Mark) -> Result<(), StoreError> {
///         self.transaction = Data { total: read_value(input)?, marks: Stored::default() };
///         self.commit(mark)?;
///         self.sync()
///     }
/// }
///
/// let mut counter = Counter::default();
/// counter.open()?;
/// counter.apply(Index(1), 5)?;
/// counter.commit(&Mark::at(Index(1)))?;
/// counter.sync()?;
/// counter.apply(Index(2), 7)?;
///
/// // After a crash, the replica applies the log again from index 2.
/// assert_eq!(counter.open()?.index(), Index(1));
/// assert_eq!(counter.query(())?, 5);
/// # Ok::<(), StoreError>(())
/// ```
///
/// To migrate from an in-memory [`StateMachine`], let `write` and `install` use the bytes of its snapshots. The store
/// can then take over its data directory.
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

    /// Opens the store. This is the first call after a start. Returns the combined marks of all batches that the store
    /// still has, or `Stored::default()` for a new store.
    fn open(&mut self) -> Result<Stored, StoreError>;
    /// Applies a committed command as part of the current batch. `index` grows from call to call.
    fn apply(&mut self, index: Index, command: Self::Command) -> Result<Self::Response, StoreError>;
    /// Ends the current batch, and stores the mark atomically with it. The batch may contain no commands, and need not
    /// be durable yet.
    fn commit(&mut self, mark: &Mark) -> Result<(), StoreError>;
    /// Makes all batches durable.
    fn sync(&mut self) -> Result<(), StoreError>;
    /// Answers a query from the state after all committed batches, whether or not they are durable.
    fn query(&self, query: Self::Query) -> Result<Self::Answer, StoreError>;
    /// Returns an immutable view of the current state, for a follower that needs a full copy.
    fn freeze(&self) -> Result<Self::View, StoreError>;
    /// Writes the state in a view piece by piece, without the library's own records (the notes of each [`Mark`]). It runs on
    /// another thread, in parallel with `apply`.
    ///
    /// It must write the same bytes each time, because a host may run it twice for one snapshot: raft-net does so unless
    /// [`state_bytes`](DiskMachine::state_bytes) is at most half of the free space above its reserve.
    fn write(view: &Self::View, out: &mut dyn Sink) -> Result<(), StoreError>;
    /// Atomically and durably replaces the entire state with the bytes that [`write`](DiskMachine::write) produced, and
    /// all notes with the notes of `mark`.
    ///
    /// If reading `input` fails, return that error and keep the old state, because the node may keep running.
    fn install(&mut self, input: &mut dyn Source, mark: &Mark) -> Result<(), StoreError>;

    /// See [`StateMachine::digest`]. Commands wait during this call, so maintain the digest incrementally. Without a
    /// digest, the library hashes the output of [`write`](DiskMachine::write) in the background.
    fn digest(&self) -> Option<u64> {
        None
    }
    /// See [`StateMachine::frees_room`].
    fn frees_room(_command: &Self::Command) -> bool {
        false
    }
    /// About how many bytes [`write`](DiskMachine::write) would write now, if that is cheap to tell.
    ///
    /// A leader keeps log entries for an absent follower, so that the follower needs no full copy when it returns. The limit for
    /// those entries is `pinned_bytes_max` or this size, whichever is larger.
    fn state_bytes(&self) -> Option<u64> {
        None
    }
    /// Checks the next part of the store's file for damage, beginning at `offset`. Returns the offset at which the next
    /// call should continue, or `None` at the end of the file. Each pass of scrubbing begins at offset 0.
    ///
    /// Read at most about 256 KiB, and bypass all caches. Return an error for damage, which stops the node. The default
    /// checks nothing.
    fn scrub(&mut self, _offset: u64) -> Result<Option<u64>, StoreError> {
        Ok(None)
    }
    /// See [`StateMachine::time`].
    fn time(&self) -> Option<Time> {
        None
    }
    /// See [`StateMachine::advance`]. Its changes are part of the current batch.
    fn advance(&mut self, _now: Now) -> Result<(), StoreError> {
        Ok(())
    }
    /// See [`StateMachine::wake_at`].
    fn wake_at(&self) -> Option<Time> {
        None
    }
}

/// A failure of a store, which stops the node. The `?` operator converts any error into this type.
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

/// `StoreError` does not implement `Error` itself, because that would conflict with its conversion from every error
/// type.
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
    fn scrub(&mut self, _offset: u64) -> Result<Option<u64>, StoreError> {
        Ok(None)
    }
    fn install(&mut self, input: &mut dyn Source, mark: &Mark) -> Result<(), StoreError>;
}

/// Turns a [`DiskMachine`] into a [`StateMachine`], for a node or for [`Replica::detached`](super::Replica::detached).
///
/// A replica calls the fallible methods of the `DiskMachine`. If you call the `StateMachine` methods yourself, they
/// panic on an error, and `restore` always fails.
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
    const READ_BACK_BYTES_MAX: u64 = 0;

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

    fn scrub(&mut self, offset: u64) -> Result<Option<u64>, StoreError> {
        self.0.scrub(offset)
    }

    fn install(&mut self, input: &mut dyn Source, mark: &Mark) -> Result<(), StoreError> {
        self.0.install(input, mark)
    }
}

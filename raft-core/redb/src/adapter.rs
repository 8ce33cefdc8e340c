//! Makes a [`DiskMachine`] of a [`RedbMachine`].

use std::cell::RefCell;
use std::fmt;
use std::sync::Arc;

use raft_core::Index;
use raft_core::replica::store::{DiskMachine, Mark, StoreError, Stored};
use raft_core::replica::{Format, Now, Time};
use raft_core::snapshot::{Sink, Source};
use redb::{Database, ReadTransaction, WriteTransaction};

use crate::backend::{self, Checked, Opened};
use crate::catalog::Catalog;
use crate::copy::Staged;
use crate::machine::RedbMachine;
use crate::transactions::Transactions;
use crate::{copy, head};

/// A [`RedbMachine`] together with its database. Create it with [`Redb::open`], and run it as [`OnDisk`](crate::OnDisk).
///
/// The [front page](crate) has an example. Dropping the value may lose the batches since the last sync, as a crash
/// does. The replica then applies them again from its log.
///
/// # Tuning
///
/// [`Redb::open_with_cache`] changes the cache size of 64 MiB, and [`Redb::with_backend`] takes another backend or
/// other settings of redb.
///
/// One write transaction stays open over many batches. It is committed without a sync when a query needs its changes.
/// It is committed durably at a checkpoint, at a shutdown, and after 256 commits or 16,384 changes without a sync.
/// Queries between writes therefore cause more disk writes. So do writes that are spread over a large state, because
/// fewer of them share a page.
///
/// redb keeps a list in memory of the pages that a transaction has written or freed. A snapshot is installed in
/// transactions of 16 MiB, but the last transaction frees the old state and needs at least 12 bytes for each of its
/// pages. [`RedbMachine::import`] is a single transaction, and all commands between two checkpoints can be.
///
/// # Damage
///
/// Opening a file reads all its data and verifies its checksums. While the file is open, the adapter keeps a checksum of
/// each page in memory, which takes 1 MiB for each GiB. It compares that checksum at each read and during scrubbing. Damage
/// is an error that stops the node, so no damaged data reaches a query, a snapshot or a backup. Move the file away and
/// restart the node, and the leader sends its state.
///
/// # Limits
///
/// - If the file of [`Redb::open`] is removed or replaced, the node stops at the next sync, which comes with each
///   checkpoint.
///
/// # Defects of redb 2.6
///
/// The adapter uses redb 2.6, whose types appear in your program. Later versions of redb, up to 5.0.1, fix these
/// defects:
///
/// - **A power loss just after the file has grown leaves a file on which redb panics.** `Redb::open` and
///   `Redb::with_backend` sync each growth. They also open such a file without loss, after reading all of it; a file
///   that lacks data is an error, and is left unchanged. [`Redb::new`] cannot reach the backend, so if redb panics on
///   the file, open it once with one of the other two functions.
/// - **Renaming a table that the transaction has written leaves wrong checksums,** and a wrong `len` for a multimap
///   table. The adapter rewrites the first key of each table before that commit. If you need
///   [`REPLACES_TABLES`](RedbMachine::REPLACES_TABLES) and do not set it, **members can differ** in that `len`. The
///   simulator's `Check` finds the wrong length, and finds the wrong checksums at a start.
/// - **Deleting such a table fails a debug assertion.** In a debug build, the adapter rewrites the entire state for
///   that commit, through memory. Without a needed `REPLACES_TABLES`, a debug build stops with an error that names it.
/// - **Opening a damaged file panics.** The adapter returns an error instead, unless your program aborts on panic.
/// - **After an error, an iterator skips rows, and a half-done rename or deletion can be committed.** The adapter
///   commits nothing after an error that you return, so return every error.
/// - **A page with 65,536 rows panics.** This needs a value above 256 KiB that gets shorter, and then that many rows
///   appended after it, all before one commit.
/// - **A debug build panics in a large table whose keys have a fixed width below 4 bytes.** Use wider keys, or turn
///   off debug assertions for redb.
/// - **Free pages may go unused in a file above 4 GiB.**
/// - **Commits are slower after a very long transaction,** such as an import, until the next restart.
pub struct Redb<T> {
    machine: T,
    /// A query has only `&self`, and may have to commit.
    transactions: RefCell<Transactions>,
    time: Time,
    wake_at: Option<Time>,
    /// None unless the adapter has opened it.
    file: Option<Arc<Checked>>,
}

/// A read-only view of a [`Redb`] at one point in time. While the view exists, redb cannot reuse freed pages, so the
/// file grows.
#[derive(Clone, Debug)]
pub struct View {
    state: Arc<ReadTransaction>,
}

impl<T: RedbMachine> Redb<T> {
    /// Wraps an open database, which must be new or have been written by this adapter. Prefer [`Redb::open`] or
    /// [`Redb::with_backend`].
    ///
    /// The adapter can't access the storage backend of a database that is already open. Unless the backend's `set_len`
    /// syncs the file when it grows, a power loss can leave a file on which redb panics. `Redb::open` and
    /// `Redb::with_backend` prevent that, and can open such a file without losing data.
    ///
    /// For the same reason, damage is found only by this call, which checks all data, and not while the database is in
    /// use. If the database is damaged, or if a transaction is open, the node refuses to start.
    #[must_use]
    pub fn new(mut database: Database, machine: T) -> Redb<T> {
        let checked = backend::without_panic(|| Ok(database.check_integrity()?));
        let mut store = Redb::unchecked(database, machine);
        if let Err(error) = checked {
            store.transactions.get_mut().fail(backend::damaged(error));
        }
        store
    }

    pub(crate) fn of_opened((database, file): Opened, machine: T) -> Redb<T> {
        Redb { file: Some(file), ..Redb::unchecked(database, machine) }
    }

    fn unchecked(database: Database, machine: T) -> Redb<T> {
        let transactions = RefCell::new(Transactions::new(database, Catalog::of::<T>()));
        Redb { machine, transactions, time: Time::default(), wake_at: None, file: None }
    }

    fn check_intact(&self) -> Result<(), StoreError> {
        self.file.as_ref().map_or(Ok(()), |file| file.check_intact())
    }
}

/// The last step of each change. Returns the next wake-up.
fn finish<T: RedbMachine>(machine: &T, state: &WriteTransaction) -> Result<Option<Time>, StoreError> {
    let wake_at = machine.wake_at(state)?;
    if wake_at.is_some() && !T::KEEPS_TIME {
        return Err(StoreError::new("the state asks for a wake-up: set `RedbMachine::KEEPS_TIME`"));
    }
    Ok(wake_at)
}

impl<T: RedbMachine> DiskMachine for Redb<T> {
    type Command = T::Command;
    type Response = T::Response;
    type Query = T::Query;
    type Answer = T::Answer;
    type View = View;
    const COMMANDS: Format<T::Command> = T::COMMANDS;
    const RESPONSES: Format<T::Response> = T::RESPONSES;

    fn open(&mut self) -> Result<Stored, StoreError> {
        self.transactions.get_mut().drop_staged()?;
        self.transactions.get_mut().end_batch(|state| {
            let (stored, time) = head::open(state)?;
            (self.time, self.wake_at) = (time, finish(&self.machine, state)?);
            Ok(stored)
        })
    }

    fn apply(&mut self, index: Index, command: T::Command) -> Result<T::Response, StoreError> {
        let now = Now::new(index, self.time);
        let response =
            self.transactions.get_mut().extend_batch(|state| self.machine.apply(state, now, command));
        self.check_intact().and(response)
    }

    fn commit(&mut self, mark: &Mark) -> Result<(), StoreError> {
        self.wake_at = self.transactions.get_mut().end_batch(|state| {
            head::write(state, mark, self.time)?;
            finish(&self.machine, state)
        })?;
        Ok(())
    }

    fn sync(&mut self) -> Result<(), StoreError> {
        self.transactions.get_mut().sync()
    }

    fn query(&self, query: T::Query) -> Result<T::Answer, StoreError> {
        let state = self.transactions.borrow_mut().read()?;
        let answer = self.machine.query(&state, query);
        self.check_intact().and(answer)
    }

    fn freeze(&self) -> Result<View, StoreError> {
        Ok(View { state: self.transactions.borrow_mut().view()? })
    }

    fn write(view: &View, out: &mut dyn Sink) -> Result<(), StoreError> {
        copy::write(&view.state, T::TABLES, out)
    }

    fn install(&mut self, input: &mut dyn Source, mark: &Mark) -> Result<(), StoreError> {
        let transactions = self.transactions.get_mut();
        let installed = copy::stage(transactions, T::TABLES, input).and_then(|staged| {
            transactions.replace(|state| {
                let time = match staged {
                    Staged::Copy(time) => time,
                    Staged::Nothing(mut input) => self.machine.import(state, &mut input)?,
                };
                head::write(state, mark, time)?;
                Ok((time, finish(&self.machine, state)?))
            })
        });
        // If this fails too, the next call returns its error.
        (self.time, self.wake_at) = installed.inspect_err(|_| _ = transactions.drop_staged())?;
        Ok(())
    }

    /// After an error there is no digest, and the next call of another method returns that error.
    fn digest(&self) -> Option<u64> {
        self.transactions.borrow_mut().look(|state| self.machine.digest(state)).ok().flatten()
    }

    fn state_bytes(&self) -> Option<u64> {
        self.file.as_ref().map(|file| file.length())
    }

    fn scrub(&mut self, offset: u64) -> Result<Option<u64>, StoreError> {
        self.file.as_ref().map_or(Ok(None), |file| file.scrub(offset))
    }

    fn frees_room(command: &T::Command) -> bool {
        T::frees_room(command)
    }

    fn time(&self) -> Option<Time> {
        T::KEEPS_TIME.then_some(self.time)
    }

    fn advance(&mut self, now: Now) -> Result<(), StoreError> {
        self.time = now.time;
        self.transactions.get_mut().extend_batch(|state| self.machine.advance(state, now))
    }

    fn wake_at(&self) -> Option<Time> {
        self.wake_at
    }
}

impl<T> fmt::Debug for Redb<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Redb")
            .field("time", &self.time)
            .field("wake_at", &self.wake_at)
            .finish_non_exhaustive()
    }
}

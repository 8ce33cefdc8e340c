//! Makes a [`DiskMachine`] of a [`RedbMachine`].

use std::cell::RefCell;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use raft_core::Index;
use raft_core::replica::store::{DiskMachine, Mark, StoreError, Stored};
use raft_core::replica::{Format, Now, Time};
use raft_core::snapshot::{Sink, Source};
use redb::{Database, ReadTransaction, WriteTransaction};

use crate::catalog::Catalog;
use crate::copy::Staged;
use crate::machine::RedbMachine;
use crate::transactions::Transactions;
use crate::{copy, head};

/// A [`RedbMachine`] with its database. Run it as [`OnDisk`](crate::OnDisk).
///
/// Dropping it may lose the batches since the last sync, as a crash does. The replica applies them again.
pub struct Redb<T> {
    machine: T,
    /// A query has only `&self`, and may have to commit.
    transactions: RefCell<Transactions>,
    time: Time,
    wake_at: Option<Time>,
    /// The length of its file, if the adapter has opened that.
    length: Option<Arc<AtomicU64>>,
}

/// The state of a [`Redb`] at one moment. While it lives, redb reuses no page that is freed, so the file grows.
#[derive(Clone, Debug)]
pub struct View {
    state: Arc<ReadTransaction>,
}

impl<T: RedbMachine> Redb<T> {
    /// Takes a database that is new, or that this adapter has written. Prefer [`Redb::open`] or [`Redb::with_backend`].
    ///
    /// The adapter can't reach the backend of such a database. Unless its `set_len` syncs a file that grows, a power loss can leave a
    /// file at which redb panics. Those two functions prevent that, and open such a file without loss.
    #[must_use]
    pub fn new(database: Database, machine: T) -> Redb<T> {
        let transactions = RefCell::new(Transactions::new(database, Catalog::of::<T>()));
        Redb { machine, transactions, time: Time::default(), wake_at: None, length: None }
    }

    pub(crate) fn of_opened((database, length): crate::backend::Opened, machine: T) -> Redb<T> {
        Redb { length: Some(length), ..Redb::new(database, machine) }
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
        self.transactions.get_mut().extend_batch(|state| self.machine.apply(state, now, command))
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
        self.machine.query(&state, query)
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
        self.length.as_ref().map(|length| length.load(Ordering::Relaxed))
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

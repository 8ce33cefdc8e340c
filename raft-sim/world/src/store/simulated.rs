//! A user's store as a state machine that the simulator can copy, and run alone.

use std::cell::{OnceCell, RefCell};
use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

use raft_core::Index;
use raft_core::replica::store::{DiskMachine, Mark, Store, StoreError, Stored};
use raft_core::replica::{Format, Now, StateMachine, Time};
use raft_core::snapshot::{Sink, Source, SourceError};

use super::Disk;
use crate::machine::{Unread, snapshot_of};

thread_local! {
    /// The disk of the process that starts. A state machine has no other way to it than its own type.
    static STARTING: RefCell<Option<Disk>> = const { RefCell::new(None) };
}

type Open<M> = Arc<dyn Fn(&Disk) -> Result<M, StoreError> + Send + Sync>;

/// The wrapper in which `Check::on_disk` runs your `DiskMachine`. It dereferences to your state machine.
///
/// In a simulated process, the store is on that process's disk. The simulator also uses instances outside of any
/// process, to compute the expected answers. Such an instance has its own fault-free disk, and commits each command as
/// a separate batch.
pub struct Simulated<M> {
    open: Open<M>,
    machine: OnceCell<M>,
}

/// The snapshot image of a [`Simulated`], which wraps the `View` of your state machine.
#[derive(Clone)]
pub struct View<V>(V);

impl Disk {
    /// A store that opens during this call is on this disk.
    #[doc(hidden)]
    pub fn lend<T>(&self, start: impl FnOnce() -> T) -> T {
        STARTING.set(Some(self.clone()));
        let started = start();
        STARTING.take();
        started
    }
}

impl<M: DiskMachine> Simulated<M> {
    /// Wraps a store for `Check::with_clients`. `open` opens the store on a simulated disk, as in `Check::on_disk`.
    pub fn new(open: impl Fn(&Disk) -> Result<M, StoreError> + Send + Sync + 'static) -> Simulated<M> {
        Simulated { open: Arc::new(open), machine: OnceCell::new() }
    }

    fn open_on(&self, disk: &Disk) -> Result<(M, Stored), StoreError> {
        let mut machine = (self.open)(disk)?;
        machine.open().map(|stored| (machine, stored))
    }

    fn machine_mut(&mut self) -> &mut M {
        let _: &M = self;
        self.machine.get_mut().expect("it was opened")
    }

    fn batch<T>(&mut self, index: Index, change: impl FnOnce(&mut M) -> Result<T, StoreError>) -> T {
        let machine = self.machine_mut();
        faultless(change(machine).and_then(|result| machine.commit(&Mark::at(index)).map(|()| result)))
    }
}

fn faultless<T>(result: Result<T, StoreError>) -> T {
    result.unwrap_or_else(|error| panic!("the store fails on a disk without faults: {error}"))
}

impl<M: DiskMachine> Deref for Simulated<M> {
    type Target = M;

    fn deref(&self) -> &M {
        self.machine.get_or_init(|| faultless(self.open_on(&Disk::default())).0)
    }
}

/// The clone of a store that was used is a copy on a disk of its own.
impl<M: DiskMachine> Clone for Simulated<M> {
    fn clone(&self) -> Simulated<M> {
        let mut copy = Simulated { open: Arc::clone(&self.open), machine: OnceCell::new() };
        if self.machine.get().is_some() {
            faultless(copy.machine_mut().install(&mut Unread(&snapshot_of(self)), &Mark::at(Index(0))));
        }
        copy
    }
}

impl<M> fmt::Debug for Simulated<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a store")
    }
}

impl<V> fmt::Debug for View<V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a view")
    }
}

impl<M: DiskMachine> StateMachine for Simulated<M> {
    type Command = M::Command;
    type Response = M::Response;
    type Query = M::Query;
    type Answer = M::Answer;
    type Image = View<M::View>;
    const COMMANDS: Format<M::Command> = M::COMMANDS;
    const RESPONSES: Format<M::Response> = M::RESPONSES;
    const READ_BACK_BYTES_MAX: u64 = 0;

    fn apply(&mut self, index: Index, command: M::Command) -> M::Response {
        self.batch(index, |machine| machine.apply(index, command))
    }

    fn query(&self, query: M::Query) -> M::Answer {
        faultless(M::query(self, query))
    }

    fn freeze(&self) -> View<M::View> {
        View(faultless(M::freeze(self)))
    }

    fn write(view: &View<M::View>, out: &mut dyn Sink) {
        faultless(M::write(&view.0, out));
    }

    fn restore(_: &mut dyn Source) -> Result<Simulated<M>, SourceError> {
        Err(SourceError { what: "a state on disk is installed, not restored".to_owned() })
    }

    fn digest(&self) -> Option<u64> {
        M::digest(self)
    }

    fn time(&self) -> Option<Time> {
        M::time(self)
    }

    fn advance(&mut self, now: Now) {
        self.batch(now.index, |machine| machine.advance(now));
    }

    fn wake_at(&self) -> Option<Time> {
        M::wake_at(self)
    }

    fn store(&mut self) -> Option<&mut dyn Store<Self>> {
        Some(self)
    }

    fn try_write(view: &View<M::View>, out: &mut dyn Sink) -> Result<(), StoreError> {
        M::write(&view.0, out)
    }
}

impl<M: DiskMachine> Store<Simulated<M>> for Simulated<M> {
    fn open(&mut self) -> Result<Stored, StoreError> {
        let (machine, stored) = self.open_on(&STARTING.take().unwrap_or_default())?;
        self.machine = machine.into();
        Ok(stored)
    }

    fn advance(&mut self, now: Now) -> Result<(), StoreError> {
        self.machine_mut().advance(now)
    }

    fn apply(&mut self, index: Index, command: M::Command) -> Result<M::Response, StoreError> {
        self.machine_mut().apply(index, command)
    }

    fn commit(&mut self, mark: &Mark) -> Result<(), StoreError> {
        self.machine_mut().commit(mark)
    }

    fn sync(&mut self) -> Result<(), StoreError> {
        self.machine_mut().sync()
    }

    fn query(&mut self, query: M::Query) -> Result<M::Answer, StoreError> {
        M::query(self, query)
    }

    fn freeze(&mut self) -> Result<View<M::View>, StoreError> {
        M::freeze(self).map(View)
    }

    fn install(&mut self, input: &mut dyn Source, mark: &Mark) -> Result<(), StoreError> {
        self.machine_mut().install(input, mark)
    }
}

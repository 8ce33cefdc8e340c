//! The user's state machine, with a record of what it was told and what it answered.

use raft_core::Index;
use raft_core::replica::store::{Mark, Store, StoreError, Stored};
use raft_core::replica::{Now, StateMachine, Time};
use raft_core::snapshot::{Sink, Source, SourceError};
use raft_sim_world::machine::{Machine, Written};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::calls::call;

/// A command, and the number of the client's operation.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Numbered<C> {
    pub(crate) operation: u64,
    pub(crate) command: C,
}

/// One applied command.
#[derive(Clone, Debug)]
pub(crate) struct Step<S: Machine> {
    pub(crate) index: Index,
    pub(crate) operation: u64,
    pub(crate) command: S::Command,
    pub(crate) response: S::Response,
    /// The state after the command, if it is wanted.
    pub(crate) state: Option<S>,
    /// In the log of a run: the times since the command before, that of this one included.
    pub(crate) before: Vec<Now>,
}

impl<S: Machine> Step<S> {
    /// Takes a state through this step of a log.
    pub(crate) fn take(&self, machine: &mut S) -> S::Response {
        self.before.iter().for_each(|now| call("advance", || machine.advance(*now)));
        call("apply", || machine.apply(self.index, self.command.clone()))
    }
}

/// What a state machine was told.
#[derive(Clone, Debug)]
pub(crate) enum Seen<S: Machine> {
    Command(Step<S>),
    Time(Now),
    /// Its store was opened or installed: the index, and the digest of the state.
    Store(Index, u64),
}

/// Wraps the user's state machine.
#[derive(Clone, Debug)]
pub(crate) struct Watched<S: Machine> {
    machine: S,
    /// Since the workload last took it.
    seen: Vec<Seen<S>>,
    /// A store can't be copied or hashed at any moment.
    has_store: bool,
    keeps_states: bool,
}

impl<S: Machine> Watched<S> {
    pub(crate) fn new(mut machine: S) -> Watched<S> {
        Watched { has_store: machine.store().is_some(), machine, seen: Vec::new(), keeps_states: true }
    }

    pub(crate) fn machine(&self) -> &S {
        &self.machine
    }

    /// All since the last call. From now on, the steps have states or not.
    pub(crate) fn take_seen(&mut self, keeps_states: bool) -> Vec<Seen<S>> {
        self.keeps_states = keeps_states;
        std::mem::take(&mut self.seen)
    }

    fn note(&mut self, index: Index, numbered: Numbered<S::Command>, response: S::Response) -> S::Response {
        let (Numbered { operation, command }, before) = (numbered, Vec::new());
        let state = (self.keeps_states && !self.has_store).then(|| self.machine.clone());
        self.seen.push(Seen::Command(Step {
            index,
            operation,
            command,
            response: response.clone(),
            state,
            before,
        }));
        response
    }
}

impl<S: Machine> StateMachine for Watched<S> {
    type Command = Numbered<S::Command>;
    type Response = S::Response;
    type Query = S::Query;
    type Answer = S::Answer;
    type Image = S::Image;
    /// The rules restore snapshots themselves, and can tell which command has led to one that fails.
    const READ_BACK_BYTES_MAX: u64 = 0;

    fn apply(&mut self, index: Index, numbered: Self::Command) -> S::Response {
        let response = call("apply", || self.machine.apply(index, numbered.command.clone()));
        self.note(index, numbered, response)
    }

    fn query(&self, query: S::Query) -> S::Answer {
        call("query", || self.machine.query(query))
    }

    fn freeze(&self) -> S::Image {
        call("freeze", || self.machine.freeze())
    }

    fn write(image: &S::Image, out: &mut dyn Sink) {
        call("write", || S::write(image, out));
    }

    fn restore(input: &mut dyn Source) -> Result<Watched<S>, SourceError> {
        call("restore", || S::restore(input)).map(Watched::new)
    }

    fn digest(&self) -> Option<u64> {
        if self.has_store { call("digest", || self.machine.digest()) } else { Some(digest_of(&self.machine)) }
    }

    fn time(&self) -> Option<Time> {
        call("time", || self.machine.time())
    }

    fn advance(&mut self, now: Now) {
        call("advance", || self.machine.advance(now));
        self.seen.push(Seen::Time(now));
    }

    fn wake_at(&self) -> Option<Time> {
        call("wake_at", || self.machine.wake_at())
    }

    fn store(&mut self) -> Option<&mut dyn Store<Self>> {
        if self.has_store { Some(self) } else { None }
    }

    fn try_write(image: &S::Image, out: &mut dyn Sink) -> Result<(), StoreError> {
        call("write", || S::try_write(image, out))
    }
}

/// The digest of a state. Without one of its own, it is that of its snapshot.
pub(crate) fn digest_of<S: StateMachine>(machine: &S) -> u64 {
    call("digest", || machine.digest()).unwrap_or_else(|| xxh3_64(&snapshot_of(machine)))
}

/// What a state writes into its snapshot.
pub(crate) fn snapshot_of<S: StateMachine>(machine: &S) -> Vec<u8> {
    let mut bytes = Written(Vec::new());
    let image = call("freeze", || machine.freeze());
    call("write", || S::write(&image, &mut bytes));
    bytes.0
}

impl<S: Machine> Watched<S> {
    fn with_store<T>(&mut self, name: &'static str, method: impl FnOnce(&mut dyn Store<S>) -> T) -> T {
        call(name, || {
            method(self.machine.store().expect("only a machine with a store has these methods called"))
        })
    }

    /// Notes the state that a store has come to without commands.
    fn look(&mut self, index: Index) -> Result<(), StoreError> {
        let digest = match call("digest", || self.machine.digest()) {
            Some(digest) => digest,
            None => {
                let (view, mut bytes) = (Store::freeze(self)?, Written(Vec::new()));
                Watched::<S>::try_write(&view, &mut bytes)?;
                xxh3_64(&bytes.0)
            }
        };
        self.seen.push(Seen::Store(index, digest));
        Ok(())
    }
}

impl<S: Machine> Store<Watched<S>> for Watched<S> {
    fn open(&mut self) -> Result<Stored, StoreError> {
        let stored = self.with_store("open", |store| store.open())?;
        self.look(stored.index()).map(|()| stored)
    }

    fn advance(&mut self, now: Now) -> Result<(), StoreError> {
        self.with_store("advance", |store| store.advance(now)).map(|()| self.seen.push(Seen::Time(now)))
    }

    fn apply(&mut self, index: Index, numbered: Numbered<S::Command>) -> Result<S::Response, StoreError> {
        let response = self.with_store("apply", |store| store.apply(index, numbered.command.clone()))?;
        Ok(self.note(index, numbered, response))
    }

    fn commit(&mut self, mark: &Mark) -> Result<(), StoreError> {
        self.with_store("commit", |store| store.commit(mark))
    }

    fn sync(&mut self) -> Result<(), StoreError> {
        self.with_store("sync", |store| store.sync())
    }

    fn query(&mut self, query: S::Query) -> Result<S::Answer, StoreError> {
        self.with_store("query", |store| store.query(query))
    }

    fn freeze(&mut self) -> Result<S::Image, StoreError> {
        self.with_store("freeze", |store| store.freeze())
    }

    fn install(&mut self, input: &mut dyn Source, mark: &Mark) -> Result<(), StoreError> {
        self.with_store("install", |store| store.install(input, mark))?;
        self.look(mark.index())
    }
}

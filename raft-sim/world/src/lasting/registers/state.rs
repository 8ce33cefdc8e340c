//! The state machine: the key-value store, and zeros that make its snapshots as long as the plan says. It is in memory, or in a
//! store that has after a crash what it had at its last sync.

use std::any::Any;
use std::mem::take;
use std::sync::{Arc, Mutex, PoisonError};

use raft_core::Index;
use raft_core::replica::StateMachine;
use raft_core::replica::erased::AnyMachine;
use raft_core::replica::store::{DiskMachine, Mark, OnDisk, StoreError, Stored};
use raft_core::snapshot::{Sink, Source, SourceError};

use super::Padded;
use crate::kv::{Command, Kv, Query, Response, Versioned};
use crate::steps::Deployment;

static ZEROS: [u8; 1 << 16] = [0; 1 << 16];

/// What a store has made durable.
pub(super) type Synced = Arc<Mutex<(Kv, Stored)>>;

#[derive(Default)]
pub(super) struct State {
    keys: Kv,
    zeros: u64,
    /// The index and the value of each write since they were last taken.
    applied: Vec<(u64, i64)>,
}

impl State {
    pub(super) fn open(deployment: Deployment, synced: &Synced) -> AnyMachine {
        let state =
            State { zeros: deployment.state_bytes.div_ceil(deployment.byte_weight), ..State::default() };
        if !deployment.is_on_disk {
            return AnyMachine::new(state);
        }
        let (keys, stored) = synced.lock().unwrap_or_else(PoisonError::into_inner).clone();
        AnyMachine::new(OnDisk(Durable {
            state: State { keys, ..state },
            stored,
            synced: Arc::clone(synced),
        }))
    }

    pub(super) fn take_applied(state: &mut dyn Any) -> Vec<(u64, i64)> {
        if let Some(OnDisk(Durable { state, .. })) = state.downcast_mut() {
            return take(&mut state.applied);
        }
        take(&mut state.downcast_mut::<State>().expect("it is in memory, or in a store").applied)
    }
}

impl StateMachine for State {
    type Command = Padded;
    type Response = Response;
    type Query = Query;
    type Answer = Versioned;
    type Image = (Vec<u8>, u64);

    fn apply(&mut self, index: Index, (command, _): Padded) -> Response {
        if let Command::Put { value, .. } = command {
            self.applied.push((index.0, value));
        }
        self.keys.apply(index, command)
    }

    fn query(&self, query: Query) -> Versioned {
        self.keys.query(query)
    }

    fn freeze(&self) -> (Vec<u8>, u64) {
        (postcard::to_allocvec(&self.keys).expect("numbers can be encoded"), self.zeros)
    }

    fn write((keys, zeros): &(Vec<u8>, u64), out: &mut dyn Sink) {
        out.write(&(keys.len() as u64).to_le_bytes());
        out.write(keys);
        (0..*zeros)
            .step_by(ZEROS.len())
            .for_each(|at| out.write(&ZEROS[..ZEROS.len().min((zeros - at) as usize)]));
    }

    fn restore(input: &mut dyn Source) -> Result<State, SourceError> {
        let (mut length, mut buffer) = ([0; 8], ZEROS.to_vec());
        input.read(&mut length)?;
        let mut keys = vec![0; u64::from_le_bytes(length) as usize];
        input.read(&mut keys)?;
        let keys =
            postcard::from_bytes(&keys).map_err(|_| SourceError { what: "these are no keys".into() })?;
        let mut state = State { keys, ..State::default() };
        while let read @ 1.. = input.read(&mut buffer)? {
            state.zeros += read as u64;
        }
        Ok(state)
    }

    fn digest(&self) -> Option<u64> {
        self.keys.digest()
    }

    fn snapshot_bytes(&self) -> Option<u64> {
        Some(self.zeros)
    }
}

struct Durable {
    state: State,
    stored: Stored,
    synced: Synced,
}

impl DiskMachine for Durable {
    type Command = Padded;
    type Response = Response;
    type Query = Query;
    type Answer = Versioned;
    type View = (Vec<u8>, u64);

    fn open(&mut self) -> Result<Stored, StoreError> {
        Ok(self.stored.clone())
    }

    fn apply(&mut self, index: Index, command: Padded) -> Result<Response, StoreError> {
        Ok(self.state.apply(index, command))
    }

    fn commit(&mut self, mark: &Mark) -> Result<(), StoreError> {
        self.stored.add(mark);
        Ok(())
    }

    fn sync(&mut self) -> Result<(), StoreError> {
        *self.synced.lock().unwrap_or_else(PoisonError::into_inner) =
            (self.state.keys.clone(), self.stored.clone());
        Ok(())
    }

    fn query(&self, query: Query) -> Result<Versioned, StoreError> {
        Ok(self.state.query(query))
    }

    fn scrub(&mut self, offset: u64) -> Result<Option<u64>, StoreError> {
        Ok(Some(offset + (256 << 10)).filter(|next| *next < self.state.zeros))
    }

    fn freeze(&self) -> Result<(Vec<u8>, u64), StoreError> {
        Ok(self.state.freeze())
    }

    fn write(view: &(Vec<u8>, u64), out: &mut dyn Sink) -> Result<(), StoreError> {
        State::write(view, out);
        Ok(())
    }

    fn install(&mut self, input: &mut dyn Source, mark: &Mark) -> Result<(), StoreError> {
        (self.state, self.stored) = (State::restore(input)?, Stored::default());
        self.commit(mark)?;
        self.sync()
    }

    fn digest(&self) -> Option<u64> {
        self.state.digest()
    }

    fn state_bytes(&self) -> Option<u64> {
        self.state.snapshot_bytes()
    }
}

//! The state machine: the keys of any subject, and zeros that make its snapshots as long as the plan says. It is in memory, or in a
//! store that has after a crash what it had at its last sync.

use std::any::Any;
use std::mem::take;

use bytes::Bytes;
use raft_core::Index;
use raft_core::replica::StateMachine;
use raft_core::replica::erased::{AnyAnswer, AnyCommand, AnyMachine, AnyQuery, AnyResponse};
use raft_core::replica::store::{DiskMachine, Mark, OnDisk, StoreError, Stored};
use raft_core::snapshot::{Sink, Source, SourceError};
use raft_sim_world::subject::{Io, Store};

use super::{Detach, Detached, News, Service, rig};
use crate::plan::Hardware;
use crate::rig::machine;

static ZEROS: [u8; 1 << 16] = [0; 1 << 16];

#[derive(Default)]
struct State {
    keys: Store,
    zeros: u64,
    stored: Stored,
    news: News,
}

/// The service with this state machine.
pub(super) struct OfKeys;

impl Service for OfKeys {
    fn open(&self, io: &mut Io<'_>, detach: Detach<'_>) -> Detached {
        detach(State::of(io))
    }

    fn command(&self, bytes: Vec<u8>) -> AnyCommand {
        AnyCommand::new::<State>(Bytes::from(bytes))
    }

    fn query(&self, bytes: Vec<u8>) -> AnyQuery {
        AnyQuery::new::<State>(bytes)
    }

    fn response(&self, response: AnyResponse) -> Vec<u8> {
        response.open()
    }

    fn answer(&self, answer: AnyAnswer) -> Vec<u8> {
        answer.open()
    }

    fn news(&self, _: u64, state: &mut dyn Any) -> News {
        if let Some(OnDisk(Durable(state))) = state.downcast_mut() {
            return take(&mut state.news);
        }
        take(&mut state.downcast_mut::<State>().expect("it is in memory, or in a store").news)
    }
}

impl State {
    fn of(io: &mut Io<'_>) -> AnyMachine {
        let Hardware { state_bytes: zeros, is_on_disk, .. } = rig(io).plan.hardware;
        if !is_on_disk {
            return AnyMachine::new(State { zeros, ..State::default() });
        }
        let (keys, stored): (Vec<u8>, Stored) = postcard::from_bytes(&machine(io).store).unwrap_or_default();
        let keys = Store::from_bytes(&keys).unwrap_or_default();
        AnyMachine::new(OnDisk(Durable(State { keys, zeros, stored, ..State::default() })))
    }
}

impl StateMachine for State {
    type Command = Bytes;
    type Response = Vec<u8>;
    type Query = Vec<u8>;
    type Answer = Vec<u8>;
    type Image = (Vec<u8>, u64);

    fn apply(&mut self, index: Index, command: Bytes) -> Vec<u8> {
        let response = self.keys.apply(index.0, &command);
        self.news.applied.push((index.0, response.clone()));
        response
    }

    fn query(&self, query: Vec<u8>) -> Vec<u8> {
        self.keys.query(&query)
    }

    fn freeze(&self) -> (Vec<u8>, u64) {
        (self.keys.to_bytes(), self.zeros)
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
            Store::from_bytes(&keys).ok_or_else(|| SourceError { what: "these are no keys".into() })?;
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

struct Durable(State);

impl DiskMachine for Durable {
    type Command = Bytes;
    type Response = Vec<u8>;
    type Query = Vec<u8>;
    type Answer = Vec<u8>;
    type View = (Vec<u8>, u64);

    fn open(&mut self) -> Result<Stored, StoreError> {
        Ok(self.0.stored.clone())
    }

    fn apply(&mut self, index: Index, command: Bytes) -> Result<Vec<u8>, StoreError> {
        Ok(self.0.apply(index, command))
    }

    fn commit(&mut self, mark: &Mark) -> Result<(), StoreError> {
        self.0.stored.add(mark);
        Ok(())
    }

    fn sync(&mut self) -> Result<(), StoreError> {
        let durable =
            postcard::to_allocvec(&(self.0.keys.to_bytes(), &self.0.stored)).map_err(StoreError::new)?;
        self.0.news.durable = Some(durable);
        Ok(())
    }

    fn query(&self, query: Vec<u8>) -> Result<Vec<u8>, StoreError> {
        Ok(self.0.query(query))
    }

    fn scrub(&mut self, offset: u64) -> Result<Option<u64>, StoreError> {
        Ok(Some(offset + (256 << 10)).filter(|next| *next < self.0.zeros))
    }

    fn freeze(&self) -> Result<(Vec<u8>, u64), StoreError> {
        Ok(self.0.freeze())
    }

    fn write(view: &(Vec<u8>, u64), out: &mut dyn Sink) -> Result<(), StoreError> {
        State::write(view, out);
        Ok(())
    }

    fn install(&mut self, input: &mut dyn Source, mark: &Mark) -> Result<(), StoreError> {
        self.0 = State::restore(input)?;
        self.commit(mark)?;
        self.sync()
    }

    fn digest(&self) -> Option<u64> {
        self.0.digest()
    }

    fn state_bytes(&self) -> Option<u64> {
        self.0.snapshot_bytes()
    }
}

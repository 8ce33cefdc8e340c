//! The state machine of a subject: the key-value store, with bytes for commands and answers.

use raft_core::Index;
use raft_core::replica::StateMachine;
use raft_core::snapshot::{Sink, Source, SourceError};
use serde::Serialize;

use crate::kv::Kv;

/// The key-value store that a [`Subject`](super::Subject) replicates. It also implements [`StateMachine`], so that you
/// can test your own host around `Replica`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Store(Kv);

impl Store {
    /// Applies the command at this log index, and returns the response. Bytes that are not a valid command change
    /// nothing, and get an empty response.
    pub fn apply(&mut self, index: u64, command: &[u8]) -> Vec<u8> {
        postcard::from_bytes(command)
            .map(|command| encode(&self.0.apply(Index(index), command)))
            .unwrap_or_default()
    }

    /// Answers a query. Bytes that are not a valid query get an empty answer.
    #[must_use]
    pub fn query(&self, query: &[u8]) -> Vec<u8> {
        postcard::from_bytes(query).map(|query| encode(&self.0.query(query))).unwrap_or_default()
    }

    /// Serializes the entire state, for a snapshot.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        encode(&self.0)
    }

    /// Restores the state from a snapshot that [`to_bytes`](Store::to_bytes) wrote. Returns `None` if the bytes cannot
    /// be decoded.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Store> {
        postcard::from_bytes(bytes).ok().map(Store)
    }
}

pub(super) fn encode(value: &impl Serialize) -> Vec<u8> {
    postcard::to_allocvec(value).expect("numbers and maps can be encoded")
}

impl StateMachine for Store {
    type Command = Vec<u8>;
    type Response = Vec<u8>;
    type Query = Vec<u8>;
    type Answer = Vec<u8>;
    type Image = Kv;

    fn apply(&mut self, index: Index, command: Vec<u8>) -> Vec<u8> {
        Store::apply(self, index.0, &command)
    }

    fn query(&self, query: Vec<u8>) -> Vec<u8> {
        Store::query(self, &query)
    }

    fn freeze(&self) -> Kv {
        self.0.freeze()
    }

    fn write(image: &Kv, out: &mut dyn Sink) {
        Kv::write(image, out);
    }

    fn restore(input: &mut dyn Source) -> Result<Store, SourceError> {
        Kv::restore(input).map(Store)
    }

    fn digest(&self) -> Option<u64> {
        self.0.digest()
    }
}

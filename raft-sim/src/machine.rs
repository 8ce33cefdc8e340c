//! The state machine under test, with a record of the applied commands for the oracles.

use std::fmt::Debug;

use bytes::Bytes;
use raft_core::Index;
use raft_core::replica::StateMachine;
use raft_core::snapshot::{Sink, Source, SourceError};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use crate::swarm::STATE_BYTES_MAX;

/// A state machine that can be simulated: it can be cloned, its commands and answers can be printed, and its answers can be compared.
/// `#[derive(Clone, Debug, PartialEq)]` on your types is all that it takes.
pub trait Machine:
    StateMachine<
        Command: Debug,
        Response: Debug + PartialEq,
        Query: Debug,
        Answer: Clone + Debug + PartialEq,
        Image: Debug,
    > + Clone
    + Debug
{
}

impl<S> Machine for S where
    S: StateMachine<
            Command: Debug,
            Response: Debug + PartialEq,
            Query: Debug,
            Answer: Clone + Debug + PartialEq,
            Image: Debug,
        > + Clone
        + Debug
{
}

/// One applied command.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Applied {
    pub(crate) index: Index,
    /// A hash of the command's bytes.
    pub(crate) command: u64,
    /// The digest of the state after the command, if the machine has digests.
    pub(crate) state: Option<u64>,
    /// See [`Padded::attempt`].
    pub(crate) attempt: u64,
    pub(crate) padding_bytes: u64,
    pub(crate) response_bytes: u64,
    /// The state was wrong before.
    pub(crate) differs: bool,
}

/// A command as it is in the log. The padding lets batches span sectors, lets messages span datagrams, and fills the limits in
/// bytes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Padded<C> {
    pub(crate) command: C,
    /// Numbers the requests of all clients, so that each answer can be compared with what was applied.
    pub(crate) attempt: u64,
    pub(crate) padding: Bytes,
}

/// The content of a snapshot: the image of the machine, the ballast, and by how much the state is wrong.
pub(crate) type ImageOf<S> = (<S as StateMachine>::Image, Bytes, u64);

/// Wraps a state machine and records its calls.
#[derive(Clone, Debug)]
pub(crate) struct Observed<S> {
    pub(crate) inner: S,
    pub(crate) observations: Observations,
}

/// What the simulator keeps beside a state, whatever its type is.
#[derive(Clone, Debug, Default)]
pub(crate) struct Observations {
    /// The padding of the last command. Snapshots contain it too, so that they come in all sizes.
    ballast: Bytes,
    /// The ballast of snapshots, if it is the longer one.
    filler: Bytes,
    applied: Vec<Applied>,
    /// If it is not zero, the digest is wrong by this. Snapshots keep that.
    difference: u64,
    /// The oracles get the digest after each entry whose index is a multiple of this. 0 counts as 1.
    digest_every: u64,
}

impl Observations {
    /// A digest of a long state takes its time, so there are fewer of them.
    pub(crate) fn digest_every(&mut self, entries: u64) {
        self.digest_every = entries;
    }

    /// Snapshots are at least so long from now on.
    pub(crate) fn fill(&mut self, filler: Bytes) {
        self.filler = filler;
    }

    /// The digest of the state is wrong from now on.
    pub(crate) fn diverge(&mut self, difference: u64) {
        self.difference = difference;
    }

    /// Whether the digest is wrong.
    pub(crate) fn differs(&self) -> bool {
        self.difference != 0
    }

    /// The commands that were applied since the last call.
    pub(crate) fn take_applied(&mut self) -> Vec<Applied> {
        std::mem::take(&mut self.applied)
    }
}

impl<S: StateMachine> StateMachine for Observed<S> {
    type Command = Padded<S::Command>;
    type Response = S::Response;
    type Query = S::Query;
    type Answer = S::Answer;
    type Image = ImageOf<S>;

    fn apply(&mut self, index: Index, padded: Padded<S::Command>) -> S::Response {
        let bytes = postcard::to_extend(&padded, Vec::with_capacity(64)).unwrap_or_default();
        self.observations.ballast = padded.padding;
        let response = self.inner.apply(index, padded.command);
        let is_due = index.0.is_multiple_of(self.observations.digest_every.max(1));
        let state = if is_due { self.inner.digest() } else { None };
        let (attempt, padding_bytes) = (padded.attempt, self.observations.ballast.len() as u64);
        let response_bytes = postcard::to_allocvec(&response).map_or(0, |bytes| bytes.len() as u64);
        self.observations.applied.push(Applied {
            index,
            command: xxh3_64(&bytes),
            state,
            attempt,
            padding_bytes,
            response_bytes,
            differs: self.observations.differs(),
        });
        response
    }

    fn query(&self, query: S::Query) -> S::Answer {
        self.inner.query(query)
    }

    fn freeze(&self) -> ImageOf<S> {
        let ballast = if self.observations.filler.len() > self.observations.ballast.len() {
            &self.observations.filler
        } else {
            &self.observations.ballast
        };
        (self.inner.freeze(), ballast.clone(), self.observations.difference)
    }

    fn write((image, ballast, difference): &ImageOf<S>, out: &mut dyn Sink) {
        out.write(&difference.to_le_bytes());
        out.write(&(ballast.len() as u32).to_le_bytes());
        out.write(ballast);
        S::write(image, out);
    }

    fn restore(input: &mut dyn Source) -> Result<Observed<S>, SourceError> {
        let (mut difference, mut length) = ([0; 8], [0; 4]);
        read_exactly(input, &mut difference)?;
        read_exactly(input, &mut length)?;
        let length = u32::from_le_bytes(length);
        if u64::from(length) > STATE_BYTES_MAX {
            return Err(SourceError { what: format!("{length} bytes of ballast") });
        }
        let mut ballast = vec![0; length as usize];
        read_exactly(input, &mut ballast)?;
        let inner = S::restore(input)?;
        let (ballast, difference) = (ballast.into(), u64::from_le_bytes(difference));
        Ok(Observed { inner, observations: Observations { ballast, difference, ..Observations::default() } })
    }

    fn digest(&self) -> Option<u64> {
        self.inner.digest().map(|digest| digest ^ self.observations.difference)
    }
}

fn read_exactly(input: &mut dyn Source, buffer: &mut [u8]) -> Result<(), SourceError> {
    if input.read(buffer)? == buffer.len() {
        Ok(())
    } else {
        Err(SourceError { what: "the snapshot ends too early".to_owned() })
    }
}

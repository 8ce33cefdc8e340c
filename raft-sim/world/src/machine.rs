//! The state machine under test, with a record of the applied commands for the oracles.

mod head;
pub(crate) mod model;
pub(crate) mod notes;
mod on_disk;
pub(crate) mod timer;

use std::fmt::Debug;

use bytes::Bytes;
use raft_core::Index;
use raft_core::replica::store::{Store, StoreError};
use raft_core::replica::{Comparison, Format, Now, StateMachine, Time};
use raft_core::snapshot::{Sink, Source, SourceError};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use self::head::Head;
use self::model::Model;
use self::timer::Timer;

/// A state machine that the simulator can run.
///
/// This trait is implemented automatically if the state machine can be cloned, its commands and answers can be printed,
/// and its answers can be compared. It is enough to add `#[derive(Clone, Debug, PartialEq)]` to your types. They must
/// also be `Send`, as in a real node, because the simulator runs that node.
pub trait Machine:
    StateMachine<
        Command: Debug + Send,
        Response: Debug + PartialEq + Send,
        Query: Debug + Send,
        Answer: Clone + Debug + PartialEq + Send,
        Image: Debug,
    > + Clone
    + Debug
    + Send
    + 'static
{
}

impl<S> Machine for S where
    S: StateMachine<
            Command: Debug + Send,
            Response: Debug + PartialEq + Send,
            Query: Debug + Send,
            Answer: Clone + Debug + PartialEq + Send,
            Image: Debug,
        > + Clone
        + Debug
        + Send
        + 'static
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
    pub(crate) padding_bytes: u64,
    /// The state was wrong before.
    pub(crate) differs: bool,
}

/// A state with the simulator's timer or store estimates its snapshot at fewer bytes than this.
pub(crate) const ESTIMATE_MAX: u64 = 256;

/// A command as it is in the log. The padding lets batches span sectors, lets messages span datagrams, and fills the limits in
/// bytes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Padded<C> {
    pub(crate) command: C,
    /// Numbers the requests of all clients, so that each answer can be compared with what was applied.
    pub(crate) attempt: u64,
    pub(crate) padding: Bytes,
}

/// The content of a snapshot: the image of the machine, and what the simulator adds.
pub(crate) type ImageOf<S> = (<S as StateMachine>::Image, Head);

/// Wraps a state machine and records its calls.
#[derive(Clone, Debug)]
pub(crate) struct Observed<S> {
    pub(crate) inner: S,
    pub(crate) observations: Observations,
}

/// What the simulator keeps beside a state, whatever its type is.
#[derive(Clone, Debug, Default)]
pub(crate) struct Observations {
    head: Head,
    /// The ballast of snapshots, if it is the longer one.
    pub(crate) filler: Bytes,
    applied: Vec<Applied>,
    /// The entries that have moved the time since the last command.
    idle_entries: u64,
    /// The run waits for the cluster to come to rest.
    pub(crate) is_resting: bool,
    /// The oracles get the digest after each entry whose index is a multiple of this, since the digest of a long state takes its time.
    /// 0 counts as 1.
    pub(crate) digest_every: u64,
    /// The simulator's store, if the state is in it.
    pub(crate) model: Option<Box<Model>>,
}

impl Observations {
    /// For an empty state, which keeps the time if it has a timer.
    pub(crate) fn new(timer: Option<Timer>) -> Observations {
        Observations { head: Head { timer, ..Head::default() }, ..Observations::default() }
    }

    /// The digest of the state is wrong from now on.
    pub(crate) fn diverge(&mut self, difference: u64) {
        self.head.difference = difference;
    }

    /// The memory is lost, and the store is not.
    pub(crate) fn forget(&mut self) {
        *self = Observations { model: self.model.take(), ..Observations::new(self.head.timer) };
    }

    /// Whether the digest is wrong.
    pub(crate) fn differs(&self) -> bool {
        self.head.difference != 0
    }

    /// The commands that were applied since the last call.
    pub(crate) fn take_applied(&mut self) -> Vec<Applied> {
        std::mem::take(&mut self.applied)
    }

    fn advance(&mut self, now: Now) {
        self.head.timer.iter_mut().for_each(|timer| timer.advance(now.time));
        self.idle_entries += 1;
    }

    /// Wake-ups without end are a steady load. Like the requests of clients, they pause while the run waits for rest.
    pub(crate) fn has_paused_wake_ups(&self) -> bool {
        const ENDLESS: u64 = 8;
        self.is_resting && self.idle_entries >= ENDLESS
    }

    /// A command is about to be applied.
    fn begin<C: Serialize>(&mut self, index: Index, padded: &Padded<C>) -> Applied {
        let bytes =
            postcard::to_extend(padded, Vec::with_capacity(64 + padded.padding.len())).unwrap_or_default();
        (self.head.ballast, self.idle_entries) = (padded.padding.clone(), 0);
        self.head.timer.iter_mut().for_each(|timer| timer.note_command(padded.attempt));
        let (padding_bytes, differs) = (padded.padding.len() as u64, self.differs());
        Applied { index, command: xxh3_64(&bytes), state: None, padding_bytes, differs }
    }
}

impl<S: StateMachine> Observed<S> {
    fn with_ballast(&self, image: S::Image) -> ImageOf<S> {
        let Observations { filler, head, .. } = &self.observations;
        let ballast = if filler.len() > head.ballast.len() { filler } else { &head.ballast }.clone();
        (image, Head { ballast, ..*head })
    }
}

impl<S: StateMachine> StateMachine for Observed<S> {
    type Command = Padded<S::Command>;
    type Response = S::Response;
    type Query = S::Query;
    type Answer = S::Answer;
    type Image = ImageOf<S>;
    /// The tries of one command differ in their number and their padding.
    const COMMANDS: Format<Self::Command> = Format::FIRST.hashed_by(|_| Some((1, 0)));
    const RESPONSES: Format<S::Response> = S::RESPONSES;
    const READ_BACK_BYTES_MAX: u64 = S::READ_BACK_BYTES_MAX;

    fn apply(&mut self, index: Index, padded: Padded<S::Command>) -> S::Response {
        let applied = self.observations.begin(index, &padded);
        let response = self.inner.apply(index, padded.command);
        // The time changes a state between two commands, and the oracles take a digest to hold until the next one.
        let is_due =
            index.0.is_multiple_of(self.observations.digest_every.max(1)) && self.inner.time().is_none();
        let state = if is_due { self.inner.digest() } else { None };
        self.observations.applied.push(Applied { state, ..applied });
        response
    }

    fn query(&self, query: S::Query) -> S::Answer {
        self.inner.query(query)
    }

    fn freeze(&self) -> ImageOf<S> {
        self.with_ballast(self.inner.freeze())
    }

    fn write(image: &ImageOf<S>, out: &mut dyn Sink) {
        Observed::<S>::try_write(image, out).expect("the state can be read");
    }

    fn try_write((image, head): &ImageOf<S>, out: &mut dyn Sink) -> Result<(), StoreError> {
        head.write(out);
        S::try_write(image, out)
    }

    fn restore(input: &mut dyn Source) -> Result<Observed<S>, SourceError> {
        let observations = Observations { head: Head::read(input)?, ..Observations::default() };
        Ok(Observed { inner: S::restore(input)?, observations })
    }

    fn digest(&self) -> Option<u64> {
        self.inner.digest().map(|digest| digest ^ self.observations.head.difference)
    }

    /// The ballast in a snapshot differs from node to node, so the output of `write` is never compared.
    fn comparison(&self) -> Comparison {
        Comparison::by(self.digest().unwrap_or(self.observations.head.difference))
    }

    /// An estimate may be missing, and may be wrong.
    fn snapshot_bytes(&self) -> Option<u64> {
        let Observations { head, model, .. } = &self.observations;
        let any = head.timer.map(|timer| timer.time.as_micros());
        any.or(model.as_ref().map(|model| model.stored.index().0).filter(|index| index % 4 > 0))
            .map(|any| any % ESTIMATE_MAX)
    }

    fn time(&self) -> Option<Time> {
        self.observations.head.timer.map_or_else(|| self.inner.time(), |timer| Some(timer.time))
    }

    fn advance(&mut self, now: Now) {
        self.observations.advance(now);
        self.inner.advance(now);
    }

    fn wake_at(&self) -> Option<Time> {
        let wake_at =
            self.observations.head.timer.map_or_else(|| self.inner.wake_at(), |timer| timer.wake_at);
        wake_at.filter(|_| !self.observations.has_paused_wake_ups())
    }

    fn store(&mut self) -> Option<&mut dyn Store<Self>> {
        if self.observations.model.is_some() || self.inner.store().is_some() { Some(self) } else { None }
    }
}

/// What a state writes into its snapshot.
pub(crate) fn snapshot_of<S: StateMachine>(machine: &S) -> Vec<u8> {
    let mut bytes = Written(Vec::new());
    S::write(&machine.freeze(), &mut bytes);
    bytes.0
}

/// The bytes of a snapshot so far.
#[doc(hidden)]
pub struct Written(pub Vec<u8>);

impl Sink for Written {
    fn write(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }
}

/// The rest of the bytes of a snapshot.
#[doc(hidden)]
pub struct Unread<'a>(pub &'a [u8]);

impl Source for Unread<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> Result<usize, SourceError> {
        let (now, rest) = self.0.split_at(buffer.len().min(self.0.len()));
        buffer[..now.len()].copy_from_slice(now);
        self.0 = rest;
        Ok(now.len())
    }
}

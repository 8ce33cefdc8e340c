//! Hides the types of a state machine from a host, so that the host and its replica are compiled once, and not again for each
//! state machine. It serves raft-net, and is no part of the API.
//!
//! ```text
//! Replica<Erased> ── Work<Erased> ──> AnyApplier ── Work<S> ──> Applier<S>
//! ```
//!
//! Only the applier and the constructors in this file are compiled for `S`. A function that calls a `Replica<Erased>` is
//! `#[inline]`: then that replica is compiled in the host's crate, and programs without such a host do not build it.
//!
//! A value must be opened as the type that it was made of. Anything else panics.

use alloc::boxed::Box;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::any::Any;

use serde::ser::SerializeTuple;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};

use super::applier::{Applied, Glance};
use super::clients::CommandChecks;
pub use super::clients::encode_command;
use super::detached::TakeStore;
use super::start::Template;
use super::store::{Misfit, Owner, StoreError};
use super::types::Program;
use super::work::{Done, Few, Look, Seen, Task};
use super::{
    Applier, Backup, DetachError, HashJob, LoadJob, Outcome, Replica, ReplicaConfig, StateMachine, Work,
    Worked,
};
use crate::error::Refused;
use crate::journal::{Journal, ReadBytes};
use crate::snapshot::{Sink, Source, SourceError};
use crate::types::{Index, Instant};
use crate::write::Restored;

/// Takes the place of any state machine in the type of a detached replica. It has no value, since such a replica has no state.
#[derive(Debug)]
pub enum Erased {}

impl StateMachine for Erased {
    /// Commands come as [`AnyCommand`], which has its own format.
    type Command = ();
    type Response = AnyResponse;
    type Query = AnyQuery;
    type Answer = AnyAnswer;
    type Image = AnyImage;

    fn apply(&mut self, _: Index, (): ()) -> AnyResponse {
        match *self {}
    }

    fn query(&self, _: AnyQuery) -> AnyAnswer {
        match *self {}
    }

    fn freeze(&self) -> AnyImage {
        match *self {}
    }

    fn write(image: &AnyImage, out: &mut dyn Sink) {
        (image.write)(&image.value, out);
    }

    fn restore(_: &mut dyn Source) -> Result<Erased, SourceError> {
        unreachable!("the applier of a detached replica restores")
    }

    fn try_write(image: &AnyImage, out: &mut dyn Sink) -> Result<(), StoreError> {
        (image.try_write)(&image.value, out)
    }
}

/// A state machine whose replica has not started yet.
pub struct AnyMachine {
    prepare: Box<Prepare>,
    is_quick: bool,
}

type Prepare = dyn FnOnce(ReplicaConfig) -> (Template, CommandChecks, Box<IntoApplier>) + Send;
type IntoApplier = dyn FnOnce(Owner, Program) -> AnyApplier;

impl AnyMachine {
    #[must_use]
    pub fn new<S>(mut state: S) -> AnyMachine
    where
        S: StateMachine<Response: Send, Answer: Send> + Send + 'static,
    {
        let prepare: Box<Prepare> = Box::new(|config| {
            let template = Template::new::<S>(config);
            let checks = template.checks_for(&mut state);
            (
                template,
                checks,
                Box::new(|owner, program| AnyApplier(Box::new(Applier::empty(state, owner, program)))),
            )
        });
        AnyMachine { prepare, is_quick: S::IS_QUICK }
    }

    /// See [`StateMachine::IS_QUICK`].
    #[must_use]
    pub fn is_quick(&self) -> bool {
        self.is_quick
    }

    /// See [`Replica::detached`].
    ///
    /// # Errors
    /// As there.
    #[inline]
    pub fn detach(
        self,
        config: ReplicaConfig,
        journal: Journal,
        disk: Restored,
        now: Instant,
        seed: u64,
    ) -> Result<(Replica<Erased>, AnyApplier), DetachError> {
        let (template, checks, into_applier) = (self.prepare)(config);
        let mut replica = Replica::without_applier(&template, journal, disk, checks, now, seed)
            .map_err(DetachError::Restore)?;
        let mut applier = into_applier(replica.owner(), replica.program());
        replica.detach(|take| applier.0.open(take))?;
        Ok((replica, applier))
    }
}

impl Replica<Erased> {
    /// A job that reads applied entries of the log back, from an index on, to the end of the batch that exceeds so many bytes. The
    /// replica does not want its result.
    #[inline]
    #[must_use]
    pub fn read_back(&self, from: Index, through: Index, bytes_max: u64) -> LoadJob {
        let request = self.raft.request_entries(from, through, bytes_max);
        let mut plan = self.journal.plan_load(&request);
        plan.ends_with_batch = true;
        LoadJob { plan, request }
    }
}

impl Worked<Erased> {
    /// The index of each entry that was applied, and whether a session has kept its command from the state machine.
    #[inline]
    pub fn entries(&self) -> impl ExactSizeIterator<Item = (Index, bool)> {
        self.applied_entries()
    }

    /// The last index of the snapshot that has replaced the state.
    #[inline]
    #[must_use]
    pub fn restored(&self) -> Option<Index> {
        self.restored_through()
    }
}

/// The same two for any state machine.
#[doc(hidden)]
impl<S: StateMachine> Worked<S> {
    #[inline]
    pub fn applied_entries(&self) -> impl ExactSizeIterator<Item = (Index, bool)> {
        let entries = if let Done::Applied { entries, .. } = &self.done { Some(entries) } else { None };
        (0..entries.map_or(0, Few::len)).map(move |place| {
            let entry = &entries.expect("it has a length")[place];
            (entry.id.index, entry.is_skipped)
        })
    }

    /// Whether the work has only applied entries and answered queries.
    #[inline]
    #[must_use]
    pub fn has_only_applied(&self) -> bool {
        matches!(self.done, Done::Applied { .. }) && self.failure.is_none()
    }

    #[inline]
    #[must_use]
    pub fn restored_through(&self) -> Option<Index> {
        if let Done::Restored(last, Ok(_)) = &self.done { Some(last.index) } else { None }
    }
}

/// Why no replica would start with this state machine, if one of its types cannot be read back.
pub fn check_types<S: StateMachine>(state: &mut S) -> Result<(), String> {
    Program::of(state, &ReplicaConfig::default()).check()
}

/// The command in the body of an entry.
pub fn decode_command<S: StateMachine>(body: &[u8]) -> Result<S::Command, String> {
    S::COMMANDS.decode(body).map_err(|error| error.to_string())
}

/// Checks that a session could store this response, and return it to a retry.
pub fn check_response<S: StateMachine>(response: &S::Response) -> Result<(), String> {
    S::RESPONSES.encode(response).map(drop)
}

/// An [`Applier`] of any state machine, with the methods of that type.
pub struct AnyApplier(Box<dyn Applies>);

impl AnyApplier {
    pub fn run(
        &mut self,
        work: Work<Erased>,
        read: &mut ReadBytes<'_>,
        is_time_up: &mut dyn FnMut() -> bool,
    ) -> Worked<Erased> {
        self.0.run(work, read, is_time_up)
    }

    pub fn inspected(&mut self) -> &mut dyn Inspected {
        &mut *self.0
    }

    pub fn query(&mut self, query: AnyQuery) -> Result<AnyAnswer, StoreError> {
        self.0.query(query)
    }

    pub fn sync(&mut self) -> Result<(), StoreError> {
        self.0.sync()
    }

    pub fn scrub(&mut self, offset: u64) -> Result<Option<u64>, StoreError> {
        self.0.scrub(offset)
    }

    #[must_use]
    pub fn applied(&self) -> Index {
        self.0.applied()
    }

    #[must_use]
    pub fn session_count(&self) -> usize {
        self.0.session_count()
    }

    pub fn state_mut(&mut self) -> &mut dyn Any {
        self.0.state_mut()
    }

    pub(super) fn see(&self, look: Look) -> Seen<AnyImage> {
        self.0.see(look)
    }
}

/// The calls of an [`Applier`] that only look at its state.
pub trait Inspected {
    fn query(&mut self, query: AnyQuery) -> Result<AnyAnswer, StoreError>;
    fn backup(&mut self) -> Result<Backup<AnyImage>, StoreError>;
    fn applied(&self) -> Index;
    /// If a restore or a forced bootstrap has skipped this index, returns the last index that it kept.
    fn kept_before(&self, index: Index) -> Option<Index>;
}

impl<S: StateMachine<Answer: Send> + 'static> Inspected for Applier<S> {
    fn query(&mut self, query: AnyQuery) -> Result<AnyAnswer, StoreError> {
        Applier::query(self, query.0.open()).map(AnyAnswer::new)
    }

    fn backup(&mut self) -> Result<Backup<AnyImage>, StoreError> {
        let Backup { last, image, program, lost, .. } = Applier::backup(self)?;
        Ok(Backup { last, image: AnyImage::new::<S>(image), write: Erased::try_write, program, lost })
    }

    fn applied(&self) -> Index {
        Applier::applied(self)
    }

    fn kept_before(&self, index: Index) -> Option<Index> {
        self.sessions.lost().kept_before(index)
    }
}

trait Applies: Inspected + Send {
    fn open(&mut self, take: &mut TakeStore<'_>) -> Result<Glance, Misfit>;
    fn run(
        &mut self,
        work: Work<Erased>,
        read: &mut ReadBytes<'_>,
        is_time_up: &mut dyn FnMut() -> bool,
    ) -> Worked<Erased>;
    fn sync(&mut self) -> Result<(), StoreError>;
    fn scrub(&mut self, offset: u64) -> Result<Option<u64>, StoreError>;
    fn session_count(&self) -> usize;
    fn state_mut(&mut self) -> &mut dyn Any;
    fn see(&self, look: Look) -> Seen<AnyImage>;
}

impl<S> Applies for Applier<S>
where
    S: StateMachine<Response: Send, Answer: Send> + Send + 'static,
{
    fn open(&mut self, take: &mut TakeStore<'_>) -> Result<Glance, Misfit> {
        Applier::open(self, take)
    }

    fn run(
        &mut self,
        Work { task, rules, look }: Work<Erased>,
        read: &mut ReadBytes<'_>,
        is_time_up: &mut dyn FnMut() -> bool,
    ) -> Worked<Erased> {
        let work = Work { task: open_task::<S>(task), rules, look };
        let Worked { done, failure, glance, steps, seen } = Applier::run(self, work, read, is_time_up);
        Worked {
            done: erase_done::<S>(done),
            failure,
            glance,
            steps,
            seen: seen.map(|seen| Box::new(erase_seen::<S>(*seen))),
        }
    }

    fn sync(&mut self) -> Result<(), StoreError> {
        Applier::sync(self)
    }

    fn scrub(&mut self, offset: u64) -> Result<Option<u64>, StoreError> {
        Applier::scrub(self, offset)
    }

    fn session_count(&self) -> usize {
        self.sessions.count()
    }

    fn state_mut(&mut self) -> &mut dyn Any {
        &mut self.state
    }

    fn see(&self, look: Look) -> Seen<AnyImage> {
        erase_seen::<S>(Applier::see(self, look))
    }
}

fn open_task<S: StateMachine + 'static>(task: Task<AnyQuery>) -> Task<S::Query> {
    match task {
        Task::Apply { entries, queries } => {
            let queries = map_all(queries, |(index, ticket, query)| (index, ticket, query.0.open()));
            Task::Apply { entries, queries }
        }
        Task::Freeze(due) => Task::Freeze(due),
        Task::Restore(job) => Task::Restore(job),
        Task::Digest { build, is_elsewhere } => Task::Digest { build, is_elsewhere },
        Task::CheckStability => Task::CheckStability,
        Task::Sync => Task::Sync,
        Task::Nothing => Task::Nothing,
    }
}

fn erase_done<S>(done: Done<S::Response, S::Answer, S::Image>) -> Done<AnyResponse, AnyAnswer, AnyImage>
where
    S: StateMachine<Response: Send, Answer: Send> + 'static,
{
    match done {
        Done::Applied { mut entries, spent, answers, excess } => Done::Applied {
            spent,
            excess,
            entries: (0..entries.len())
                .map(|_| {
                    let Applied { id, is_command, is_skipped, outcome, digest } =
                        entries.pop_front().expect("it was counted");
                    let outcome = outcome.map(|(origin, outcome)| (origin, erase_outcome::<S>(outcome)));
                    Applied { id, is_command, is_skipped, outcome, digest }
                })
                .collect(),
            answers: map_all(answers, |(ticket, answer)| (ticket, AnyAnswer::new(answer))),
        },
        Done::Frozen(due, content) => {
            Done::Frozen(due, content.map(|content| Box::new((content.0, AnyImage::new::<S>(content.1)))))
        }
        Done::Restored(last, result) => Done::Restored(last, result),
        Done::Digest(measured) => Done::Digest(measured),
        Done::Hashing(job) => Done::Hashing(job.map(|job| {
            let image = AnyImage::new::<S>(job.image);
            Box::new(HashJob { digest: job.digest, image, write: Erased::try_write })
        })),
        Done::Stability(is_stable) => Done::Stability(is_stable),
        Done::Nothing => Done::Nothing,
    }
}

pub fn erase_outcome<S>(outcome: Outcome<S::Response, S::Answer>) -> Outcome<AnyResponse, AnyAnswer>
where
    S: StateMachine<Response: Send, Answer: Send> + 'static,
{
    match outcome {
        Outcome::Done(response) => Outcome::Done(AnyResponse::new(response)),
        Outcome::Opened(session) => Outcome::Opened(session),
        Outcome::Closed => Outcome::Closed,
        Outcome::Answer(answer, basis) => Outcome::Answer(AnyAnswer::new(answer), basis),
        Outcome::Lost => Outcome::Lost,
        Outcome::Unknown => Outcome::Unknown,
        Outcome::Refused(refused) => Outcome::Refused(refused),
        Outcome::Expired => Outcome::Expired,
        Outcome::Reused => Outcome::Reused,
        Outcome::ResponseLost(why) => Outcome::ResponseLost(why),
    }
}

fn erase_seen<S: StateMachine + 'static>(Seen { digests, frozen }: Seen<S::Image>) -> Seen<AnyImage> {
    Seen { digests, frozen: frozen.map(|(sessions, image)| (sessions, AnyImage::new::<S>(image))) }
}

/// `collect` would try to reuse the allocation, which takes several times this code for each state machine.
fn map_all<T, U>(items: Vec<T>, map: impl Fn(T) -> U) -> Vec<U> {
    let mut mapped = Vec::with_capacity(items.len());
    for item in items {
        mapped.push(map(item));
    }
    mapped
}

/// A command of any state machine.
#[derive(Clone)]
pub struct AnyCommand {
    value: Value,
    encode: fn(&Value) -> Result<Vec<u8>, Refused>,
}

impl AnyCommand {
    #[must_use]
    pub fn new<S: StateMachine<Command: Send> + 'static>(command: S::Command) -> AnyCommand {
        AnyCommand { value: Value::new(command), encode: |value| encode_command::<S>(value.content()) }
    }

    #[must_use]
    pub fn content<C: 'static>(&self) -> &C {
        self.value.content()
    }

    pub(super) fn encode(&self) -> Result<Vec<u8>, Refused> {
        (self.encode)(&self.value)
    }
}

/// A response of any state machine.
#[derive(Clone)]
pub struct AnyResponse {
    value: Value,
    encode: fn(&Value) -> postcard::Result<Vec<u8>>,
}

impl AnyResponse {
    fn new<R: Serialize + Clone + Send + 'static>(response: R) -> AnyResponse {
        AnyResponse {
            value: Value::new(response),
            encode: |value| crate::encode::to_vec(value.content::<R>()),
        }
    }

    #[must_use]
    pub fn open<R: 'static>(self) -> R {
        self.value.open()
    }
}

/// In postcard, a tuple of bytes is those bytes alone. So a recording has the same digest of a response as its replay, which
/// knows the type.
impl Serialize for AnyResponse {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let bytes = (self.encode)(&self.value).map_err(<S::Error as ser::Error>::custom)?;
        let mut tuple = serializer.serialize_tuple(bytes.len())?;
        bytes.iter().try_for_each(|byte| tuple.serialize_element(byte))?;
        tuple.end()
    }
}

impl<'de> Deserialize<'de> for AnyResponse {
    fn deserialize<D: Deserializer<'de>>(_: D) -> Result<AnyResponse, D::Error> {
        Err(de::Error::custom("only the applier knows the type of a response"))
    }
}

/// A query of any state machine.
#[derive(Clone)]
pub struct AnyQuery(Value);

impl AnyQuery {
    #[must_use]
    pub fn new<S: StateMachine<Query: Send> + 'static>(query: S::Query) -> AnyQuery {
        AnyQuery(Value::new(query))
    }

    #[must_use]
    pub fn open<Q: 'static>(self) -> Q {
        self.0.open()
    }
}

/// An answer of any state machine.
pub struct AnyAnswer(Box<dyn Any + Send>);

impl AnyAnswer {
    fn new<A: Send + 'static>(answer: A) -> AnyAnswer {
        AnyAnswer(Box::new(answer))
    }

    #[must_use]
    pub fn open<A: 'static>(self) -> A {
        *self.0.downcast().expect(SAME_TYPE)
    }
}

/// An image of any state machine.
#[derive(Clone)]
pub struct AnyImage {
    value: Value,
    write: fn(&Value, &mut dyn Sink),
    try_write: fn(&Value, &mut dyn Sink) -> Result<(), StoreError>,
}

impl AnyImage {
    fn new<S: StateMachine + 'static>(image: S::Image) -> AnyImage {
        AnyImage {
            value: Value::new(image),
            write: |value, out| S::write(value.content(), out),
            try_write: |value, out| S::try_write(value.content(), out),
        }
    }
}

const SAME_TYPE: &str = "a value is opened as the type that it was made of";

/// A value of any type that can be cloned.
struct Value(Box<dyn Content>);

trait Content: Any + Send {
    fn copy(&self) -> Value;
}

impl<T: Clone + Send + 'static> Content for T {
    fn copy(&self) -> Value {
        Value::new(self.clone())
    }
}

impl Value {
    fn new<T: Clone + Send + 'static>(content: T) -> Value {
        Value(Box::new(content))
    }

    fn content<T: 'static>(&self) -> &T {
        let content: &dyn Any = &*self.0;
        content.downcast_ref().expect(SAME_TYPE)
    }

    fn open<T: 'static>(self) -> T {
        let content: Box<dyn Any> = self.0;
        *content.downcast().expect(SAME_TYPE)
    }
}

impl Clone for Value {
    fn clone(&self) -> Value {
        Content::copy(&*self.0)
    }
}

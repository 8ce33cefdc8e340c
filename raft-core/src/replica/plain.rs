//! A state machine that is a serde type: it needs `apply` and `query`, and the rest follows from the type.

use core::ops::Deref;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{Comparison, Format, Now, StateMachine, Time};
use crate::snapshot::{Sink, Source, SourceError};
use crate::types::Index;

/// The simplest way to write a state machine: a serde type with `apply` and `query`.
///
/// Wrap the value in [`Plain`] to get a [`StateMachine`], with snapshots and digests derived from its serialization.
/// Implement [`StateMachine`] yourself if some commands must be accepted while the disk is nearly full, because this
/// trait has no [`frees_room`](StateMachine::frees_room).
///
/// The state machine must be deterministic. It may keep a `HashMap` or a `HashSet`, but the result of `apply` must not
/// depend on their order, which differs on each member.
///
/// # Example
/// ```
/// use std::collections::BTreeSet;
/// use raft_core::replica::{Plain, PlainMachine};
/// use serde::{Deserialize, Serialize};
///
/// #[derive(Clone, Default, Serialize, Deserialize)]
/// struct Names(BTreeSet<String>);
///
/// impl PlainMachine for Names {
///     type Command = String;
///     type Response = bool; // Whether the name was still free.
///     type Query = String;
///     type Answer = bool;
///
///     fn apply(&mut self, name: String) -> bool {
///         self.0.insert(name)
///     }
///
///     fn query(&self, name: String) -> bool {
///         self.0.contains(&name)
///     }
/// }
///
/// // A unit test needs no cluster.
/// let mut names = Names::default();
/// assert!(names.apply("ada".into()));
/// assert!(!names.apply("ada".into()));
///
/// // This is the value that a node or a replica is started with.
/// let state = Plain(Names::default());
/// assert!(!state.query("ada".into()));
/// ```
pub trait PlainMachine: Clone + Serialize + DeserializeOwned + Send {
    /// A command, which changes the state.
    type Command: Serialize + DeserializeOwned + Clone;
    /// The response to a command.
    type Response: Serialize + DeserializeOwned + Clone;
    /// A query, which does not change the state.
    type Query: Clone;
    /// The answer to a query.
    type Answer;
    /// How commands are stored in the log. If their type has changed since a release, see [`Versioned`](super::Versioned).
    const COMMANDS: Format<Self::Command> = Format::FIRST;
    /// How sessions store responses, to answer retries.
    const RESPONSES: Format<Self::Response> = Format::FIRST;
    /// How snapshots store the state.
    const STATE: Format<Self> = Format::FIRST;
    /// See [`StateMachine::IS_QUICK`]. Cloning and encoding the state must be quick too.
    const IS_QUICK: bool = false;
    /// Applies a committed command.
    fn apply(&mut self, command: Self::Command) -> Self::Response;
    /// Answers a query.
    fn query(&self, query: Self::Query) -> Self::Answer;
    /// See [`StateMachine::time`].
    fn time(&self) -> Option<Time> {
        None
    }
    /// See [`StateMachine::advance`].
    fn advance(&mut self, _now: Now) {}
    /// See [`StateMachine::wake_at`].
    fn wake_at(&self) -> Option<Time> {
        None
    }
}

/// Turns a [`PlainMachine`] into a [`StateMachine`]. See [`PlainMachine`] for an example.
///
/// A snapshot is the entire value encoded with postcard, and the digest is a hash of the same value. Each snapshot
/// starts by cloning the state, and is read back as a trial before it counts. So for a state of many megabytes,
/// implement [`StateMachine`] with a cheaper image and digest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Plain<T>(pub T);

impl<T> Deref for Plain<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl<T: PlainMachine> StateMachine for Plain<T> {
    type Command = T::Command;
    type Response = T::Response;
    type Query = T::Query;
    type Answer = T::Answer;
    type Image = T;
    const COMMANDS: Format<T::Command> = T::COMMANDS;
    const RESPONSES: Format<T::Response> = T::RESPONSES;
    const IS_QUICK: bool = T::IS_QUICK;
    const READ_BACK_BYTES_MAX: u64 = u64::MAX;

    fn apply(&mut self, _index: Index, command: T::Command) -> T::Response {
        self.0.apply(command)
    }

    fn query(&self, query: T::Query) -> T::Answer {
        self.0.query(query)
    }

    fn time(&self) -> Option<Time> {
        self.0.time()
    }

    fn advance(&mut self, now: Now) {
        self.0.advance(now);
    }

    fn wake_at(&self) -> Option<Time> {
        self.0.wake_at()
    }

    fn freeze(&self) -> T {
        self.0.clone()
    }

    fn write(image: &T, out: &mut dyn Sink) {
        if out.accepts(&|_| T::STATE.check_state(image)) {
            T::STATE.write(image, out);
        }
    }

    fn restore(input: &mut dyn Source) -> Result<Plain<T>, SourceError> {
        T::STATE.read(input).map(Plain)
    }

    fn digest(&self) -> Option<u64> {
        Some(T::STATE.digest(&self.0).1.hash)
    }

    /// Members whose states are stored in different versions have different types, so they can't be compared.
    fn comparison(&self) -> Comparison {
        let (version, hashed) = T::STATE.digest(&self.0);
        Comparison::Digest { hash: hashed.hash, method: version.into(), bytes: hashed.bytes }
    }
}

//! The state machine that the user replicates.

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::digests::Comparison;
use super::format::Format;
use super::store::{Store, StoreError};
use super::time::{Now, Time};
use crate::journal::Translate;
use crate::snapshot::{Sink, Source, SourceError};
use crate::types::Index;

/// A replicated in-memory state machine that writes its own snapshots.
///
/// Every member applies the same commands in the same order, so the state machine must be deterministic and must not
/// do I/O. [`PlainMachine`](super::PlainMachine) is simpler if the state is small enough to clone, and
/// [`DiskMachine`](super::store::DiskMachine) is for a state on disk.
///
/// # Example
///
/// An append-only list of lines. Its image shares the lines with the state, so a snapshot copies only pointers while
/// commands wait.
///
/// ```
/// use std::sync::Arc;
/// use raft_core::Index;
/// use raft_core::replica::StateMachine;
/// use raft_core::snapshot::{Sink, Source, SourceError, read_value, write_value};
///
/// #[derive(Default)]
/// struct Lines(Vec<Arc<str>>);
///
/// impl StateMachine for Lines {
///     type Command = String;
///     type Response = usize;
///     type Query = usize;
///     type Answer = Option<Arc<str>>;
///     type Image = Vec<Arc<str>>;
///
///     fn apply(&mut self, _: Index, line: String) -> usize {
///         self.0.push(line.into());
///         self.0.len() - 1
///     }
///
///     fn query(&self, number: usize) -> Option<Arc<str>> {
///         self.0.get(number).cloned()
///     }
///
///     fn freeze(&self) -> Vec<Arc<str>> {
///         self.0.clone()
///     }
///
///     fn write(image: &Vec<Arc<str>>, out: &mut dyn Sink) {
///         let lines: Vec<&str> = image.iter().map(|line| &**line).collect();
///         write_value(&lines, out);
///     }
///
///     fn restore(input: &mut dyn Source) -> Result<Lines, SourceError> {
///         let lines: Vec<String> = read_value(input)?;
///         Ok(Lines(lines.into_iter().map(Arc::from).collect()))
///     }
/// }
///
/// let mut lines = Lines::default();
/// let number = lines.apply(Index(1), "hello".into());
/// assert_eq!(lines.query(number).as_deref(), Some("hello"));
/// ```
pub trait StateMachine {
    /// A command, which changes the state.
    type Command: Serialize + DeserializeOwned + Clone;
    /// The response to a command.
    type Response: Serialize + DeserializeOwned + Clone;
    /// A query, which does not change the state.
    type Query: Clone;
    /// The answer to a query.
    type Answer;
    /// A frozen view of the state. It is cheap to make, and its content never changes.
    type Image: Clone + Send;
    /// How commands are stored in the log. If their type has changed since a release, see [`Versioned`](super::Versioned).
    const COMMANDS: Format<Self::Command> = Format::FIRST;
    /// How sessions store responses, to answer retries.
    const RESPONSES: Format<Self::Response> = Format::FIRST;
    /// Set this to promise that every call except `write` and `restore` returns within about a millisecond, whatever the
    /// input and the size of the state.
    ///
    /// A host may then make these calls in its event loop, which saves two thread switches for each batch of commands.
    /// The `Node` of raft-net then uses the state machine's thread only for a restore, or after 10 ms of consecutive
    /// calls. If a call is slow after all, it delays heartbeats and can cause an election.
    const IS_QUICK: bool = false;
    /// A snapshot or a backup of up to this many bytes is restored once as a trial before it counts.
    ///
    /// The trial finds a `restore` or a `Deserialize` that rejects what was written, while the log still has the data.
    /// It needs memory for the bytes and for a second state. A trial of the empty state at each start finds the type
    /// that `restore` reads. Snapshots of any size record that type, and are checked against it. Set 0 only if
    /// `restore` has side effects.
    const READ_BACK_BYTES_MAX: u64 = 16 << 20;

    /// Rewrites commands while a directory of release b2acc02 is migrated. Only raft-kv needs that.
    #[doc(hidden)]
    const TRANSLATE_EARLY: Option<Translate> = None;
    /// Applies a committed command. `index` grows from call to call.
    fn apply(&mut self, index: Index, command: Self::Command) -> Self::Response;
    /// Answers a query.
    fn query(&self, query: Self::Query) -> Self::Answer;
    /// Returns an immutable view of the current state, for a snapshot. Commands wait during this call, so keep it cheap.
    fn freeze(&self) -> Self::Image;
    /// Writes an image. It must write the same bytes each time. It may run on another thread, in parallel with `apply`.
    /// [`snapshot::write_value`](crate::snapshot::write_value) does this for any serde type, and [`Format::write`] for one that has
    /// changed.
    fn write(image: &Self::Image, out: &mut dyn Sink);
    /// Reads the bytes of [`write`](StateMachine::write) back, to their end.
    /// [`snapshot::read_value`](crate::snapshot::read_value) does this for any serde type, and [`Format::read`] for one that has
    /// changed.
    ///
    /// # Errors
    /// The source fails, or its bytes are not such a state.
    fn restore(input: &mut dyn Source) -> Result<Self, SourceError>
    where
        Self: Sized;
    /// Returns a hash of the state, by which the members [compare](super::ReplicaConfig::digest_every) their states. A
    /// member that differs from a majority stops.
    ///
    /// With the default of `None`, the library hashes the output of [`write`](StateMachine::write), ignoring its order.
    /// Only members that run the same [build](super::ReplicaConfig::build) compare such hashes.
    ///
    /// Implement this method to compare a large state more often, or if `write` includes something that is not
    /// replicated, such as a local cache or the page layout of a database file. Equal states must have equal
    /// digests on all members. If a new release computes the digest differently, turn the comparison off until every
    /// member runs that release.
    fn digest(&self) -> Option<u64> {
        None
    }
    /// Whether a command can only shrink the state, as a deletion does. Such commands are accepted even while disk space
    /// is [low](super::Replica::handle_disk_low), so that users can free space.
    fn frees_room(_command: &Self::Command) -> bool {
        false
    }
    /// Estimates how many bytes [`write`](StateMachine::write) would produce, if that is cheap to tell.
    ///
    /// A host uses the estimate to reserve disk space for the next snapshot, and to take a snapshot when the state has
    /// shrunk. See [`Replica::disk_use`](super::Replica::disk_use).
    fn snapshot_bytes(&self) -> Option<u64> {
        None
    }
    /// Returns the time of the last [`advance`](StateMachine::advance), which turns the replicated [`Time`] on.
    ///
    /// Start at `Time::default()`, and keep the value in the state and its snapshots. While this method returns `None`,
    /// `advance` is not called and log entries carry no time stamps. See [`Time`] for the guarantees and an example.
    fn time(&self) -> Option<Time> {
        None
    }
    /// Receives the index and the time of an entry. It is called before each command, and at each wake-up. Store the time,
    /// and expire whatever is due.
    fn advance(&mut self, _now: Now) {}
    /// Returns the next time at which [`advance`](StateMachine::advance) must be called even if no client writes.
    ///
    /// This method is called after each batch of commands, so keep it cheap. `advance` must clear what was due, or the
    /// wake-up repeats forever and writes a log entry each time.
    fn wake_at(&self) -> Option<Time> {
        None
    }
    /// Replicas call this in the place of `digest`.
    #[doc(hidden)]
    fn comparison(&self) -> Comparison {
        self.digest().map_or(Comparison::Output(core::any::type_name::<Self>()), Comparison::by)
    }
    /// The store of [`OnDisk`](super::store::OnDisk). If there is one, replicas call its methods.
    #[doc(hidden)]
    fn store(&mut self) -> Option<&mut dyn Store<Self>>
    where
        Self: Sized,
    {
        None
    }
    /// Replicas call this in the place of `write`, since a store can fail.
    #[doc(hidden)]
    fn try_write(image: &Self::Image, out: &mut dyn Sink) -> Result<(), StoreError> {
        Self::write(image, out);
        Ok(())
    }
}

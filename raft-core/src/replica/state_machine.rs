//! The state machine that the user replicates.

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::format::Format;
use super::store::{Store, StoreError};
use super::time::{Now, Time};
use crate::snapshot::{Sink, Source, SourceError};
use crate::types::Index;

/// The state machine that the user replicates. Its state is in memory. It must be deterministic and must not do I/O.
/// For a state on disk, see [`DiskMachine`](super::store::DiskMachine).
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
    /// A promise: every call but `write` and `restore` returns within about a millisecond, whatever the input and the size of the
    /// state. A host may then make these calls in its event loop, which spares it two changes of thread for each round of commands.
    /// If such a call is slow after all, heartbeats wait for it, and that can cost a leader.
    const IS_QUICK: bool = false;
    /// Applies a committed command. `index` grows from call to call.
    fn apply(&mut self, index: Index, command: Self::Command) -> Self::Response;
    /// Answers a query.
    fn query(&self, query: Self::Query) -> Self::Answer;
    /// Freezes the state as it is now, for a snapshot.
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
    /// A digest of the state, if there is one. Members compare their states by it now and then, and one that differs from a
    /// majority stops; see [`digest_every`](super::ReplicaConfig::digest_every). So equal states must have equal digests on all
    /// members. If a new version computes it differently, turn the comparison off until every member has that version.
    fn digest(&self) -> Option<u64> {
        None
    }
    /// Whether a command never makes the state larger, and may make it smaller: a deletion. Such a command is taken also while
    /// the disk is [low](super::Replica::handle_disk_low), so that users can make room.
    fn frees_room(_command: &Self::Command) -> bool {
        false
    }
    /// About how many bytes [`write`](StateMachine::write) would write now, if that is cheap to tell. A host keeps room for the
    /// next snapshot by it, and takes one when the state has shrunk: see [`Replica::disk_use`](super::Replica::disk_use).
    fn snapshot_bytes(&self) -> Option<u64> {
        None
    }
    /// For a state machine that needs the time: the time of the last [`advance`](StateMachine::advance), at first the default. Keep it
    /// in the state and its snapshots. While this is none, `advance` is not called, and entries have no stamps.
    ///
    /// The time is replicated, and never goes back. Between two commands it grows by at most what the clocks of the leaders count
    /// between their arrivals. So a lease never ends early unless a leader's clock runs fast or jumps ahead. It ends late if time
    /// is lost, in restarts and in elections.
    fn time(&self) -> Option<Time> {
        None
    }
    /// Takes the index and the time of an entry, before its command is applied; and at a wake-up, which has no command. Let
    /// expire what is due.
    fn advance(&mut self, _now: Now) {}
    /// When [`advance`](StateMachine::advance) must be called, even if no client writes. It comes up to a heartbeat interval and a
    /// commit late.
    fn wake_at(&self) -> Option<Time> {
        None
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

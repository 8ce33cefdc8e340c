//! What a node hands to its host.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

use raft_core::journal::Batch;
use raft_core::message::Envelope;
use raft_core::replica::StopReason;
use raft_core::replica::{OutcomeOf, StateMachine, Ticket};
use raft_core::shared::SharedStart;
use raft_core::{ChangeId, ChangeOutcome, ClusterId, Member, RoleChange, Violation};
use raft_node::{Call, Page, Unfed};

use crate::error::EnterRefusal;
use crate::job::Job;

/// The id of a group, chosen at random when the group is created. Each group is a Raft cluster of its own.
pub type GroupId = ClusterId;

/// Identifies one replica. If a node leaves a group and joins it again, the field `member` changes. So include both
/// `group` and `member` in the file name of an on-disk state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Seat {
    /// The group that the replica belongs to.
    pub group: GroupId,
    /// The node id, together with a random number that was chosen when the replica was created.
    pub member: Member,
    /// The number that the host passed when it created the replica, such as a shard number.
    pub tag: u64,
}

/// Work or a notification for the host. New kinds of work become jobs, so a host may ignore a variant that it does not
/// know.
#[must_use]
#[non_exhaustive]
pub enum Action<S: StateMachine> {
    /// Perform the batch's operations in order, and then call `handle_batch_done` or `handle_disk_failed`. Removing a
    /// file that does not exist is not an error. If the disk is full, [`free_reserve`](crate::free_reserve) may free
    /// enough space to continue.
    Disk(Batch),
    /// [Run](Job::run) the job on any thread, concurrently with all other work. Then pass it to `handle_job`.
    Job(Job<S>),
    /// A request has ended with this outcome. Ticket numbers start over whenever a replica restarts.
    Reply(GroupId, Ticket, OutcomeOf<S>),
    /// Something has happened to this node's replica of a group.
    Event(GroupId, Event),
    /// For [`Services`](crate::Services). A host without them ignores it.
    #[doc(hidden)]
    Service(GroupId, Signal),
}

/// What a replica tells the service of its group.
#[doc(hidden)]
pub struct Signal(pub(crate) Cue);

pub(crate) enum Cue {
    /// The replica has had a turn while the service was following it.
    Turn,
    /// A note of another member's service.
    Note(Member, Vec<u8>),
    Page(Call, Result<Page, Unfed>),
}

/// What has happened to this node's replica of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Event {
    /// The replica is durable, and runs as this member.
    Started(Member),
    /// The replica's role, term or leader has changed.
    RoleChanged(RoleChange),
    /// A membership or feature-level change that the replica accepted has ended.
    ChangeEnded(ChangeId, ChangeOutcome),
    /// The membership change that [`enter`](crate::Groups::enter) requested is committed.
    Entered,
    /// The replica has been removed from the membership. Its data stays until the host [removes](crate::Groups::remove)
    /// it.
    Left,
    /// This member's node reports that it has no such replica. The report does not cause any data to be deleted.
    Missing(Member),
    /// A message was dropped because it violates the protocol.
    Violation(Box<Violation>),
    /// Some of the replica's data is damaged or was rolled back, as the text describes. The other voters repair the
    /// replica.
    Damaged(String),
    /// The replica has stopped.
    Stopped(Box<StopReason>),
    /// The replica has been permanently deleted, with its files and its store.
    Removed,
    /// A call of [`enter`](crate::Groups::enter) has ended without making the replica a voter.
    NotEntered(EnterRefusal),
    /// The disk has no space for a snapshot that the replica is writing, or is receiving from its leader. The snapshot
    /// is retried later.
    SnapshotPutOff,
    /// Scrubbing has found damage in one of the replica's files, as the text describes. The replica keeps running, and
    /// replaces the damaged data with a snapshot of its own state.
    Decayed(String),
}

/// Statistics of a node as a whole.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Figures {
    /// The number of replicas.
    pub groups: usize,
    /// The number of running replicas.
    pub running: usize,
    /// The number of idle replicas, which send no heartbeats.
    pub quiet: usize,
    /// The number of replicas that are leaders.
    pub leaders: usize,
    /// The memory usage that counts towards [`memory_bytes_max`](crate::Options::memory_bytes_max).
    pub memory_bytes: u64,
    /// The bytes of the shared log that a group still needs.
    pub live_bytes: u64,
    /// Bytes of the log's files.
    pub log_bytes: u64,
    /// The number of Raft messages sent, not counting the pings between nodes.
    pub messages_sent: u64,
    /// Whether the node refuses new work because its [disk is low](crate::Groups::handle_disk_low).
    pub is_disk_low: bool,
}

/// What the simulator's rules see between the replicas and the links.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub enum Tapped {
    Started(Box<SharedStart>),
    Ended(GroupId),
    Sent(Envelope),
    Delivered(Envelope),
}

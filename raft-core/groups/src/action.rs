//! What a node hands to its host.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

use raft_core::journal::Batch;
use raft_core::message::Envelope;
use raft_core::replica::{OutcomeOf, StateMachine, Ticket};
use raft_core::shared::SharedStart;
use raft_core::{ChangeId, ChangeOutcome, ClusterId, Member, RoleChange, Violation};
use raft_node::{Call, Page, Unfed};

use crate::error::{EnterRefusal, Stop};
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
    /// Perform the operations in order; a file to remove may be missing. Then call `handle_batch_done` or `handle_disk_failed`.
    /// If the disk is full, [`free_reserve`](crate::free_reserve) may let the batch go on.
    Disk(Batch),
    /// [Run](Job::run) it on any thread, beside all other work. Then call `handle_job`.
    Job(Job<S>),
    /// A request has ended. Each start of a replica numbers its tickets anew.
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
    /// Its role, term or leader has changed.
    RoleChanged(RoleChange),
    /// A change that it has accepted has ended.
    ChangeEnded(ChangeId, ChangeOutcome),
    /// What [`enter`](crate::Groups::enter) has asked for is committed.
    Entered,
    /// The replica has been removed from the membership. Its data stays until the host [removes](crate::Groups::remove)
    /// it.
    Left,
    /// The node of this member says that it has no such replica. Nothing is deleted because of that.
    Missing(Member),
    /// A message was dropped, since it breaks a rule.
    Violation(Box<Violation>),
    /// Some of its data is damaged or rolled back, as the text says. The other voters repair it.
    Damaged(String),
    /// It has stopped.
    Stopped(Box<Stop>),
    /// It is gone for good, with its files and its store.
    Removed,
    /// The call of [`enter`](crate::Groups::enter) has ended without making it a voter.
    NotEntered(EnterRefusal),
    /// A snapshot, its own or its leader's, does not fit on the disk. It is tried again later.
    SnapshotPutOff,
    /// Scrubbing has found one of its files damaged, as the text says. It goes on, and replaces that data by a snapshot of its own state.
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
    /// What counts towards [`memory_bytes_max`](crate::Options::memory_bytes_max).
    pub memory_bytes: u64,
    /// Bytes of the log that some group needs.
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

//! The actions that a replica hands to its host.

use super::request::{Outcome, Ticket};
use super::snapshots::{LoadJob, RestoreJob, SnapshotJob};
use super::state_machine::StateMachine;
use crate::action::{ChangeOutcome, RoleChange};
use crate::journal::{Batch, ReceiveJob};
use crate::message::Envelope;
use crate::types::ChangeId;

/// Work for the host.
///
/// This enum is deliberately exhaustive: a new kind of work causes a compile error in every host, so that no host
/// ignores it.
#[derive(Clone, Debug)]
#[must_use]
pub enum ReplicaAction<R, A, I> {
    /// Send the message. On a network, give it to [`Links`](crate::wire::Links), which repairs losses and controls congestion.
    Send(Envelope),
    /// Perform the batch. Then call `handle_batch_done` or `handle_disk_failed`.
    Disk(Batch),
    /// Perform this work on incoming snapshots, in parallel with all other work. Then call `handle_receive_done`,
    /// `handle_no_room` or `handle_disk_failed`.
    Receive(ReceiveJob),
    /// Write a snapshot, in parallel with all other work. Then call `handle_snapshot_written`, `handle_disk_failed` or
    /// `handle_snapshot_failed`.
    TakeSnapshot(SnapshotJob<I>),
    /// Read a snapshot into a new state. Then call `handle_restored`.
    RestoreSnapshot(RestoreJob),
    /// Read data back from the disk. Then call `handle_loaded`.
    Load(LoadJob),
    /// A request ended with this outcome.
    Reply(Ticket, Outcome<R, A>),
    /// A membership change that this node accepted has ended.
    ChangeEnded(ChangeId, ChangeOutcome),
    /// The node's role, term or leader changed.
    RoleChanged(RoleChange),
}

/// The [`ReplicaAction`] type for the state machine `S`.
pub type ActionOf<S> =
    ReplicaAction<<S as StateMachine>::Response, <S as StateMachine>::Answer, <S as StateMachine>::Image>;

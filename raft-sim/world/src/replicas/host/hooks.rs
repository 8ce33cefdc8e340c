//! Where faults hook into the host. It names none of them.

use raft_core::journal::DiskOp;
use raft_core::message::{Envelope, Message};
use raft_core::{ChangeOutcome, Term};
use raft_sim_oracles::failure::Breach;

use super::Host;
use crate::env::Event;
use crate::schedule::FaultKind;

/// A moment at which a fault may act.
#[derive(Clone, Copy)]
pub(in crate::replicas) enum Cue<'a> {
    /// Before the first event.
    Deployed,
    /// A fault of the schedule begins. `number` is its place there.
    Begins { what: &'a FaultKind, number: u32, duration: u64, until: u64 },
    /// An event that a fault has planned.
    Due(Event),
    /// Now and then in the chaos.
    Looked,
    /// A process runs.
    Started { node: usize },
    /// A process has sent a message.
    Sent { node: usize, envelope: &'a Envelope },
    /// A process asks for votes, or leads.
    Stands { node: usize, leads: bool },
    /// A process that did not lead was elected.
    Elected { node: usize, term: Term },
    /// A leader has a new configuration.
    Configured { leader: usize },
    /// A process has performed its actions, and has applied so many commands.
    Drained { node: usize, commands: u64 },
    /// A process has handled a piece of a long transfer.
    Piece { from: usize, node: usize },
    /// A process has taken a snapshot.
    SnapshotTaken { node: usize },
    /// A process is done with its own snapshot, whatever has become of it.
    SnapshotEnded { node: usize },
    /// An operation has ended that may have changed the use of a disk, or has found no room.
    DiskUsed { node: usize, is_too_small: bool },
    /// The power of a machine is about to fail.
    PowerFails { node: usize },
    /// The change that this order of the operator began has ended.
    ChangeEnded { order: u32, outcome: ChangeOutcome },
    /// A process has ended because its state differs from that of a majority.
    StoppedForDifference { node: usize },
    /// An earlier version does not start from its disk, or has stopped, since the feature level was raised.
    TooOld { node: usize },
}

/// A moment at which a process may crash.
#[derive(Clone, Copy)]
pub(in crate::replicas) enum Window {
    /// Before an action.
    Action,
    /// In an operation of a batch or a recovery.
    Batch,
    /// In an operation on a snapshot.
    Snapshot,
}

/// The state of all faults. The host may give further cues while a fault acts, so a fault reaches its state through the host.
pub(in crate::replicas) trait Hooks<'s>: Sized {
    /// Gives a cue to all faults.
    fn cue(host: &mut Host<'_, 's, Self>, cue: Cue<'_>) -> Result<(), Breach>;

    /// Whether a process has crashed just now.
    fn crashes(host: &mut Host<'_, 's, Self>, node: usize, window: Window) -> Result<bool, Breach>;

    /// When a read ends that begins now. `state_bytes` are those of a snapshot that is restored.
    fn read_ends(host: &mut Host<'_, 's, Self>, node: usize, state_bytes: Option<u64>) -> u64;

    /// How long a work of an applier takes.
    fn work_takes(host: &mut Host<'_, 's, Self>, node: usize, is_restore: bool) -> u64;

    /// Whether a message of a node is lost before it reaches a link.
    fn loses_message(host: &mut Host<'_, 's, Self>, node: usize, message: &Message) -> bool;

    /// Whether an operation fails that the disk would take.
    fn fails_op(host: &mut Host<'_, 's, Self>, node: usize, op: &DiskOp) -> bool;

    /// Whether an operation on an incoming snapshot does not end yet. The fault plans its end again.
    fn holds_receiving(host: &mut Host<'_, 's, Self>, node: usize) -> Result<bool, Breach>;

    /// Whether the read with this number does not end yet. The host asks again later.
    fn holds_read(host: &Host<'_, 's, Self>, node: usize, read: u32) -> bool;
}

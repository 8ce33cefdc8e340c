//! What the host tells the rules.

use raft_core::journal::DiskOp;
use raft_core::message::{Envelope, Message};
use raft_core::replica::{Now, StopReason, Ticket};
use raft_core::{
    ChangeId, ChangeOutcome, Config, Configuration, FeatureLevel, Index, Instant, LogId, Refused, Restored,
    RoleChange, Span, Term, Violation,
};
use raft_sim_oracles::failure::Act;

use super::reads::Reads;
use crate::acts;
use crate::clients::{Asker, OutcomeOf};
use crate::erased::Action;
use crate::machine::Applied;

/// Something that has happened. `node` is where, counted from 0.
#[derive(Clone, Copy)]
pub(crate) enum Fact<'a> {
    /// The recovery of a disk is done. The oracles have not seen it yet.
    Recovers { node: usize, restored: &'a Restored },
    /// A recovery has read a disk on which each sector of these files is damaged.
    ReadRuin { node: usize, files: &'a [&'a str], starts: bool },
    /// The cluster is founded anew in the chaos, and this is what its first process will start from.
    Founds { node: usize, restored: &'a Restored },
    /// A process has taken a datagram, or has refused it.
    Decoded { node: usize, is_corrupted: bool, is_taken: bool },
    /// A process is asked for an action. `number` counts these questions from 0, until it has no action left.
    Polled { node: usize, number: u32 },
    /// A process has stopped for a reason that neither its version, its epoch nor its state explains.
    Stopped { node: usize, reason: &'a StopReason },
    /// A process has stopped after a read of its disk.
    StoppedAtRead { node: usize, reason: &'a StopReason, has_failed: bool },
    /// The oracles have seen a recovery. Its process may still refuse to run.
    Recovered { node: usize, restored: &'a Restored },
    /// A process runs. All that was known of the one before is void.
    Started { node: usize, config: &'a Config },
    /// Its store has the state through this index. Its snapshot is this checkpoint, unless it has content.
    Opened { node: usize, index: Index, checkpoint: Option<Index> },
    /// A message of a present member of the cluster reaches a process, which has not handled it yet.
    Arrives { from: usize, node: usize, envelope: &'a Envelope },
    /// A process has handled any message. Its actions are not performed yet.
    Took { from: usize, node: usize, envelope: &'a Envelope, result: &'a Result<(), Violation> },
    /// A datagram has reached a node, and all actions are performed.
    Handled { node: usize },
    /// A message is about to leave. The oracles have seen it.
    Sent { node: usize, envelope: &'a Envelope },
    /// The same, of a node that runs on an old copy of its disk. The oracles have not seen it yet.
    SentAfterRollback { node: usize, message: &'a Message },
    /// A process has accepted the request of a client.
    Asked { node: usize, ticket: Ticket, timeout: Span, is_query: bool },
    /// A process ends a request, which is still among its open ones.
    Replied { node: usize, ticket: Ticket, outcome: &'a OutcomeOf<'a> },
    /// The outcome of a request leaves for a client that waits for it.
    Answers { node: usize, asker: Asker, outcome: &'a OutcomeOf<'a> },
    /// A state machine has applied a command.
    Applied { node: usize, applied: &'a Applied },
    /// An entry has moved the time of a state machine.
    Advanced { node: usize, now: Now },
    /// A process announces another role, term or leader. Its host still knows the old ones.
    RoleAnnounced { node: usize, change: &'a RoleChange },
    /// A process that did not lead was elected.
    Elected { node: usize, term: Term },
    /// A process begins a campaign with a pre-vote.
    Campaigns { node: usize },
    /// The host has taken the announcement.
    RoleChanged { node: usize, change: &'a RoleChange },
    /// A leader has accepted a transfer.
    HandsOver { node: usize },
    /// The transfer that a leader has just accepted is its last one.
    StepsDown { node: usize },
    /// A leader has a configuration without the member of the node `member`.
    Removed { node: usize, member: usize },
    /// A leader has appended a joint configuration.
    Joint { node: usize },
    /// A leader refuses to change the members.
    ChangeRefused { node: usize, why: &'a Refused, is_forced: bool },
    /// A leader ends a change, which is still among those under way.
    ChangeEnded { node: usize, id: ChangeId, outcome: ChangeOutcome },
    /// A leader has accepted to change the feature level of its configuration.
    LevelAccepted { node: usize, present: &'a Configuration, to: FeatureLevel },
    /// All actions of a node are performed. It may have stopped.
    Drained { node: usize },
    /// After that, the host has read its configurations. `has_told`: one of the actions told another node to wake.
    Rests { node: usize, has_told: bool },
    /// A tick was due, and all actions are performed.
    Ticked { node: usize },
    /// A tick that was not due has led to an action.
    ActedEarly { node: usize, due: Option<Instant>, action: &'a Action<'a> },
    /// A quiet process has woken by itself.
    Woke { node: usize },
    /// The clock of a process was set back.
    ClockSetBack { node: usize },
    /// The time that a node counted is not visible any more. If the node leads, it may step down at any time.
    Excused { node: usize },
    /// A host has told its process that the leader is gone.
    ToldLeaderGone { node: usize },
    /// A host seals its journal.
    SealAsked { node: usize },
    /// A process hands a batch to its disk.
    BatchBegun { node: usize, ops: &'a [DiskOp], is_of_log: bool },
    /// The batch of a process is synced.
    BatchEnded { node: usize, is_of_log: bool },
    /// An operation fails, since the disk is too small by so many bytes.
    DiskFull { node: usize, shortfall: u64 },
    /// A file was created.
    FileCreated { node: usize },
    /// Entries or a piece of a snapshot were read back.
    Loaded { node: usize, reads: &'a Reads, is_empty: bool },
    /// A scrubber has reported a file that is in use.
    FoundDamage { node: usize, damaged: &'a raft_core::journal::DamagedFile, has_failed: bool },
    /// A host has asked for a snapshot.
    SnapshotAsked { node: usize },
    /// A process begins to write its own snapshot.
    SnapshotBegun { node: usize, ops: &'a [DiskOp], last: LogId, length: u64 },
    /// It has written a snapshot that is longer than the limit.
    SnapshotTooLong { node: usize, last: Index },
    /// Its new snapshot has replaced the previous one.
    SnapshotReplaced { node: usize, before: LogId },
    /// A snapshot is about to be read into the state.
    Restores { node: usize },
    /// A snapshot has replaced the state.
    Restored { node: usize },
    /// The state of a node is wrong from now on.
    Diverged { node: usize },
    /// A process has stopped because its state differs from that of a majority.
    StoppedForDifference { node: usize },
    /// A node has lost its disk, and is a new member.
    Replaced { node: usize },
    /// A node is outside of the healed core from now on.
    Outside { node: usize },
    /// A client got the answer to an operation.
    ClientAnswered,
    /// The operator has raised the limit for snapshots.
    LimitRaised,
    /// The cluster was founded anew in the chaos, and all other disks are empty.
    Founded,
    /// Now and then in the chaos.
    LookedInChaos,
    /// The chaos is over, and nothing is healed yet.
    ChaosEnded,
    /// The core is drawn, and its links are healed.
    Healed,
    /// Now and then after the healing, which was at `since`. `members` are those of the core, as bits.
    Looked { members: u16, since: u64 },
    /// The last stage is over.
    Finished,
}

impl Fact<'_> {
    /// What its node has done. None if the fact is only a moment at which rules look.
    pub(super) fn act(self) -> Option<Act> {
        Some(match self {
            Fact::Recovers { restored, .. }
            | Fact::Recovered { restored, .. }
            | Fact::Founds { restored, .. } => acts::recovered(restored),
            Fact::Arrives { envelope, .. } | Fact::Took { envelope, .. } => {
                acts::of_message("received", &envelope.message).other(envelope.from.id.0)
            }
            Fact::Sent { envelope, .. } => acts::sent(envelope),
            Fact::SentAfterRollback { message, .. } => acts::of_message("sent", message),
            Fact::Applied { applied, .. } => Act::new("applied").index(applied.index.0),
            Fact::Advanced { now, .. } => Act::new("applied").index(now.index.0),
            Fact::RoleAnnounced { change, .. } | Fact::RoleChanged { change, .. } => {
                Act::new("role").term(change.term.0)
            }
            Fact::Elected { term, .. } => Act::new("role").term(term.0),
            Fact::SnapshotBegun { last, .. } => Act::new("froze").term(last.term.0).index(last.index.0),
            Fact::Replied { .. } | Fact::Answers { .. } => Act::new("answered"),
            Fact::Stopped { .. } | Fact::StoppedAtRead { .. } | Fact::StoppedForDifference { .. } => {
                Act::new("stopped")
            }
            Fact::BatchBegun { .. } => Act::new("wrote"),
            Fact::Decoded { .. } => Act::new("received"),
            _ => return None,
        })
    }

    /// The node to which it has happened; none if it is about the whole cluster.
    pub(super) fn node(self) -> Option<usize> {
        match self {
            Fact::Recovered { node, .. }
            | Fact::Recovers { node, .. }
            | Fact::ReadRuin { node, .. }
            | Fact::Founds { node, .. }
            | Fact::Decoded { node, .. }
            | Fact::Polled { node, .. }
            | Fact::Stopped { node, .. }
            | Fact::StoppedAtRead { node, .. }
            | Fact::Started { node, .. }
            | Fact::Opened { node, .. }
            | Fact::Arrives { node, .. }
            | Fact::Took { node, .. }
            | Fact::Handled { node }
            | Fact::Sent { node, .. }
            | Fact::SentAfterRollback { node, .. }
            | Fact::Asked { node, .. }
            | Fact::Replied { node, .. }
            | Fact::Answers { node, .. }
            | Fact::Applied { node, .. }
            | Fact::Advanced { node, .. }
            | Fact::RoleAnnounced { node, .. }
            | Fact::Elected { node, .. }
            | Fact::Campaigns { node }
            | Fact::RoleChanged { node, .. }
            | Fact::HandsOver { node }
            | Fact::StepsDown { node }
            | Fact::Removed { node, .. }
            | Fact::Joint { node }
            | Fact::ChangeRefused { node, .. }
            | Fact::ChangeEnded { node, .. }
            | Fact::LevelAccepted { node, .. }
            | Fact::Drained { node }
            | Fact::Rests { node, .. }
            | Fact::Ticked { node }
            | Fact::ActedEarly { node, .. }
            | Fact::Woke { node }
            | Fact::ClockSetBack { node }
            | Fact::Excused { node }
            | Fact::ToldLeaderGone { node }
            | Fact::SealAsked { node }
            | Fact::BatchBegun { node, .. }
            | Fact::BatchEnded { node, .. }
            | Fact::DiskFull { node, .. }
            | Fact::FileCreated { node }
            | Fact::Loaded { node, .. }
            | Fact::FoundDamage { node, .. }
            | Fact::SnapshotAsked { node }
            | Fact::SnapshotBegun { node, .. }
            | Fact::SnapshotTooLong { node, .. }
            | Fact::SnapshotReplaced { node, .. }
            | Fact::Restores { node }
            | Fact::Restored { node }
            | Fact::Diverged { node }
            | Fact::StoppedForDifference { node }
            | Fact::Replaced { node }
            | Fact::Outside { node } => Some(node),
            Fact::ClientAnswered
            | Fact::LimitRaised
            | Fact::Founded
            | Fact::LookedInChaos
            | Fact::ChaosEnded
            | Fact::Healed
            | Fact::Looked { .. }
            | Fact::Finished => None,
        }
    }
}

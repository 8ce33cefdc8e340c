//! What the host tells its observers.

use std::fmt::{Debug, Display};

use raft_core::journal::{DamagedFile, DiskOp, RecoveryReport};
use raft_core::message::{Envelope, Message};
use raft_core::replica::{DetachError, StopReason, Ticket};
use raft_core::wire::WireError;
use raft_core::{
    Boot, ChangeOutcome, Config, Epoch, FeatureLevel, Index, Loaded, LogId, Member, NodeId, Nonce, Refused,
    RestoreError, Restored, RoleChange, Status, Target, Term, Violation,
};
use raft_sim_oracles::failure::Act;

use super::reads::Reads;
use crate::acts;
use crate::clients::{Asker, OutcomeOf};
use crate::counts::Counter;
use crate::exemptions::Exemption;
use crate::machine::Applied;
use crate::store::Mishap;

/// Makes [`Fact`] from two lists.
macro_rules! facts {
    (
        of_node { $($(#[$doc:meta])* $name:ident { node $(, $field:ident: $type:ty)* },)* }
        of_cluster { $($(#[$its_doc:meta])* $whole:ident $({ $($part:ident: $part_type:ty),* })?,)* }
    ) => {
        /// Something that has happened. `node` is where, counted from 0.
        #[derive(Clone, Copy)]
        pub(crate) enum Fact<'a> {
            $($(#[$doc])* $name { node: usize $(, $field: $type)* },)*
            $($(#[$its_doc])* $whole $({ $($part: $part_type),* })?,)*
        }

        impl Fact<'_> {
            /// The node to which it has happened; none if it is about the whole cluster.
            #[inline(always)]
            pub(crate) fn node(self) -> Option<usize> {
                match self {
                    $(Fact::$name { node, .. })|* => Some(node),
                    $(Fact::$whole { .. })|* => None,
                }
            }
        }
    };
}

facts! {
    of_node {
        // Processes.
        /// A process is about to read its disk.
        Starts { node },
        /// A recovery has refused a damaged disk, and is asked to abstain.
        MetDamage { node },
        /// A failed read has ended a start.
        Unreadable { node },
        /// A recovery has read a disk on which each sector of these files is damaged.
        ReadRuin { node, files: &'a [&'a str], starts: bool },
        /// A recovery has read the disk, and begins to repair it.
        Repairs { node, report: &'a RecoveryReport },
        /// The recovery of a disk is done. The oracles have not seen it yet. `is_resumed`: it has kept a part of a snapshot.
        Recovers { node, restored: &'a Restored, is_resumed: bool },
        /// The same, for the oracles. Its process may still refuse to run.
        Recovered { node, restored: &'a Restored, report: &'a RecoveryReport },
        /// It does refuse, and no fault of this start explains that.
        Refuses { node, error: &'a DetachError },
        /// A process runs. All that was known of the one before is void.
        Started { node, config: &'a Config },
        /// The host is about to read the configurations that its disk has kept.
        Resumes { node },
        /// Its store has the state through this index. Its snapshot ends at `covered`, and is this checkpoint unless it has content.
        Opened { node, index: Index, covered: Index, checkpoint: Option<Index> },
        /// A process is about to end, if there is one.
        Crashes { node },
        /// It has ended, perhaps before it could run.
        Crashed { node },
        /// A process has stopped by itself. Further facts say what explains that.
        Stops { node, reason: &'a StopReason },
        /// It has stopped, or does not start, and names a cause for which its operator has a remedy.
        StopExplained { node, by: StopCause },
        /// A process has stopped for a reason that neither its version, its epoch nor its state explains.
        Stopped { node, reason: &'a StopReason },
        /// A process has stopped after a read of its disk.
        StoppedAtRead { node, reason: &'a StopReason, has_failed: bool },
        /// A process has stopped because its state differs from that of a majority.
        StoppedForDifference { node },

        // Actions and timers.
        /// A process is asked for an action. `number` counts these questions from 0, until it has no action left.
        Polled { node, number: u32 },
        /// It has answered, and its action is not performed yet.
        Acts { node },
        /// It has handled something, and its host gives it more before it asks for actions.
        Defers { node },
        /// It has no action left. If it has stopped, its host does not know yet.
        Exhausted { node },
        /// All actions of a node are performed. It may have stopped.
        Drained { node },
        /// After that, the host has read its configurations. `has_told`: one of the actions told another node to wake.
        Rests { node, has_told: bool },
        /// A process has handled something that is no message. Its actions are not performed yet.
        Moved { node, by: Input, before: &'a Status },
        /// A process has fallen quiet.
        FellQuiet { node },
        /// A quiet process has woken by itself.
        Woke { node },
        /// The clock of a machine was set back.
        ClockWentBack { node },
        /// A process runs on that machine.
        ClockSetBack { node },

        // Messages.
        /// A process wants to send a message.
        Sent { node, envelope: &'a Envelope },
        /// The same, of a node that runs on an old copy of its disk. Only the rules see this, and before the oracles.
        SentAfterRollback { node, message: &'a Message },
        /// A message of any process on this machine leaves, with this number in the trace.
        Leaves { node, to: usize, number: u32, envelope: &'a Envelope },
        /// It is lost at once.
        Lost { node, number: u32, why: Counter },
        /// It is too long to leave.
        Unencodable { node, message: &'a Message, error: &'a dyn Debug },
        /// A process has taken a datagram, or has refused it.
        Decoded { node, packet: u32, is_corrupted: bool, error: Option<&'a WireError> },
        /// A datagram has completed a message on a link.
        Joined { node, packet: u32, envelope: &'a Envelope },
        /// A datagram or its message has reached a machine in vain.
        Dropped { node, packet: u32, why: Counter },
        /// A datagram has brought a message to a process that can read it.
        Received { node, packet: u32, envelope: &'a Envelope },
        /// A process is about to handle any message.
        Takes { node, envelope: &'a Envelope },
        /// That message is of a present member of the cluster.
        Arrives { node, from: usize, envelope: &'a Envelope },
        /// A process has handled any message. Its actions are not performed yet.
        Took { node, from: usize, envelope: &'a Envelope, result: &'a Result<(), Violation>, before: &'a Status },
        /// A datagram has reached a node, and all actions are performed.
        Handled { node },
        /// A link has come up, or was given up.
        Link { node, peer: Member, is_up: bool },
        /// A host has dropped its links.
        LinksReset { node },

        // Requests.
        /// A process has accepted the request of a client.
        Asked { node, ticket: Ticket, is_query: bool },
        /// It has accepted a query of a steady load.
        OfferedQuery { node, ticket: Ticket },
        /// It has accepted commands of a steady load.
        OfferedCommands { node, count: u64 },
        /// It has answered a read under a lease that the clocks had outlived. The client gets no answer.
        OutlivedLease { node },
        /// A process ends a request, which is still among its open ones.
        Replied { node, ticket: Ticket, outcome: &'a OutcomeOf<'a> },
        /// No such request was open.
        RepliedTwice { node, ticket: Ticket },
        /// The outcome of a request leaves for a client that waits for it.
        Answers { node, asker: Asker, outcome: &'a OutcomeOf<'a> },

        // States.
        /// An applier has done some work.
        Worked { node },
        /// The state of a node is another one. Further facts say why.
        StateChanged { node },
        /// A state machine has applied a command.
        Applied { node, applied: &'a Applied },
        /// A snapshot has replaced the state, which had applied the entries through `before`. `was_lost`: it was damaged.
        Restored { node, before: Index, was_lost: bool },
        /// The state of a node is wrong from now on.
        Diverged { node },
        /// It is lost, and the host has asked for that of the leader.
        StateLost { node, refusal: Option<&'a Refused> },
        /// A fault has struck a store.
        StoreStruck { node, mishap: Mishap },
        /// A store has lost power, and with it so many sectors.
        StoreTorn { node, lost: u64, torn: u64 },
        /// A store is empty.
        StoreLost { node },

        // Roles and members.
        /// A process announces another role, term or leader. Its host still knows the old ones.
        RoleAnnounced { node, change: &'a RoleChange },
        /// A process that did not lead was elected.
        Elected { node, term: Term },
        /// A process begins a campaign with a pre-vote.
        Campaigns { node },
        /// The host has taken the announcement.
        RoleChanged { node, change: &'a RoleChange },
        /// A process has answered an order of the operator.
        Ordered { node, order: Order<'a>, refusal: Option<&'a Refused> },
        /// A leader has accepted a transfer.
        HandsOver { node },
        /// A host has told its process that the leader is gone.
        ToldLeaderGone { node },
        /// The latest configuration of a log is another one. The host still knows the old one.
        Configures { node },
        /// The host has read the configurations of a log, which had news. `is_other`: the latest configuration is another one.
        Configured { node, is_other: bool },
        /// A leader has a configuration without the member of the node `member`.
        Removed { node, member: usize },
        /// A leader has appended a joint configuration.
        Joint { node },
        /// A leader ends a change, which is still among those under way.
        ChangeEnded { node, outcome: ChangeOutcome },
        /// The next process of a node has this version.
        VersionInstalled { node, version: FeatureLevel },
        /// A process has taken other settings.
        Reconfigured { node, config: &'a Config },
        /// A process refuses settings that are valid.
        SettingsRefused { node, error: &'a dyn Display },

        // Disks.
        /// A process hands a batch to its disk.
        BatchBegun { node, ops: &'a [DiskOp], is_of_log: bool },
        /// An operation of any job has ended.
        Performed { node, op: &'a DiskOp, has_failed: bool },
        /// That was a sync of the directory in a batch or a recovery.
        DirectorySynced { node },
        /// An operation fails, since the disk is too small by so many bytes.
        DiskFull { node, shortfall: u64 },
        /// A failed operation ends the process.
        DiskFailed { node, why: Counter },
        /// A host seals its journal.
        SealAsked { node },
        /// After that, all actions are performed.
        Sealed { node },
        /// Entries or a piece of a snapshot were read back. `asked_in` is the term in which the node led when it asked for them.
        Loaded { node, reads: &'a Reads, loaded: &'a Loaded, asked_in: Option<Term>, has_failed: bool },
        /// A scrubber has reported a file that is in use.
        FoundDamage { node, damaged: &'a DamagedFile, has_failed: bool },
        /// A fault has damaged a disk.
        Damaged { node, kind: Counter, how: &'a str, until: Until<'a> },
        /// A disk has lost the end of its log, and nothing on it may show that.
        Shortened { node },
        /// A fault has taken a part of a log, and not its store.
        LogLost { node },
        /// The disk of a node that is down was set back or cloned.
        RolledBack { node, old: OldDisk },
        /// A fault is about to take the whole disk of a node.
        Wipes { node },
        /// A node has lost its disk, and is a new member.
        Replaced { node },
        /// The others may have needed that disk.
        Wiped { node },

        // Snapshots.
        /// A process has begun to take a snapshot that its host has asked for.
        SnapshotGranted { node },
        /// A process begins to write its own snapshot, whose file may grow to `room` bytes.
        SnapshotBegun { node, ops: &'a [DiskOp], last: LogId, length: u64, room: u64 },
        /// It goes on without that snapshot, for which the disk has no room.
        SnapshotPutOff { node, bytes: u64 },
        /// It goes on without an incoming one.
        NoRoom { node },
        /// It has written a snapshot that is longer than the limit.
        SnapshotTooLong { node },
        /// It has written a snapshot that replaces nothing.
        SnapshotRefused { node },
        /// Its new snapshot has replaced the previous one.
        SnapshotReplaced { node, before: LogId },

        /// The cluster is founded anew in the chaos, and this is what its first process will start from.
        Founds { node, restored: &'a Restored },
        /// The cluster was founded anew after the healing.
        FoundedAtLast { node, epoch: Epoch },
        /// A process could not read the snapshot that ends at `last` into its state.
        RestoreFailed { node, last: LogId },
        /// A recovery has refused a disk. `has_failed`: one of its reads has failed.
        DiskRefused { node, error: &'a RestoreError, has_failed: bool },
    }
    of_cluster {
        /// The processes that start from now on are of the next release.
        Released,
        /// The cluster was founded anew in the chaos, and all other disks are empty.
        Founded,
        /// The operator has done what no Raft can survive.
        Beyond { exemption: Exemption },
        /// Now and then in the chaos and after it, before the operator acts.
        Listened,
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
}

/// What a process has handled.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Input {
    Tick,
    BatchDone,
    ReceiveDone,
}

/// What the operator has asked for.
#[derive(Clone, Copy)]
pub(crate) enum Order<'a> {
    Transfer(Option<NodeId>),
    StepDown,
    Members(&'a Target),
    Level(FeatureLevel),
    Cancel,
}

/// Why a process is right to stop.
#[derive(Clone, Copy)]
pub(crate) enum StopCause {
    /// It leads, and nobody can send it a state.
    NoState,
    EpochOver(Epoch),
    OldVersion,
    /// It may have the only correct data, and has reported that to its host.
    NeedsOperator,
}

/// How long a disk counts as damaged at least.
#[derive(Clone, Copy)]
pub(crate) enum Until<'a> {
    /// Its process is about to end.
    Restart,
    /// A recovery has read it.
    Read,
    /// The same, unless its process removes this file before.
    ReadOrRemoved(&'a str),
}

/// What was done with an old copy of a disk.
#[derive(Clone, Copy)]
pub(crate) enum OldDisk {
    /// It has replaced the disk of the node.
    Restored { is_damaged: bool, is_file_copy: bool },
    /// Another process has started from it, and has asked the others with this boot and nonce.
    Cloned(Option<(Boot, Nonce)>),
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
            Fact::RoleAnnounced { change, .. } | Fact::RoleChanged { change, .. } => {
                Act::new("role").term(change.term.0)
            }
            Fact::Elected { term, .. } => Act::new("role").term(term.0),
            Fact::SnapshotBegun { last, .. } => Act::new("froze").term(last.term.0).index(last.index.0),
            Fact::Replied { .. } | Fact::Answers { .. } => Act::new("answered"),
            Fact::StopExplained { .. }
            | Fact::Stopped { .. }
            | Fact::StoppedAtRead { .. }
            | Fact::StoppedForDifference { .. } => Act::new("stopped"),
            Fact::BatchBegun { .. } => Act::new("wrote"),
            Fact::Decoded { .. } => Act::new("received"),
            _ => return None,
        })
    }
}

//! The kinds of things that happen in a run.

use raft_core::RoleName;
use raft_sim_oracles::failure::FailureKind;
use serde::Serialize;

use super::Facts;

/// What happened in one record of a trace. Nodes are counted from 1.
///
/// In JSON, the field `what` has the variant's name in snake case, and the variant's fields stand beside it under their own names. So
/// do the fields of [`Facts`]. Optional fields and empty texts may be left out. `docs/reference/traces.md` describes the file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "what", rename_all = "snake_case")]
pub enum What {
    /// The node sent a message. Messages are numbered from 0 in the order of their sending.
    Sent {
        /// The number of the message.
        message: u32,
        /// The receiver.
        to: u8,
        /// What the message says.
        #[serde(flatten)]
        facts: Facts,
    },
    /// The node received a complete message.
    Received {
        /// Its number.
        message: u32,
        /// The sender.
        from: u8,
        /// How it came.
        how: Arrival,
    },
    /// A message was lost, or a part of it. A copy of it may still arrive.
    Lost {
        /// Its number.
        message: u32,
        /// The reason.
        why: Loss,
    },

    /// The node's role, term or leader changed.
    Role {
        /// Its role.
        role: Role,
        /// Its term.
        term: u64,
        /// The leader that it knows.
        #[serde(skip_serializing_if = "Option::is_none")]
        leader: Option<u8>,
    },
    /// The node voted.
    Voted {
        /// In this term.
        term: u64,
        /// For this node.
        candidate: u8,
    },
    /// Entries of one term are at the end of the node's log.
    Appended {
        /// The first.
        from: u64,
        /// The last.
        through: u64,
        /// Their term.
        term: u64,
    },
    /// The end of the node's log was truncated.
    Truncated {
        /// The first entry that is gone.
        from: u64,
    },
    /// The node's log is synced through this entry.
    Durable {
        /// The index of the entry.
        through: u64,
    },
    /// The node knows that this entry is committed.
    Committed {
        /// The index of the entry.
        through: u64,
    },
    /// The state machine of the node applied a command.
    Applied {
        /// The index of its entry.
        index: u64,
        /// A hash of the command.
        command: String,
    },
    /// The node has a newer snapshot, or a shorter log.
    Snapshot {
        /// The last entry that the snapshot covers.
        through: u64,
        /// The term of that entry.
        term: u64,
        /// The first entry that is left in the log.
        log_start: u64,
    },
    /// The latest configuration in the node's log changed.
    Members {
        /// The index of its entry.
        index: u64,
        /// The members that vote.
        voters: Vec<u8>,
        /// While a change is under way, the voters before it.
        outgoing: Vec<u8>,
        /// The members that only receive the log.
        learners: Vec<u8>,
    },
    /// The node starts or stops abstaining. A node whose disk was damaged abstains until it is repaired: it does not
    /// campaign, and does not vote on the basis of its log.
    Abstains {
        /// Whether it abstains from now on.
        on: bool,
    },

    /// A disk operation ended.
    Disk {
        /// The operation.
        action: DiskAction,
        /// The file.
        #[serde(skip_serializing_if = "String::is_empty")]
        file: String,
        /// How many bytes it wrote, or made durable.
        bytes: u64,
        /// Whether it failed.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        failed: bool,
    },
    /// The process was killed. What it had written stays.
    Killed,
    /// The machine lost power.
    PowerLost {
        /// Sectors that were written and not synced, and are gone.
        sectors: u64,
        /// Files that were created or removed without a sync, and whose names are as before.
        names: u64,
    },
    /// The process started, and reads its disk.
    Started {
        /// Batches at the end of the log that were torn.
        torn: u64,
        /// Where the disk is damaged.
        #[serde(skip_serializing_if = "Option::is_none")]
        damaged: Option<String>,
    },
    /// The process runs, with what it found on its disk.
    Recovered {
        /// The number of this start.
        boot: u64,
        /// Its term.
        term: u64,
        /// The last entry of its log.
        last: u64,
    },
    /// The process is paused.
    Paused {
        /// Until this time.
        until: u64,
    },

    /// A client called an operation. Operations are numbered in the order of their calls.
    Called {
        /// The client.
        client: u32,
        /// The number of the operation.
        operation: u64,
        /// The key, if the state machine has keys.
        #[serde(skip_serializing_if = "Option::is_none")]
        key: Option<String>,
        /// The operation, in words.
        asks: String,
    },
    /// An attempt of a client reached a node.
    Requested {
        /// The client.
        client: u32,
        /// What it asks for.
        asks: String,
    },
    /// A client's operation ended.
    Ended {
        /// The client.
        client: u32,
        /// The number of the operation.
        operation: u64,
        /// How.
        outcome: OperationEnd,
        /// The operation and its answer, in words.
        #[serde(skip_serializing_if = "String::is_empty")]
        answer: String,
    },

    /// A fault of the schedule began, or something that the operator does.
    Fault {
        /// Its kind.
        name: String,
        /// The nodes that it strikes, if it names them.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        nodes: Vec<u8>,
        /// When it is over.
        until: u64,
        /// Whether this is an action of the operator rather than a fault.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        operator: bool,
    },
    /// An event that has no variant of its own.
    Note {
        /// What it is about.
        about: &'static str,
        /// The rest.
        #[serde(skip_serializing_if = "String::is_empty")]
        detail: String,
    },
    /// The run failed here. This is the last record.
    Failed {
        /// The kind of failure.
        failure: FailureKind,
        /// The oracle or the check that found it.
        oracle: String,
        /// What it found.
        found: String,
    },
}

/// The category of a record. Each of the five categories can be shown or hidden.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// Messages between nodes.
    Messages,
    /// Roles, votes, logs, commits, members.
    Raft,
    /// Disk operations.
    Disk,
    /// Clients and their operations.
    Clients,
    /// Faults, crashes, starts, the operator, and the failure.
    Faults,
}

impl What {
    /// Its kind.
    #[must_use]
    pub fn kind(&self) -> Kind {
        match self {
            What::Sent { .. } | What::Received { .. } | What::Lost { .. } => Kind::Messages,
            What::Role { .. }
            | What::Voted { .. }
            | What::Appended { .. }
            | What::Truncated { .. }
            | What::Durable { .. }
            | What::Committed { .. }
            | What::Applied { .. }
            | What::Snapshot { .. }
            | What::Members { .. }
            | What::Note { about: "host", .. }
            | What::Abstains { .. } => Kind::Raft,
            What::Disk { .. } => Kind::Disk,
            What::Called { .. } | What::Requested { .. } | What::Ended { .. } => Kind::Clients,
            What::Killed
            | What::PowerLost { .. }
            | What::Started { .. }
            | What::Recovered { .. }
            | What::Paused { .. }
            | What::Fault { .. }
            | What::Note { .. }
            | What::Failed { .. } => Kind::Faults,
        }
    }
}

/// The role of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// It follows a leader, or waits for one.
    #[default]
    Follower,
    /// It asks whether it could win an election.
    PreCandidate,
    /// It asks for votes.
    Candidate,
    /// It leads.
    Leader,
}

impl Role {
    /// The role that the core names so.
    #[doc(hidden)]
    pub fn of(name: RoleName) -> Role {
        match name {
            RoleName::Follower => Role::Follower,
            RoleName::PreCandidate => Role::PreCandidate,
            RoleName::Candidate => Role::Candidate,
            RoleName::Leader => Role::Leader,
        }
    }
}

/// How a message arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Arrival {
    /// As expected.
    OnTime,
    /// A copy of a message that may have arrived before.
    Again,
    /// At another node than the one it was sent to.
    Astray,
}

/// Why a message was lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Loss {
    /// The link lost it.
    Link,
    /// The queue of the link was full.
    Queue,
    /// A partition cut the link.
    Partition,
    /// No process ran at the receiver.
    Down,
}

/// A disk operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum DiskAction {
    /// A file was created.
    Create,
    /// Bytes were written. A power loss can still destroy them.
    Write,
    /// A file was synced.
    Sync,
    /// A file was removed.
    Remove,
    /// The names of the files were synced.
    SyncDirectory,
}

/// How an operation of a client ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum OperationEnd {
    /// It was answered.
    Ok,
    /// It had no effect.
    Failed,
    /// It may have an effect, now or later.
    Unknown,
}

//! What a process tells the rules.

use raft_sim_oracles::failure::Act;

use crate::trace::Role;

/// An event in a process, in the terms of the Raft paper. Pass it to [`Io::report`](crate::subject::Io::report). Nodes
/// are numbered from 1.
///
/// If you report no facts, the simulator still checks the clients' answers and the cluster's progress. With more facts,
/// it detects a failure sooner, and the HTML page shows more. Begin with `Role`, because the rules for all other facts
/// need it. A process that has snapshots and reports `Appended` or `Applied` must also report `Restored`.
///
/// Report the facts of one step in the order of the variants below. It is harmless to report `Role`, `Restored`,
/// `Appended`, `Committed` or `Members` again when nothing has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Fact<'a> {
    /// The process has recovered its state from its disk. Report its snapshot, its log and its members next.
    Recovered {
        /// Its term.
        term: u64,
        /// Its vote in that term.
        vote: Option<u64>,
        /// The last index of its log, or of its snapshot.
        last: u64,
    },
    /// The node's current role and term.
    Role {
        /// The role.
        role: Role,
        /// The term.
        term: u64,
    },
    /// The node has restored its state from a snapshot, which came from its disk or from a leader.
    Restored {
        /// The last index that the snapshot covers.
        index: u64,
        /// The term of that entry.
        term: u64,
    },
    /// An entry is in the node's log. If the log had a different entry at this index, that entry and all later ones
    /// were removed.
    Appended {
        /// The index.
        index: u64,
        /// The term.
        term: u64,
        /// Bytes that are the same on each node that has the entry.
        content: &'a [u8],
    },
    /// The node sends a vote, or requests votes and thereby votes for itself. Do not report pre-votes.
    Voted {
        /// In this term.
        term: u64,
        /// For this node.
        candidate: u64,
    },
    /// The node tells its leader that its log is durable through an index.
    Acknowledged {
        /// The term of the leader.
        term: u64,
        /// Through this index.
        through: u64,
    },
    /// The node's current commit index.
    Committed {
        /// The index.
        through: u64,
    },
    /// Its state machine applied an entry.
    Applied {
        /// The index.
        index: u64,
        /// Bytes that are the same on each node that applies the entry.
        content: &'a [u8],
    },
    /// The membership that the node currently uses. Required with
    /// [`changes_members`](crate::subject::Capabilities::changes_members).
    Members {
        /// The members that vote.
        voters: &'a [u64],
        /// During joint consensus, the voters of the old configuration.
        outgoing: &'a [u64],
        /// The members that only receive the log.
        learners: &'a [u64],
    },
    /// The node answers a query from its state machine.
    Read {
        /// The id of the query.
        id: u64,
        /// The last index that the state has applied.
        index: u64,
    },
}

impl Fact<'_> {
    pub(super) fn act(&self) -> Act {
        match *self {
            Fact::Recovered { term, last, .. } => Act::new("recovered").term(term).index(last),
            Fact::Role { term, .. } => Act::new("role").term(term),
            Fact::Restored { index, term } => Act::new("restored").term(term).index(index),
            Fact::Appended { index, term, .. } => Act::new("appended").term(term).index(index),
            Fact::Voted { term, candidate } => Act::new("voted").term(term).other(candidate),
            Fact::Acknowledged { term, through } => Act::new("acknowledged").term(term).index(through),
            Fact::Committed { through } => Act::new("committed").index(through),
            Fact::Applied { index, .. } => Act::new("applied").index(index),
            Fact::Members { .. } => Act::new("members"),
            Fact::Read { index, .. } => Act::new("read").index(index),
        }
    }
}

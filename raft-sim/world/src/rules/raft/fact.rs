//! What a process tells the rules.

use raft_sim_oracles::failure::Act;

use crate::trace::Role;

/// Something that has happened in a process, in the terms of the Raft paper. Nodes are counted from 1.
///
/// Without any fact, the answers of the clients and progress are still judged; with more, a failure shows sooner, and its page shows more.
/// Begin with `Role`: the rules for all others need it. A subject that has snapshots and reports `Appended` or `Applied` must report
/// `Restored` too.
///
/// Report the facts of one step in the order of this list. `Role`, `Restored`, `Appended`, `Committed` and `Members` may repeat what is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Fact<'a> {
    /// The process has read its disk. The facts about its snapshot, its log and its members follow.
    Recovered {
        /// Its term.
        term: u64,
        /// Its vote in that term.
        vote: Option<u64>,
        /// The last index of its log, or of its snapshot.
        last: u64,
    },
    /// Its present role and term.
    Role {
        /// The role.
        role: Role,
        /// The term.
        term: u64,
    },
    /// Its state is that of a snapshot, from its disk or from a leader.
    Restored {
        /// The last index that the snapshot covers.
        index: u64,
        /// The term of that entry.
        term: u64,
    },
    /// An entry is in its log. If another one was there, that and all later ones are gone.
    Appended {
        /// The index.
        index: u64,
        /// The term.
        term: u64,
        /// Bytes that are the same on each node that has the entry.
        content: &'a [u8],
    },
    /// It sends a vote, or asks for votes and so votes for itself. A pre-vote is no vote.
    Voted {
        /// In this term.
        term: u64,
        /// For this node.
        candidate: u64,
    },
    /// It tells its leader that its log is durable.
    Acknowledged {
        /// The term of the leader.
        term: u64,
        /// Through this index.
        through: u64,
    },
    /// Its commit index.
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
    /// The members that it goes by. Needed with [`changes_members`](crate::subject::Capabilities::changes_members).
    Members {
        /// The members that vote.
        voters: &'a [u64],
        /// While a joint change is under way, the voters before it.
        outgoing: &'a [u64],
        /// The members that only receive the log.
        learners: &'a [u64],
    },
    /// It answers a query from its state.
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

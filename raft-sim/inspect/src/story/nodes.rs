//! The state of each node at a point of the records.

use std::fmt;

use raft_sim_world::trace::{REPLICA_ENDS, Role, Trace, What};

/// The state of a node, reconstructed from the records of a trace.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeState {
    /// Whether its process runs.
    pub is_up: bool,
    /// Its role.
    pub role: Role,
    /// Its disk was damaged and is not repaired yet.
    pub abstains: bool,
    /// Its term.
    pub term: u64,
    /// Its vote in this term.
    pub vote: Option<u8>,
    /// The last entry of its log, and the term of the entry.
    pub last: (u64, u64),
    /// The last entry that is on its disk.
    pub durable: u64,
    /// The last entry that it knows to be committed.
    pub commit: u64,
}

/// Returns the state of each node just after the record with the index `place`.
#[must_use]
pub(crate) fn nodes_at(trace: &Trace, place: usize) -> Vec<NodeState> {
    let mut nodes = Vec::new();
    for record in trace.records.iter().take(place.saturating_add(1)) {
        let Some(node) = record.node else { continue };
        if nodes.len() < usize::from(node) {
            nodes.resize(node.into(), NodeState::default());
        }
        nodes[usize::from(node) - 1].change(&record.what);
    }
    nodes
}

impl NodeState {
    #[allow(clippy::wildcard_enum_match_arm, reason = "the other records change nothing that is shown")]
    fn change(&mut self, what: &What) {
        match what {
            What::Role { role, term, .. } => {
                if self.term != *term {
                    self.vote = None;
                }
                (self.is_up, self.role, self.term) = (true, *role, *term);
            }
            What::Voted { term, candidate } => (self.term, self.vote) = (*term, Some(*candidate)),
            What::Appended { through, term, .. } => self.last = (*through, *term),
            What::Truncated { from } => self.last.0 = from.saturating_sub(1),
            What::Durable { through } => self.durable = *through,
            What::Committed { through } => self.commit = *through,
            What::Snapshot { through, term, .. } => self.last = self.last.max((*through, *term)),
            What::Abstains { on } => self.abstains = *on,
            What::Killed | What::PowerLost { .. } | What::Note { about: REPLICA_ENDS, .. } => {
                self.is_up = false
            }
            What::Recovered { term, .. } => {
                *self = NodeState { is_up: true, term: *term, ..NodeState::default() };
            }
            _ => {}
        }
    }
}

impl fmt::Display for NodeState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let role = match (self.is_up, self.abstains, self.role) {
            (false, ..) => "down",
            (true, true, _) => "abstains",
            (true, false, Role::Leader) => "leader",
            (true, false, Role::Candidate) => "candidate",
            (true, false, Role::PreCandidate) => "pre-candidate",
            (true, false, Role::Follower) => "follower",
        };
        let vote = self.vote.map_or_else(|| "-".to_owned(), |vote| format!("n{vote}"));
        let last = format!("{} of t{}", self.last.0, self.last.1);
        let NodeState { term, durable, commit, .. } = self;
        write!(f, "{role:<13} {term:>5}  {vote:<4}  {last:<10}  {durable:>7}  {commit:>9}")
    }
}

//! What the facts so far say of each node.

use std::collections::BTreeMap;

use xxhash_rust::xxh3::xxh3_64;

use super::Fact;
use crate::trace::Role;

/// The cluster, as its processes have reported it.
#[derive(Clone, Debug, Default)]
pub(crate) struct View {
    /// By node: its present process.
    pub(crate) nodes: Vec<Node>,
    /// The highest index of which a client was told.
    pub(crate) told: u64,
    /// By the id of an open request: `told` when it reached its node.
    pub(crate) asked: BTreeMap<u64, u64>,
}

/// One process. All is zero until it is reported.
#[derive(Clone, Debug, Default)]
pub(crate) struct Node {
    pub(crate) role: Role,
    pub(crate) term: u64,
    /// By index.
    pub(crate) log: BTreeMap<u64, Entry>,
    /// The last index of the snapshot that it has restored.
    pub(crate) restored: u64,
    pub(crate) commit: u64,
    pub(crate) applied: u64,
    pub(crate) members: Option<Members>,
}

/// An entry of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    pub(crate) term: u64,
    digest: u64,
}

impl Entry {
    pub(super) fn new(term: u64, content: &[u8]) -> Entry {
        Entry { term, digest: xxh3_64(content) }
    }
}

/// Sets of nodes, as bits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Members {
    pub(crate) voters: u8,
    pub(crate) outgoing: u8,
    pub(crate) learners: u8,
}

impl Members {
    /// Ids that no node of a run can have are left out.
    pub(crate) fn of(voters: &[u64], outgoing: &[u64], learners: &[u64]) -> Members {
        let bits = |ids: &[u64]| {
            ids.iter().filter(|id| (1..=8).contains(*id)).fold(0, |bits, id| bits | 1 << (id - 1))
        };
        Members { voters: bits(voters), outgoing: bits(outgoing), learners: bits(learners) }
    }

    pub(crate) fn all(self) -> u8 {
        self.voters | self.outgoing | self.learners
    }
}

impl View {
    pub(crate) fn new(nodes: usize) -> View {
        View { nodes: vec![Node::default(); nodes], ..View::default() }
    }

    /// The node that says that it leads; that of the highest term, if there are several.
    pub(crate) fn leader(&self) -> Option<usize> {
        let leaders = self.nodes.iter().enumerate().filter(|(_, node)| node.role == Role::Leader);
        leaders.max_by_key(|(_, node)| node.term).map(|(place, _)| place)
    }

    /// The process of a node has ended.
    pub(crate) fn forget(&mut self, node: usize) {
        self.nodes[node] = Node::default();
    }

    /// Whether a fact says what is known already.
    pub(crate) fn knows(&self, node: usize, fact: &Fact<'_>) -> bool {
        let own = &self.nodes[node];
        match *fact {
            Fact::Role { role, term } => (own.role, own.term) == (role, term),
            Fact::Restored { index, .. } => index == own.restored,
            Fact::Appended { index, term, content } => {
                own.log.get(&index) == Some(&Entry::new(term, content))
            }
            Fact::Committed { through } => own.commit == through,
            Fact::Members { voters, outgoing, learners } => {
                own.members == Some(Members::of(voters, outgoing, learners))
            }
            Fact::Recovered { .. }
            | Fact::Voted { .. }
            | Fact::Acknowledged { .. }
            | Fact::Applied { .. }
            | Fact::Read { .. } => false,
        }
    }

    /// Takes a fact in.
    pub(crate) fn note(&mut self, node: usize, fact: &Fact<'_>) {
        let own = &mut self.nodes[node];
        match *fact {
            Fact::Recovered { term, .. } => own.term = term,
            Fact::Role { role, term } => (own.role, own.term) = (role, term),
            Fact::Restored { index, term } => {
                if own.log.get(&index).is_none_or(|entry| entry.term != term) {
                    own.log.clear();
                }
                (own.restored, own.applied) = (index, index);
            }
            Fact::Appended { index, term, content } => {
                own.log.split_off(&index);
                own.log.insert(index, Entry::new(term, content));
            }
            Fact::Committed { through } => own.commit = through,
            Fact::Applied { index, .. } => own.applied = index,
            Fact::Members { voters, outgoing, learners } => {
                own.members = Some(Members::of(voters, outgoing, learners))
            }
            Fact::Voted { .. } | Fact::Acknowledged { .. } | Fact::Read { .. } => {}
        }
    }
}

impl Node {
    /// The last index of its log or its snapshot.
    pub(crate) fn last(&self) -> u64 {
        self.log.last_key_value().map_or(0, |(index, _)| *index).max(self.restored)
    }
}

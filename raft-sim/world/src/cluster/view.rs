//! What the rules know of a running node, without its `status()`. The role and the leader are those that it has announced to its host. The
//! term, the log and the commit index are those of the model of the paper beside it. Whether it abstains is on its disk.

use raft_core::{Index, LogId, Member, RoleName, Term};

use super::Scene;

/// A running node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct View {
    pub(crate) leads: bool,
    pub(crate) leader: Option<Member>,
    pub(crate) term: Term,
    /// The first entry that no snapshot has replaced.
    pub(crate) first: Index,
    pub(crate) last: LogId,
    pub(crate) commit: Index,
    pub(crate) applied: Index,
    pub(crate) abstains: bool,
}

impl Scene<'_> {
    /// None if no process runs on the node.
    #[inline]
    pub(crate) fn view(&self, node: usize) -> Option<View> {
        let running = self.cluster.nodes[node].running()?;
        let (term, first, last, commit) = self.cluster.oracles.by_paper(node)?;
        Some(View {
            leads: running.announced.is_some_and(|change| change.role == RoleName::Leader),
            leader: running.announced.and_then(|change| change.leader),
            term,
            first,
            last,
            commit,
            applied: running.replica.applied(),
            abstains: self.cluster.oracles.abstains(node) || self.cluster.oracles.is_copy(node),
        })
    }

    /// The commit index of a node; 0 if it does not run.
    pub(crate) fn commit_of(&self, node: usize) -> Index {
        self.view(node).map_or(Index(0), |view| view.commit)
    }

    /// The end of a node's log; 0 if it does not run.
    pub(crate) fn end_of(&self, node: usize) -> Index {
        self.view(node).map_or(Index(0), |view| view.last.index)
    }

    /// Whether a node runs and does not abstain.
    pub(crate) fn is_at_peace(&self, node: usize) -> bool {
        self.view(node).is_some_and(|view| !view.abstains)
    }
}

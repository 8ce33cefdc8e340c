//! What the rules know of a running node, without its `status()`. The role and the leader are those that it has announced to its host. The
//! term, the log and the commit index are those of the model of the paper beside it. Whether it abstains is on its disk.

use raft_core::{Index, LogId, Member, RoleName, Term};

use super::Host;

/// A running node.
#[derive(Clone, Copy, Debug)]
pub(super) struct View {
    pub(super) leads: bool,
    pub(super) leader: Option<Member>,
    pub(super) term: Term,
    /// The first entry that no snapshot has replaced.
    pub(super) first: Index,
    pub(super) last: LogId,
    pub(super) commit: Index,
    pub(super) applied: Index,
    pub(super) abstains: bool,
}

impl Host<'_, '_> {
    /// None if no process runs on the node.
    pub(super) fn view(&self, node: usize) -> Option<View> {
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
            abstains: self.cluster.oracles.abstains(node),
        })
    }

    /// A node has handled something, and its actions are not performed yet.
    pub(super) fn update_view(&mut self, node: usize) {
        if let Some(running) = self.cluster.nodes[node].running() {
            self.cluster.oracles.handled(node, running.replica.raft());
        }
    }

    /// The commit index of a node; 0 if it does not run.
    pub(super) fn commit_of(&self, node: usize) -> Index {
        self.view(node).map_or(Index(0), |view| view.commit)
    }

    /// The end of a node's log; 0 if it does not run.
    pub(super) fn end_of(&self, node: usize) -> Index {
        self.view(node).map_or(Index(0), |view| view.last.index)
    }

    /// Whether a node runs and does not abstain.
    pub(super) fn is_at_peace(&self, node: usize) -> bool {
        self.view(node).is_some_and(|view| !view.abstains)
    }
}

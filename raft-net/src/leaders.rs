//! The changes of the leader, one by one.

use raft_core::{Member, RoleName, Term};
use tokio::sync::watch;

use crate::status::NodeStatus;

/// Who leads, as far as one node knows.
///
/// This is a hint, and no lock: a leader that is cut off learns it late, and another one may lead by then. Let work that must be done
/// once go through the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Leadership {
    /// The leader. None during an election, and after this node has stopped.
    pub leader: Option<Member>,
    /// The term of this node.
    pub term: Term,
    /// Whether this node is the leader.
    pub is_here: bool,
}

/// The changes of the leader: see [`Node::leaders`](crate::Node::leaders). It does not keep the node running.
#[derive(Clone, Debug)]
pub struct Leaders {
    status: watch::Receiver<NodeStatus>,
    last: Option<Leadership>,
}

impl Leaders {
    pub(crate) fn new(status: watch::Receiver<NodeStatus>) -> Leaders {
        Leaders { status, last: None }
    }

    /// The present leadership at the first call, and then the next one that differs. When the node stops, that is one without a leader,
    /// and then `None`.
    ///
    /// A slow reader gets only the newest one. If the same member leads again, its term tells so. Dropping the future loses nothing.
    pub async fn next(&mut self) -> Option<Leadership> {
        // Terms without a leader are no news.
        let office = |leadership: Leadership| leadership.leader.map(|leader| (leader, leadership.term));
        let known = self.last.map(office);
        let is_news = |status: &NodeStatus| known != Some(office(Leadership::of(status)));
        let status = self.status.wait_for(|status| is_news(status) || status.stopped.is_some()).await.ok()?;
        let news = is_news(&status).then(|| Leadership::of(&status))?;
        self.last = Some(news);
        Some(news)
    }
}

impl Leadership {
    fn of(NodeStatus { raft, .. }: &NodeStatus) -> Leadership {
        Leadership { leader: raft.leader, term: raft.term, is_here: raft.role == RoleName::Leader }
    }
}

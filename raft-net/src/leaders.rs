//! The changes of the leader, one by one.

use raft_core::{Member, RoleName, Term};
use tokio::sync::watch;

use crate::status::NodeStatus;

/// The current leader, as far as one node knows.
///
/// This is a hint, and must not be used as a lock. A partitioned leader learns late that it has lost the leadership,
/// and another node may already lead by then. If some work must be done only once, coordinate it through the log.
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

/// A stream of leadership changes, from [`Node::leaders`](crate::Node::leaders). It does not keep the node running.
#[derive(Clone, Debug)]
pub struct Leaders {
    status: watch::Receiver<NodeStatus>,
    last: Option<Leadership>,
}

impl Leaders {
    pub(crate) fn new(status: watch::Receiver<NodeStatus>) -> Leaders {
        Leaders { status, last: None }
    }

    /// Waits until the leadership changes, and returns the new leadership. The first call returns the current
    /// leadership at once. When the node stops, the stream reports that there is no leader, and then returns `None`.
    ///
    /// A slow reader skips intermediate changes, and gets only the latest leadership. If the same member is elected
    /// again, that counts as a change, and the term is higher. The call is cancel safe.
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

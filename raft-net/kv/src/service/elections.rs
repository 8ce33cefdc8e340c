//! Stores the latest changes of leader, for the status only.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::time::{SystemTime, UNIX_EPOCH};

use raft_net::NodeStatus;
use tokio::sync::watch;

use crate::lock::lock;
use crate::report::ElectionReport;

/// The most changes that are stored.
const ELECTIONS_MAX: usize = 32;

/// The latest changes of leader, newest first.
pub(super) struct Elections(Arc<Mutex<VecDeque<ElectionReport>>>);

impl Elections {
    /// Stores changes of leader until the node stops.
    pub(super) fn watch(mut status: watch::Receiver<NodeStatus>) -> Elections {
        let seen = Arc::new(Mutex::new(VecDeque::new()));
        let elections = Elections(Arc::clone(&seen));
        tokio::spawn(async move {
            loop {
                let now = status.borrow_and_update().clone();
                note(&seen, &now);
                if status.changed().await.is_err() {
                    return;
                }
            }
        });
        elections
    }

    /// The stored changes.
    pub(super) fn latest(&self) -> Vec<ElectionReport> {
        lock(&self.0).iter().cloned().collect()
    }
}

fn note(seen: &Mutex<VecDeque<ElectionReport>>, now: &NodeStatus) {
    let Some(leader) = now.raft.leader else { return };
    let term = now.raft.term.0;
    let mut seen = lock(seen);
    if seen.front().is_some_and(|newest| newest.term >= term) {
        return;
    }
    seen.push_front(ElectionReport { at_unix_ms: unix_ms(SystemTime::now()), term, leader: leader.id.0 });
    seen.truncate(ELECTIONS_MAX);
}

/// Milliseconds of Unix time. They are only shown; no decision depends on them.
pub(super) fn unix_ms(at: SystemTime) -> u64 {
    let since = at.duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}

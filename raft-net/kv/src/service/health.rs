//! Whether this node may serve. A node that knows that its state is not to be trusted refuses at once, and says why.
//!
//! It answers 503 even to a stale read, and `GET /state` has the reason as `trouble`:
//!
//! | `kind` | the node |
//! |---|---|
//! | `rival` | has found [another cluster](super::rivals) among the nodes that it knows. It still allows a stale backup |
//! | `damaged` | has truncated a damaged or rolled-back log, and no leader has repaired it yet |
//! | `removed` | is no longer a member |
//! | `joining` | is being added, and has not received the log yet |
//! | `catching_up` | has not applied an entry that it has known to be committed for one to two seconds, or since its start |
//!
//! A node that is merely cut off does not know what it lacks, so it still answers stale reads.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use raft_net::secure::Connection;
use raft_net::{Consistency, NodeStatus};
use tokio::time::{Instant, sleep, timeout};

use super::Service;
use super::failures::no_leader;
use super::turn::Turn;
use crate::failure::{Failure, Kind};
use crate::program::word;
use crate::report::{TroubleKind, TroubleReport};
use crate::store::{Answer, Query};

/// A node catches up if it has not applied an entry one or two of these periods after it has learned that the entry is committed.
const REVIEW_EVERY: Duration = Duration::from_secs(1);
/// How long a request waits for such a node. That covers the replay of an ordinary log after a start.
const CATCH_UP_PATIENCE: Duration = Duration::from_millis(500);
/// The log gets an error after so many election timeouts without a leader, and at least so long.
const LEADERLESS: (u32, Duration) = (10, Duration::from_secs(10));
/// The due index of a node that joins or is being repaired.
const UNKNOWN: u64 = u64::MAX;
/// The handshakes of half a minute.
const ATTEMPTS_MAX: u32 = 60;

impl Service {
    /// What keeps this node from serving clients, by its own knowledge.
    pub(super) fn trouble(&self) -> Option<TroubleReport> {
        let own = self.own_trouble();
        self.rival().or(own)
    }

    /// What is wrong with the state of this node.
    pub(super) fn own_trouble(&self) -> Option<TroubleReport> {
        let read = |now: &NodeStatus| {
            (now.is_removed, now.raft.abstaining, now.configuration.names(now.raft.member))
        };
        let (is_removed, is_damaged, is_member) = read(&self.node.watch_status().borrow());
        let (applied, due) = (self.node.applied().0, self.due(is_damaged || !is_member));
        let add = || self.settings.joining_command("add", &self.nodes());
        let (kind, what, hint) = if is_removed {
            let hint = format!("ask a member, and stop this node; to bring it in again: {}", add());
            (TroubleKind::Removed, String::from("this node was removed from the cluster"), hint)
        } else if is_damaged {
            let what = "the disk of this node was damaged or rolled back, so it may lack any number of keys";
            let hint = format!(
                "ask another node until a leader has repaired this one; if most nodes are lost for ever, recover from an intact \
                 survivor; if there is none, stop this node, and see what is left: raft-kv recover {}",
                word(self.settings.data.display())
            );
            (TroubleKind::Damaged, String::from(what), hint)
        } else if !is_member {
            let hint = format!("ask a member; if no leader sends it the log, add it again: {}", add());
            (TroubleKind::Joining, String::from("this node is not a member yet, and lacks the keys"), hint)
        } else if applied < due {
            let what =
                format!("this node is catching up: it has applied the entries through {applied} of {due}");
            (
                TroubleKind::CatchingUp,
                what,
                String::from("ask another node, or wait until /readyz answers 200"),
            )
        } else {
            return None;
        };
        Some(TroubleReport { kind, what, hint })
    }

    fn known_commit(&self) -> u64 {
        self.node.watch_status().borrow().raft.known_commit.0
    }

    /// The entry that this node must have applied to serve. If it has lacked the log, that is all that is committed when the log arrives.
    fn due(&self, lacks_log: bool) -> u64 {
        let known = self.known_commit();
        if lacks_log {
            self.due_index.store(UNKNOWN, Relaxed);
        } else {
            let _ = self.due_index.compare_exchange(UNKNOWN, known, Relaxed, Relaxed);
        }
        self.due_index.load(Relaxed)
    }

    /// Refuses a request while the node is in [trouble](Service::trouble). It waits a moment for a node that only catches up.
    pub(super) async fn check_serves(&self, turn: Option<&Turn>) -> Result<(), Failure> {
        self.surveyed().await;
        let Some(trouble) = self.trouble() else { return Ok(()) };
        if trouble.kind != TroubleKind::CatchingUp || turn.is_some_and(Turn::has_waited_in_vain) {
            return Err(trouble.into());
        }
        let (due, mut status) = (self.due_index.load(Relaxed), self.node.watch_status());
        if timeout(CATCH_UP_PATIENCE, status.wait_for(|now| now.raft.applied.0 >= due)).await.is_ok() {
            return Ok(());
        }
        turn.inspect(|turn| turn.note_waited_in_vain());
        self.trouble().map_or(Ok(()), |trouble| Err(trouble.into()))
    }

    /// The same for a request that uses the state of this node without asking the others.
    pub(super) async fn check_state(&self, turn: Option<&Turn>) -> Result<(), Failure> {
        self.check_serves(turn).await?;
        if self.node.applied().0 == 0 {
            let hint = "ask another node, or wait until this one has a leader";
            return Err(Failure::new(
                Kind::Unavailable,
                "this node has applied no entry yet, so its store is empty",
                hint,
            ));
        }
        Ok(())
    }

    /// Whether this node can serve commands now. It reads, because a leader whose name is known may be out of reach. The answer comes when
    /// all is applied that was committed when it was asked, also after a restart.
    pub(crate) async fn check_ready(&self) -> Result<(), Failure> {
        let unready = |error: String| Failure::new(Kind::Unavailable, error, "wait, and look again");
        if let Some(reason) = self.why_stopped() {
            return Err(unready(reason));
        }
        if self.is_draining.load(Relaxed) {
            return Err(Failure::new(Kind::Unavailable, "this node is about to stop", "ask another node"));
        }
        self.check_serves(None).await?;
        if self.node.status().raft.leader.is_none() {
            return Err(no_leader());
        }
        let patience = self.read_patience();
        match timeout(patience, self.node.query(Query::Usage, Consistency::Linearizable)).await {
            Ok(Ok(Answer::Usage(usage))) if !self.is_protected_by(usage) => {
                Err(unready(String::from("the leader has not yet set a quota that fits this node")))
            }
            Ok(read) => read.map(drop).map_err(|error| unready(error.to_string())),
            Err(_) => {
                let (applied, commit) = (self.node.applied().0, self.known_commit());
                Err(unready(format!(
                    "a read had no answer within {patience:?}; {applied} of {commit} entries are applied"
                )))
            }
        }
    }

    /// From now on the node is not ready, but it still serves.
    pub(crate) fn begin_draining(&self) {
        self.is_draining.store(true, Relaxed);
    }

    /// Waits until this node knows all changes of the cluster that have ended, at whichever node. Without a
    /// majority it gives up soon, so that an operator still gets this node's own view.
    pub(crate) async fn catch_up(&self) -> Result<(), Failure> {
        self.check_serves(None).await?;
        let read = self.node.query(Query::Summary, Consistency::Linearizable);
        let _ = timeout(self.read_patience(), read).await;
        self.node.fresh_status().await;
        Ok(())
    }

    /// How long a node that is ready takes to read, at most.
    fn read_patience(&self) -> Duration {
        self.settings.timeouts(1, Duration::from_secs(1))
    }

    /// Until the node stops, notes how far it should have applied, and logs an outage that lasts.
    pub(crate) async fn review_health(self: Arc<Service>) {
        let patience = self.settings.timeouts(LEADERLESS.0, LEADERLESS.1);
        let (mut known, mut complain_at) = (self.known_commit(), Some(Instant::now() + patience));
        let mut has_told_of_silence = false;
        while self.why_stopped().is_none() {
            // Without a request, nothing else would notice that the log is lacking.
            self.trouble();
            sleep(REVIEW_EVERY).await;
            // The index falls if the leader that has told it is gone.
            let before = std::mem::replace(&mut known, self.known_commit());
            let next = |due| (due != UNKNOWN).then(|| before.max(due).min(known));
            let _ = self.due_index.try_update(Relaxed, Relaxed, next);
            self.drop_unused_states();
            if self.node.status().raft.leader.is_some() {
                complain_at = Some(Instant::now() + patience);
            } else if complain_at.take_if(|at| *at <= Instant::now()).is_some() {
                let Failure { body, .. } = self.trouble().map_or_else(no_leader, Failure::from);
                tracing::error!("for {patience:?}: {}; {}", body.error, self.settings.in_hint(&body.hint));
            }
            // Members without the right secret are silent to each other.
            let peers = self.node.connections().await;
            let is_silent = |peer: &Connection| !peer.is_connected() && peer.attempts > ATTEMPTS_MAX;
            if !has_told_of_silence && !peers.is_empty() && peers.iter().all(is_silent) {
                has_told_of_silence = true;
                tracing::warn!(
                    "no other node has answered yet: they may be down or out of reach, or have another secret_file"
                );
            }
        }
    }
}

impl From<TroubleReport> for Failure {
    fn from(TroubleReport { what, hint, .. }: TroubleReport) -> Failure {
        Failure::new(Kind::Unavailable, what, hint)
    }
}

//! The events of a node's replicas, for the program and for the log.

use raft_core::Severity;
use raft_groups::{Event, GroupId};
use tokio::sync::broadcast::{self, error::RecvError};

/// So many events wait for a slow reader.
pub(crate) const EVENTS_MAX: usize = 4_096;

/// The events of all replicas of a node, in order. The node never waits for a reader.
#[derive(Debug)]
pub struct Events(pub(crate) broadcast::Receiver<(GroupId, Event)>);

/// Why [`Events::next`] could not return an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum EventsError {
    /// The reader fell more than 4,096 events behind, and missed this number of events. The next call continues after
    /// them.
    #[error("{0} events were missed; ask each group for its status")]
    Missed(u64),
    /// The node has stopped.
    #[error("{}", raft_net::Stopped)]
    Stopped,
}

impl Events {
    /// Waits for the next event. Cancel safe.
    ///
    /// # Errors
    /// [`EventsError`].
    pub async fn next(&mut self) -> Result<(GroupId, Event), EventsError> {
        self.0.recv().await.map_err(|error| match error {
            RecvError::Lagged(missed) => EventsError::Missed(missed),
            RecvError::Closed => EventsError::Stopped,
        })
    }
}

#[allow(clippy::wildcard_enum_match_arm, reason = "all others are routine")]
pub(crate) fn log(group: GroupId, event: &Event) {
    match event {
        Event::Stopped(why) => tracing::error!(%group, %why, "a replica has stopped"),
        Event::Damaged(what) => {
            tracing::warn!(%group, what, "a replica is damaged; the other voters repair it")
        }
        Event::Decayed(what) => {
            tracing::warn!(%group, what, "the disk is failing; the replica replaces the damaged data")
        }
        Event::SnapshotPutOff => {
            tracing::warn!(%group, "a snapshot does not fit on the disk; free some space")
        }
        Event::Violation(violation) if violation.severity() == Severity::SafetyBroken => {
            tracing::error!(%group, %violation, "proof that a group's safety is broken: {}", raft_net::SafetyProof::CURE);
        }
        _ => tracing::debug!(%group, ?event),
    }
}

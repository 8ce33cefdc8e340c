//! How a replica stops.

use alloc::boxed::Box;
use alloc::string::ToString;

use super::{Replica, ReplicaAction, StateMachine};
use crate::error::Refused;
use crate::journal::StopMarker;
use crate::stop::StopReason;

impl<S: StateMachine> Replica<S> {
    /// Stops the node if the core has stopped.
    #[inline]
    pub(super) fn notice_stop(&mut self) {
        if self.raft.stopped().is_some() {
            self.follow_core_stop();
        }
    }

    #[cold]
    fn follow_core_stop(&mut self) {
        match self.raft.stopped() {
            None => {}
            Some(_) if self.stopped.is_some() => {}
            Some(StopReason::Damaged) if self.is_damaged && self.raft.is_leader() => {
                let what = "the state is damaged, and no other voter can send one".into();
                self.stop(StopReason::Snapshot { what });
            }
            Some(StopReason::Host(error)) => panic!("a job answers with what was asked for: {error}"),
            Some(reason) => self.stop(reason.clone()),
        }
    }

    /// The marker that records a stop for this reason, if the reason needs one.
    #[doc(hidden)]
    #[must_use]
    pub fn stop_marker(&self, reason: &StopReason) -> Option<StopMarker> {
        reason
            .needs_operator()
            .then(|| StopMarker { commit: self.raft.status().commit, reason: reason.to_string() })
    }

    /// Stops the node. From here on, it sends nothing, and writes at most a stop marker; open requests still get their replies.
    pub(super) fn stop(&mut self, reason: StopReason) {
        if self.stopped.is_some() {
            return;
        }
        match self.stop_marker(&reason) {
            Some(marker) => self.journal.record_stop(marker),
            None => self.journal.handle_failure(),
        }
        self.stopped = Some(Box::new(reason.clone()));
        let changes = self.raft.take_changes();
        self.raft.stop(reason);
        self.out.retain(|action| match action {
            ReplicaAction::Send(_)
            | ReplicaAction::Disk(_)
            | ReplicaAction::Receive(_)
            | ReplicaAction::TakeSnapshot(_)
            | ReplicaAction::RestoreSnapshot(_)
            | ReplicaAction::Load(_) => false,
            ReplicaAction::Reply(..) | ReplicaAction::ChangeEnded(..) | ReplicaAction::RoleChanged(_) => true,
        });
        self.out.extend(changes.into_iter().map(|(id, how)| ReplicaAction::ChangeEnded(id, how)));
        for ticket in self.tickets.open() {
            self.give_up(ticket, Refused::Stopped);
        }
    }
}

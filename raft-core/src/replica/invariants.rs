//! Rules that hold between two calls of a replica: each part by itself, and each against the core and the journal.

use alloc::string::String;

use super::tickets::{ForwardState, Waiting};
use super::{Replica, ReplicaAction, StateMachine};
use crate::invariant::{Checked, broken, check};

impl<S: StateMachine> Replica<S> {
    /// Checks everything that must hold between two calls, in the core and the journal too.
    ///
    /// # Errors
    /// The broken rule, in words: a defect of this crate.
    #[doc(hidden)]
    pub fn check_invariants(&self) -> Result<(), String> {
        self.raft.check_invariants()?;
        self.journal.check_invariants()?;
        self.check_parts().map_err(broken)
    }

    fn check_parts(&self) -> Checked {
        self.tickets.check_invariants()?;
        self.admission.check_invariants(&self.tickets)?;
        self.dedup.check_invariants(self.raft.term())?;
        self.digests.check_invariants()?;
        check(
            self.term <= self.raft.term() && self.first_led <= Some(self.term),
            "a replica learns each term from its core",
        )?;
        if self.stopped.is_some() {
            return self.check_stopped();
        }
        check(!self.journal.is_poisoned(), "a replica stops with its journal")?;
        check(
            self.journal.has_plan() == self.snapshotting.is_some() || self.backlog.is_some(),
            "the snapshot that is being written has a plan",
        )?;
        self.check_state()?;
        // The core has dropped what it owed. The replica notices that with the next event.
        if self.raft.stopped().is_some() {
            return Ok(());
        }
        let ((last, is_waiting), (queued, is_owed)) = (self.raft.submitted(), self.journal.submitted());
        check(last.is_none_or(|last| last == queued), "the journal's log ends where the core's does")?;
        // A shared log takes most writes directly from the core.
        let is_bypassed = is_waiting && self.journal.is_shared();
        check(is_waiting == is_owed || is_bypassed, "the journal has each write that the core waits for")?;
        self.check_requests()
    }

    fn check_stopped(&self) -> Checked {
        check(
            self.raft.stopped().is_some() && self.journal.is_poisoned(),
            "core and journal stop with their replica",
        )?;
        check(self.tickets.iter().next().is_none(), "each request ends when the replica stops")?;
        let is_report = |action: &_| {
            matches!(
                action,
                ReplicaAction::Reply(..) | ReplicaAction::ChangeEnded(..) | ReplicaAction::RoleChanged(_)
            )
        };
        check(self.out.iter().all(is_report), "a replica that has stopped sends and writes nothing")
    }

    /// The state has all that the core has handed out, or is about to get it.
    fn check_state(&self) -> Checked {
        let (handed_out, is_restoring) = self.raft.handed_out();
        check(
            self.unseen_through <= self.applied && self.applied <= handed_out,
            "the state has only what was handed out",
        )?;
        check(!is_restoring || self.restoring.is_some(), "a snapshot that was handed out has a job")?;
        check(!self.raft.lacks_state() || self.is_damaged, "a damaged state answers no query")?;
        let mut reaches = self.applied;
        if let Some(backlog) = &self.backlog {
            reaches = backlog.check_invariants(self.applied, self.is_damaged)?;
            check(
                backlog.restore.as_ref().is_none_or(|job| Some(job.last) == self.restoring),
                "the snapshot that waits for the applier is the newest",
            )?;
        }
        check(
            reaches == handed_out || self.is_damaged || self.restoring.is_some(),
            "each entry that was handed out is applied or waits for that",
        )?;
        let Some(applier) = &self.applier else { return Ok(()) };
        check(applier.applied() == self.applied, "the replica knows how far its state is")?;
        applier.sessions.check_invariants(self.applied)
    }

    /// Each open request has something that will end it. Those with a timer are checked by the tickets.
    fn check_requests(&self) -> Checked {
        let is_told = !self.raft.has_notices();
        let mut reads = 0;
        for (ticket, waiting) in self.tickets.iter() {
            match waiting {
                Waiting::Held { .. } => {}
                Waiting::Logged(id) => check(
                    !is_told || (id.index > self.applied && self.raft.has_taken(*id)),
                    "the core or the applier will end a command of the log",
                )?,
                Waiting::Forwarded(forwarded) => match forwarded.progress {
                    ForwardState::Accepted(id) => check(
                        id.term == forwarded.term && id.index > self.applied,
                        "an accepted forward ends when its index is applied",
                    )?,
                    ForwardState::Queued | ForwardState::Sent => check(
                        forwarded.is_deposed || forwarded.term >= self.term,
                        "a forward knows when its leader is deposed",
                    )?,
                },
                Waiting::Reading { .. } => reads += 1,
                Waiting::Ready { index, .. } => check(
                    *index > self.applied
                        || *ticket >= self.blocked_from()
                        || self.is_damaged
                        || self.is_joining()
                        || self.backlog.is_some(),
                    "a query is answered once its index is applied",
                )?,
            }
        }
        check(
            !is_told || reads == self.raft.open_reads(),
            "the core has a read for each query that waits for an index",
        )
    }
}

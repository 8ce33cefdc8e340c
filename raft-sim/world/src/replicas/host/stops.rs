//! Processes that stop by themselves: the host ends them, and the operator does what their reason says.

use raft_core::journal::DiskOp;
use raft_core::replica::StopReason;
use raft_sim_oracles::failure::Breach;

use super::{Cue, Hooks, Host};
use crate::cluster::node::Job;
use crate::env::Crash;
use crate::erased::Action;
use crate::rules::fact::{Fact, StopCause};

impl<'s, F: Hooks<'s>> Host<'_, 's, F> {
    /// A stop at a read or a write is left to the code that has made that call.
    pub(super) fn end_if_stopped(&mut self, node: usize) -> Result<(), Breach> {
        let Some(replica) = self.cluster.nodes[node].running().map(|running| &running.replica) else {
            return Ok(());
        };
        let Some(reason) = replica.stopping().cloned() else { return Ok(()) };
        // A sole voter stops before it has said that it leads.
        if matches!(reason, StopReason::Snapshot { .. }) && replica.raft().is_leader() && replica.is_damaged()
        {
            self.tell(Fact::StopExplained { node, by: StopCause::NoState })?;
            return self.crash(node, Crash::Kill { down: None });
        }
        let stops = |host: &mut Self| host.tell(Fact::Stops { node, reason: &reason });
        #[allow(clippy::wildcard_enum_match_arm, reason = "the other reasons follow a call")]
        match reason {
            StopReason::EpochOver { epoch } => {
                stops(self)?;
                self.tell(Fact::StopExplained { node, by: StopCause::EpochOver(epoch) })?;
                // Half of the time its supervisor starts it again.
                self.env.machines[node].condition.abandoned =
                    self.env.choices.below(self.env.fault_stream, 2) == 0;
                self.cluster.nodes[node].damaged = true; // Its disk is marked.
            }
            StopReason::OldVersion { .. } => {
                stops(self).and_then(|()| self.ask_for_upgrade(node, StopCause::OldVersion))?
            }
            StopReason::Differs { .. } => {
                stops(self)?;
                self.tell(Fact::StoppedForDifference { node })?;
                self.await_report(node)?;
                self.crash(node, Crash::Kill { down: None })?;
                return self.cue(Cue::StoppedForDifference { node });
            }
            StopReason::Contradicted { .. } => {
                stops(self)?;
                self.tell(Fact::Stopped { node, reason: &reason })?;
                self.await_report(node)?
            }
            StopReason::SetBack { .. } => {
                stops(self)?;
                self.tell(Fact::Stopped { node, reason: &reason })?
            }
            _ => return Ok(()),
        }
        self.crash(node, Crash::Kill { down: None })
    }

    /// Performs the last batches of a replica that needs an operator, without delay, until it reports its stop. A disk
    /// operation that fails ends the process earlier.
    fn await_report(&mut self, node: usize) -> Result<(), Breach> {
        let now = self.scene().reading(node);
        loop {
            let one = &mut self.cluster.nodes[node];
            let under_way = one.job.take();
            let Some(running) = one.running_mut() else { return Ok(()) };
            if running.replica.stopped().is_some() {
                return self.tell(Fact::StopExplained { node, by: StopCause::NeedsOperator });
            }
            let next = || match running.replica.poll_action() {
                Some(Action::Disk(batch)) => Some(Job { ops: batch.ops, next: 0 }),
                _ => None,
            };
            let Some(mut job) = under_way.or_else(next) else { return Ok(()) };
            while let Some(op) = job.op() {
                if self.end_op(node, &job)?.is_some() {
                    return Ok(());
                }
                if *op == DiskOp::SyncDirectory {
                    self.tell(Fact::DirectorySynced { node })?;
                }
                job.next += 1;
            }
            self.cluster.nodes[node]
                .running_mut()
                .into_iter()
                .for_each(|running| running.replica.handle_batch_done(now));
        }
    }

    /// Ends a process that has stopped in a read or in a work of its applier. `has_read_failed` is none if that call read nothing.
    pub(super) fn end_if_stopped_in_call(
        &mut self,
        node: usize,
        has_read_failed: Option<bool>,
    ) -> Result<(), Breach> {
        let Some(running) = self.cluster.nodes[node].running() else { return Ok(()) };
        let Some(reason) = &running.replica.stopping().cloned() else { return Ok(()) };
        self.tell(Fact::Stops { node, reason })?;
        self.tell(match has_read_failed {
            Some(has_failed) => Fact::StoppedAtRead { node, reason, has_failed },
            None => Fact::Stopped { node, reason },
        })?;
        self.crash(node, Crash::Kill { down: None })
    }

    /// A node does not start from its disk, or has stopped, and says that its version is too old.
    pub(super) fn ask_for_upgrade(&mut self, node: usize, by: StopCause) -> Result<(), Breach> {
        self.tell(Fact::StopExplained { node, by })?;
        self.cue(Cue::TooOld { node })
    }
}

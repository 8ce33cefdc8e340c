//! Disk operations take time, can fail, and can be interrupted.

use raft_core::journal::DiskOp;
use raft_sim_oracles::failure::Breach;

use super::{Cue, Hooks, Host, Window};
use crate::cluster::node::{Job, Process};
use crate::counts::{self, Counter};
use crate::disk_ops::{SEGMENTS, end_of, fault_of, interrupt, perform, shortfall};
use crate::env::{Crash, Event};
use crate::rules::fact::{Fact, Input};
use crate::rules::replica::errors;

/// Whether a batch holds a part of the log.
pub(super) fn is_of_log(ops: &[DiskOp]) -> bool {
    ops.iter().any(|op| matches!(op, DiskOp::Sync { file } if file.starts_with(SEGMENTS)))
}

impl<'s, F: Hooks<'s>> Host<'_, 's, F> {
    /// Starts the next operation of a node's job, or ends the job.
    pub(super) fn begin_op(&mut self, node: usize) -> Result<(), Breach> {
        let generation = self.env.machines[node].generation;
        let Some(job) = &self.cluster.nodes[node].job else { return Ok(()) };
        let Some(op) = job.op() else { return self.job_done(node) };
        let at = end_of(self.env, node, Some(op));
        self.env.plan(at, Event::DiskDone { node: node as u8, generation });
        Ok(())
    }

    pub(super) fn disk_done(&mut self, node: usize, generation: u32) -> Result<(), Breach> {
        if !self.env.is_op_over(node, generation) {
            return Ok(());
        }
        self.env.count_event(self.env.present, generation.into());
        if F::crashes(self, node, Window::Batch)? {
            return Ok(());
        }
        let Some(mut job) = self.cluster.nodes[node].job.take() else { return Ok(()) };
        let ended = self.end_op(node, &job)?;
        if ended.is_none() && job.ops[job.next] == DiskOp::SyncDirectory {
            self.tell(Fact::DirectorySynced { node })?;
        }
        job.next += 1;
        self.cluster.nodes[node].job = Some(job);
        match ended {
            None => {
                self.begin_op(node)?;
                self.drain_or_defer(node).map(drop)
            }
            Some(effect) => self.disk_failed(node, effect),
        }
    }

    /// Performs the next operation of a job. Returns an effect if the operation failed.
    pub(super) fn end_op(&mut self, node: usize, job: &Job) -> Result<Option<Counter>, Breach> {
        let op = &job.ops[job.next];
        let shortfall = shortfall(self.env, node, op);
        if shortfall > 0 {
            self.tell(Fact::DiskFull { node, shortfall })?;
            let is_too_small = self.env.now >= self.env.machines[node].condition.full_until;
            self.cue(Cue::DiskUsed { node, is_too_small })?;
        }
        let is_flaky = F::fails_op(self, node, op);
        let failed = if is_flaky && shortfall == 0 {
            Some(counts::WRITE_ERRORS)
        } else {
            fault_of(self.env, node, op)
        };
        if failed.is_none() {
            perform(&mut self.env.machines[node].disk, op)
                .map_err(|error| errors::invalid_op(node, op, &error))?;
        }
        self.tell_often(Fact::Performed { node, op, has_failed: failed.is_some() })?;
        if failed.is_none() {
            self.cue(Cue::DiskUsed { node, is_too_small: false })?;
        }
        Ok(failed)
    }

    fn job_done(&mut self, node: usize) -> Result<(), Breach> {
        self.cluster.nodes[node].job = None;
        let now = self.scene().reading(node);
        match &mut self.cluster.nodes[node].process {
            Process::Down => Ok(()),
            Process::Recovering(_) => self.recovered(node),
            Process::Running(running) => {
                let before = running.replica.raft().status();
                running.seal_from = Some(self.env.now);
                running.replica.handle_batch_done(now);
                self.tell_often(Fact::Moved { node, by: Input::BatchDone, before: &before })
            }
        }
    }

    /// The disk reported an error. The replica must send nothing more, and its process ends.
    pub(super) fn disk_failed(&mut self, node: usize, effect: Counter) -> Result<(), Breach> {
        self.tell(Fact::DiskFailed { node, why: effect })?;
        self.cluster.nodes[node].job = None;
        let now = self.scene().reading(node);
        if let Some(running) = self.cluster.nodes[node].running_mut() {
            running.replica.handle_disk_failed(now);
            self.drain(node)?;
        }
        self.crash(node, Crash::Kill { down: None })
    }

    /// A process ends during the operations that are under way. Of a snapshot, it leaves a part of the present write.
    pub(super) fn interrupt_jobs(&mut self, node: usize) {
        let one = &mut self.cluster.nodes[node];
        one.job.take().iter().filter_map(Job::op).for_each(|op| interrupt(self.env, node, op));
        let Some(running) = one.running_mut() else { return };
        let snapshots = [running.writing.take().map(|writing| writing.job), running.receiving.take()];
        for job in snapshots.iter().flatten() {
            if let Some(DiskOp::Write { file, offset, bytes }) = job.op() {
                self.env.write_part(node, file, *offset, bytes);
            }
        }
    }
}

//! Disk operations take time, can fail, and can be interrupted.

use raft_core::journal::DiskOp;
use raft_sim_oracles::failure::{Act, Breach, blame};

use super::{Cue, Hooks, Host};
use crate::cluster::node::Process;
use crate::counts::Effect;
use crate::disk::SECTOR;
use crate::disk_ops::{SEGMENTS, bytes_of, fault_of, interrupt, is_sync, perform, record, shortfall};
use crate::env::{Crash, Event};
use crate::rules::fact::Fact;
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
        let Some(op) = job.ops.get(job.next) else { return self.job_done(node) };
        let (syncs, bytes) = (is_sync(op), bytes_of(&self.env.machines[node].disk, op));
        let at = self.env.disk_time(node, syncs, bytes);
        self.env.plan(at, Event::DiskDone { node: node as u8, generation });
        Ok(())
    }

    /// Checks that the files that a batch made obsolete are gone, unless a job beside the batches is still to remove them.
    fn check_files(&mut self, node: usize) -> Result<(), Breach> {
        let (nodes, oracles) = (&self.cluster.nodes, &mut self.cluster.oracles);
        let Some(running) = nodes[node].running().filter(|running| running.receiving.is_none()) else {
            return Ok(());
        };
        let created = |op: &DiskOp| match op {
            DiskOp::Create { file, .. } => Some(file.clone()),
            DiskOp::Write { .. } | DiskOp::Sync { .. } | DiskOp::Remove { .. } | DiskOp::SyncDirectory => {
                None
            }
        };
        let writing = running.writing.as_ref().and_then(|writing| writing.job.ops.iter().find_map(created));
        oracles
            .files_removed(node, &self.env.machines[node].disk, writing.as_deref(), &running.incoming)
            .map_err(blame(node, || Act::new("removed")))
            .or_else(|breach| self.tolerate(breach))?;
        Ok(())
    }

    /// A host sealed its journal. If nothing is left to write, the whole journal must be vouched for.
    pub(super) fn check_sealed(&mut self, node: usize) -> Result<(), Breach> {
        if self.cluster.nodes[node].running().is_some_and(|running| running.replica.is_disk_idle()) {
            self.cluster
                .oracles
                .sealed(node, &self.env.machines[node].disk)
                .map_err(blame(node, || Act::new("sealed")))
                .or_else(|breach| self.tolerate(breach))?;
        }
        Ok(())
    }

    pub(super) fn disk_done(&mut self, node: usize, generation: u32, event: Event) -> Result<(), Breach> {
        if !self.env.is_op_over(node, generation, event) {
            return Ok(());
        }
        self.env.count_event(event, generation.into());
        if self.crashes_at_disk_op(node)? {
            return Ok(());
        }
        let Some(mut job) = self.cluster.nodes[node].job.take() else { return Ok(()) };
        let ended = self.end_op(node, &job.ops[job.next])?;
        if ended.is_none() && job.ops[job.next] == DiskOp::SyncDirectory {
            self.check_files(node)?;
            self.note_removed_files(node);
        }
        job.next += 1;
        self.cluster.nodes[node].job = Some(job);
        match ended {
            None => {
                self.begin_op(node)?;
                self.drain(node)
            }
            Some(effect) => self.disk_failed(node, effect),
        }
    }

    /// Performs an operation. Returns an effect if the operation failed.
    pub(super) fn end_op(&mut self, node: usize, op: &DiskOp) -> Result<Option<Effect>, Breach> {
        let shortfall = shortfall(self.env, node, op);
        if shortfall > 0 {
            self.check(Fact::DiskFull { node, shortfall })?;
            let is_too_small = self.env.now >= self.env.machines[node].condition.full_until;
            self.cue(Cue::DiskUsed { node, is_too_small })?;
        }
        let is_flaky = F::fails_op(self, node, op);
        let failed =
            if is_flaky && shortfall == 0 { Some(Effect::WriteErrors) } else { fault_of(self.env, node, op) };
        if let Some(effect) = failed {
            record(self.env, node, op, true);
            return Ok(Some(effect));
        }
        perform(&mut self.env.machines[node].disk, op)
            .map_err(|error| errors::invalid_op(node, op, &error))?;
        record(self.env, node, op, false);
        self.cue(Cue::DiskUsed { node, is_too_small: false })?;
        let disk = &self.env.machines[node].disk;
        match op {
            DiskOp::Sync { file } => {
                self.env.counts.add(Effect::Syncs);
                self.cluster
                    .oracles
                    .synced(node, file, disk)
                    .map_err(blame(node, || Act::new("synced")))
                    .or_else(|breach| self.tolerate(breach))?;
            }
            DiskOp::SyncDirectory => self
                .cluster
                .oracles
                .directory_synced(node, disk)
                .map_err(blame(node, || Act::new("synced")))
                .or_else(|breach| self.tolerate(breach))?,
            DiskOp::Remove { file }
                if file.starts_with(SEGMENTS) && self.cluster.nodes[node].running().is_some() =>
            {
                self.env.counts.add(Effect::SegmentsRemoved);
            }
            DiskOp::Create { .. } => self.check(Fact::FileCreated { node })?,
            DiskOp::Write { .. } | DiskOp::Remove { .. } => {}
        }
        Ok(None)
    }

    fn job_done(&mut self, node: usize) -> Result<(), Breach> {
        let job = self.cluster.nodes[node].job.take();
        let is_of_log = job.is_some_and(|job| is_of_log(&job.ops));
        if self.cluster.nodes[node].running().is_some() {
            self.note(Fact::BatchEnded { node, is_of_log });
        }
        let now = self.scene().reading(node);
        match &mut self.cluster.nodes[node].process {
            Process::Down => Ok(()),
            Process::Recovering(_) => self.recovered(node),
            Process::Running(running) => {
                let before = running.replica.raft().standing();
                running.seal_from = Some(self.env.now);
                running.replica.handle_batch_done(now);
                self.watch.batch_done(&before, &running.replica.raft().standing());
                Ok(())
            }
        }
    }

    /// The disk reported an error. The replica must send nothing more, and its process ends.
    pub(super) fn disk_failed(&mut self, node: usize, effect: Effect) -> Result<(), Breach> {
        self.env.counts.add(effect);
        self.cluster.nodes[node].was_full = effect == Effect::DiskFull;
        self.cluster.nodes[node].job = None;
        let now = self.scene().reading(node);
        if let Some(running) = self.cluster.nodes[node].running_mut() {
            running.replica.handle_disk_failed(now);
            self.drain(node)?;
        }
        self.crash(node, Crash::Kill { down: None })
    }

    fn crashes_at_disk_op(&mut self, node: usize) -> Result<bool, Breach> {
        let crash = &self.env.setup.crash;
        let recovering = matches!(self.cluster.nodes[node].process, Process::Recovering(_));
        let ppm = if recovering { crash.recovery_ppm } else { crash.disk_ppm };
        // The middle of a write is the hottest window.
        let hot = self.cluster.nodes[node].job.as_ref().is_some_and(|job| match job.ops.get(job.next) {
            Some(DiskOp::Write { bytes, .. }) => bytes.len() > SECTOR,
            Some(DiskOp::Create { .. } | DiskOp::Sync { .. } | DiskOp::Remove { .. })
            | Some(DiskOp::SyncDirectory)
            | None => false,
        });
        let ppm = if hot { ppm.saturating_mul(crash.hot) } else { ppm };
        if !self.env.crashes(node, ppm) {
            return Ok(false);
        }
        self.env.counts.add(Effect::CrashAtDiskOp);
        self.crash(node, Crash::Drawn)?;
        Ok(true)
    }

    /// A process ends during the operation that is under way, if there is one.
    pub(super) fn interrupt_op(&mut self, node: usize) {
        let job = self.cluster.nodes[node].job.take();
        job.iter().filter_map(|job| job.ops.get(job.next)).for_each(|op| interrupt(self.env, node, op));
    }
}

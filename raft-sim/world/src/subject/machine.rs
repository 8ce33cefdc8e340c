//! What is behind the [`Io`] of a process: its jobs, the disk operations, and the crashes in between.

use std::collections::VecDeque;
use std::panic::resume_unwind;

use raft_sim_oracles::failure::{Breach, FailureKind};
use raft_sim_oracles::sorted::Map;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;

use super::driven::Deed;
use super::{DiskFailed, DiskOp, Io, Reply};
use crate::counts;
use crate::disk_ops::{describe, end_of, interrupt, is_sync, perform, record};
use crate::env::{Crash, Env, Event};

/// The most that a process does in one call. More than this is a loop.
const ACTS_AT_ONCE_MAX: u32 = 1_000_000;

/// What the simulator keeps of a process.
#[derive(Debug)]
pub(super) struct Port {
    pub(super) random: ChaCha8Rng,
    /// By the node's clock.
    pub(super) timer: Option<u64>,
    /// By number: the operations that are left of a job. The first one is under way.
    pub(super) jobs: Map<u32, VecDeque<DiskOp>>,
    pub(super) last_job: u32,
    /// The replies of the present call, by the id of their request.
    pub(super) replies: Vec<(u64, Reply)>,
    /// A disk operation has failed.
    pub(super) has_failed: bool,
}

impl Port {
    pub(super) fn new(env: &Env, node: usize) -> Port {
        let start = [env.setup.seed, node as u64, env.machines[node].generation.into(), 0];
        let seed = start.map(u64::to_le_bytes).as_flattened().try_into().expect("four words are a seed");
        let random = ChaCha8Rng::from_seed(seed);
        Port { random, timer: None, jobs: Map::new(), last_job: 0, replies: Vec::new(), has_failed: false }
    }
}

/// Why a call of a process unwinds.
pub(super) enum End {
    Crash(Crash),
    Breach(Breach),
}

impl Io<'_> {
    pub(super) fn tell(&mut self, deed: Deed<'_>) {
        if let Some(rig) = self.rig {
            rig.hear(self.env, self.node, deed);
        }
    }

    pub(super) fn act(&mut self) {
        if std::mem::take(&mut self.is_uncounted) {
            self.env.count_event(self.env.present, 0);
        }
        self.acts += 1;
        if self.acts == ACTS_AT_ONCE_MAX {
            let what = format!("n{} acts in an endless loop within one call", self.id());
            end(End::Breach(Breach::new(FailureKind::Liveness, "busy-loop", what).at(self.node)));
        }
    }

    pub(super) fn act_or_crash(&mut self) {
        self.act();
        let crash = &self.env.setup.crash;
        let ppm = crash.action_ppm.saturating_mul(if self.port.jobs.is_empty() { 1 } else { crash.hot });
        if self.env.crashes(self.node, ppm) {
            self.env.counts.hit(counts::CRASHES_AT_ACTION);
            end(End::Crash(Crash::Drawn));
        }
    }

    /// Plans the end of the next operation of a job.
    pub(super) fn plan_job(&mut self, job: u32, ops: VecDeque<DiskOp>) {
        let at = self.end_of(ops.front());
        self.port.jobs.insert(job, ops);
        let generation = self.env.machines[self.node].generation;
        self.env.plan(at, Event::JobDone { node: self.node as u8, generation, job });
    }

    /// The time of an operation of a job is over. Returns the result of the job, if it ends with that.
    pub(super) fn continue_job(&mut self, job: u32) -> Option<Result<(), DiskFailed>> {
        let mut ops = self.port.jobs.remove(&job)?;
        let result = ops.pop_front().map_or(Ok(()), |op| self.complete(&op));
        if result.is_err() || ops.is_empty() {
            return Some(result);
        }
        self.plan_job(job, ops);
        None
    }

    /// The end of an operation that begins now.
    pub(super) fn end_of(&mut self, op: Option<&DiskOp>) -> u64 {
        let (env, node) = (&mut *self.env, self.node);
        match (&mut self.rig, op) {
            (Some(rig), _) => env.now + rig.disk_time(env, node, op, self.port.jobs.len()),
            (None, Some(_)) => end_of(env, node, op),
            (None, None) => env.now,
        }
    }

    /// An operation takes effect, fails, or is interrupted by a crash.
    pub(super) fn complete(&mut self, op: &DiskOp) -> Result<(), DiskFailed> {
        let (env, node) = (&mut *self.env, self.node);
        if env.crashes(node, env.setup.crash.disk_ppm.saturating_mul(env.setup.crash.hot)) {
            env.counts.hit(counts::CRASHES_AT_DISK_OPERATION);
            interrupt(env, node, op);
            end(End::Crash(Crash::Drawn));
        }
        let failed = crate::disk_ops::fault_of(env, node, op);
        record(env, node, op, failed.is_some());
        if let Some(effect) = failed {
            env.counts.hit(effect);
            self.port.has_failed = true;
            return Err(DiskFailed);
        }
        env.counts.sometimes(counts::SYNCS, is_sync(op));
        if let Err(error) = perform(&mut env.machines[node].disk, op) {
            let what = format!("n{}: {}: {error:?}", node + 1, describe(op));
            end(End::Breach(Breach::new(FailureKind::Invariant, "disk-operation", what).at(node)));
        }
        Ok(())
    }
}

/// Leaves the present call of the process. Unlike a panic, this prints nothing.
pub(super) fn end(how: End) -> ! {
    resume_unwind(Box::new(how))
}

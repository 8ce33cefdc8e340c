//! What is behind the [`Io`] of a process: its machine, its jobs, the disk operations, and the crashes in between.

use std::collections::{BTreeMap, VecDeque};
use std::panic::resume_unwind;

use raft_sim_oracles::failure::{Breach, FailureKind};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;

use super::inputs::{Datagram, Input};
use super::{Capabilities, DiskFailed, DiskOp, Io, Reply};
use crate::disk::VirtualDisk;
use crate::disk_ops::{cost_of, describe, interrupt, perform, recorded};
use crate::steps::{Fault, Variety};
use crate::world::{Class, Cost, Drift};

/// The most that a process does in one call. More than this is a loop.
const ACTS_AT_ONCE_MAX: u32 = 1_000_000;

/// What is the same for all processes of a walk.
pub(super) struct Settings<'a> {
    pub(super) capabilities: &'a Capabilities,
    /// Decides the priorities, and the values of [`Io::setting`].
    pub(super) seed: u64,
    pub(super) variety: Variety,
    pub(super) founders: usize,
    pub(super) drift: Drift,
    /// While there are faults, one act in this many of the focus ends its process.
    pub(super) crash_odds: Option<u64>,
}

#[derive(Default)]
pub(super) struct Machine {
    pub(super) disk: VirtualDisk,
    /// How far its clock is ahead.
    pub(super) clock: u64,
    /// The number of processes that it has started.
    pub(super) starts: u64,
    /// Its next write or sync fails.
    pub(super) fails_write: bool,
    /// The last datagrams that have arrived, in their order.
    pub(super) received: VecDeque<Datagram>,
}

impl Settings<'_> {
    /// What the clock of a machine shows at this true time.
    pub(super) fn reading(&self, node: usize, machine: &Machine, now: u64) -> u64 {
        self.drift.local(node, now) + machine.clock
    }
}

/// What the simulator keeps of a process.
pub(super) struct Port {
    pub(super) random: ChaCha8Rng,
    /// By the node's clock.
    pub(super) timer: Option<u64>,
    /// By number: the operations that are left of a job. The first one is under way.
    pub(super) jobs: BTreeMap<u32, VecDeque<DiskOp>>,
    pub(super) last_job: u32,
    /// The replies of the present call, by the id of their request.
    pub(super) replies: Vec<(u64, Reply)>,
    /// A disk operation has failed.
    pub(super) has_failed: bool,
    /// It waits for an operation of a disk that hangs.
    pub(super) is_stuck: bool,
}

impl Port {
    pub(super) fn new(seed: u64) -> Port {
        let random = ChaCha8Rng::seed_from_u64(seed);
        let (timer, jobs, last_job, replies, has_failed, is_stuck) = Default::default();
        Port { random, timer, jobs, last_job, replies, has_failed, is_stuck }
    }
}

/// Why a call of a process unwinds.
pub(super) enum Unwind {
    /// With whether the power fails, unless chance decides that.
    Crash(Option<bool>),
    Breach(Breach),
}

impl Io<'_> {
    pub(super) fn act(&mut self) {
        self.acts += 1;
        if self.acts == ACTS_AT_ONCE_MAX {
            let what = format!("n{} acts in an endless loop within one call", self.id());
            unwind(Unwind::Breach(Breach::new(FailureKind::Liveness, "busy-loop", what).at(self.node)));
        }
    }

    pub(super) fn act_or_crash(&mut self) {
        self.act();
        if self.crashes() {
            self.world.log.counts.hit("crashes between two actions");
            unwind(Unwind::Crash(None));
        }
    }

    fn crashes(&mut self) -> bool {
        let is_exposed = !self.world.inputs.is_calm() && self.node == self.world.inputs.focus;
        is_exposed && self.settings.crash_odds.is_some_and(|odds| self.world.dice.one_in(odds))
    }

    /// What an operation needs beside the other jobs of this process. It takes no time under the shuffled schedule.
    fn cost_of(&self, op: Option<&DiskOp>) -> Option<Cost> {
        let timing = &self.world.inputs.hardware.as_ref()?.timing;
        let cost = cost_of(op.map(std::slice::from_ref).unwrap_or_default(), timing);
        Some(Cost { bytes: cost.bytes * (1 + self.port.jobs.len() as u64), ..cost })
    }

    /// The process gets no further input until an operation that it waits for has taken its time.
    pub(super) fn block_for(&mut self, op: &DiskOp) {
        let (cost, world, node) = (self.cost_of(Some(op)), &mut *self.world, self.node);
        let inputs = &mut world.inputs;
        self.port.is_stuck |= inputs.faults.has(node, Fault::DiskHung);
        let (Some(cost), Some(hardware)) = (cost, &mut inputs.hardware) else { return };
        let begin = world.log.now.max(inputs.pauses[node]);
        inputs.pauses[node] =
            hardware.end_of(begin, node, (Class::Disk, cost), &inputs.faults, &mut world.dice);
    }

    /// Begins the next operation of a job.
    pub(super) fn continue_job(&mut self, job: u32, ops: VecDeque<DiskOp>) {
        let cost = self.cost_of(ops.front()).unwrap_or(Cost { usual_us: 0, bytes: 0 });
        self.port.jobs.insert(job, ops);
        self.world.inputs.add_at_cost(self.node, Input::Operation(job), cost, &mut self.world.dice);
    }

    /// The time of an operation of a job is over. Returns the result of the job, if it ends with that.
    pub(super) fn finish_operation(&mut self, job: u32) -> Option<Result<(), DiskFailed>> {
        let mut ops = self.port.jobs.remove(&job)?;
        let result = ops.pop_front().map_or(Ok(()), |op| self.complete(&op));
        if result.is_err() || ops.is_empty() {
            return Some(result);
        }
        self.continue_job(job, ops);
        None
    }

    /// An operation takes effect, fails, or is interrupted by a crash.
    pub(super) fn complete(&mut self, op: &DiskOp) -> Result<(), DiskFailed> {
        if self.crashes() {
            self.world.log.counts.hit("crashes in a disk operation");
            interrupt(&mut self.machine.disk, op, &mut self.world.dice);
            unwind(Unwind::Crash(None));
        }
        let (node, fault) = (self.node, self.fail(op));
        self.world.log.record(Some(node), &|| recorded(op, fault.is_some()));
        if let Some(fault) = fault {
            self.world.log.counts.hit(fault);
            self.port.has_failed = true;
            return Err(DiskFailed);
        }
        if let Err(error) = perform(&mut self.machine.disk, op) {
            let what = format!("n{}: {}: {error:?}", node + 1, describe(op));
            unwind(Unwind::Breach(Breach::new(FailureKind::Invariant, "disk-operation", what).at(node)));
        }
        Ok(())
    }

    /// If a fault makes an operation fail, gives it a part of its effect, and returns the name of that fault.
    fn fail(&mut self, op: &DiskOp) -> Option<&'static str> {
        let (Machine { disk, fails_write, .. }, world) = (&mut *self.machine, &mut *self.world);
        let (faults, d) = (&world.inputs.faults, &mut world.dice);
        match op {
            _ if faults.lacks_space(self.node, disk, op) => Some("operations that found the disk full"),
            DiskOp::Write { .. } if *fails_write && d.one_in(2) => {
                *fails_write = false;
                interrupt(disk, op, d);
                Some("writes that failed")
            }
            DiskOp::Sync { file }
                if std::mem::take(fails_write) || faults.has(self.node, Fault::SyncsFail) =>
            {
                _ = disk.fail_sync(file, &mut || d.one_in(2));
                Some("syncs that failed")
            }
            DiskOp::Write { .. } | DiskOp::Sync { .. } => None,
            DiskOp::Create { .. } | DiskOp::Remove { .. } | DiskOp::SyncDirectory => None,
        }
    }
}

/// Leaves the present call of the process. Unlike a panic, this prints nothing.
pub(super) fn unwind(why: Unwind) -> ! {
    resume_unwind(Box::new(why))
}

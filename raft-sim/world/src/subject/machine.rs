//! The machine of a subject's process, in the environment of a run.

use std::collections::VecDeque;
use std::fmt;
use std::panic::resume_unwind;

use raft_sim_oracles::failure::{Breach, FailureKind};
use raft_sim_oracles::sorted::Map;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

use super::{Capabilities, DiskFailed, DiskOp, Fact, Machine, Reply, records};
use crate::counts::Tally;
use crate::disk::VirtualDisk;
use crate::disk_ops::{bytes_of, describe, interrupt, is_sync, perform, record};
use crate::env::network::Outgoing;
use crate::env::{Crash, Env, Event, number};
use crate::rules::raft::{Rules, View};
use crate::trace::{Facts, What};

/// The most that a process does in one call. More than this is a loop.
const ACTS_AT_ONCE_MAX: u32 = 1_000_000;

/// What is behind the `Io` of one call.
pub(super) struct Surroundings<'a> {
    pub(super) env: &'a mut Env,
    pub(super) node: usize,
    pub(super) port: &'a mut Port,
    pub(super) rules: &'a mut Rules,
    pub(super) view: &'a mut View,
    pub(super) capabilities: &'a Capabilities,
    /// The event is not counted yet. A timer counts only if the process does something: most ticks are idle.
    pub(super) is_uncounted: bool,
    pub(super) acts: u32,
}

/// What the simulator keeps of a process.
#[derive(Debug)]
pub(super) struct Port {
    random: ChaCha8Rng,
    /// By the node's clock.
    pub(super) timer: Option<u64>,
    /// By number: the operations that are left of a job. The first one is under way.
    pub(super) jobs: Map<u32, VecDeque<DiskOp>>,
    last_job: u32,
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

impl Machine for Surroundings<'_> {
    fn id(&self) -> u64 {
        self.node as u64 + 1
    }

    fn founders(&self) -> Vec<u64> {
        (1..=self.env.setup.voters.into()).collect()
    }

    fn election_timeout(&self) -> u64 {
        self.env.setup.settings.election_timeout
    }

    fn priority(&self) -> u8 {
        self.env.setup.priorities.get(self.node).copied().unwrap_or(0)
    }

    fn now(&self) -> u64 {
        self.env.machines[self.node].clock.at(self.env.now)
    }

    fn random(&mut self) -> u64 {
        self.port.random.next_u64()
    }

    fn settings_seed(&self) -> Option<u64> {
        Some(self.env.setup.seed)
    }

    fn note_setting(&mut self, name: &str, value: &dyn fmt::Debug) {
        if (self.node, self.env.machines[self.node].generation) == (0, 0) {
            self.env.trace(None, "setting", || format!("{name} = {value:?}"));
        }
    }

    fn disk(&self) -> &VirtualDisk {
        &self.env.machines[self.node].disk
    }

    fn set_timer(&mut self, at: u64) {
        self.port.timer = Some(at);
    }

    fn send(&mut self, to: u64, bytes: &[u8], about: Facts) {
        self.act_or_crash();
        let (from, kind) = (self.node, self.capabilities.kind_of(about.name));
        let Some(to) = (0..self.env.machines.len()).find(|node| *node as u64 + 1 == to) else { return };
        let (message, generation) = (self.env.trace.next_message(), self.env.machines[from].generation);
        self.env.record(Some(from), || What::Sent { message, to: number(to), facts: about });
        if let Some(effect) =
            self.env.send(&Outgoing { from, to, kind, generation, round: 0, message, bytes })
        {
            self.env.record_lost(from, message, effect);
        }
    }

    fn reply(&mut self, id: u64, reply: Reply) {
        self.act_or_crash();
        self.port.replies.push((id, reply));
    }

    fn report(&mut self, fact: Fact<'_>) {
        if self.view.knows(self.node, &fact) {
            return;
        }
        self.act();
        records::record(self.env, self.node, &fact, self.view);
        if let Err(breach) = self.rules.check(self.node, &fact, self.view) {
            end(End::Breach(breach));
        }
        self.view.note(self.node, &fact);
    }

    fn perform(&mut self, ops: &[DiskOp]) -> Result<(), DiskFailed> {
        ops.iter().try_for_each(|op| {
            self.act();
            let takes = end_of(self.env, self.node, op) - self.env.now;
            let condition = &mut self.env.machines[self.node].condition;
            condition.paused_until =
                condition.paused_until.max(condition.stalled_until).max(self.env.now) + takes;
            self.complete(op)
        })
    }

    fn submit(&mut self, ops: Vec<DiskOp>) -> u64 {
        self.act_or_crash();
        self.port.last_job += 1;
        let job = self.port.last_job;
        self.port.jobs.insert(job, ops.into());
        self.plan_job(job);
        job.into()
    }

    fn exit(&mut self) -> ! {
        self.act();
        end(End::Crash(Crash::Kill { down: None }))
    }
}

impl Surroundings<'_> {
    fn act(&mut self) {
        if std::mem::take(&mut self.is_uncounted) {
            self.env.count_event(self.env.present, 0);
        }
        self.acts += 1;
        if self.acts == ACTS_AT_ONCE_MAX {
            let what = format!("n{} has one action after another, without end", self.id());
            end(End::Breach(Breach::new(FailureKind::Liveness, "busy-loop", what).at(self.node)));
        }
    }

    fn act_or_crash(&mut self) {
        self.act();
        let crash = &self.env.setup.crash;
        let ppm = crash.action_ppm.saturating_mul(if self.port.jobs.is_empty() { 1 } else { crash.hot });
        if self.env.crashes(self.node, ppm) {
            self.env.counts.tally(Tally::CrashAtAction);
            end(End::Crash(Crash::Drawn));
        }
    }

    /// Plans the end of the next operation of a job.
    fn plan_job(&mut self, job: u32) {
        let next = self.port.jobs.get(&job).and_then(VecDeque::front);
        let at = next.map_or(self.env.now, |op| end_of(self.env, self.node, op));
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
        self.port.jobs.insert(job, ops);
        self.plan_job(job);
        None
    }

    /// An operation takes effect, fails, or is interrupted by a crash.
    fn complete(&mut self, op: &DiskOp) -> Result<(), DiskFailed> {
        let (env, node) = (&mut *self.env, self.node);
        if env.crashes(node, env.setup.crash.disk_ppm.saturating_mul(env.setup.crash.hot)) {
            env.counts.tally(Tally::CrashAtDiskOp);
            interrupt(env, node, op);
            end(End::Crash(Crash::Drawn));
        }
        let failed = crate::disk_ops::fault_of(env, node, op);
        record(env, node, op, failed.is_some());
        if let Some(effect) = failed {
            env.counts.tally(effect);
            self.port.has_failed = true;
            return Err(DiskFailed);
        }
        env.counts.tally_many(Tally::Syncs, is_sync(op).into());
        if let Err(error) = perform(&mut env.machines[node].disk, op) {
            let what = format!("n{}: {}: {error:?}", node + 1, describe(op));
            end(End::Breach(Breach::new(FailureKind::Invariant, "disk-operation", what).at(node)));
        }
        Ok(())
    }
}

/// The end of an operation that begins now.
fn end_of(env: &mut Env, node: usize, op: &DiskOp) -> u64 {
    env.disk_time(node, is_sync(op), bytes_of(&env.machines[node].disk, op))
}

/// Leaves the present call of the process. Unlike a panic, this prints nothing.
fn end(how: End) -> ! {
    resume_unwind(Box::new(how))
}

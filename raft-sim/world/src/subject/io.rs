//! All that a process can do.

use std::collections::VecDeque;
use std::fmt;
use std::panic::resume_unwind;

use raft_sim_oracles::failure::{Breach, FailureKind};
use raft_sim_oracles::sorted::Map;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::{Capabilities, DiskOp, Fact, Reply, records};
use crate::counts::Effect;
use crate::disk::VirtualDisk;
use crate::disk_ops::{bytes_of, describe, interrupt, is_sync, perform, record};
use crate::env::network::Outgoing;
use crate::env::{Crash, Env, Event, number};
use crate::rules::raft::{Rules, View};
use crate::trace::{Facts, What};

/// The most that a process does in one call. More than this is a loop.
const ACTS_AT_ONCE_MAX: u32 = 1_000_000;

/// The machine of a process: its clock, its links, its disk, its clients, and the rules. Times are in microseconds.
///
/// The process may be killed in any call that acts. Such a call does not return: it unwinds, as a panic does.
pub struct Io<'a> {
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

/// A disk operation has failed, or found no room. It may have had a part of its effect, and after a failed sync no later one makes the same
/// bytes durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DiskFailed;

impl fmt::Display for DiskFailed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a disk operation failed")
    }
}

impl std::error::Error for DiskFailed {}

impl fmt::Debug for Io<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Io of n{}", self.id())
    }
}

/// What a process is told.
impl Io<'_> {
    /// This node.
    #[must_use]
    pub fn id(&self) -> u64 {
        self.node as u64 + 1
    }

    /// The voters with which the cluster begins. Any other node waits until it is added.
    #[must_use]
    pub fn founders(&self) -> Vec<u64> {
        (1..=self.env.setup.voters.into()).collect()
    }

    /// The shortest time without a leader after which a node should campaign. Faults and bounds are measured in it.
    #[must_use]
    pub fn election_timeout(&self) -> u64 {
        self.env.setup.settings.election_timeout
    }

    /// The priority of this node in elections. In most runs, that of each node is 0.
    #[must_use]
    pub fn priority(&self) -> u8 {
        self.env.setup.priorities.get(self.node).copied().unwrap_or(0)
    }

    /// This machine's clock. It never goes back, and has an offset and a rate of its own.
    #[must_use]
    pub fn now(&self) -> u64 {
        self.env.machines[self.node].clock.at(self.env.now)
    }

    /// The next random number of this process.
    pub fn random(&mut self) -> u64 {
        self.port.random.next_u64()
    }

    /// Chooses a setting by the seed: the same on each node and at each start. The page of a run shows it.
    ///
    /// # Panics
    /// If there is no value.
    pub fn setting<T: Copy + fmt::Debug>(&mut self, name: &str, values: &[T]) -> T {
        assert!(!values.is_empty(), "the setting {name} needs a value");
        let value =
            values[(xxh3_64_with_seed(name.as_bytes(), self.env.setup.seed) % values.len() as u64) as usize];
        if (self.node, self.env.machines[self.node].generation) == (0, 0) {
            self.env.trace(None, "setting", || format!("{name} = {value:?}"));
        }
        value
    }

    /// The files of this machine. Reading takes no time, and never fails.
    #[must_use]
    pub fn disk(&self) -> &VirtualDisk {
        &self.env.machines[self.node].disk
    }
}

/// What a process does.
impl Io<'_> {
    /// Asks for [`handle_timer`](super::Subject::handle_timer) when the clock shows this time, in place of an earlier such request.
    pub fn set_timer(&mut self, at: u64) {
        self.port.timer = Some(at);
    }

    /// Sends a datagram of any length. `about` is for the page of a run; its name is one of [`Capabilities::messages`].
    pub fn send(&mut self, to: u64, bytes: &[u8], about: Facts) {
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

    /// Ends a command or a query. Nothing happens if this process has not got it, or has ended it before.
    pub fn reply(&mut self, id: u64, reply: Reply) {
        self.act_or_crash();
        self.port.replies.push((id, reply));
    }

    /// Tells the rules what has happened. A fact that breaks one ends the run.
    pub fn report(&mut self, fact: Fact<'_>) {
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

    /// Performs disk operations in their order, and waits for them. The process gets no call for as long as they take, but
    /// what it sends in the present one is not delayed.
    ///
    /// A write has whole [sectors](crate::disk::SECTOR), and lies inside its file or at its end. Any other fails the run.
    ///
    /// # Errors
    /// One has failed, and the later ones were left out.
    pub fn perform(&mut self, ops: &[DiskOp]) -> Result<(), DiskFailed> {
        ops.iter().try_for_each(|op| {
            self.act();
            let takes = end_of(self.env, self.node, op) - self.env.now;
            let condition = &mut self.env.machines[self.node].condition;
            condition.paused_until =
                condition.paused_until.max(condition.stalled_until).max(self.env.now) + takes;
            self.complete(op)
        })
    }

    /// Begins disk operations, as [`perform`](Io::perform) would on another thread. Returns the number with which
    /// [`handle_disk`](super::Subject::handle_disk) is called after the last one. Several jobs run side by side.
    pub fn submit(&mut self, ops: Vec<DiskOp>) -> u64 {
        self.act_or_crash();
        self.port.last_job += 1;
        let job = self.port.last_job;
        self.port.jobs.insert(job, ops.into());
        self.plan_job(job);
        job.into()
    }

    /// Ends the process, as after a failed disk. It starts again after a while.
    pub fn exit(&mut self) -> ! {
        self.act();
        end(End::Crash(Crash::Kill { down: None }))
    }
}

impl Io<'_> {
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
            self.env.counts.add(Effect::CrashAtAction);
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
            env.counts.add(Effect::CrashAtDiskOp);
            interrupt(env, node, op);
            end(End::Crash(Crash::Drawn));
        }
        let failed = crate::disk_ops::fault_of(env, node, op);
        record(env, node, op, failed.is_some());
        if let Some(effect) = failed {
            env.counts.add(effect);
            self.port.has_failed = true;
            return Err(DiskFailed);
        }
        env.counts.add_many(Effect::Syncs, is_sync(op).into());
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

//! A machine, and what a process can do with it.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::panic::resume_unwind;

use raft_sim_oracles::failure::{Breach, FailureKind};
use raft_sim_world::disk::VirtualDisk;
use raft_sim_world::subject::{self, DiskFailed, DiskOp, Fact, Parts, Reply};
use raft_sim_world::trace::{Facts, Role};

use crate::world::{Call, Event, World};
use crate::{SECOND, machines_of, time_for};

/// What any operation of a disk takes, and any job of a state machine.
const OVERHEAD: u64 = 20;
/// The default of the core. The world itself has no use for it.
const ELECTION_TIMEOUT: u64 = 300_000;

#[derive(Default)]
pub(crate) struct Machine {
    pub(crate) name: u64,
    /// The voters when it was set up.
    pub(crate) acquaintances: u16,
    pub(crate) disk: VirtualDisk,
    store: Vec<u8>,
    pub(crate) condition: Condition,
    /// The operator has stopped it.
    pub(crate) is_off: bool,
    pub(crate) is_running: bool,
    /// When its process was asked to end.
    pub(crate) stopping_since: Option<u64>,
    /// When it last began an election that no leader had asked for.
    pub(crate) campaigned: u64,
    /// The end of the last operation that a fault has slowed down. That may outlast the fault.
    pub(crate) slowed_until: u64,
    /// No process has asked for it yet.
    pub(crate) has_lost_power: bool,
    /// Counts the processes that have ended. Events for an old one are void.
    pub(crate) generation: u32,
    pub(crate) timer: Option<u64>,
    /// When the event of the timer is due.
    pub(crate) timer_at: Option<u64>,
    pub(crate) jobs: BTreeMap<u64, Job>,
    last_job: u64,
    /// The job that the process waits for.
    awaited: Option<u64>,
    awaited_until: u64,
    /// The calls that wait for that job, or for the end of a fault.
    pub(crate) held: VecDeque<Call>,
}

/// What the present faults do to a machine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Condition {
    pub(crate) is_down: bool,
    pub(crate) is_paused: bool,
    pub(crate) disk_bytes: Option<u64>,
    pub(crate) disk_factor: Option<u64>,
    pub(crate) disk_bytes_per_second: Option<u64>,
    pub(crate) is_disk_hung: bool,
    pub(crate) store_factor: Option<u64>,
    pub(crate) is_store_hung: bool,
}

pub(crate) enum Job {
    /// The operations that are left. The first one is under way. A read has none.
    Disk(VecDeque<DiskOp>),
    Work,
}

/// A process ends itself.
pub(crate) struct Exit;

impl Machine {
    pub(crate) fn new(name: u64, acquaintances: u16) -> Machine {
        Machine { name, acquaintances, ..Machine::default() }
    }

    pub(crate) fn used_bytes(&self) -> u64 {
        self.disk.names().filter_map(|name| self.disk.read(name)).map(|bytes| bytes.len() as u64).sum()
    }

    fn free_bytes(&self) -> u64 {
        self.condition.disk_bytes.map_or(u64::MAX, |bytes| bytes.saturating_sub(self.used_bytes()))
    }

    /// Whether the process waits for its disk.
    pub(crate) fn waits(&self) -> bool {
        self.awaited.is_some_and(|awaited| self.jobs.contains_key(&awaited))
    }

    /// Whether a call must wait.
    pub(crate) fn holds(&self, call: &Call) -> bool {
        let number = if let Call::Job(job) = call { Some(*job) } else { None };
        let job = number.and_then(|job| self.jobs.get(&job));
        self.condition.is_paused
            || (self.waits() && number != self.awaited)
            || job.is_some_and(|job| match job {
                Job::Disk(_) => self.condition.is_disk_hung,
                Job::Work => self.condition.is_store_hung,
            })
    }
}

/// A machine in its world, for one call of its process.
pub(crate) struct Port<'w, 'p> {
    pub(crate) world: &'w mut World<'p>,
    pub(crate) at: usize,
}

impl Port<'_, '_> {
    fn machine(&mut self) -> &mut Machine {
        &mut self.world.machines[self.at]
    }

    /// Each clock has its own beginning.
    fn offset(&self) -> u64 {
        self.at as u64 * 1_000 * SECOND
    }

    fn begin(&mut self, job: Job, takes: u64) -> u64 {
        let machine = self.machine();
        machine.last_job += 1;
        machine.jobs.insert(machine.last_job, job);
        let number = machine.last_job;
        self.world.plan_call(self.world.now + takes, self.at, Call::Job(number));
        number
    }

    /// How long an operation takes that begins now.
    fn disk_time(&mut self, is_sync: bool, bytes: u64) -> u64 {
        let (hardware, machine) = (&self.world.plan.hardware, &self.world.machines[self.at]);
        let others = machine.jobs.values().filter(|job| matches!(job, Job::Disk(_))).count() as u64;
        let usual_rate = hardware.disk_bytes_per_second;
        let rate = machine.condition.disk_bytes_per_second.map_or(usual_rate, |rate| rate.min(usual_rate));
        let moving = time_for(bytes * (1 + others), rate);
        let factor = machine.condition.disk_factor.unwrap_or(1);
        let half = hardware.sync_us / 2;
        let sync = if is_sync { half + self.world.choices.exponential(self.world.chance, half) } else { 0 };
        self.takes((OVERHEAD + moving + sync).saturating_mul(factor), factor > 1 || rate < usual_rate)
    }

    fn takes(&mut self, takes: u64, is_slowed: bool) -> u64 {
        let now = self.world.now;
        if is_slowed {
            let until = &mut self.machine().slowed_until;
            *until = now.saturating_add(takes).max(*until);
        }
        takes
    }

    fn op_time(&mut self, op: Option<&DiskOp>) -> u64 {
        let bytes = if let Some(DiskOp::Write { bytes, .. }) = op { bytes.len() as u64 } else { 0 };
        self.disk_time(matches!(op, Some(DiskOp::Sync { .. } | DiskOp::SyncDirectory)), bytes)
    }

    /// The time of a job's operation is over. Returns the result of the job, if it ends with that.
    pub(crate) fn continue_job(&mut self, number: u64) -> Option<Result<(), DiskFailed>> {
        let Job::Disk(mut ops) = self.machine().jobs.remove(&number)? else { return Some(Ok(())) };
        if self.machine().awaited == Some(number) {
            return None;
        }
        let result = ops.pop_front().map_or(Ok(()), |op| self.complete(&op));
        if result.is_err() || ops.is_empty() {
            return Some(result);
        }
        let end = self.world.now + self.op_time(ops.front());
        self.machine().jobs.insert(number, Job::Disk(ops));
        self.world.plan_call(end, self.at, Call::Job(number));
        None
    }

    fn complete(&mut self, op: &DiskOp) -> Result<(), DiskFailed> {
        let machine = self.machine();
        let (free, disk) = (machine.free_bytes(), &mut machine.disk);
        let needed = match op {
            DiskOp::Create { bytes, .. } => *bytes,
            DiskOp::Write { file, offset, bytes } if disk.is_end(file, *offset) => bytes.len() as u64,
            DiskOp::Write { .. } | DiskOp::Sync { .. } | DiskOp::Remove { .. } | DiskOp::SyncDirectory => 0,
        };
        if needed > free {
            self.world.count("operations without room");
            return Err(DiskFailed::NO_ROOM);
        }
        if let Err(error) = subject::perform(disk, op) {
            let what = format!("n{} asks its disk for the impossible: {error:?}", self.at + 1);
            self.world.fail(Breach::new(FailureKind::Invariant, "disk-operation", what));
        }
        Ok(())
    }
}

impl subject::Machine for Port<'_, '_> {
    fn id(&self) -> u64 {
        self.at as u64 + 1
    }

    fn founders(&self) -> Vec<u64> {
        (1..=self.world.plan.voters.into()).collect()
    }

    fn election_timeout(&self) -> u64 {
        ELECTION_TIMEOUT
    }

    fn priority(&self) -> u8 {
        // In half of the runs that draw settings.
        let seed = self.settings_seed().filter(|seed| seed & 2 == 0);
        seed.map_or(0, |seed| (xxhash_rust::xxh3::xxh3_64_with_seed(&[self.at as u8], seed) % 3) as u8)
    }

    fn now(&self) -> u64 {
        self.world.now + self.offset()
    }

    fn random(&mut self) -> u64 {
        self.world.choices.below(self.world.chance, u64::MAX)
    }

    fn settings_seed(&self) -> Option<u64> {
        (!self.world.plan.has_default_settings).then_some(self.world.plan.seed)
    }

    fn note_setting(&mut self, name: &str, value: &dyn fmt::Debug) {
        if (self.at, self.machine().generation) == (0, 0) {
            self.world.note(format!("setting {name} = {value:?}"));
        }
    }

    fn disk(&self) -> &VirtualDisk {
        &self.world.machines[self.at].disk
    }

    fn set_timer(&mut self, at: u64) {
        self.machine().timer = Some(at.saturating_sub(self.offset()));
    }

    fn send(&mut self, to: u64, bytes: &[u8], about: Facts) {
        let (world, from, to) = (&mut *self.world, self.at, (to as usize).wrapping_sub(1));
        if to >= world.machines.len() {
            return;
        }
        let arrival = world.network.send(&mut world.choices, world.now, (from, to), bytes.len());
        if world.shown.contains(&world.now) {
            let fate = arrival.map_or_else(
                |lost| lost.replace("payloads ", ""),
                |at| format!("takes {} us", at - world.now),
            );
            world.note(format!(
                "n{} -> n{} {}, {} bytes: {fate}",
                from + 1,
                to + 1,
                words(about),
                bytes.len()
            ));
        }
        match arrival {
            Ok(at) => world.plan_event(at, Event::Arrives(to, bytes.to_vec())),
            Err(lost) => world.count(lost),
        }
    }

    fn reply(&mut self, id: u64, reply: Reply) {
        if !self.world.end_call(id, &reply) && !self.world.end_reading(id, &reply) {
            self.world.end_request(id, &reply);
        }
    }

    fn report(&mut self, fact: Fact<'_>) {
        let (world, name) = (&mut *self.world, self.at + 1);
        if let Fact::Members { voters, learners, .. } = fact {
            world.judge_learner(voters, learners);
        }
        match (world.judge.report(self.at, &fact), fact) {
            (Err(breach), _) => world.fail(breach),
            (Ok(true), Fact::Role { role: Role::Leader, term }) => {
                world.last_term = world.last_term.max(term);
                world.count("leaders");
                world.judge_new_leader(self.at);
                world.note(format!("n{name} leads in term {term}"));
            }
            (Ok(_), Fact::Role { role: Role::PreCandidate, .. }) => {
                world.machines[self.at].campaigned = world.now
            }
            (Ok(true), Fact::Restored { index, .. }) => {
                world.note(format!("n{name} has the state of index {index}"))
            }
            (Ok(true), Fact::Members { voters, outgoing, learners })
                if world.judge.leader() == Some(self.at) =>
            {
                world.note(format!(
                    "n{name} has the voters {voters:?}, outgoing {outgoing:?}, learners {learners:?}"
                ));
            }
            (Ok(_), Fact::Applied { index, content }) if world.plan.has_readers => {
                world.readers.note_applied(index, content)
            }
            (Ok(_), _) => {}
        }
    }

    /// The whole node does this only at its start, which takes no time, and waits for a disk that hangs.
    fn perform(&mut self, ops: &[DiskOp]) -> Result<(), DiskFailed> {
        if self.world.plan.is_bare && !ops.is_empty() {
            let (now, takes) = (self.world.now, ops.iter().map(|op| self.op_time(Some(op))).sum::<u64>());
            let machine = self.machine();
            // Of several waits in one call, the last one counts, and ends after all of them.
            let earlier = machine.awaited.and_then(|number| machine.jobs.remove(&number));
            machine.awaited_until = takes + if earlier.is_some() { machine.awaited_until } else { now };
            let takes = machine.awaited_until - now;
            self.machine().awaited = Some(self.begin(Job::Disk(VecDeque::new()), takes));
        }
        ops.iter().try_for_each(|op| self.complete(op))
    }

    fn submit(&mut self, ops: Vec<DiskOp>) -> u64 {
        let takes = self.op_time(ops.first());
        self.begin(Job::Disk(ops.into()), takes)
    }

    fn exit(&mut self) -> ! {
        resume_unwind(Box::new(Exit))
    }

    fn parts(&mut self) -> Option<&mut dyn Parts> {
        Some(self)
    }
}

impl Parts for Port<'_, '_> {
    fn name_of(&self, machine: u64) -> u64 {
        self.world.machines[machine as usize - 1].name
    }

    fn acquaintances(&self) -> Vec<u64> {
        machines_of(self.world.machines[self.at].acquaintances).map(|machine| machine as u64 + 1).collect()
    }

    fn byte_weight(&self) -> u64 {
        self.world.plan.byte_weight
    }

    fn datagram_bytes_max(&self) -> usize {
        self.world.network.datagram_bytes_max()
    }

    fn has_links(&self) -> bool {
        self.world.plan.without_links >> self.at & 1 == 0
    }

    fn note_message(&mut self, to: u64, about: Facts) {
        if self.world.shown.contains(&self.world.now) {
            self.world.note(format!("n{} has for n{to}: {}", self.at + 1, words(about)));
        }
    }

    fn count(&mut self, what: &'static str) {
        self.world.count(what);
    }

    fn probe(&mut self, machine: u64) {
        self.world.probe(self.at, machine as usize - 1);
    }

    fn take_power_loss(&mut self) -> bool {
        std::mem::take(&mut self.machine().has_lost_power)
    }

    fn free_bytes(&self) -> u64 {
        self.world.machines[self.at].free_bytes()
    }

    fn read(&mut self, bytes: u64) -> u64 {
        let takes = self.disk_time(false, bytes);
        self.begin(Job::Disk(VecDeque::new()), takes)
    }

    fn state(&self) -> (u64, bool) {
        (self.world.plan.hardware.state_bytes, self.world.plan.hardware.is_on_disk)
    }

    fn command_time(&self) -> u64 {
        self.world.plan.hardware.command_us * self.world.machines[self.at].condition.store_factor.unwrap_or(1)
    }

    fn work(&mut self, commands: u64, bytes: u64) -> u64 {
        if bytes > 0 {
            self.world.count("states installed");
            self.world.note(format!("n{} installs {} bytes", self.at + 1, bytes * self.byte_weight()));
        }
        let install = time_for(bytes, self.world.plan.hardware.install_bytes_per_second);
        let factor = self.machine().condition.store_factor.unwrap_or(1);
        let usual = OVERHEAD + install + commands * self.world.plan.hardware.command_us;
        let takes = self.takes(usual.saturating_mul(factor), factor > 1);
        self.begin(Job::Work, takes)
    }

    fn store(&mut self) -> &mut Vec<u8> {
        &mut self.machine().store
    }
}

fn words(Facts { name, term, index, .. }: Facts) -> String {
    let numbers = [("term", term), ("index", index)].map(|(what, it)| it.map(|it| format!(", {what} {it}")));
    numbers.into_iter().flatten().fold(name.to_owned(), |words, number| words + &number)
}

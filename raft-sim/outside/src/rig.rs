//! What a plan adds to the machines of the environment: the speed of lines, disks and state machines, and what the operator knows of each.

use std::collections::{BTreeMap, VecDeque};

use raft_sim_world::choices::Stream;
use raft_sim_world::counts::Counts;
use raft_sim_world::disk_ops::is_sync;
use raft_sim_world::subject::driven::{self, Deed, Env};
use raft_sim_world::subject::{DiskOp, Fact, Io};

use crate::lines::Lines;
use crate::metrics::Meter;
use crate::plan::Plan;
use crate::world::{Call, Event};
use crate::{machines_of, time_for};

/// What any operation of a disk takes, and any job of a state machine.
const OVERHEAD: u64 = 20;
/// The most datagrams that wait for a paused process. Its socket drops further ones.
const SOCKET_DATAGRAMS_MAX: u32 = 4_096;

/// The part of a run that processes can reach during their calls.
pub(crate) struct Rig {
    /// In real bytes.
    pub(crate) plan: Plan,
    /// Those that have been set up so far.
    pub(crate) machines: Vec<Machine>,
    pub(crate) lines: Lines,
    chance: Stream,
    /// The planned events, by the number of their cue.
    pub(crate) agenda: BTreeMap<u32, Event>,
    cues: u32,
    /// What processes have done during the present event.
    pub(crate) heard: VecDeque<Event>,
    pub(crate) counts: Counts,
    pub(crate) meter: Meter,
    /// Each line with its time.
    pub(crate) story: Vec<(u64, String)>,
}

#[derive(Default)]
pub(crate) struct Machine {
    /// The number under which the operator knows it. A new machine may take that of an old one.
    pub(crate) name: u64,
    /// The voters when it was set up.
    pub(crate) acquaintances: u16,
    /// What the store of its state machine has made durable.
    pub(crate) store: Vec<u8>,
    pub(crate) condition: Condition,
    /// The operator has stopped it.
    pub(crate) is_off: bool,
    /// How often the operator has restarted it.
    pub(crate) restarts: u8,
    pub(crate) is_running: bool,
    /// No process starts before this time.
    pub(crate) starts_at: u64,
    /// When its process was asked to end.
    pub(crate) stopping_since: Option<u64>,
    /// When it last began an election that no leader had asked for.
    pub(crate) campaigned: u64,
    /// The end of the last operation that a fault has slowed down. That may outlast the fault.
    pub(crate) slowed_until: u64,
    /// No process has asked for it yet.
    pub(crate) has_lost_power: bool,
    /// Its process waits for a snapshot to replace its damaged state.
    pub(crate) awaits_repair: bool,
    /// The next empty job of its disk reads so many bytes.
    pub(crate) reads: u64,
    /// The datagrams that were sent to it during the present pause.
    unread: u32,
    /// The calls that wait while its process is paused, or waits for its disk.
    pub(crate) held: VecDeque<Call>,
}

/// What the present faults do to a machine. Times are those at which they end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Condition {
    pub(crate) is_down: bool,
    pub(crate) is_powerless: bool,
    pub(crate) paused_until: Option<u64>,
    pub(crate) disk_bytes: Option<u64>,
    pub(crate) disk_factor: Option<u64>,
    pub(crate) disk_bytes_per_second: Option<u64>,
    pub(crate) disk_hung_until: Option<u64>,
    pub(crate) fails_syncs: bool,
    pub(crate) store_factor: Option<u64>,
    pub(crate) store_hung_until: Option<u64>,
}

impl Condition {
    /// Whether the machine can store nothing at all.
    pub(crate) fn is_dead(&self) -> bool {
        self.is_down || self.paused_until.is_some() || self.disk_hung_until.is_some()
    }
}

impl Machine {
    pub(crate) fn new(name: u64, acquaintances: u16) -> Machine {
        Machine { name, acquaintances, ..Machine::default() }
    }

    /// Returns the time of an operation that begins now, and keeps its end if a fault has slowed it down.
    fn takes(&mut self, now: u64, takes: u64, is_slowed: bool) -> u64 {
        if is_slowed {
            self.slowed_until = now.saturating_add(takes).max(self.slowed_until);
        }
        takes
    }
}

impl Rig {
    pub(crate) fn new(plan: &Plan, env: &mut Env) -> Rig {
        let founders = (1 << plan.voters) - 1;
        let machines = machines_of(founders).map(|at| Machine::new(at as u64 + 1, founders)).collect();
        let (lines, agenda, heard, counts, meter, story) = Default::default();
        let (plan, chance) = (plan.clone(), env.choices.stream("syncs", 0, 0));
        Rig { plan, machines, lines, chance, agenda, cues: 0, heard, counts, meter, story }
    }

    pub(crate) fn plan_event(&mut self, env: &mut Env, at: u64, event: Event) {
        self.cues += 1;
        self.agenda.insert(self.cues, event);
        env.plan_cue(at, self.cues);
    }

    /// Begins a job of a state machine: so many commands and queries, and so many bytes of a state that it takes in. Returns the number
    /// with which the job ends in `Subject::handle_disk`; no job of a disk has it.
    pub(crate) fn work(&mut self, env: &mut Env, at: usize, commands: u64, bytes: u64) -> u64 {
        if bytes > 0 {
            self.count("states installed");
            self.story
                .push((env.now, format!("n{} installs {} bytes", at + 1, bytes * self.plan.byte_weight)));
        }
        let (hardware, machine) = (&self.plan.hardware, &mut self.machines[at]);
        let usual =
            OVERHEAD + time_for(bytes, hardware.install_bytes_per_second) + commands * hardware.command_us;
        let factor = machine.condition.store_factor.unwrap_or(1);
        let end = env.now + machine.takes(env.now, usual.saturating_mul(factor), factor > 1);
        let job = 1 << 32 | u64::from(self.cues);
        self.plan_event(env, end, Event::Call(at, env.machines[at].generation, Call::Worked(job)));
        job
    }

    pub(crate) fn count(&mut self, what: &'static str) {
        self.counts.hit(what);
    }
}

impl driven::Rig for Rig {
    fn departure(&mut self, env: &Env, from: usize, to: usize, bytes: usize) -> Option<u64> {
        let receiver = self.machines.get_mut(to)?;
        receiver.unread = if receiver.condition.paused_until.is_some() { receiver.unread + 1 } else { 0 };
        let is_full = receiver.unread > SOCKET_DATAGRAMS_MAX;
        let is_powerless = receiver.condition.is_powerless;
        if !self.lines.pass_socket(&self.plan, env.now, (from, to), bytes as u64, is_powerless) {
            self.count("datagrams that met a full send buffer");
            return None;
        }
        let departure = self.lines.departure(&self.plan, env.now, (from, to), bytes as u64);
        self.meter.note_datagram(bytes as u64, departure.is_none());
        departure.filter(|_| !is_full)
    }

    fn disk_time(&mut self, env: &mut Env, node: usize, op: Option<&DiskOp>, others: usize) -> u64 {
        let (hardware, machine) = (&self.plan.hardware, &mut self.machines[node]);
        env.machines[node].condition.sync_error = machine.condition.fails_syncs;
        // The start of the whole node takes no time.
        if !machine.is_running && !self.plan.is_bare {
            return 0;
        }
        let written = if let Some(DiskOp::Write { bytes, .. }) = op { bytes.len() as u64 } else { 0 };
        let usual_rate = hardware.disk_bytes_per_second;
        let rate = machine.condition.disk_bytes_per_second.map_or(usual_rate, |rate| rate.min(usual_rate));
        let moving = time_for((written + std::mem::take(&mut machine.reads)) * (1 + others as u64), rate);
        let (half, factor) = (hardware.sync_us / 2, machine.condition.disk_factor.unwrap_or(1));
        let sync =
            if op.is_some_and(is_sync) { half + env.choices.exponential(self.chance, half) } else { 0 };
        let is_slowed = factor > 1 || rate < usual_rate;
        machine.takes(env.now, (OVERHEAD + moving + sync).saturating_mul(factor), is_slowed)
    }

    fn draws_settings(&self) -> bool {
        !self.plan.has_default_settings
    }

    fn hear(&mut self, env: &mut Env, node: usize, deed: Deed<'_>) {
        let event = match deed {
            Deed::Reply(id, reply) => Event::Replied(id, reply),
            Deed::Exit => Event::Exited(node),
            Deed::Setting(words) => return self.story.push((env.now, format!("setting {words}"))),
            Deed::Fact(Fact::Role { role, term }) => Event::Role(node, role, term),
            Deed::Fact(Fact::Members { voters, outgoing, learners }) => {
                Event::Members(node, [voters, outgoing, learners].map(<[u64]>::to_vec))
            }
            Deed::Fact(Fact::Applied { index, content }) => {
                self.meter.note_applied(node, index);
                if !self.plan.has_readers {
                    return;
                }
                Event::Applied(index, content.to_vec())
            }
            Deed::Fact(Fact::Restored { index, .. }) => {
                self.machines[node].awaits_repair = false;
                self.meter.note_restored(node, index);
                return self.story.push((env.now, format!("n{} has the state of index {index}", node + 1)));
            }
            Deed::Fact(_) => return,
        };
        self.heard.push_back(event);
    }
}

/// The machine of a process.
pub(crate) fn machine<'a>(io: &'a mut Io<'_>) -> &'a mut Machine {
    let at = io.id() as usize - 1;
    &mut io.parts::<Rig>().1.machines[at]
}

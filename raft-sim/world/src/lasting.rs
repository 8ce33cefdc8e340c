//! The preset `lasting`: faults that persist, realistic links and disks, continuous load and an operator.
//! `docs/explanation/how-it-is-tested.md` gives an overview.
//!
//! ```text
//!   steps ──> load, operator ──> the host of the node or of a subject ──> notices ──> health ──> availability
//! ```
//!
//! Architecture Invariant: this folder names no node and no replica. It sees faults, roles, members and answers.
//!
//! Only the steps `Fault`, `Requests`, `Task`, `Snapshot` and `Checkup` have an effect here.
//!
//! # Rules
//!
//! Linearizability and the host's invariants hold throughout. These rules are added:
//!
//! - `availability`: if a majority of the voters has been healthy and connected for ten seconds, those voters must serve
//!   requests. `availability.rs` defines these terms, and says which requests are not checked.
//! - `freshness`: A read within a bound sees the last write that the bound covers, where an age is measured by the
//!   node's own clock. The index of an acknowledged write is never `Ahead`.
//! - `feed`: A page has exactly the commands that state machines were given between its indexes. A command may be gone
//!   only if the machine has restarted, or has created or removed a snapshot file, since the command was first applied.
//! - `learner`: A machine that is added as a learner has been one by the time the call is done, and does not vote
//!   before the call that promotes it.
//! - `succession`: A process exits within a second after it is asked to, and a leader that shuts down has a successor
//!   within 240 ms. With the default settings, the same limit applies to a leader that is killed, provided that its
//!   machine answers with ICMP "port unreachable". Forged ICMP errors alone must not depose a leader with those settings.
//!
//! Runs of a `Check` or a `Hunt` have no ICMP errors, planned shutdowns, bounded reads or feeds. Of the last four rules, only
//! `learner` therefore applies to a `Check`, and none to a `Hunt`. No rule demands that reads are served at a learner or without a
//! majority, or that a feed has the `trailing_entries` before a snapshot.
//!
//! # Not covered
//!
//! - Disks are not damaged or rolled back, and clocks do not jump. `cargo sim` has these faults.
//! - The operator makes no backups, keeps no permanent learners, and abandons no call that could still succeed.
//! - Encryption, handshakes, threads and sockets are not simulated. raft-net's encrypted sessions drop repeated
//!   datagrams, so the node gets more of them here than it does in production.

mod availability;
mod bare;
mod health;
mod known;
mod load;
mod metrics;
mod operator;
mod readers;
mod registers;
mod succession;

use std::borrow::Cow;
use std::collections::BTreeMap;

use raft_sim_oracles::failure::{Breach, FailureKind};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use self::availability::Availability;
use self::health::Health;
pub use self::known::KNOWN_DEFECTS;
pub(crate) use self::known::known_defect;
pub(crate) use self::load::Capacity;
use self::load::Clients;
use self::metrics::Meter;
use self::operator::Operator;
use self::readers::Readers;
pub(crate) use self::registers::Registers;
use crate::disk::VirtualDisk;
use crate::steps::{Fault, Move, Place, Step, Variety, Walk};
use crate::trace::{Role, What, seconds};
use crate::world::{Host, Notice, Order, SECOND, Server, Verdict, World, machines_of};

/// The time between two looks of the rules, of the operator, and of the supervisor that starts processes.
const LOOK_EVERY: u64 = SECOND / 10;
/// A process that has ended itself starts again after so long.
const RESTART_AFTER: u64 = 2 * SECOND;
/// The requests that a healthy majority had to serve. With none, a run says nothing about availability, which is no failure.
pub const JUDGED: &str = "requests judged: each must be done";

/// Something that was planned.
enum Planned {
    Order(usize, Order),
    /// The next request of a stream.
    Request(usize),
    Look,
}

/// What the operator knows of a machine.
#[derive(Default)]
struct Machine {
    /// The id of its member. A new machine may take that of an old one.
    name: u64,
    /// The operator has stopped it.
    is_off: bool,
    is_running: bool,
    /// No process starts before this time.
    starts_at: u64,
    /// When its process was asked to end.
    stopping_since: Option<u64>,
    /// Since it last followed, it has begun an election that no leader had asked for.
    has_campaigned: bool,
    /// Its process waits for a snapshot to replace its damaged state.
    awaits_repair: bool,
}

/// A host with the load, the operator and the rules of this preset around it.
struct Lasting<'r, S> {
    server: &'r mut S,
    walk: &'r Walk,
    capacity: Capacity,
    /// The time of the world.
    now: u64,
    /// By time, and then in the order in which they were planned.
    agenda: BTreeMap<(u64, u64), Planned>,
    planned: u64,
    machines: Vec<Machine>,
    clients: Clients,
    operator: Operator,
    health: Health,
    availability: Availability,
    readers: Option<Readers>,
    meter: Meter,
    /// The number of lasting faults when they last changed.
    faults: usize,
    /// When a leader has ended that must have a successor soon.
    vacant_since: Option<u64>,
    /// The last term that had a leader.
    last_term: u64,
    /// The first rule that was broken.
    failure: Option<Breach>,
}

/// Performs the steps of a walk whose numbers are [real bytes](Walk::in_real_bytes).
pub(crate) fn run<S: Server>(walk: &Walk, server: &mut S) -> Verdict {
    let capacity = Capacity::of(walk, S::IS_BARE);
    let (world, application) = server.parts();
    world.notices = Some(Default::default());
    let has_readers = capacity.deployment.has_readers && !S::IS_BARE && application.take_applied().is_some();
    let mut lasting = Lasting {
        machines: (1..=world.machines as u64).map(|name| Machine { name, ..Machine::default() }).collect(),
        operator: Operator::new(world.voters),
        readers: has_readers.then(|| Readers::new(world.dice.split())),
        server,
        walk,
        capacity,
        now: 0,
        agenda: [((0, 0), Planned::Look)].into(),
        planned: 0,
        clients: Clients::default(),
        health: Health::default(),
        availability: Availability::default(),
        meter: Meter::default(),
        faults: 0,
        vacant_since: None,
        last_term: 0,
        failure: None,
    };
    let end = walk.steps.iter().try_for_each(|step| lasting.take(step));
    let log = &mut lasting.server.world().log;
    let (report, is_unjudged) = (&mut log.trace.world, log.counts.get(JUDGED) == 0);
    report.metrics = lasting.meter.finish(log.now, lasting.last_term);
    report
        .caveats
        .extend(is_unjudged.then_some("no majority was healthy for long enough to judge availability"));
    report.is_exempt = is_unjudged;
    end
}

impl<S: Server> Host for Lasting<'_, S> {
    type Input = S::Input;

    fn world(&mut self) -> &mut World<S::Input> {
        self.server.world()
    }

    fn deliver(&mut self, node: usize, input: S::Input) -> Verdict {
        self.server.deliver(node, input).and_then(|()| self.hear())
    }

    fn next_timer(&self) -> Option<u64> {
        self.server.next_timer().into_iter().chain(self.agenda.keys().next().map(|(time, _)| *time)).min()
    }

    fn wake(&mut self, jump: Option<u64>) -> Verdict {
        self.server.wake(jump)?;
        self.hear()?;
        while let Some(entry) = self.agenda.first_entry().filter(|entry| entry.key().0 <= self.now) {
            match entry.remove() {
                Planned::Order(at, order) => self.server.order(at, order),
                Planned::Request(stream) => self.ask(stream),
                Planned::Look => self.look()?,
            }
            self.hear()?;
        }
        Ok(())
    }

    fn leader(&self) -> Option<usize> {
        self.server.leader()
    }

    fn disk(&self, node: usize) -> &VirtualDisk {
        self.server.disk(node)
    }

    fn end_process(&mut self, node: usize, loses_power: Option<bool>) -> Verdict {
        self.machines[node].is_running = false;
        self.server.end_process(node, loses_power).and_then(|()| self.hear())
    }

    fn make(&mut self, _: Move, _: usize) -> Verdict {
        Ok(())
    }

    #[allow(clippy::wildcard_enum_match_arm, reason = "the other moves have no effect here")]
    fn perform(&mut self, step: &Step, node: usize) -> Verdict {
        self.hear()?;
        match step.what {
            Move::Requests(requests) => self.begin_stream(requests, step.at, step.for_ms),
            Move::Task(task) => {
                self.operator.tasks.push_back(task);
                self.begin_next_task();
            }
            Move::Snapshot if step.at == Place::Any => {
                machines_of(self.operator.voters).for_each(|at| self.server.order(at, Order::Snapshot));
            }
            Move::Snapshot => self.server.order(node, Order::Snapshot),
            Move::Checkup => return self.close(),
            _ => {}
        }
        Ok(())
    }

    fn strike(&mut self, node: usize, fault: Fault) -> Verdict {
        self.hear()?;
        self.note(format!("fault at n{}: {fault:?}", node + 1));
        self.health.struck = self.now;
        self.expect_successor(node, fault);
        let machine = &mut self.machines[node];
        if fault == Fault::Stop && machine.is_running {
            machine.stopping_since.get_or_insert(self.now);
        } else if fault == Fault::StateDamaged {
            self.health.note_newcomer(node);
        }
        self.server.strike(node, fault)
    }

    fn follow_faults(&mut self) -> Verdict {
        self.hear()?;
        let faults = self.server.view().inputs.faults.len();
        if faults < std::mem::replace(&mut self.faults, faults) {
            self.note(format!("a fault ends, and {faults} go on"));
            self.meter.note_fault_end(self.now);
        }
        self.note_health();
        Ok(())
    }

    fn is_hindered(&mut self, node: usize, input: &S::Input) -> bool {
        self.server.is_hindered(node, input)
    }

    fn at_once_max(&self) -> u64 {
        self.server.at_once_max()
    }
}

impl<S: Server> Lasting<'_, S> {
    /// Takes in what the processes have done, and reports the first failure.
    fn hear(&mut self) -> Verdict {
        loop {
            let world = self.server.world();
            self.now = world.log.now;
            match world.notices.as_mut().and_then(|notices| notices.pop_front()) {
                Some(notice) => self.handle(notice),
                None => return self.failure.take().map_or(Ok(()), |breach| Err(breach.into())),
            }
        }
    }

    fn handle(&mut self, notice: Notice) {
        match notice {
            Notice::Started(at) => {
                self.machines[at].is_running = true;
                self.note_health();
            }
            Notice::Ended(at) => self.bury(at),
            Notice::Replied(id, reply) if self.clients.open.contains_key(&id) => self.end_request(id, reply),
            Notice::Replied(id, reply) if self.is_reading(id) => self.end_reading(id, reply),
            Notice::Replied(id, reply) => self.end_call(id, reply.map(drop)),
            Notice::Role(at, Role::Leader, term) => {
                self.last_term = self.last_term.max(term);
                self.count("leaders");
                self.judge_new_leader(at);
                self.note(format!("n{} leads in term {term}", at + 1));
            }
            Notice::Role(at, role @ (Role::PreCandidate | Role::Follower), _) => {
                self.machines[at].has_campaigned = role == Role::PreCandidate;
            }
            Notice::Role(..) => {}
            Notice::Members(at, [voters, learners]) => {
                self.judge_learner(voters, learners);
                if self.leader() == Some(at) {
                    self.note(format!(
                        "n{} has the voters [{}], learners [{}]",
                        at + 1,
                        names(voters),
                        names(learners)
                    ));
                }
            }
            Notice::Applied(at, index) => {
                self.meter.note_applied(at, index.0);
                self.follow_applied();
            }
            Notice::Restored(at, index) => {
                self.machines[at].awaits_repair = false;
                self.meter.note_applied(at, index.0);
                self.note(format!("n{} has the state of index {index}", at + 1));
            }
            Notice::AwaitsRepair(at) => self.machines[at].awaits_repair = true,
            Notice::Probes(from, to) => self.probe(from, to),
        }
    }

    fn look(&mut self) -> Verdict {
        self.plan((self.now / LOOK_EVERY + 1) * LOOK_EVERY, Planned::Look);
        self.operate()?;
        self.judge_availability();
        self.watch_succession()?;
        self.read();
        self.meter.sample(self.now, (0..self.machines.len()).filter(|at| self.machines[*at].is_running));
        (0..self.machines.len()).for_each(|at| self.supervise(at));
        Ok(())
    }

    /// Lets the next process of a machine start, or keeps it from starting.
    fn supervise(&mut self, at: usize) {
        let Machine { is_off, starts_at, .. } = self.machines[at];
        self.server.world().inputs.set_off(at, is_off || self.now < starts_at);
    }

    /// The operator kills the process of a machine, and starts no other one for now.
    fn switch_off(&mut self, at: usize) -> Verdict {
        self.machines[at].is_off = true;
        self.supervise(at);
        self.end_process(at, Some(false))
    }

    /// A process has ended. If it has ended itself without a fault of its machine, that is a failure: a rule that excused it would
    /// excuse any.
    fn bury(&mut self, at: usize) {
        if self.machines[at].is_running && self.machines[at].stopping_since.is_none() {
            self.count("processes that ended themselves");
            self.note(format!("n{} ends itself", at + 1));
            let since = self.now.saturating_sub(SECOND);
            if self.health.is_sound_since(at, since) && self.slowed_until(at) <= since {
                let what = format!("n{} ends itself, and nothing is wrong with its machine", at + 1);
                self.fail(Breach::new(FailureKind::Liveness, "availability", what).at(at));
            }
            self.machines[at].starts_at = self.now + RESTART_AFTER;
            self.supervise(at);
        }
        let machine = &mut self.machines[at];
        *machine = Machine {
            name: machine.name,
            is_off: machine.is_off,
            starts_at: machine.starts_at,
            ..Machine::default()
        };
        self.note_health();
        self.health.note_end_of_process(at);
        self.readers.iter_mut().for_each(|readers| readers.note_end_of_process(at));
        self.lose_requests(at);
        self.lose_call(at);
    }

    /// The machine that a place means now. Without a leader, the first voter stands for it.
    fn find(&self, place: Place) -> usize {
        let world = self.server.view();
        world.find(place, self.leader().unwrap_or(world.first_voter()), world.first_voter())
    }

    /// The end of the last job of a machine that a fault has slowed down.
    fn slowed_until(&self, at: usize) -> u64 {
        self.server.view().inputs.hardware.as_ref().map_or(0, |hardware| hardware.slowed_until[at])
    }

    fn plan(&mut self, time: u64, planned: Planned) {
        self.planned += 1;
        self.agenda.insert((time, self.planned), planned);
    }

    /// Adds a line to the story.
    fn note(&mut self, what: String) {
        let log = &mut self.server.world().log;
        log.trace.world.story.push(format!("{:>10}  {what}", seconds(log.now)));
    }

    /// Adds a line to the story, and to the trace, which has no record of its own for it.
    fn announce(&mut self, about: &'static str, what: String) {
        self.server.world().log.record(None, &|| What::Note { about, detail: what.clone() });
        self.note(what);
    }

    fn count(&mut self, what: &'static str) {
        self.server.world().log.counts.hit(what);
    }

    fn fail(&mut self, breach: Breach) {
        self.failure.get_or_insert(breach);
    }
}

impl Walk {
    /// The same walk with a `byte_weight` of 1 in all its rates and lengths.
    pub(crate) fn in_real_bytes(&self) -> Cow<'_, Walk> {
        let Some(weight) = self.lasting.map(|it| it.byte_weight).filter(|weight| *weight > 1) else {
            return Cow::Borrowed(self);
        };
        let (mut real, weigh) = (self.clone(), |bytes: &mut u64| *bytes = bytes.div_ceil(weight));
        if let (Some(timing), Some(deployment)) = (&mut real.timing, &mut real.lasting) {
            [&mut timing.bytes_per_second, &mut timing.disk_bytes_per_second].into_iter().for_each(weigh);
            [&mut deployment.install_bytes_per_second, &mut deployment.state_bytes]
                .into_iter()
                .for_each(weigh);
            timing.network.stream_buffer_bytes.iter_mut().for_each(weigh);
        }
        for step in &mut real.steps {
            if let Move::Fault(Fault::DiskFull(bytes) | Fault::DiskNarrow(bytes))
            | Move::Requests(crate::steps::Requests { bytes, .. }) = &mut step.what
            {
                weigh(bytes);
            }
        }
        Cow::Owned(real)
    }
}

/// The value of a setting that all machines share: the first one by default, and otherwise one that the seed and the name pick.
pub(crate) fn setting_of<T: Copy>(variety: Variety, seed: u64, name: &str, values: &[T]) -> T {
    let drawn = if variety == Variety::Default { 0 } else { xxh3_64_with_seed(name.as_bytes(), seed) };
    values[(drawn % values.len() as u64) as usize]
}

/// The election priority of a machine. Half of the seeds that draw their settings have priorities.
pub(crate) fn priority_of(variety: Variety, seed: u64, node: usize) -> u8 {
    let has_priorities = variety != Variety::Default && seed & 2 == 0;
    if has_priorities { (xxh3_64_with_seed(&[node as u8], seed) % 3) as u8 } else { 0 }
}

/// A set of machines, for people.
fn names(set: u8) -> String {
    machines_of(set).map(|machine| format!("n{}", machine + 1)).collect::<Vec<_>>().join(" ")
}

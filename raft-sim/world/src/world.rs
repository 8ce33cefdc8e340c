//! The engine of every run. It performs the steps of a plan, moves the time, and hands each input to a [`Host`].
//!
//! ```text
//!   steps -> Host::take -> the host's own moves -> inputs.rs: delays, losses, cuts <- faults.rs: faults that last
//!                 ^                                     |         `- hardware.rs: latency, bandwidth, disk speed
//!                 `------------ Host::deliver <---------'
//! ```
//!
//! A host runs the processes of one kind, and checks their invariants. There are hosts for the node that raft-net ships, for a
//! user's `Subject`, and for multi-Raft. The preset `lasting` wraps one of the first two.
//!
//! The schedule is only a property of the queue of inputs. The shuffled one has no latencies, and the clocks move only in some steps.
//! Under the timed one, each input takes its time, and the clocks move from one input or timer to the next.

mod application;
mod drift;
mod faults;
mod hardware;
mod inputs;
mod log;
mod operations;
mod reflexes;
mod server;
mod walked;

use std::any::Any;
use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};

use raft_sim_oracles::failure::{Breach, Failure, FailureKind, panic_message};

pub use self::application::{Answered, Application, Failed, Wish};
pub use self::drift::Drift;
pub use self::faults::Faults;
pub(crate) use self::hardware::time_for;
pub use self::hardware::{Cost, Hardware};
pub use self::inputs::{Class, Event, FIRST_MESSAGE_KIND, Inputs, MESSAGE_KINDS};
pub use self::log::Log;
use self::operations::Operations;
use self::reflexes::Reflexes;
pub use self::reflexes::Trigger;
pub(crate) use self::server::{Notice, Order, Server};
pub use self::walked::Walked;
use crate::counts;
use crate::dice::Dice;
use crate::disk::VirtualDisk;
pub(crate) use crate::places::{member_at, place_of};
use crate::steps::{Fault, Move, Place, Step, Walk};
use crate::trace::What;

/// In microseconds. Time costs heartbeats, so there are as few as the core allows.
pub const HEARTBEAT: u64 = 100_000;
pub const ELECTION_TIMEOUT: u64 = 3 * HEARTBEAT;
pub const SECOND: u64 = 1_000_000;
/// A set of machines is a `u8`.
pub const MACHINES_MAX: usize = 8;
/// What a message needs on the wire beside its own bytes.
pub(crate) const HEADER_BYTES: u64 = 100;
/// More inputs at one moment, or more actions after one input, are a loop.
pub const AT_ONCE_MAX: u64 = 20_000;
/// After a step, the cluster gets at most this many replication cycles to finish what the step has begun.
const CYCLES_AFTER_STEP: u64 = 12;

/// Why a walk ends before its last step.
pub enum End {
    Broken(Box<Breach>),
    /// An only voter has lost data, or a rollback has lost its witness. No Raft survives either.
    QuorumLost,
    /// A scenario has passed, and has left the cluster in a state from which only an operator could go on.
    Finished,
}

impl End {
    pub(crate) fn at(node: usize, failure: Failure) -> End {
        Breach::from(failure).at(node).into()
    }
}

impl From<Breach> for End {
    fn from(breach: Breach) -> End {
        End::Broken(Box::new(breach))
    }
}

pub type Verdict = Result<(), End>;

/// A node has violated an invariant. `what` goes on after the name of the node.
#[cold]
pub(crate) fn broken(rule: &str, node: usize, what: &str) -> Verdict {
    let is_liveness = ["liveness", "busy-loop", "slow-answer"].contains(&rule);
    let kind = if is_liveness { FailureKind::Liveness } else { FailureKind::Invariant };
    Err(Breach::new(kind, rule, format!("n{} {what}", node + 1)).at(node).into())
}

/// The machines in a set of bits.
pub fn machines_of(set: u8) -> impl Iterator<Item = usize> + Clone {
    (0..MACHINES_MAX).filter(move |machine| set >> machine & 1 == 1)
}

/// The first `count` machines, as bits.
pub fn first_machines(count: usize) -> u8 {
    ((1_u16 << count) - 1) as u8
}

/// All that is around the processes of a run.
pub struct World<E> {
    pub log: Log,
    /// For all that is left to chance until the next step.
    pub dice: Dice,
    pub inputs: Inputs<E>,
    /// The number of machines.
    pub machines: usize,
    /// As bits, the machines that the operator takes for voters.
    pub(crate) voters: u8,
    /// The machine that has the operator's call, or had the last one.
    pub(crate) caller: usize,
    pub(crate) operations: Operations,
    /// What the processes have done and the preset `lasting` has yet to hear. None in any other run.
    pub(crate) notices: Option<VecDeque<Notice>>,
    reflexes: Reflexes,
    load: Option<Load>,
}

/// Requests that arrive at a steady rate, whether or not the earlier ones were answered.
#[derive(Clone, Copy)]
struct Load {
    next_at: u64,
    interval: u64,
    left: u64,
}

impl<E: Event> World<E> {
    /// The world of a walk, before it has any machine.
    pub fn new(walk: &Walk, is_traced: bool) -> World<E> {
        let mut log = Log::new(is_traced, walk.fork);
        log.trace.world.kind = walk.preset();
        World {
            log,
            dice: walk.settings,
            inputs: Inputs::new(None),
            machines: 0,
            voters: 0,
            caller: 0,
            operations: Operations::default(),
            notices: None,
            reflexes: Reflexes::new(),
            load: None,
        }
    }

    /// Calls `run` with a new world for a walk. Returns the record of that run, and its failure.
    pub(crate) fn run(
        walk: &Walk,
        is_traced: bool,
        run: impl FnOnce(&mut World<E>) -> Verdict,
    ) -> (Log, Option<Breach>) {
        let mut world = World::new(walk, is_traced);
        let end = catch_unwind(AssertUnwindSafe(|| run(&mut world)));
        world.finish(end)
    }

    /// The steps have ended in this way, or with a panic. Returns the record of the run, and its failure.
    pub fn finish(mut self, end: Result<Verdict, Box<dyn Any + Send>>) -> (Log, Option<Breach>) {
        self.note_partition();
        self.end_faults(|_| true);
        let mut log = self.log;
        log.trace.nodes = self.machines as u8;
        log.counts.hit(counts::WALKS);
        log.counts.add(counts::WALK_INPUTS, log.inputs);
        log.counts.add(counts::OPERATIONS_ANSWERED, log.served);
        let has_lost_quorum = matches!(end, Ok(Err(End::QuorumLost)));
        log.counts.sometimes("walks that ended since an only voter lost data", has_lost_quorum);
        let breach = match end {
            Ok(Ok(()) | Err(End::QuorumLost | End::Finished)) => None,
            Ok(Err(End::Broken(breach))) => Some(*breach),
            Err(panic) => Some(Breach { node: log.running, ..panicked(&*panic) }),
        };
        (log, breach)
    }

    /// The cluster begins with this many machines, of which the first are voters.
    pub fn found(&mut self, machines: usize, voters: usize) {
        (self.machines, self.voters, self.log.trace.voters) =
            (machines, first_machines(voters), voters as u8);
    }

    pub fn is_timed(&self) -> bool {
        self.inputs.hardware.is_some()
    }

    /// Queues an input, which is due when its job has taken its time.
    pub fn add(&mut self, node: usize, input: E) {
        self.inputs.add(node, input, &mut self.dice);
    }

    /// The machine that a place means now. `leader` is the machine that stands for the leader.
    pub(crate) fn find(&self, place: Place, leader: usize, any: usize) -> usize {
        match place {
            Place::Focus => self.inputs.focus,
            Place::Leader => leader,
            Place::Any => any,
            Place::Follower(place) => other_voter(self.voters, leader, place),
            Place::Newest => self.machines - 1,
            Place::Caller => self.caller,
        }
    }

    pub(crate) fn first_voter(&self) -> usize {
        self.voters.trailing_zeros() as usize
    }

    pub(crate) fn note_partition(&mut self) {
        self.log.note_partition(&self.inputs.cuts[..self.machines]);
    }

    /// Ends the lasting faults that `is_over` picks by the time at which they are due to end. Returns whether there were any.
    pub fn end_faults(&mut self, is_over: impl Fn(u64) -> bool) -> bool {
        let has_ended = self.inputs.faults.end(is_over, &mut self.log);
        if has_ended {
            self.inputs.resume();
        }
        has_ended
    }

    /// All faults end, and all delayed inputs are due.
    pub(crate) fn calm(&mut self) {
        self.end_faults(|_| true);
        self.inputs.calm();
    }

    pub(crate) fn notify(&mut self, notice: impl FnOnce() -> Notice) {
        if let Some(notices) = &mut self.notices {
            notices.push_back(notice());
        }
    }

    /// Begins a steady load of up to a few hundred requests. A calm ends it.
    fn begin_load(&mut self, d: &mut Dice) {
        let Some(hardware) = &self.inputs.hardware else { return };
        let interval = hardware.timing.cycle() * d.octaves(6) / 8;
        self.load = Some(Load { next_at: self.log.now, interval, left: 8 * d.octaves(5) });
        self.log.counts.hit("steady loads");
    }

    /// Whether a request of the steady load arrives now.
    fn take_request(&mut self) -> bool {
        let due = self.load.take_if(|load| load.next_at <= self.log.now);
        let Some(load) = due.filter(|_| !self.inputs.is_calm()) else { return false };
        let next_at = self.log.now + self.dice.below(2 * load.interval);
        self.load = (load.left > 1).then_some(Load { next_at, left: load.left - 1, ..load });
        true
    }
}

/// The voter at this place among those other than `than`.
fn other_voter(voters: u8, than: usize, place: u8) -> usize {
    machines_of(voters & !(1 << than)).cycle().nth(place.into()).unwrap_or(than)
}

pub(crate) fn panicked(panic: &(dyn Any + Send)) -> Breach {
    Breach::new(FailureKind::Panic, "panic", panic_message(panic))
}

/// Runs the processes of a world. The provided methods from [`take`](Host::take) on are the engine, and no host replaces them.
pub trait Host {
    type Input: Event;

    fn world(&mut self) -> &mut World<Self::Input>;

    /// Hands an input to the process of a machine.
    fn deliver(&mut self, node: usize, input: Self::Input) -> Verdict;

    /// The true time of the earliest timer that is not yet among the inputs.
    fn next_timer(&self) -> Option<u64>;

    /// The clocks have moved, so timers may be due. Under the shuffled schedule, they have moved by `jump` microseconds at once.
    fn wake(&mut self, jump: Option<u64>) -> Verdict;

    /// The leader of the highest term that has one now.
    fn leader(&self) -> Option<usize>;

    fn disk(&self, node: usize) -> &VirtualDisk;

    /// Ends the process of a machine, and queues the start of the next one. Without `loses_power`, chance decides about the power.
    fn end_process(&mut self, node: usize, loses_power: Option<bool>) -> Verdict;

    /// Makes a move of the host's own, and leaves the others to [`make_common`](Host::make_common).
    fn make(&mut self, what: Move, node: usize) -> Verdict;

    /// Makes the move of a step that has begun.
    fn perform(&mut self, step: &Step, node: usize) -> Verdict {
        (0..step.times).try_for_each(|_| self.make(step.what, node))
    }

    /// A lasting fault has begun. Does what the process must be told, before the fault ends that process.
    fn strike(&mut self, _node: usize, _fault: Fault) -> Verdict {
        Ok(())
    }

    /// A lasting fault has begun and struck, or some have ended.
    fn follow_faults(&mut self) -> Verdict {
        Ok(())
    }

    /// Whether an input must wait for the end of a fault that only this host understands.
    fn is_hindered(&mut self, _node: usize, _input: &Self::Input) -> bool {
        false
    }

    /// Sends one request of a steady load.
    fn request(&mut self, _node: usize) -> Verdict {
        Ok(())
    }

    /// The most inputs that may be handled while no time passes.
    fn at_once_max(&self) -> u64 {
        AT_ONCE_MAX
    }

    /// Performs a step, and handles the inputs that follow from it.
    fn take(&mut self, step: &Step) -> Verdict {
        if let Some(time) = step.time_ms {
            let now = self.world().log.now;
            self.pass((1_000 * time).saturating_sub(now))?;
        }
        let world = self.world();
        world.dice = world.log.dice_of_step(step.dice);
        world.inputs.count_step();
        // Without a leader, most steps would do nothing.
        let may_wait = step.time_ms.is_none() && step.what != Move::FailNextLeader;
        if may_wait && self.leader().is_none() && self.world().dice.one_in(2) {
            self.wait(2)?;
        }
        let (leader, world) = (self.leader(), self.world());
        let any = world.dice.place(world.machines);
        let stand_in = if step.time_ms.is_some() { world.first_voter() } else { any };
        let node = world.find(step.at, leader.unwrap_or(stand_in), any);
        world.log.step(node, step.what);
        if let Move::Fault(fault) = step.what {
            let until = step.for_ms.map_or(u64::MAX, |ms| world.log.now + 1_000 * ms);
            self.begin_fault(node, fault, until)?;
        } else {
            self.perform(step, node)?;
        }
        let world = self.world();
        world.note_partition();
        let end = if step.time_ms.is_some() { world.log.now } else { self.end_of_step() };
        self.flow_until(step.inputs.unwrap_or(u64::MAX), end)
    }

    /// Makes a move that needs nothing of the processes. Any other move has no effect.
    #[allow(clippy::wildcard_enum_match_arm, reason = "the other moves are those of single hosts")]
    fn make_common(&mut self, what: Move, node: usize, d: &mut Dice) -> Verdict {
        let (leader, world) = (self.leader(), self.world());
        match what {
            Move::Weather => {
                world.inputs.change_weather(node, d);
                world.reflexes.change(d);
            }
            Move::Load => world.begin_load(d),
            Move::Beat => return self.pass(HEARTBEAT >> d.pick(&[0, 0, 0, 1, 4])),
            Move::Wait if d.one_in(4) => return self.pass(HEARTBEAT * d.octaves(5)),
            Move::Wait => return self.wait(1 + d.octaves(4)),
            Move::Release => world.inputs.release(d),
            Move::Echo => world.inputs.echo(node, d),
            Move::Pause => {
                world.inputs.pause(node, d);
                // A shuffled pause lasts for a number of inputs, so it has no time to show.
                let until = if world.is_timed() { world.inputs.pauses[node] } else { world.log.now };
                world.log.record(Some(node), &|| What::Paused { until });
            }
            Move::Isolate => {
                let inputs = &mut world.inputs;
                inputs.focus = d.pick(&[node, inputs.focus]);
                inputs.cuts.fill(if d.one_in(8) { 0 } else { 1 << node });
                inputs.cuts[node] = if d.one_in(3) && leader != Some(node) { 0 } else { u8::MAX };
            }
            Move::CutLink => world.inputs.cuts[node] |= 1 << d.place(world.machines),
            Move::Mend => world.inputs.cuts.fill(0),
            Move::Blackout => {
                return (0..world.machines).try_for_each(|node| self.end_process(node, Some(true)));
            }
            Move::Crash => return self.end_process(node, None),
            Move::Kill | Move::PowerLoss => return self.end_process(node, Some(what == Move::PowerLoss)),
            _ => {}
        }
        Ok(())
    }

    /// Gives a machine a fault that lasts until this time, or until a step heals it.
    fn begin_fault(&mut self, node: usize, fault: Fault, until: u64) -> Verdict {
        let (used_bytes, leader, world) = (self.disk(node).used(), self.leader(), self.world());
        let leader = leader.unwrap_or(world.first_voter());
        let links = fault.links().map(|links| faults::links_of(links, node, leader, world.voters));
        world.inputs.faults.begin(
            (node, fault),
            (links.unwrap_or_default(), world.machines),
            used_bytes,
            until,
            &mut world.log,
        );
        self.strike(node, fault)?;
        if let Fault::Kill | Fault::PowerLoss = fault {
            self.end_process(node, Some(fault == Fault::PowerLoss))?;
        }
        self.follow_faults()
    }

    /// Something rare has happened to a node, and perhaps a move follows at once.
    fn react(&mut self, node: usize, trigger: Trigger) -> Verdict {
        let world = self.world();
        let Some((what, moves)) = world.reflexes.draw(trigger, &mut world.dice) else { return Ok(()) };
        world.log.step(node, what);
        self.make(what, node)?;
        let world = self.world();
        world.reflexes.resume(moves);
        world.inputs.end_calm();
        Ok(())
    }

    /// The latest time to which the inputs that follow a step may move the clocks.
    fn end_of_step(&mut self) -> u64 {
        let world = self.world();
        world.log.now + world.inputs.hardware.as_ref().map_or(0, |it| CYCLES_AFTER_STEP * it.timing.cycle())
    }

    /// Handles at most this many inputs: those that are due, and under the timed schedule those that are due soon.
    fn flow(&mut self, inputs: u64) -> Verdict {
        let end = self.end_of_step();
        self.flow_until(inputs, end)
    }

    /// The same, while the clocks move no further than to `end`.
    fn flow_until(&mut self, mut inputs: u64, end: u64) -> Verdict {
        let mut at_once = 0;
        while inputs > 0 {
            let world = self.world();
            let Some((node, input)) = world.inputs.next(&mut world.dice, &mut world.log) else {
                match world.inputs.next_due().filter(|due| world.is_timed() && *due <= end) {
                    Some(due) => self.advance(due)?,
                    None => break,
                }
                at_once = 0;
                continue;
            };
            if self.is_hindered(node, &input) {
                self.world().inputs.park(node, input);
                continue;
            }
            if at_once >= self.at_once_max() {
                return broken("busy-loop", node, "gets inputs without end, while no time passes");
            }
            (inputs, at_once) = (inputs - 1, at_once + 1);
            let world = self.world();
            world.log.count_input(node, input.kind(), &mut world.dice);
            self.deliver(node, input)?;
        }
        Ok(())
    }

    /// This many heartbeat intervals pass.
    fn wait(&mut self, beats: u64) -> Verdict {
        if self.world().is_timed() {
            self.pass(beats * HEARTBEAT)?;
            let now = self.world().log.now;
            return self.flow_until(u64::MAX, now);
        }
        for _ in 0..beats {
            // Candidates must get their ticks one by one.
            let parts = if self.leader().is_some() { 1 } else { 4 };
            for _ in 0..parts {
                self.pass(HEARTBEAT / parts)?;
                self.flow(u64::MAX)?;
            }
        }
        Ok(())
    }

    /// The clocks move: under the timed schedule from event to event, and otherwise at once.
    fn pass(&mut self, span: u64) -> Verdict {
        let end = self.world().log.now + span;
        if !self.world().is_timed() {
            return self.set_time(end, Some(span));
        }
        while let now = self.world().log.now
            && now < end
        {
            self.flow_until(u64::MAX, now)?;
            let due = self.world().inputs.next_due();
            self.advance(due.map_or(end, |due| due.min(end)))?;
        }
        Ok(())
    }

    /// Moves the clocks to this time, or to an earlier timer, request or end of a fault.
    fn advance(&mut self, latest: u64) -> Verdict {
        let (timer, world) = (self.next_timer(), self.world());
        let times = [timer, world.load.map(|load| load.next_at), world.inputs.faults.next_end()];
        let next = times.into_iter().flatten().fold(latest, u64::min).max(world.log.now + 1);
        self.set_time(next, None)?;
        if !self.world().take_request() {
            return Ok(());
        }
        let (leader, world) = (self.leader(), self.world());
        let any = world.dice.place(world.machines);
        let node = leader.filter(|_| world.dice.one_in(2)).unwrap_or(any);
        self.request(node)
    }

    fn set_time(&mut self, now: u64, jump: Option<u64>) -> Verdict {
        let world = self.world();
        world.note_partition();
        world.log.now = now;
        world.inputs.set_time(now);
        world.note_partition();
        if world.end_faults(|until| until <= now) {
            self.follow_faults()?;
        }
        self.wake(jump)
    }
}

//! The environment of a run: time, the queue of events, links, and machines with their disks and clocks.
//!
//! Nothing happens between two events, so idle time costs nothing.
//!
//! Architecture Invariant: this folder names no type of raft-core, and knows nothing of what runs on the machines.

mod disks;
mod events;
mod futures;
mod machine;
pub(crate) mod network;
mod records;

use raft_sim_oracles::failure::{Breach, FailureKind};

use crate::choices::{Choices, Stream};
use crate::counts::{Counter, Counts};
use crate::schedule::FaultKind;
use crate::swarm::Spec;
use crate::trace::{Fingerprint, Trace};

pub(crate) use events::{Event, Queue};
pub use machine::{Clock, Crash};
pub(crate) use machine::{Condition, Machine};
use network::{Network, Outgoing};
pub(crate) use records::number;

/// Events that waited for a paused process reach it within this many microseconds.
const WAKE_SPREAD: u64 = 4;

/// All that is around the processes of a run.
#[derive(Clone, Debug)]
#[doc(hidden)]
pub struct Env {
    pub(crate) setup: Spec,
    /// [`Spec::has_changes`] and [`Spec::has_set_backs`], which search all faults.
    pub(crate) has_changes: bool,
    pub(crate) has_set_backs: bool,
    /// Virtual time, in microseconds.
    pub now: u64,
    /// Events handled.
    pub events: u64,
    /// The event that is being handled, or was handled last.
    pub(crate) present: Event,
    /// The node whose replica or state machine was last called in this event. A panic is reported at that node.
    pub(crate) acting: Option<usize>,
    pub(crate) queue: Queue,
    pub(crate) period: Period,
    /// When a fault last struck a node. For a fault with a duration, when it ends.
    pub(crate) struck: u64,
    pub choices: Choices,
    /// For faults that pick something when they strike.
    pub(crate) fault_stream: Stream,
    /// For the room that a host gives the copy of a state.
    pub(crate) room_stream: Stream,
    /// For the order in which a resumed process handles the events that waited for it.
    wake_stream: Stream,
    /// They reach it within this many microseconds. With 1, they keep their order.
    pub(crate) wake_spread: u64,
    pub network: Network,
    /// By node.
    pub machines: Vec<Machine>,
    /// How many of the rare long commands were sent.
    pub(crate) long_commands: u64,
    /// The first report of something impossible. It fails the run at the end, if no rule failed before.
    pub(crate) violation: Option<Breach>,
    pub counts: Counts,
    pub fingerprint: Fingerprint,
    pub trace: Trace,
}

/// The parts of a run, in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Period {
    /// Anything may happen.
    Chaos,
    /// No node reaches another one, and no other fault begins.
    Outage { until: u64 },
    /// A quorum is healed, and must make progress.
    Healed,
}

impl Env {
    /// An environment before its first event. Its disks are empty.
    pub(crate) fn new(setup: Spec, mut choices: Choices, trace: Trace) -> Env {
        let nodes = usize::from(setup.nodes());
        let machines = (0..nodes).map(|node| Machine::new(&setup, &mut choices, node)).collect();
        let keeps = setup.faults.iter().any(|fault| fault.what == FaultKind::OldAnswers);
        let mut network = Network::new(setup.network.clone(), nodes, keeps, &mut choices);
        network.route(setup.distance, setup.far, setup.far_distance);
        Env {
            has_changes: setup.has_changes(),
            has_set_backs: setup.has_set_backs(),
            setup,
            now: 0,
            events: 0,
            present: Event::Reads,
            acting: None,
            queue: Queue::default(),
            period: Period::Chaos,
            struck: 0,
            fault_stream: choices.stream("fault", 0, 0),
            room_stream: choices.stream("room for copies", 0, 0),
            wake_stream: choices.stream("wake", 0, 0),
            wake_spread: WAKE_SPREAD,
            choices,
            network,
            machines,
            long_commands: 0,
            violation: None,
            counts: Counts::default(),
            fingerprint: Fingerprint::default(),
            trace,
        }
    }

    pub(crate) fn plan(&mut self, at: u64, event: Event) {
        self.queue.push(at.max(self.now), event);
    }

    /// Plans an event of the crate that drives this world.
    pub fn plan_cue(&mut self, at: u64, number: u32) {
        self.plan(at, Event::Cue { number });
    }

    /// Every event that has an effect passes here once.
    pub(crate) fn count_event(&mut self, event: Event, payload: u64) {
        let (kind, subject) = event.number();
        self.events += 1;
        self.fingerprint.add(kind << 56 ^ subject << 40 ^ self.now);
        self.fingerprint.add(payload);
    }

    /// Whether the process of a node stands still now.
    pub(crate) fn is_paused(&self, node: usize) -> bool {
        self.now < self.machines[node].condition.paused_until
    }

    /// Puts the present event off if its node is paused, and returns the new time. The events reach the node in any order, because a
    /// resumed process finds its timers, its socket and its clients at once.
    pub(crate) fn put_off(&mut self, node: usize) -> Option<u64> {
        if !self.is_paused(node) {
            return None;
        }
        self.counts.hit("pauses during which something arrived");
        let until = self.machines[node].condition.paused_until;
        let at = until + self.choices.below(self.wake_stream, self.wake_spread);
        self.plan(at, self.present);
        Some(at)
    }

    /// If a process is handling the events that have waited for it: when it has had them all.
    pub(crate) fn waking_until(&self, node: usize) -> Option<u64> {
        let since = self.machines[node].condition.paused_until;
        (since > 0 && (since..since + WAKE_SPREAD).contains(&self.now)).then(|| since + WAKE_SPREAD)
    }

    /// Sends a datagram. Returns an effect if it is lost at once.
    pub(crate) fn send(&mut self, out: &Outgoing<'_>) -> Option<Counter> {
        let delay = self.machines[out.from].slowness(self.now) * self.setup.network.latency / 8;
        self.send_at(self.now + delay, out)
    }

    /// The same for a datagram that leaves its machine at this time.
    pub(crate) fn send_at(&mut self, leaves: u64, out: &Outgoing<'_>) -> Option<Counter> {
        let Env { network, choices, counts, queue, .. } = self;
        network
            .send(choices, counts, leaves, out, &mut |at, packet| queue.push(at, Event::Deliver { packet }))
    }

    /// Something impossible was reported, perhaps by one node.
    pub(crate) fn note_violation(&mut self, node: Option<usize>, what: impl FnOnce() -> String) {
        self.violation.get_or_insert_with(|| Breach {
            node,
            ..Breach::new(FailureKind::Invariant, "violation", what())
        });
    }

    /// Whether the chaos is over.
    pub(crate) fn is_closing(&self) -> bool {
        self.period != Period::Chaos
    }

    pub(crate) fn is_healed(&self) -> bool {
        self.period == Period::Healed
    }

    /// All nodes, as bits.
    pub(crate) fn all(&self) -> u16 {
        (1u16 << self.machines.len()) - 1
    }

    /// The cut between a group of nodes and the others, in both directions.
    pub(crate) fn apart(&self, side: &[usize]) -> Vec<u16> {
        let side = side.iter().fold(0u16, |mask, node| mask | 1 << node);
        let row = |node: usize| if side >> node & 1 == 1 { self.all() & !side } else { side };
        (0..self.machines.len()).map(row).collect()
    }

    /// The time from one node to another and back, with the jitter and the asymmetry of the links.
    pub(crate) fn round_trip(&self) -> u64 {
        let network = &self.setup.network;
        2 * ((network.latency + network.jitter) * network.asymmetry.max(1) + self.setup.longest_distance())
    }
}

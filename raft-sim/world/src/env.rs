//! The environment of a subject's run: time, the queue of events, links, and machines with their disks and clocks.
//!
//! Nothing happens between two events, so idle time costs nothing.
//!
//! Architecture Invariant: this folder names no type of raft-core, and knows nothing of what runs on the machines.

mod disks;
mod events;
mod machine;
pub(crate) mod network;
mod records;

use crate::choices::{Choices, Stream};
use crate::counts::{Counter, Counts};
use crate::swarm::Setup;
use crate::trace::{Fingerprint, Trace};

pub(crate) use events::{Event, Queue};
pub use machine::{Clock, Crash};
pub(crate) use machine::{Condition, Machine};
use network::{Network, Outgoing};
pub(crate) use records::number;

/// Events that waited for a paused process reach it within this many microseconds.
const WAKE_SPREAD: u64 = 4;

/// All that is around the processes of a run.
#[derive(Debug)]
#[doc(hidden)]
pub struct Env {
    pub(crate) setup: Setup,
    /// Virtual time, in microseconds.
    pub now: u64,
    /// Events handled.
    pub events: u64,
    /// The event that is being handled, or was handled last.
    pub(crate) present: Event,
    pub(crate) queue: Queue,
    pub(crate) period: Period,
    pub choices: Choices,
    /// For faults that pick something when they strike.
    pub(crate) fault_stream: Stream,
    /// For the order in which a resumed process handles the events that waited for it.
    wake_stream: Stream,
    /// They reach it within this many microseconds. With 1, they keep their order.
    pub(crate) wake_spread: u64,
    pub network: Network,
    /// By node.
    pub machines: Vec<Machine>,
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
    /// All faults have ended, and the cluster must make progress.
    Healed,
}

impl Env {
    /// An environment before its first event. Its disks are empty.
    pub(crate) fn new(setup: Setup, mut choices: Choices, mut trace: Trace) -> Env {
        (trace.nodes, trace.voters, trace.clients) = (setup.nodes(), setup.voters, setup.load.clients);
        trace.is_of_subject = true;
        let nodes = usize::from(setup.nodes());
        let machines = (0..nodes).map(|node| Machine::new(&setup, &mut choices, node)).collect();
        let network = Network::new(setup.network.clone(), nodes, &mut choices);
        Env {
            setup,
            now: 0,
            events: 0,
            present: Event::Start { node: 0, generation: 0 },
            queue: Queue::default(),
            period: Period::Chaos,
            fault_stream: choices.stream("fault", 0, 0),
            wake_stream: choices.stream("wake", 0, 0),
            wake_spread: WAKE_SPREAD,
            choices,
            network,
            machines,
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
        let far = if network.far == 0 { 0 } else { network.far_distance };
        2 * ((network.latency + network.jitter) * network.asymmetry.max(1) + network.distance + far)
    }
}

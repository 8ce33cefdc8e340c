//! The events of a world, and the times for which they are planned.

use std::cmp::Ordering;
use std::collections::BinaryHeap;

/// The planned events, ordered by time, and then by the order in which they were planned.
#[derive(Clone, Debug, Default)]
pub(crate) struct Queue {
    heap: BinaryHeap<Planned>,
    /// Events planned so far.
    planned: u64,
}

/// The earliest one is the greatest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Planned {
    at: u64,
    number: u64,
    event: Event,
}

impl Ord for Planned {
    fn cmp(&self, other: &Planned) -> Ordering {
        // One comparison needs no branch, and the branches in a heap can't be predicted.
        let key = |planned: &Planned| u128::from(planned.at) << 64 | u128::from(planned.number);
        key(other).cmp(&key(self))
    }
}

impl PartialOrd for Planned {
    fn partial_cmp(&self, other: &Planned) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Queue {
    pub(super) fn push(&mut self, at: u64, event: Event) {
        self.planned += 1;
        self.heap.push(Planned { at, number: self.planned, event });
    }

    /// The next event, and its time.
    pub(crate) fn pop(&mut self) -> Option<(u64, Event)> {
        self.heap.pop().map(|Planned { at, event, .. }| (at, event))
    }

    /// Plans some events for this time instead of their own.
    pub(super) fn move_to(&mut self, to: u64, moves: impl Fn(Event) -> bool) {
        let moved =
            |planned: Planned| if moves(planned.event) { Planned { at: to, ..planned } } else { planned };
        self.heap = std::mem::take(&mut self.heap).into_iter().map(moved).collect();
    }
}

/// An event. An event of a process has the generation of this process; if the generation has changed, the event is void.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Event {
    /// A datagram reaches the end of its link.
    Deliver { packet: u32 },
    /// The timer of a process is due.
    Tick { node: u8, generation: u32 },
    /// A process starts.
    Start { node: u8, generation: u32 },
    /// A machine whose process was killed loses power too.
    PowerLoss { node: u8 },
    /// A client's request reaches a node.
    Request { id: u32 },
    /// A node's answer reaches a client.
    Reply { id: u32 },
    /// A client's timer.
    Client { client: u32, token: u32 },
    /// A fault of the schedule begins.
    FaultBegins { fault: u32 },
    /// A fault of the schedule ends.
    FaultEnds { fault: u32 },
    /// A fault with several steps takes the next one.
    FaultGoesOn { fault: u32 },
    /// An operation of a job of a subject ends.
    JobDone { node: u8, generation: u32, job: u32 },
    /// An event of the crate that drives this world.
    Cue { number: u32 },
}

impl Event {
    /// The node whose disk operation ends.
    pub(crate) fn disk(self) -> Option<u8> {
        if let Event::JobDone { node, .. } = self { Some(node) } else { None }
    }

    /// Its kind and its subject, for the fingerprint.
    pub(crate) fn number(self) -> (u64, u64) {
        match self {
            Event::Deliver { packet } => (1, packet.into()),
            Event::Tick { node, .. } => (3, node.into()),
            Event::Start { node, .. } => (4, node.into()),
            Event::PowerLoss { node } => (5, node.into()),
            Event::Request { id } => (6, id.into()),
            Event::Reply { id } => (7, id.into()),
            Event::Client { client, .. } => (8, client.into()),
            Event::FaultBegins { fault } => (9, fault.into()),
            Event::FaultEnds { fault } => (10, fault.into()),
            Event::FaultGoesOn { fault } => (14, fault.into()),
            Event::JobDone { node, .. } => (19, node.into()),
            Event::Cue { number } => (24, number.into()),
        }
    }
}

//! The events of a world, and the times for which they are planned.

/// A planned event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Planned {
    /// When, in microseconds of virtual time.
    pub(super) at: u64,
    /// Orders the events of one moment by when they were planned.
    pub(super) sequence: u64,
    pub(super) event: Event,
}

/// An event. An event of a process has the generation of this process; if the generation has changed, the event is void.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Event {
    /// A datagram reaches the end of its link.
    Deliver { packet: u32 },
    /// The disk operation under way ends.
    DiskDone { node: u8, generation: u32 },
    /// An operation of a snapshot's writing ends.
    WritingDone { node: u8, generation: u32 },
    /// An operation on an incoming snapshot ends.
    ReceivingDone { node: u8, generation: u32 },
    /// A read from the disk ends.
    ReadDone { node: u8, generation: u32, read: u32 },
    /// A replica's tick is due.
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
    /// The nodes that overtake a leader take snapshots.
    Compact { fault: u32 },
    /// A further fault of the deployment strikes.
    Further { fault: u32 },
    /// The next commands of a steady load come. `round` counts the loads of the run.
    Load { round: u32 },
    /// The next queries of a steady load come.
    Reads,
}

impl Event {
    /// The node whose disk operation ends.
    pub(super) fn disk(self) -> Option<u8> {
        match self {
            Event::DiskDone { node, .. }
            | Event::WritingDone { node, .. }
            | Event::ReceivingDone { node, .. }
            | Event::ReadDone { node, .. } => Some(node),
            Event::Deliver { .. }
            | Event::Tick { .. }
            | Event::Start { .. }
            | Event::PowerLoss { .. }
            | Event::Request { .. }
            | Event::Reply { .. }
            | Event::Client { .. }
            | Event::FaultBegins { .. }
            | Event::FaultEnds { .. }
            | Event::FaultGoesOn { .. }
            | Event::Further { .. }
            | Event::Load { .. }
            | Event::Reads
            | Event::Compact { .. } => None,
        }
    }

    /// Its kind and its subject, for the fingerprint.
    pub(super) fn number(self) -> (u64, u64) {
        match self {
            Event::Deliver { packet } => (1, packet.into()),
            Event::DiskDone { node, .. } => (2, node.into()),
            Event::Tick { node, .. } => (3, node.into()),
            Event::Start { node, .. } => (4, node.into()),
            Event::PowerLoss { node } => (5, node.into()),
            Event::Request { id } => (6, id.into()),
            Event::Reply { id } => (7, id.into()),
            Event::Client { client, .. } => (8, client.into()),
            Event::FaultBegins { fault } => (9, fault.into()),
            Event::FaultEnds { fault } => (10, fault.into()),
            Event::WritingDone { node, .. } => (11, node.into()),
            Event::ReadDone { node, .. } => (12, node.into()),
            Event::Compact { fault } => (13, fault.into()),
            Event::FaultGoesOn { fault } => (14, fault.into()),
            Event::ReceivingDone { node, .. } => (15, node.into()),
            Event::Further { fault } => (16, fault.into()),
            Event::Load { round } => (17, round.into()),
            Event::Reads => (18, 0),
        }
    }
}

//! The inputs of a node, and the faults that aim at single kinds of message or job.

use raft_core::Index;
use raft_core::journal::{DiskOp, Scrubbed, WrittenSnapshot};
use raft_core::message::{Envelope, Message};
use raft_core::replica::erased::Erased;
use raft_core::replica::{LoadJob, LoadOutcome, Work, Worked};
use raft_core::{Member, Wanted};

use super::deployment::Writes;
use crate::disk_ops::cost_of;
use crate::steps::Timing;
use crate::world::{Class, Cost, Event, FIRST_MESSAGE_KIND, HEADER_BYTES, Order, place_of};

/// A job is two inputs, since much can happen between its effect and its report.
pub(super) enum Input {
    Message(Envelope),
    /// With its sender.
    Datagram(Member, Box<[u8]>),
    Start,
    Tick,
    Poll,
    Batch(Vec<DiskOp>),
    BatchDone,
    Receive(Vec<DiskOp>),
    /// With the number of the operations that had room, unless all had.
    Received(Option<usize>),
    Write(Vec<DiskOp>, Box<WrittenSnapshot>),
    /// None if there was no room.
    Written(Option<Box<WrittenSnapshot>>),
    Load(Box<LoadJob>),
    Loaded(Box<LoadOutcome>),
    Work(Work<Erased>),
    Worked(Box<Worked<Erased>>),
    Scrubbed(Box<Scrubbed>),
    /// Under the preset `lasting`: the next operation of a job ends.
    Operation(Box<Writes>),
    Order(Box<Order>),
}

impl Event for Input {
    fn is_rare(&self) -> bool {
        match self {
            Input::Message(Envelope { message, .. }) => !matches!(
                message,
                Message::Append(_)
                    | Message::AppendAcknowledgement(_)
                    | Message::Heartbeat(_)
                    | Message::HeartbeatAnswer(_)
                    | Message::PreVote(_)
                    | Message::Recall(_)
                    | Message::StateDigest(_)
                    | Message::DigestRequest(_)
            ),
            Input::Work(work) => work.is_restore(),
            Input::Tick
            | Input::Datagram(..)
            | Input::Poll
            | Input::Batch(_)
            | Input::BatchDone
            | Input::Operation(_)
            | Input::Order(_)
            | Input::Worked(_) => false,
            Input::Start
            | Input::Receive(_)
            | Input::Received(_)
            | Input::Write(..)
            | Input::Written(_)
            | Input::Load(_)
            | Input::Loaded(_)
            | Input::Scrubbed(_) => true,
        }
    }

    fn kind(&self) -> usize {
        match self {
            Input::Message(envelope) => FIRST_MESSAGE_KIND + kind_of(&envelope.message),
            // All datagrams have the fates of one kind of message.
            Input::Datagram(..) => FIRST_MESSAGE_KIND,
            Input::Start => 0,
            Input::Tick => 1,
            Input::Poll | Input::Order(_) => 2,
            Input::Batch(_) | Input::Operation(_) => 3,
            Input::BatchDone => 4,
            Input::Receive(_) => 5,
            Input::Received(_) => 6,
            Input::Write(..) => 7,
            Input::Written(_) => 8,
            Input::Load(_) => 9,
            Input::Loaded(_) => 10,
            Input::Work(work) if work.is_restore() => 14,
            Input::Work(_) => 11,
            Input::Worked(_) => 12,
            Input::Scrubbed(_) => 13,
        }
    }

    #[allow(clippy::wildcard_enum_match_arm, reason = "the others are timers, orders and reports")]
    fn class(&self) -> Class {
        match self {
            Input::Message(Envelope { from, .. }) | Input::Datagram(from, _) => {
                Class::Message(place_of(*from))
            }
            Input::Start => Class::Start,
            Input::Batch(_) | Input::Receive(_) | Input::Write(..) | Input::Operation(_) => Class::Disk,
            Input::Load(_) | Input::Loaded(_) | Input::Scrubbed(_) => Class::Disk,
            Input::Work(_) | Input::Worked(_) => Class::StateMachine,
            _ => Class::Other,
        }
    }

    #[allow(clippy::wildcard_enum_match_arm, reason = "timers, polls and the reports of jobs take no time")]
    fn cost(&self, timing: &Timing) -> Option<Cost> {
        let usual_us = match self {
            Input::Batch(ops) | Input::Receive(ops) | Input::Write(ops, _) => {
                return Some(cost_of(ops, timing));
            }
            // The host knows the cost of these jobs once it has run them.
            _ if timing.is_detailed => return None,
            Input::Load(_) | Input::Scrubbed(_) => timing.sync_us / 2,
            Input::Work(_) => timing.apply_us,
            Input::Start => 4 * timing.sync_us,
            _ => return None,
        };
        Some(Cost { usual_us, bytes: 0 })
    }

    #[allow(clippy::wildcard_enum_match_arm, reason = "all other messages are short")]
    fn wire_bytes(&self) -> u64 {
        let body = match self {
            Input::Datagram(_, bytes) => bytes.len() as u64,
            Input::Message(envelope) => match &envelope.message {
                Message::Append(append) => append.entries.iter().map(|entry| entry.size()).sum(),
                Message::SnapshotChunk(chunk) => chunk.bytes.len() as u64,
                _ => 0,
            },
            _ => 0,
        };
        HEADER_BYTES + body
    }

    fn copy(&self) -> Option<Input> {
        if let Input::Datagram(from, bytes) = self {
            return Some(Input::Datagram(*from, bytes.clone()));
        }
        self.envelope().cloned().map(Input::Message)
    }

    fn is_echoed(&self) -> bool {
        self.envelope().is_some()
    }

    fn needs_order(&self) -> bool {
        matches!(self, Input::Message(Envelope { message: Message::Append(_), .. }))
    }
}

impl Input {
    pub(super) fn envelope(&self) -> Option<&Envelope> {
        if let Input::Message(envelope) = self { Some(envelope) } else { None }
    }

    /// Whether it is a job of the node, or the report of one.
    pub(super) fn is_job(&self) -> bool {
        !matches!(self, Input::Message(_) | Input::Datagram(..) | Input::Tick)
    }

    pub(super) fn words(&self) -> String {
        match self {
            Input::Message(envelope) => format!("gets {}", envelope.message.name()),
            Input::Datagram(from, bytes) => format!("gets a datagram of {} bytes from {from}", bytes.len()),
            Input::Start => "starts".to_owned(),
            Input::Tick => "ticks".to_owned(),
            Input::Poll => "is polled late".to_owned(),
            Input::Batch(_) => "performs a batch".to_owned(),
            Input::BatchDone => "learns that its batch is done".to_owned(),
            Input::Receive(_) => "stores an incoming snapshot".to_owned(),
            Input::Received(None) => "learns that the incoming pieces are stored".to_owned(),
            Input::Received(Some(_)) => "learns that the incoming snapshot has no room".to_owned(),
            Input::Write(_, written) => {
                format!("writes its snapshot of {}", written.meta().last)
            }
            Input::Written(Some(_)) => "learns that its snapshot is written".to_owned(),
            Input::Written(None) => "learns that its snapshot has no room".to_owned(),
            Input::Load(job) => match &job.request().wanted {
                Wanted::Entries { from, .. } => format!("reads its log from index {} on", from.0),
                Wanted::Chunk { snapshot, offset, .. } => {
                    format!("reads its snapshot of {} from byte {offset} on", snapshot.last)
                }
            },
            Input::Loaded(_) => "learns what was read".to_owned(),
            Input::Work(work) if work.is_restore() => "restores its state from a snapshot".to_owned(),
            Input::Work(_) => "runs its state machine".to_owned(),
            Input::Worked(_) => "learns that its work is done".to_owned(),
            Input::Scrubbed(_) => "learns what its scrubber has read".to_owned(),
            Input::Operation(_) => "finishes an operation on its disk".to_owned(),
            Input::Order(_) => "gets a request".to_owned(),
        }
    }
}

/// Each piece of a snapshot names a wrong index as the snapshot's last one. Answers get the real index back, so that the transfer goes on.
#[derive(Clone, Copy)]
pub(super) struct Forgery {
    pub(super) named: Index,
    pub(super) real: Index,
}

/// Faults that aim at one kind of message or job, until the next calm.
#[derive(Clone, Copy, Default)]
pub(super) struct Aimed {
    /// All batches wait until they are released.
    pub(super) holds_batches: bool,
    /// As bits, the nodes at which no snapshot finds room.
    pub(super) full_disks: u8,
    /// Picks the kinds of message that never arrive.
    pub(super) loses: Option<fn(&Message) -> bool>,
}

impl Forgery {
    pub(super) fn alter(&mut self, message: &mut Message) {
        if let Message::SnapshotChunk(chunk) = message {
            self.real = std::mem::replace(&mut chunk.snapshot.last.index, self.named);
        } else if let Message::SnapshotChunkAnswer(answer) = message {
            answer.snapshot.index = self.real;
        }
    }
}

/// The number of a message's kind, which is below `MESSAGE_KINDS`.
fn kind_of(message: &Message) -> usize {
    match message {
        Message::PreVote(_) => 0,
        Message::PreVoteAnswer(_) => 1,
        Message::RequestVote(_) => 2,
        Message::VoteAnswer(_) => 3,
        Message::Append(_) => 4,
        Message::AppendAcknowledgement(_) => 5,
        Message::AppendRejection(_) => 6,
        Message::Heartbeat(_) => 7,
        Message::HeartbeatAnswer(_) => 8,
        Message::StaleTerm(_) => 9,
        Message::ReadIndex(_) => 10,
        Message::ReadIndexAnswer(_) => 11,
        Message::Abstention(_) => 12,
        Message::AbstentionAnswer(_) => 13,
        Message::Forward(_) => 14,
        Message::ForwardAnswer(_) => 15,
        Message::SnapshotChunk(_) => 16,
        Message::SnapshotChunkAnswer(_) => 17,
        Message::TimeoutNow(_) => 18,
        Message::NotMember(_) => 19,
        Message::FitnessReport(_) => 20,
        Message::Recall(_) => 21,
        Message::RecallAnswer(_) => 22,
        Message::StateDigest(_) | Message::DigestRequest(_) => 23,
        Message::SnapshotRequest(_) => 24,
        Message::Quiesce(_) => 25,
        Message::Wake(_) => 26,
    }
}

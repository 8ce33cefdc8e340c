//! Promises of the core whose breach only rare faults expose. So they are checked where they are made.

use raft_core::journal::DiskOp;
use raft_core::message::{Envelope, Message};
use raft_core::{Config, Entry, Instant};
use raft_sim_oracles::failure::{Breach, FailureKind};

use crate::cluster::{ByNode, Scene};
use crate::disk_ops::{describe, is_sync};
use crate::rules::fact::Fact;
use crate::swarm::Settings;

/// A batch ends with a sync: its host reports it as durable.
fn check_batch(node: usize, ops: &[DiskOp]) -> Result<(), Breach> {
    let Some(last) = ops.last().filter(|last| !is_sync(last)) else { return Ok(()) };
    let what = format!("a batch of n{} ends without a sync: {}", node + 1, describe(last));
    Err(Breach::new(FailureKind::Invariant, "batch-synced", what))
}

/// A message keeps the limit in bytes that the host has set for its network. Only a single entry may be longer.
fn check_size(node: usize, message: &Message, settings: &Settings) -> Result<(), Breach> {
    let (bytes, most) = if let Message::Append(append) = message
        && append.entries.len() > 1
    {
        (append.entries.iter().map(Entry::size).sum(), settings.append_bytes_max)
    } else if let Message::SnapshotChunk(chunk) = message {
        (chunk.bytes.len() as u64, settings.chunk_bytes_max)
    } else {
        return Ok(());
    };
    if bytes <= most {
        return Ok(());
    }
    let what = format!("n{} sends {} with {bytes} bytes, and its limit is {most}", node + 1, message.name());
    Err(Breach::new(FailureKind::Invariant, "message-size", what))
}

/// The file of a node's own snapshot is created with its whole length: a full disk shows at once, and not in the middle.
/// Only within the room that its host has named may it grow instead.
fn check_allocated(node: usize, ops: &[DiskOp], room: u64) -> Result<(), Breach> {
    let (mut created, mut written) = (0, 0);
    for op in ops {
        match op {
            DiskOp::Create { bytes, .. } => created = *bytes,
            DiskOp::Write { offset, bytes, .. } => written = written.max(offset + bytes.len() as u64),
            DiskOp::Sync { .. } | DiskOp::Remove { .. } | DiskOp::SyncDirectory => {}
        }
    }
    if created == written || (created == 0 && written <= room) {
        return Ok(());
    }
    let what = format!("n{} creates a file of {created} bytes for a snapshot of {written}", node + 1);
    Err(Breach::new(FailureKind::Invariant, "snapshot-allocated", what))
}

/// A node that has started asks the others what they have heard of it. Until the first answer or its timeout, it must promise nothing: its
/// disk may be an older copy.
#[derive(Clone, Copy, Debug, Default)]
struct Recall {
    /// By the node's clock.
    until: Instant,
    has_asked: bool,
}

impl Recall {
    /// A node starts.
    fn new(now: Instant, config: &Config) -> Recall {
        Recall { until: now.plus(config.recall_timeout.min(config.election_timeout)), has_asked: false }
    }

    /// An answer came, or the node's clock no longer shows how long it has waited.
    fn end(&mut self) {
        self.until = Instant(0);
    }

    /// The node sends a message.
    fn check_sent(&mut self, node: usize, now: Instant, message: &Message) -> Result<(), Breach> {
        self.has_asked |= matches!(message, Message::Recall(_));
        let is_promise = matches!(message, Message::AppendAcknowledgement(_) | Message::VoteAnswer(_));
        if !is_promise || !self.has_asked || now >= self.until {
            return Ok(());
        }
        let name = message.name();
        let what = format!("n{} sends {name} before any member has answered its rollback check", node + 1);
        Err(Breach::new(FailureKind::Invariant, "recall-first", what))
    }
}

/// The promises of all processes.
#[derive(Clone, Debug, Default)]
pub(crate) struct Promises {
    /// Whether each must still wait for the others after its start.
    recalls: ByNode<Recall>,
}

impl Promises {
    #[inline(always)]
    pub(in crate::rules) fn see(&mut self, fact: Fact<'_>, scene: Scene<'_>) -> Result<(), Breach> {
        match fact {
            Fact::Started { node, config } => self.recalls[node] = Recall::new(scene.reading(node), config),
            Fact::Sent { node, envelope } => {
                check_size(node, &envelope.message, &scene.env.setup.settings)?;
                self.recalls[node].check_sent(node, scene.reading(node), &envelope.message)?;
            }
            Fact::Took { node, envelope: Envelope { message: Message::RecallAnswer(_), .. }, .. }
            | Fact::ClockSetBack { node } => self.recalls[node].end(),
            Fact::BatchBegun { node, ops, .. } => check_batch(node, ops)?,
            Fact::SnapshotBegun { node, ops, room, .. } => check_allocated(node, ops, room)?,
            _ => {}
        }
        Ok(())
    }

    /// Whether the time is over in which a node waits for answers at least.
    pub(crate) fn has_waited(&self, scene: Scene<'_>, node: usize) -> bool {
        scene.running(node).is_none() || scene.reading(node) >= self.recalls[node].until
    }
}

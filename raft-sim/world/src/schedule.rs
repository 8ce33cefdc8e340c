//! The fault schedule of a run of a `Hunt`: what happens, when, to which nodes, and for how long. You can print the list, edit it
//! and run it again.

use raft_core::message::Message;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::counts::Counter;

/// One fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Fault {
    /// When it begins, in microseconds of virtual time.
    pub at: u64,
    /// How long it lasts; for a crash, how long the node stays down.
    pub duration: u64,
    /// The kind of the fault.
    pub what: FaultKind,
}

/// The nodes that a fault strikes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Target {
    /// The nodes whose bit is set; node 0 is the lowest bit.
    Nodes(u16),
    /// The node that leads when the fault begins. If no node leads, the time of the fault picks one.
    Leader,
}

/// The kind of a fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FaultKind {
    /// The process is killed; the cache survives.
    Kill(Target),
    /// The machine loses power.
    PowerLoss(Target),
    /// The process is killed, and the machine loses power half of the duration later.
    KillThenPowerLoss(Target),
    /// All machines lose power.
    ClusterPowerLoss,
    /// The process is paused, while its clock keeps running.
    Pause(Target),
    /// Everything on the node takes longer, by this many times the usual time.
    Slow(Target, u32),
    /// The node's clock jumps ahead by this many microseconds.
    ClockJump(Target, u64),
    /// No disk operation completes.
    DiskStall(Target),
    /// The next sync fails.
    SyncError(Target),
    /// The next write fails.
    WriteError(Target),
    /// No file can grow, and new files must be empty. Existing bytes can be overwritten, because files are fully
    /// allocated.
    DiskFull(Target),
    /// The process is asked to take a snapshot.
    Snapshot(Target),
    /// The process is asked to replace its state by a snapshot from the leader.
    StateDamage(Target),
    /// The leader still believes that it leads while the other nodes elect a new leader and write. See [`Deception`].
    StaleLeader(Deception),
    /// The leader is cut off for the duration. Afterwards, datagrams from before the fault are delivered again.
    OldAnswers,
    /// The operator asks the leader for a membership change, and repeats the request until the duration is over.
    Change(Change),
    /// The operator asks the leader to hand its leadership over to this node, or to the next one.
    Transfer(Option<u8>),
    /// Links are cut.
    Partition {
        /// The shape of the partition.
        shape: Shape,
        /// For each sender, the receivers that it can't reach, as bits. Empty for [`Shape::Leader`].
        cut: Vec<u16>,
        /// The kinds of message that are dropped, as bits in the order of `Capabilities::messages`.
        messages: u32,
    },
    /// Some kinds of message from some nodes are held back, and then arrive at once. Answers arrive long after their requests
    /// were dropped.
    Hold {
        /// The senders, as bits.
        from: u16,
        /// The kinds, as bits in the order of `Capabilities::messages`.
        messages: u32,
    },
    /// A link holds all datagrams back, and then delivers them at once.
    Clog {
        /// The sender.
        from: u8,
        /// The receiver.
        to: u8,
    },
}

impl FaultKind {
    /// The fault's name in a setup file, written as separate words.
    #[must_use]
    pub fn words(&self) -> String {
        let name = match serde_json::to_value(self) {
            Ok(Value::String(name)) => name,
            Ok(Value::Object(fields)) => fields.keys().next().cloned().unwrap_or_default(),
            Ok(_) | Err(_) => String::from("fault"),
        };
        name.replace('_', " ")
    }

    /// The nodes that it strikes, if it names them.
    #[doc(hidden)]
    pub fn target(&self) -> Option<Target> {
        self.clone().target_mut().copied()
    }

    /// The same, to be changed.
    #[allow(clippy::wildcard_enum_match_arm, reason = "most kinds have no target")]
    #[doc(hidden)]
    pub fn target_mut(&mut self) -> Option<&mut Target> {
        match self {
            FaultKind::Kill(target)
            | FaultKind::PowerLoss(target)
            | FaultKind::KillThenPowerLoss(target)
            | FaultKind::Pause(target)
            | FaultKind::DiskStall(target)
            | FaultKind::SyncError(target)
            | FaultKind::WriteError(target)
            | FaultKind::DiskFull(target)
            | FaultKind::Snapshot(target)
            | FaultKind::StateDamage(target)
            | FaultKind::Slow(target, _)
            | FaultKind::ClockJump(target, _) => Some(target),
            _ => None,
        }
    }

    /// Whether this is an action of the operator rather than a fault.
    #[must_use]
    pub fn is_operation(&self) -> bool {
        matches!(self, FaultKind::Change(_) | FaultKind::Transfer(_))
    }
}

/// A membership change that the operator requests. All variants except `To` are relative to the configuration at that
/// time, and their number picks the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Change {
    /// Exactly these nodes, as bit masks.
    To {
        /// The voters.
        voters: u16,
        /// The learners.
        learners: u16,
    },
    /// One more voter.
    AddVoter(u8),
    /// One more learner.
    AddLearner(u8),
    /// One member fewer.
    Remove(u8),
    /// One node in the place of another one.
    Replace(u8),
    /// A voter becomes a learner.
    Demote(u8),
    /// The leader leaves the cluster.
    RemoveLeader,
}

/// Why an old leader does not notice that it is deposed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Deception {
    /// Messages to the leader arrive later and later; the delay grows up to the duration. Then the other nodes receive nothing
    /// from the leader, while it still receives their earlier messages.
    LateAnswers,
    /// The leader is paused. When it goes on, it handles its clients, its timers and its socket in any order.
    Pause,
}

/// The shapes of partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Shape {
    /// One node against the rest.
    Isolate,
    /// Two halves.
    Halves,
    /// Some links in one direction.
    OneWay,
    /// Two halves that share one node.
    Bridge,
    /// Each node reaches a majority, and no two nodes reach the same one.
    Ring,
    /// The leader, alone.
    Leader,
    /// Some kinds of message only.
    Kinds,
    /// The others receive nothing from the leader.
    Unheard,
}

impl Shape {
    /// The effect that counts a datagram dropped by this partition.
    #[must_use]
    #[doc(hidden)]
    pub(crate) fn counter(self) -> Counter {
        match self {
            Shape::Isolate => "datagrams dropped: isolate one",
            Shape::Halves => "datagrams dropped: halves",
            Shape::OneWay => "datagrams dropped: one way",
            Shape::Bridge => "datagrams dropped: bridge",
            Shape::Ring => "datagrams dropped: ring",
            Shape::Leader => "datagrams dropped: leader cut off",
            Shape::Kinds => "datagrams dropped: by message kind",
            Shape::Unheard => "datagrams dropped: leader not heard",
        }
    }
}

/// How many kinds of message there are.
pub const MESSAGE_KINDS: u8 = 27;

/// Returns the number of a message's kind, which is below [`MESSAGE_KINDS`].
#[must_use]
pub(crate) fn message_kind(message: &Message) -> u8 {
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

/// Returns the nodes whose bits are set in `mask`. Node 0 is the lowest bit.
pub(crate) fn nodes_of(mask: u16) -> impl Iterator<Item = usize> {
    (0..16).filter(move |node| mask >> node & 1 == 1)
}

/// The first node of a mask, counted from a node on.
pub(crate) fn first_of(mask: u16, from: u8) -> u16 {
    let from = u32::from(from) % 16;
    let turned = mask.rotate_right(from);
    if turned == 0 { 0 } else { (1u16 << turned.trailing_zeros()).rotate_left(from) }
}

/// The voters and learners after a change, in a cluster of these nodes.
pub(crate) fn members_after(
    change: Change,
    (voters, learners): (u16, u16),
    leader: u16,
    all: u16,
) -> (u16, u16) {
    let spares = all & !voters & !learners;
    let after = match change {
        Change::To { voters, learners } => (voters & all, learners & all & !voters),
        Change::AddVoter(node) => {
            let new = first_of(all & !voters, node);
            (voters | new, learners & !new)
        }
        Change::AddLearner(node) => (voters, learners | first_of(spares, node)),
        Change::Remove(node) => {
            let old = first_of(voters | learners, node);
            (voters & !old, learners & !old)
        }
        Change::Replace(node) => {
            let (old, new) = (first_of(voters, node), first_of(all & !voters, node));
            if new == 0 { (voters, learners) } else { (voters & !old | new, learners & !new) }
        }
        Change::Demote(node) => {
            let old = first_of(voters, node);
            (voters & !old, learners | old)
        }
        Change::RemoveLeader => (voters & !leader, learners),
    };
    // A cluster keeps a voter.
    if after.0 == 0 { (voters, learners) } else { after }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_takes_the_next_node_that_it_can_take() {
        let (all, present) = (0b1_1111, (0b0_0111, 0b0_1000));
        let after = |change| members_after(change, present, 0b0_0001, all);
        assert_eq!(after(Change::AddVoter(0)), (0b0_1111, 0), "a learner first");
        assert_eq!(after(Change::AddVoter(4)), (0b1_0111, 0b0_1000));
        assert_eq!(after(Change::AddLearner(0)), (0b0_0111, 0b1_1000));
        assert_eq!(after(Change::Remove(3)), (0b0_0111, 0));
        assert_eq!(after(Change::Remove(4)), (0b0_0110, 0b0_1000), "from the beginning");
        assert_eq!(after(Change::Replace(1)), (0b0_1101, 0));
        assert_eq!(after(Change::Demote(1)), (0b0_0101, 0b0_1010));
        assert_eq!(after(Change::RemoveLeader), (0b0_0110, 0b0_1000));
        assert_eq!(after(Change::To { voters: 0, learners: 1 }), present, "nobody would vote");
    }
}

//! What is known of our replicas: the state that the host writes, and that rules may read through a [`Scene`].
//!
//! Architecture Invariant: this folder names no rule, no fault and no host.

pub(crate) mod changes;
pub(crate) mod node;
pub(crate) mod phase;
pub(crate) mod physics;
pub(crate) mod roll;
pub(crate) mod versions;
pub(crate) mod view;

use changes::OpenChanges;
use node::{Node, Running};
use phase::{LostQuorum, Phase};
use raft_core::message::Envelope;
use raft_core::{ClusterId, Epoch, Instant, Member, MembershipRefused, Raft, Refused};
use raft_sim_oracles::oracle::Oracles;
use roll::Roll;
use versions::Versions;

use crate::env::Env;

/// One value for each node that a run can have. Sets of nodes are the bits of a `u16`.
pub(crate) type ByNode<T> = [T; u16::BITS as usize];

/// The replicas of a run, and what is known of them.
#[derive(Clone, Debug)]
pub(crate) struct Cluster<'s> {
    pub(crate) nodes: Vec<Node<'s>>,
    /// By node: its present member. A node that lost its disk is a new member.
    pub(crate) members: Vec<Member>,
    pub(crate) roll: Roll,
    pub(crate) versions: Versions,
    pub(crate) changes: OpenChanges,
    pub(crate) oracles: Oracles,
    pub(crate) phase: Phase,
    /// The members that were lost for ever, once the cluster goes on without them.
    pub(crate) lost_quorum: Option<LostQuorum>,
    /// The epochs of the cluster so far, the present one last.
    pub(crate) epochs: Vec<Epoch>,
    /// The state of a node was wrong once.
    pub(crate) has_diverged: bool,
    /// A loss that nobody could notice has broken a rule about the cluster.
    pub(crate) has_two_histories: bool,
    /// The operator has raised the deployment's limit for snapshots.
    pub(crate) has_raised_limit: bool,
    /// Nodes start with `recall_timeout` 0.
    pub(crate) skips_recall: bool,
    /// Makes snapshots longer.
    pub(crate) ballast: bytes::Bytes,
    /// In a recorded run: the number in the trace of each message that a link was given, by the hash of its bytes.
    pub(crate) carried: raft_sim_oracles::sorted::Map<u64, u32>,
    /// Of the state machine.
    pub(crate) release: crate::kv::release::Release,
}

/// The cluster in its environment. Nothing can be changed through it.
#[derive(Clone, Copy)]
pub(crate) struct Scene<'a> {
    pub(crate) env: &'a Env,
    pub(crate) cluster: &'a Cluster<'a>,
}

impl<'a> Scene<'a> {
    /// The process of a node, if it runs.
    #[inline]
    pub(crate) fn running(&self, node: usize) -> Option<&'a Running<'a>> {
        self.cluster.nodes[node].running()
    }

    /// The core of that process.
    #[inline]
    pub(crate) fn raft(&self, node: usize) -> Option<&'a Raft> {
        self.running(node).map(|running| running.replica.raft())
    }

    /// The node whose present member this is.
    #[inline]
    pub(crate) fn node_of(&self, member: Member) -> Option<usize> {
        self.cluster.members.iter().position(|present| *present == member)
    }

    /// What the clock of a node shows now.
    pub(crate) fn reading(&self, node: usize) -> Instant {
        Instant(self.env.machines[node].clock.at(self.env.now))
    }

    /// The priority of a node.
    pub(crate) fn priority(&self, node: usize) -> u8 {
        self.env.setup.priorities.get(node).copied().unwrap_or(0)
    }

    /// Whether a member has a higher priority than a node. Its disk may have been lost since it asked for the leadership.
    pub(crate) fn is_above(&self, member: Member, node: usize) -> bool {
        let other = self.cluster.members.iter().position(|present| present.id == member.id);
        other.is_some_and(|other| self.priority(other) > self.priority(node))
    }

    /// Whether the state of a node is wrong.
    pub(crate) fn differs(&self, node: usize) -> bool {
        self.cluster.nodes[node].running().is_some_and(|running| running.replica.observations().differs())
    }

    /// Whether the data of a state are wrong, and not only its digest.
    pub(crate) fn is_really_wrong(&self, differs: bool) -> bool {
        differs && self.env.setup.has_wrong_answers
    }

    /// Whether a message is of another cluster, or of another epoch of ours.
    pub(crate) fn is_foreign(&self, envelope: &Envelope) -> bool {
        // The members that were lost last are in the epoch before the present one.
        let mut ours =
            self.cluster.epochs.iter().rev().take(1 + usize::from(self.cluster.lost_quorum.is_some()));
        envelope.cluster != ClusterId(self.env.setup.seed | 1) || !ours.any(|epoch| *epoch == envelope.epoch)
    }

    /// Whether a leader of a later term than that of this node has committed.
    pub(crate) fn is_replaced(&self, node: usize) -> bool {
        self.cluster.raft(node).map(Raft::term) < Some(self.cluster.oracles.committing_term())
    }

    /// Whether other members are refused for the length of their addresses. Each node may be named twice: with its old disk, and with a
    /// new one.
    pub(crate) fn is_overfilled(&self, why: &Refused) -> bool {
        matches!(why, Refused::Membership(MembershipRefused::TooLarge))
            && self.env.setup.may_overfill(2 * self.cluster.nodes.len() as u64)
    }

    /// The limit of the deployment for snapshots, until the operator has raised it.
    pub(crate) fn snapshot_limit(&self) -> Option<u64> {
        self.env.setup.snapshot_bytes_max.filter(|_| !self.cluster.has_raised_limit)
    }

    /// Whether nothing ever gives a reason for a repeat or a second election.
    pub(crate) fn is_faultless(&self) -> bool {
        self.env.setup.is_faultless()
    }

    /// Whether the operator does more than the schedule says.
    pub(crate) fn is_managed(&self) -> bool {
        self.env.setup.is_managed && self.env.has_changes
    }

    /// Whether the run has a steady load, in the chaos or after it.
    pub(crate) fn has_load(&self) -> bool {
        self.env.setup.steady > 0 || self.env.setup.catch_up_bytes > 0
    }
}

//! The members of the cluster: the configurations that may still decide something, and what disks may lose under them.
//!
//! Raft keeps acknowledged entries as long as a majority of each half of every such configuration keeps its disks. These
//! configurations are the last committed one, every later one in a node's log, and the one that a change is to lead to.

use std::fmt;

use raft_core::message::VoteDecision;
use raft_core::{Configuration, Index, Member, Raft};
use raft_sim_oracles::oracle::elects_with;

use super::phase::Phase;
use super::{Cluster, Scene};
use crate::schedule::nodes_of;

/// A configuration, and the index of its entry.
pub(crate) type Placed = (Index, Configuration);

/// The configurations in the logs of the nodes.
#[derive(Clone, Debug)]
pub(crate) struct Roll {
    /// The last one that a node knew to be committed.
    pub(crate) committed: Placed,
    /// By node: the last one of its log. For a node that is down, it is the last one that its process had.
    pub(crate) latest: Vec<Placed>,
    /// The nodes that were members once, as bits. Clients know them.
    pub(crate) known: u16,
}

impl Roll {
    /// Whether a log of this node has lost the configuration that was its latest one.
    pub(crate) fn is_truncated(&self, node: usize, log: &[Placed]) -> bool {
        log[0].0 < self.latest[node].0 && !log.contains(&self.latest[node])
    }

    /// `members` has the member of each node. A founder knows the founding configuration, and the other nodes know none.
    pub(crate) fn new(founding: &Configuration, members: &[Member]) -> Roll {
        let known = |member: &Member| {
            if founding.names(*member) { founding.clone() } else { Configuration::default() }
        };
        let latest = members.iter().map(|member| (Index(0), known(member))).collect();
        Roll { committed: (Index(0), founding.clone()), latest, known: named(founding, members) }
    }

    /// Notes the configurations of a node's log, of which those through `commit` are committed.
    pub(crate) fn note(&mut self, node: usize, members: &[Member], log: &[Placed], commit: Index) {
        let Some(latest) = log.last() else { return };
        if self.latest[node] != *latest {
            self.latest[node] = latest.clone();
        }
        let committed = log.iter().rfind(|(index, _)| *index <= commit);
        if let Some(committed) = committed.filter(|(index, _)| *index > self.committed.0) {
            self.committed = committed.clone();
            self.known |= named(&committed.1, members);
        }
    }

    /// The disk of a node is empty.
    pub(crate) fn forget(&mut self, node: usize) {
        self.latest[node] = Placed::default();
    }

    /// The configurations that may still decide something.
    pub(crate) fn live(&self) -> impl Iterator<Item = &Configuration> {
        let later = self.latest.iter().filter(|(index, _)| *index > self.committed.0);
        std::iter::once(&self.committed).chain(later).map(|(_, configuration)| configuration)
    }
}

/// A configuration, in words.
struct Words<'a>(&'a Placed);

impl fmt::Display for Words<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (index, Configuration { voters, outgoing, learners, .. }) = self.0;
        write!(f, "{voters:?} (from {outgoing:?}, learners {learners:?}) since {index}")
    }
}

/// The configurations that may still decide something, in words.
impl fmt::Display for Roll {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "members: {}", Words(&self.committed))?;
        for (node, latest) in self.latest.iter().enumerate().filter(|(_, latest)| latest.0 > self.committed.0)
        {
            write!(f, "; in the log of n{}: {}", node + 1, Words(latest))?;
        }
        Ok(())
    }
}

/// The nodes whose present members a configuration names, as bits.
fn named(configuration: &Configuration, members: &[Member]) -> u16 {
    let named = |(_, member): &(usize, &Member)| configuration.names(**member);
    members.iter().enumerate().filter(named).fold(0, |mask, (node, _)| mask | 1 << node)
}

impl Scene<'_> {
    /// Whether every configuration that may still decide something elects a leader, if the nodes vote in this way.
    pub(crate) fn can_elect_with(&self, vote: impl Fn(usize) -> VoteDecision) -> bool {
        let mut deciding = self.cluster.roll.live().chain(self.cluster.changes.wanted());
        deciding.all(|configuration| self.elects(configuration, &vote))
    }

    fn elects(&self, configuration: &Configuration, vote: &dyn Fn(usize) -> VoteDecision) -> bool {
        elects_with(configuration, |member| {
            // Nobody has the disk of an earlier incarnation.
            let node = self.cluster.members.iter().position(|present| *present == member);
            node.map_or(VoteDecision::Refused, vote)
        })
    }

    /// Whether these nodes elect a leader without the others.
    pub(crate) fn can_elect_among(&self, nodes: u16) -> bool {
        self.can_elect_with(|node| self.vote_among(nodes, node))
    }

    /// Whether a node's log still ends with these members, and those in reach elect nobody.
    pub(crate) fn asks_in_vain(&self, node: usize, members: &Configuration) -> bool {
        self.cluster.roll.latest[node].1 == *members
            && !self.elects(members, &|other| self.vote_among(self.reachable(), other))
    }

    fn vote_among(&self, nodes: u16, node: usize) -> VoteDecision {
        if nodes >> node & 1 == 1 { self.vote_of_disk(node) } else { VoteDecision::Refused }
    }

    /// Whether a fault may strike the disk of a node, so that it votes in this way from now on.
    pub(crate) fn may_strike(&self, node: usize, vote: VoteDecision) -> bool {
        self.is_reckless() || self.may_lose(node, vote)
    }

    /// Whether faults strike now that no Raft can survive.
    pub(crate) fn is_reckless(&self) -> bool {
        self.env.setup.is_reckless && !self.env.is_closing()
    }

    /// Whether the disk of a node is whole, or may be damaged again.
    pub(crate) fn may_damage(&self, node: usize) -> bool {
        self.env.setup.damages_again || !self.cluster.nodes[node].damaged
    }

    /// The vote of a node, by the state of its disk: a damaged one can't compare logs.
    pub(crate) fn vote_of_disk(&self, node: usize) -> VoteDecision {
        if self.cluster.nodes[node].damaged { VoteDecision::GrantedUnchecked } else { VoteDecision::Granted }
    }

    /// Whether the others still keep all acknowledged entries, and elect a leader, if from now on this node votes in this way.
    pub(crate) fn may_lose(&self, node: usize, vote: VoteDecision) -> bool {
        self.can_elect_with(|other| if other == node { vote } else { self.vote_of_disk(other) })
    }

    /// Whether a node is a member in a configuration that may still decide something.
    pub(crate) fn is_named(&self, node: usize) -> bool {
        self.cluster.roll.live().any(|live| live.names(self.cluster.members[node]))
    }

    /// Whether a node knows that it votes no more.
    pub(crate) fn is_removed(&self, node: usize) -> bool {
        let Some(running) = self.cluster.nodes[node].running().filter(|_| self.env.has_changes) else {
            return false;
        };
        let (log, commit) = (running.replica.raft().configurations(), self.commit_of(node));
        let committed = log.partition_point(|(index, _)| *index <= commit).saturating_sub(1);
        !log[committed..].iter().any(|(_, configuration)| configuration.is_voter(self.cluster.members[node]))
    }
}

impl Cluster<'_> {
    /// The configuration that these nodes should agree on: that of their leader, or the last committed one.
    pub(crate) fn configuration_of(&self, nodes: u16) -> &Configuration {
        let newest = self.leader_among(nodes_of(nodes)).map(|leader| &self.roll.latest[leader]);
        // A leader that was deposed may have an old one.
        let current = newest.filter(|latest| latest.0 >= self.roll.committed.0);
        &current.unwrap_or(&self.roll.committed).1
    }

    /// The members among these nodes.
    pub(crate) fn members_of(&self, nodes: u16) -> u16 {
        nodes & named(self.configuration_of(nodes), &self.members)
    }

    /// The leader, or the leader of the highest term if there are several.
    pub(crate) fn leader(&self) -> Option<usize> {
        self.leader_among(0..self.nodes.len())
    }

    fn leader_among(&self, nodes: impl Iterator<Item = usize>) -> Option<usize> {
        nodes.filter(|node| self.leads(*node)).max_by_key(|node| self.raft(*node).map(Raft::term))
    }

    /// Whether a node has told its host that it leads.
    pub(crate) fn leads(&self, node: usize) -> bool {
        self.nodes[node].running().is_some_and(|running| running.leads)
    }

    /// The core of a node; none if it does not run.
    pub(crate) fn raft(&self, node: usize) -> Option<&Raft> {
        self.nodes[node].running().map(|running| running.replica.raft())
    }

    /// The nodes that receive requests of clients: in the chaos every node that was a member once, and in the core the present
    /// members.
    pub(crate) fn addressed(&self) -> u16 {
        match self.phase {
            Phase::Faults => self.roll.known,
            // All members may be lost.
            Phase::Closing { core, .. } => {
                Some(self.members_of(core)).filter(|members| *members != 0).unwrap_or(core)
            }
        }
    }
}

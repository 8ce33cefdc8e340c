//! Finds out why a node does not do what is expected of it. Nothing here changes anything.

use alloc::vec::Vec;

use super::leader::Leader;
use super::progress::{Mode, Progress};
use super::role::Role;
use super::{Node, Raft};
use crate::diagnosis::{Diagnosis, Obstacle, PeerMode, PeerReport};
use crate::membership::Configuration;
use crate::types::{Boot, Index, Instant, Member};

/// A leader whose majority was silent for this many heartbeat intervals has lost it, or is about to.
const SILENT_HEARTBEATS: u64 = 2;

impl Raft {
    /// Reports the node's progress, and what prevents it from leading, voting, committing and applying.
    ///
    /// `now` is the current reading of the host's clock. Print the result, or read its fields. This method allocates,
    /// so use [`Raft::status`] for a check after every event.
    #[must_use]
    pub fn diagnose(&self, now: Instant) -> Diagnosis {
        let now = self.node.time_at(now);
        let node = &self.node;
        let in_force = |(at, configuration): &(Index, Configuration)| (*at, configuration.clone());
        let committed = &node.configurations.since(node.commit)[0];
        Diagnosis {
            status: self.status(),
            is_quiet: node.is_quiet,
            configuration: in_force(node.configurations.latest()),
            committed_configuration: in_force(committed),
            votes: match &self.role {
                Role::PreCandidate(candidate) => candidate.votes.iter().collect(),
                Role::Candidate(candidate) => candidate.votes.iter().collect(),
                Role::Follower(_) | Role::Leader(_) => Vec::new(),
            },
            peers: match &self.role {
                Role::Leader(leader) => leader.peers.iter().map(|peer| report(peer, now)).collect(),
                Role::Follower(_) | Role::PreCandidate(_) | Role::Candidate(_) => Vec::new(),
            },
            held: node.durability.held().collect(),
            leads: self.leads(now),
            votes_now: self.votes_now(now),
            commits: self.commits(now),
            applies: self.applies(now),
        }
    }

    /// What keeps a node from everything: it stopped, or must not promise anything.
    fn is_active(&self) -> Result<(), Obstacle> {
        if let Some(reason) = self.stopped() {
            return Err(Obstacle::Stopped(reason.clone()));
        }
        if self.node.has_asked() { Err(Obstacle::Recall) } else { Ok(()) }
    }

    fn leads(&self, now: Instant) -> Result<(), Obstacle> {
        let node = &self.node;
        // An only voter may lead while it still asks others what they have heard of it.
        if self.is_leader() && node.stopped.is_none() {
            return Ok(());
        }
        self.is_active()?;
        if let Some(leader) = self.leader() {
            return Err(Obstacle::Follows(leader));
        }
        if let Some(abstaining) = node.repair.under_way() {
            return Err(node.obstacle_of_repair(abstaining.target));
        }
        if !node.is_needed_voter() && !node.is_needed_learner() {
            return Err(Obstacle::NoVoter);
        }
        match &self.role {
            Role::Candidate(candidate) if !candidate.may_ask(node) => Err(node.waits_for_disk(now)),
            Role::PreCandidate(_) | Role::Candidate(_) => Err(Obstacle::Votes),
            Role::Follower(_) if !node.may_campaign() => Err(node.waits_for_disk(now)),
            Role::Follower(follower) => Err(Obstacle::Timer(follower.election_deadline.since(now))),
            Role::Leader(_) => Ok(()),
        }
    }

    fn votes_now(&self, now: Instant) -> Result<(), Obstacle> {
        self.is_active()?;
        let node = &self.node;
        if self.is_leader() {
            return Err(Obstacle::Follows(node.identity.member));
        }
        if let Some(heard) = node.leader_heard.map(|heard| now.since(heard))
            && (heard < node.config.election_timeout || now < node.grants.until)
        {
            return Err(Obstacle::LeaderHeard(heard));
        }
        if let Some(abstaining) = node.repair.under_way() {
            return Err(node.obstacle_of_repair(abstaining.target)); // Its vote hardly ever counts.
        }
        let me = node.identity.member;
        if !node.configurations.names(me) {
            return Err(Obstacle::NoVoter);
        }
        if node.durability.hard_state_is_durable() { Ok(()) } else { Err(node.waits_for_disk(now)) }
    }

    fn commits(&self, now: Instant) -> Result<(), Obstacle> {
        let node = &self.node;
        if node.commit >= node.log.last().index {
            return Ok(());
        }
        self.is_active()?;
        let Role::Leader(leader) = &self.role else {
            return Err(self.leader().map_or(Obstacle::NoLeader, Obstacle::LeaderCommit));
        };
        let silent_for = now.since(leader.quorum_heard(node));
        if !node.is_sole_voter() && silent_for.0 >= SILENT_HEARTBEATS * node.config.heartbeat_interval.0 {
            return Err(Obstacle::NoQuorum(silent_for));
        }
        Err(if leader.is_own_disk_late(node) { node.waits_for_disk(now) } else { Obstacle::Acknowledgements })
    }

    fn applies(&self, now: Instant) -> Result<(), Obstacle> {
        let node = &self.node;
        if node.applying.applied >= node.commit {
            return Ok(());
        }
        self.is_active()?;
        if node.applying.is_damaged() {
            return Err(Obstacle::Snapshot);
        }
        Err(if node.applying.applied < node.applying.handed_out {
            Obstacle::StateMachine
        } else if node.durability.oldest_submitted().is_some() {
            node.waits_for_disk(now)
        } else {
            Obstacle::Load
        })
    }
}

impl Leader {
    /// Whether this leader could commit more if its own log were durable.
    pub(super) fn is_own_disk_late(&self, node: &Node) -> bool {
        let agreed = self.agreed(node, node.log.last().index);
        agreed > node.commit && node.log.term_at(agreed) == Some(node.hard_state.term)
    }
}

impl Node {
    fn obstacle_of_repair(&self, target: Option<Index>) -> Obstacle {
        if self.hard_state.abstaining { Obstacle::Abstains(target) } else { Obstacle::Copied }
    }

    fn waits_for_disk(&self, now: Instant) -> Obstacle {
        let (number, since) = self.durability.oldest_write(now);
        Obstacle::Disk(number, now.since(since))
    }
}

fn report((member, peer): &(Member, Progress), now: Instant) -> PeerReport {
    let (mode, (appends, bytes)) = match &peer.mode {
        Mode::Probe { sent } => (PeerMode::Probe, (usize::from(sent.is_some()), 0)),
        Mode::Pipeline(window) => (PeerMode::Pipeline, window.under_way()),
        Mode::Snapshot(_) => (PeerMode::Snapshot, (0, 0)),
    };
    PeerReport {
        member: *member,
        mode,
        matched: peer.matched,
        next: peer.next,
        appends,
        bytes,
        round_trip: peer.round_trip.usual(),
        heard_ago: (peer.boot > Boot(0)).then(|| now.since(peer.heard)),
    }
}

//! Priorities: where all is healthy, a voter with the highest priority leads. A follower with a priority above its leader's asks for the
//! leadership again and again, and a leader hands over to a voter that has all committed entries.
//!
//! **The bound.** Such a follower asks every [`CLAIM_TIMEOUTS`], and each leadership that it has lost doubles that time. One request may
//! come too early, and one transfer may fail, so each step to a higher priority takes at most three such times.

use raft_core::Member;

use super::Host;
use super::liveness::{Leadership, Phase, Stage};
use crate::failure::{Breach, FailureKind};
use crate::schedule::nodes_of;
use crate::swarm::Deployment;

/// A follower asks for the leadership this often, in election timeouts.
const CLAIM_TIMEOUTS: u64 = 8;
/// A run does not wait for a follower that has lost more leaderships than this: it asks too rarely.
const LOST_MAX: u32 = 2;
/// Requests until the leadership has moved.
const CLAIMS: u64 = 3;

impl Host<'_, '_> {
    /// The priority of a node.
    pub(super) fn priority(&self, node: usize) -> u8 {
        self.env.setup.priorities.get(node).copied().unwrap_or(0)
    }

    /// How long the leadership may stay where it is although voters with a higher priority follow; none if there are none.
    pub(super) fn claims_within(&self, members: u16, leader: usize) -> Option<u64> {
        let configuration = self.cluster.configuration_of(members);
        let claims = |node: &usize| {
            configuration.is_voter(self.cluster.members[*node])
                && self.priority(*node) > self.priority(leader)
        };
        let lost = |node: usize| self.cluster.nodes[node].running().map(|running| running.leaderships_lost);
        let least = nodes_of(members).filter(claims).filter_map(lost).min()?;
        Some((CLAIMS * CLAIM_TIMEOUTS * self.longest_timeout()) << least.min(LOST_MAX + 1))
    }

    /// Whether it takes too long until a voter with a higher priority asks.
    pub(super) fn claims_are_rare(&self, members: u16, leader: usize) -> bool {
        let most = (CLAIMS * CLAIM_TIMEOUTS * self.longest_timeout()) << LOST_MAX;
        self.claims_within(members, leader).is_some_and(|within| within > most)
    }

    /// Whether nothing is left to happen but that a voter with a higher priority takes over.
    pub(super) fn is_preferring(&self) -> bool {
        matches!(self.cluster.phase, Phase::Closing { stage: Stage::Preferring { .. }, .. })
    }

    /// A leader asks a node to succeed it, and only a priority is the reason. The node must be able to win: otherwise each request costs
    /// an election, and the leader must name the timeout to raise instead.
    pub(super) fn check_preferred(&self, leader: usize, to: Member) -> Result<(), Breach> {
        let Deployment { far, far_distance, .. } = self.env.deployment;
        let is_apart = |node: &usize| {
            ((far >> *node) ^ (far >> leader)) & 1 == 1 && self.priority(*node) > self.priority(leader)
        };
        match self.cluster.members.iter().position(|member| *member == to).filter(is_apart) {
            Some(node) if far_distance > self.longest_timeout() => {
                let what =
                    format!("n{} hands over to n{}, which is {far_distance} us away", leader + 1, node + 1);
                Err(Breach::new(FailureKind::Liveness, "advice", what))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// The time is up, and a voter with a higher priority still follows.
    pub(super) fn not_preferred(&self, members: u16, leadership: Leadership) -> Breach {
        let Leadership { leader, term } = leadership;
        let priorities = &self.env.setup.priorities;
        let state = self.state_of(members);
        let what = format!("n{} leads in {term}, and the priorities are {priorities:?}: {state}", leader + 1);
        Breach::new(FailureKind::Liveness, "priority", what)
    }
}

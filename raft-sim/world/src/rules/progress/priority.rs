//! Priorities: where all is healthy, a voter with the highest priority leads. A follower with a priority above its leader's asks for the
//! leadership again and again, and a leader hands over to a voter that has all committed entries.
//!
//! **The bound.** Such a follower asks every [`CLAIM_TIMEOUTS`], and each leadership that it has lost doubles that time. One request may
//! come too early, and one transfer may fail, so each step to a higher priority takes at most three such times.

use raft_core::message::{Envelope, Message};
use raft_core::{Member, RoleName};
use raft_sim_oracles::failure::{Breach, FailureKind};

use crate::cluster::phase::Leadership;
use crate::cluster::{ByNode, Scene};
use crate::rules::fact::Fact;
use crate::schedule::nodes_of;
use crate::swarm::Spec;

/// A follower asks for the leadership this often, in election timeouts.
const CLAIM_TIMEOUTS: u64 = 8;
/// A run does not wait for a follower that has lost more leaderships than this: it asks too rarely.
const LOST_MAX: u32 = 2;
/// Requests until the leadership has moved.
const CLAIMS: u64 = 3;

/// How many leaderships each process has lost.
#[derive(Clone, Debug, Default)]
pub(crate) struct Priorities {
    lost: ByNode<u32>,
    /// The member whose claim a node has just handled, and the event.
    claim: Option<(Member, u64)>,
}

impl Priorities {
    #[inline(always)]
    pub(in crate::rules) fn see(&mut self, fact: Fact<'_>, scene: Scene<'_>) -> Result<(), Breach> {
        match fact {
            Fact::Started { node, .. } => self.lost[node] = 0,
            Fact::RoleAnnounced { node, change } => {
                let has_led = scene.cluster.nodes[node].running().is_some_and(|running| running.leads);
                self.lost[node] += u32::from(has_led && change.role != RoleName::Leader);
            }
            Fact::Took { envelope: Envelope { from, message: Message::Claim(claim), .. }, .. }
                if claim.priority > 0 =>
            {
                self.claim = Some((*from, scene.env.events))
            }
            // After a pause, the timer of another transfer may be due too.
            Fact::Sent { node, envelope: Envelope { to, message: Message::TimeoutNow(_), .. } }
                if self.claim == Some((*to, scene.env.events)) && scene.env.waking_until(node).is_none() =>
            {
                check_preferred(scene, node, *to)?
            }
            _ => {}
        }
        Ok(())
    }

    /// How long the leadership may stay where it is although voters with a higher priority follow; none if there are none.
    pub(crate) fn claims_within(&self, scene: Scene<'_>, members: u16, leader: usize) -> Option<u64> {
        let configuration = scene.cluster.configuration_of(members);
        let claims = |node: &usize| {
            configuration.is_voter(scene.cluster.members[*node])
                && scene.priority(*node) > scene.priority(leader)
        };
        let lost = |node: usize| scene.cluster.nodes[node].running().map(|_| self.lost[node]);
        let least = nodes_of(members).filter(claims).filter_map(lost).min()?;
        Some((CLAIMS * CLAIM_TIMEOUTS * scene.longest_timeout()) << least.min(LOST_MAX + 1))
    }

    /// Whether it takes too long until a voter with a higher priority asks.
    pub(crate) fn claims_are_rare(&self, scene: Scene<'_>, members: u16, leader: usize) -> bool {
        let most = (CLAIMS * CLAIM_TIMEOUTS * scene.longest_timeout()) << LOST_MAX;
        self.claims_within(scene, members, leader).is_some_and(|within| within > most)
    }
}

/// A leader asks a node to succeed it, and only a priority is the reason. The node must be able to win: otherwise each request costs
/// an election, and the leader must name the timeout to raise instead.
pub(crate) fn check_preferred(scene: Scene<'_>, leader: usize, to: Member) -> Result<(), Breach> {
    let Spec { far, far_distance, .. } = scene.env.setup;
    let is_apart = |node: &usize| {
        ((far >> *node) ^ (far >> leader)) & 1 == 1 && scene.priority(*node) > scene.priority(leader)
    };
    match scene.cluster.members.iter().position(|member| *member == to).filter(is_apart) {
        Some(node) if far_distance > scene.longest_timeout() => {
            let what =
                format!("n{} hands over to n{}, which is {far_distance} us away", leader + 1, node + 1);
            Err(Breach::new(FailureKind::Liveness, "advice", what))
        }
        Some(_) | None => Ok(()),
    }
}

/// The time is up, and a voter with a higher priority still follows.
pub(crate) fn not_preferred(scene: Scene<'_>, members: u16, leadership: Leadership) -> Breach {
    let Leadership { leader, term } = leadership;
    let priorities = &scene.env.setup.priorities;
    let state = scene.state_of(members);
    let what = format!("n{} leads in {term}, and the priorities are {priorities:?}: {state}", leader + 1);
    Breach::new(FailureKind::Liveness, "priority", what).at(leader)
}

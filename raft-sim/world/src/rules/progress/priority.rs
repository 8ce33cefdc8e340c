//! Priorities: where all is healthy, a voter with the highest priority leads. A follower with a priority above its leader's asks for the
//! leadership again and again, and a leader hands over to a voter that has all committed entries.
//!
//! **The bound.** Such a follower asks every [`CLAIM_TIMEOUTS`]. One request may come too early, and one transfer may fail, so each step
//! to a higher priority takes at most three such times. A transfer that fails before the successor is asked leaves no trace, so the
//! bound includes one probation. A run does not wait for a voter that has lost a leadership, or to which a transfer may have failed.

use raft_core::message::{Envelope, Message};
use raft_core::{LeaveReason, Member, RoleName};
use raft_sim_oracles::failure::{Breach, FailureKind};

use crate::cluster::phase::Leadership;
use crate::cluster::{ByNode, Scene};
use crate::rules::fact::Fact;
use crate::schedule::nodes_of;
use crate::swarm::Spec;

/// A follower asks for the leadership this often, in election timeouts.
const CLAIM_TIMEOUTS: u64 = 8;
/// The first probation, in election timeouts.
const PROBATION_TIMEOUTS: u64 = 100;
/// A transfer has failed if the successor does not lead this many election timeouts after it was asked.
const TRANSFER_TIMEOUTS: u64 = 4;
/// Requests until the leadership has moved.
const CLAIMS: u64 = 3;

/// From when on each node may be on probation.
#[derive(Clone, Debug, Default)]
pub(crate) struct Priorities {
    doubted_from: ByNode<Option<u64>>,
}

impl Priorities {
    #[inline(always)]
    pub(in crate::rules) fn see(&mut self, fact: Fact<'_>, scene: Scene<'_>) -> Result<(), Breach> {
        let (now, nodes) = (scene.env.now, &scene.cluster.nodes);
        match fact {
            Fact::RoleAnnounced { node, change } if change.role == RoleName::Leader => {
                self.doubted_from[node].take_if(|from| now < *from);
            }
            Fact::RoleAnnounced { node, .. } if scene.running(node).is_some_and(|it| it.leads) => {
                self.doubted_from[node] = Some(now)
            }
            Fact::HandsOver { .. } => (0..nodes.len()).for_each(|node| self.doubted_from[node] = Some(now)),
            Fact::Sent { node, envelope: Envelope { to, message: Message::TimeoutNow(_), .. } } => {
                let fails_at = now + TRANSFER_TIMEOUTS * scene.longest_timeout();
                self.doubted_from[to.id.0 as usize - 1].get_or_insert(fails_at);
                let handover = scene.raft(node).and_then(|raft| raft.handover());
                if handover == Some((*to, LeaveReason::Priority)) {
                    check_preferred(scene, node, *to)?
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// How long the leadership may stay where it is although voters with a higher priority follow; none if there are none.
    pub(crate) fn claims_within(&self, scene: Scene<'_>, members: u16, leader: usize) -> Option<u64> {
        let within = (CLAIMS * CLAIM_TIMEOUTS + PROBATION_TIMEOUTS) * scene.longest_timeout();
        claimants(scene, members, leader).next().map(|_| within)
    }

    /// Whether all voters with a higher priority may be on probation.
    pub(crate) fn claims_are_rare(&self, scene: Scene<'_>, members: u16, leader: usize) -> bool {
        let is_doubted = |node: usize| self.doubted_from[node].is_some_and(|from| from <= scene.env.now);
        claimants(scene, members, leader).map(is_doubted).min() == Some(true)
    }
}

fn claimants(scene: Scene<'_>, members: u16, leader: usize) -> impl Iterator<Item = usize> {
    nodes_of(members).filter(move |node| {
        scene.cluster.configuration_of(members).is_voter(scene.cluster.members[*node])
            && scene.priority(*node) > scene.priority(leader)
            && scene.running(*node).is_some()
    })
}

/// A leader asks a node to succeed it, and only a priority is the reason. The node must be able to win: otherwise each request costs
/// an election, and the leader must name the timeout to raise instead.
pub(crate) fn check_preferred(scene: Scene<'_>, leader: usize, to: Member) -> Result<(), Breach> {
    let Spec { far, far_distance, .. } = scene.env.setup;
    let is_apart = |node: &usize| {
        ((far >> *node) ^ (far >> leader)) & 1 == 1 && scene.priority(*node) > scene.priority(leader)
    };
    match scene.node_of(to).filter(is_apart) {
        Some(node) if far_distance > scene.longest_timeout() => {
            let what = format!("n{} hands over to n{}, {far_distance} us away", leader + 1, node + 1);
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

//! What a change of the members may do. A refusal is always safe; these rules find a leader that should have refused or waited.
//!
//! 1. Unless the change is forced, the voters change only if those of the target that have answered the leader lately could elect a
//!    leader. Otherwise the cluster stands still for as long as the others are down.
//! 2. A change is not done if a later leader had committed entries before it was asked for: its members may be other ones.

use raft_core::message::VoteDecision;
use raft_core::{ChangeId, ChangeOutcome, Configuration};
use raft_sim_oracles::failure::{Breach, FailureKind};
use raft_sim_oracles::oracle::elects_with;

use crate::cluster::Scene;
use crate::rules::fact::Fact;
use crate::rules::notes::Notes;
use crate::rules::progress::office::Offices;

/// "Lately", in election timeouts. A leader's clock may be slow.
const LATELY_TIMEOUTS: u64 = 2;

/// The rules about changes of the members.
#[derive(Clone, Debug, Default)]
pub(crate) struct Changes;

impl Changes {
    #[inline(always)]
    pub(in crate::rules) fn see(
        &mut self,
        fact: Fact<'_>,
        scene: Scene<'_>,
        _: &mut Notes<'_>,
        offices: &Offices,
    ) -> Result<(), Breach> {
        match fact {
            Fact::Joint { node } => check_joint(scene, offices, node)?,
            Fact::ChangeEnded { node, id, outcome } => check_ended(scene, node, id, outcome)?,
            _ => {}
        }
        Ok(())
    }
}

/// A leader has appended a joint configuration.
fn check_joint(scene: Scene<'_>, offices: &Offices, leader: usize) -> Result<(), Breach> {
    let target = Configuration::of_voters(&scene.cluster.roll.latest[leader].1.voters);
    let since = scene.env.now.saturating_sub(LATELY_TIMEOUTS * scene.cluster.nodes[leader].election_timeout);
    let Some(running) = scene.cluster.nodes[leader].running() else { return Ok(()) };
    let Some(office) = offices.of(leader).filter(|office| !office.is_excused && !running.lost_time) else {
        return Ok(());
    };
    let known_vote = |member| {
        // A member whose disk was lost a moment ago has answered like any other.
        let Some(node) = scene.cluster.members.iter().position(|present| *present == member) else {
            return VoteDecision::Granted;
        };
        let answer = office.last_answer(node).filter(|(_, at)| *at >= since);
        let boot = scene.cluster.nodes[node].running().map(|running| running.replica.raft().boot());
        let is_under_repair = scene.cluster.nodes[node].abstained
            && !scene.cluster.nodes[node].repeats_boots
            && scene.cluster.oracles.abstains(node);
        match answer {
            _ if node == leader => VoteDecision::Granted,
            None => VoteDecision::Refused,
            Some((heard, _)) if is_under_repair && Some(heard) == boot => VoteDecision::GrantedUnchecked,
            Some(_) => VoteDecision::Granted,
        }
    };
    if !scene.cluster.changes.forces(leader) && !elects_with(&target, known_vote) {
        let what = format!(
            "n{} changes the voters to {:?}, and those that answer it can't elect anybody",
            leader + 1,
            target.voters
        );
        return Err(broken(what));
    }
    Ok(())
}

/// A leader ends a change. Each accepted change ends once, and one that a replaced leader took is never done.
fn check_ended(scene: Scene<'_>, node: usize, id: ChangeId, outcome: ChangeOutcome) -> Result<(), Breach> {
    let Some(place) = scene.cluster.changes.place_of(node, id) else {
        let what = format!("n{} ended {id:?}, which is not under way", node + 1);
        return Err(Breach::new(FailureKind::Invariant, "change-ended", what));
    };
    if outcome != ChangeOutcome::Done || !scene.cluster.changes.under_way[place].is_at_old_leader {
        return Ok(());
    }
    Err(broken(format!(
        "n{} says that a change is done, and another leader had committed entries before it began",
        node + 1
    )))
}

fn broken(what: String) -> Breach {
    Breach::new(FailureKind::Invariant, "membership-change", what)
}

//! What a change of the members may do. A refusal is always safe; these rules find a leader that should have refused or waited.
//!
//! 1. Unless the change is forced, the voters change only if those of the target that have answered the leader lately could elect a
//!    leader. Otherwise the cluster stands still for as long as the others are down.
//! 2. A change is not done if a later leader had committed entries before it was asked for: its members may be other ones.
//! 3. The outcome of a change says which members the cluster has. One that was cancelled in time is not done.

use raft_core::message::VoteDecision;
use raft_core::{ChangeId, ChangeOutcome, Configuration, MemberSet, Term};
use raft_sim_oracles::failure::{Breach, FailureKind};
use raft_sim_oracles::oracle::elects_with;

use crate::cluster::{ByNode, Scene};
use crate::rules::fact::{Fact, Order};
use crate::rules::notes::Notes;
use crate::rules::progress::office::Offices;

/// "Lately", in election timeouts. A leader's clock may be slow.
const LATELY_TIMEOUTS: u64 = 2;

/// The rules about changes of the members.
#[derive(Clone, Debug, Default)]
pub(crate) struct Changes {
    /// The last change of the members that each process has accepted.
    accepted: ByNode<Option<Accepted>>,
}

#[derive(Clone, Debug)]
struct Accepted {
    term: Term,
    before: MemberSet,
    voters: MemberSet,
    learners: MemberSet,
    is_cancelled: bool,
}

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
            Fact::Joint { node } if !scene.cluster.changes.forces(node) => {
                check_joint(scene, offices, node, &scene.cluster.roll.latest[node].1.voters)?
            }
            Fact::Ordered { node, order, refusal: None } => self.note_order(scene, node, order),
            Fact::ChangeEnded { node, id, outcome } => {
                check_ended(scene, node, id, outcome)?;
                self.check_outcome(scene, node, outcome)?
            }
            _ => {}
        }
        Ok(())
    }

    /// A process has accepted an order. The host has not read its configurations since.
    fn note_order(&mut self, scene: Scene<'_>, node: usize, order: Order<'_>) {
        let accepted = &mut self.accepted[node];
        // An earlier change may have ended, and the host has not heard of that yet.
        if scene.cluster.nodes[node].running().is_some_and(|running| running.has_deferred) {
            *accepted = None;
            return;
        }
        match order {
            Order::Members(target) => {
                *accepted = scene.view(node).map(|view| Accepted {
                    term: view.term,
                    before: scene.cluster.roll.latest[node].1.voters.clone(),
                    voters: target.voters.clone(),
                    learners: target.learners.clone(),
                    is_cancelled: false,
                })
            }
            Order::Level(_) => *accepted = None,
            Order::Cancel => accepted.iter_mut().for_each(|accepted| accepted.is_cancelled = true),
            Order::Transfer(_) | Order::StepDown => {}
        }
    }

    fn check_outcome(&mut self, scene: Scene<'_>, node: usize, outcome: ChangeOutcome) -> Result<(), Breach> {
        let (Some(accepted), Some(running)) =
            (self.accepted[node].take(), scene.cluster.nodes[node].running())
        else {
            return Ok(());
        };
        let raft = running.replica.raft();
        let Some(committed) = raft.configuration_at(raft.standing().commit) else { return Ok(()) };
        let has = |voters: &MemberSet| committed.voters == *voters && !committed.is_joint();
        let is_reached = has(&accepted.voters) && committed.learners == accepted.learners;
        let is_true = match outcome {
            ChangeOutcome::Done => is_reached && !accepted.is_cancelled,
            ChangeOutcome::Cancelled => has(&accepted.before) && accepted.is_cancelled,
            ChangeOutcome::TimedOut => has(&accepted.before),
            // In its own term it has seen the change through, and should say so.
            ChangeOutcome::LeaderChanged => {
                !(is_reached && raft.term() == accepted.term && accepted.voters != accepted.before)
            }
        };
        if is_true {
            return Ok(());
        }
        let (cancelled, Accepted { before, voters, .. }) =
            (if accepted.is_cancelled { ", which it has agreed to cancel," } else { "" }, &accepted);
        Err(broken(format!(
            "n{} ends the change from {before:?} to {voters:?}{cancelled} as {outcome:?}, and has committed {:?}",
            node + 1,
            committed.voters
        )))
    }
}

/// A leader has appended a joint configuration that leads to these voters, and was not forced to.
pub(super) fn check_joint(
    scene: Scene<'_>,
    offices: &Offices,
    leader: usize,
    voters: &MemberSet,
) -> Result<(), Breach> {
    let target = Configuration::of_voters(voters);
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
    if !elects_with(&target, known_vote) {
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

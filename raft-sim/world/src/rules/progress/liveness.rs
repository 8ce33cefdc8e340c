//! The verdicts of the stages after the healing: the core agrees in time, and then its leader stays.

use raft_sim_oracles::failure::{Breach, FailureKind};

use crate::clients::Clients;
use crate::cluster::Scene;
use crate::cluster::phase::Leadership;
use crate::schedule::nodes_of;

/// Continues to wait, unless the time is up. A snapshot adds to it, and may have been taken after the deadline was set.
pub(crate) fn still_waits(
    scene: Scene<'_>,
    clients: &Clients<'_>,
    deadline: u64,
    core: u16,
    how: &str,
) -> Result<bool, Breach> {
    if scene.env.now <= deadline || scene.env.now <= deadline + scene.snapshot_span() {
        return Ok(false);
    }
    let (state, clients) = (scene.state_of(core), clients.unfinished());
    let what = format!("not converged in time {how}: {state}; {clients}");
    Err(Breach::new(FailureKind::Liveness, "liveness", what))
}

/// The leader of the core, if the whole core follows it and has nothing left to do.
pub(crate) fn converged(scene: Scene<'_>, core: u16) -> Option<Leadership> {
    if scene.cluster.changes.waits_for(core) || scene.cluster.configuration_of(core).is_joint() {
        return None;
    }
    let mut common = None;
    for node in nodes_of(core) {
        let (replica, view) = (&scene.running(node)?.replica, scene.view(node)?);
        let is_quiet = view.commit == view.last.index && view.applied == view.commit;
        let is_done = replica.pending().is_empty() && replica.is_disk_idle();
        if view.abstains || replica.is_damaged() || !is_quiet || !is_done {
            return None;
        }
        if *common.get_or_insert(view.last) != view.last {
            return None;
        }
    }
    scene.leadership(core).filter(|leadership| knows_its_followers(scene, leadership.leader, core))
}

/// Whether all nodes of the core have acknowledged the leader's whole log. If an acknowledgement was lost before the healing,
/// the leader waits for `retransmit_after`, and a write that needs the acknowledgement waits as long.
fn knows_its_followers(scene: Scene<'_>, leader: usize, core: u16) -> bool {
    let Some(running) = scene.running(leader) else { return false };
    let progress = running.replica.raft().progress();
    let has_all = |node: usize| {
        progress
            .iter()
            .any(|it| it.member == scene.cluster.members[node] && it.matched >= scene.end_of(leader))
    };
    nodes_of(core & !(1 << leader)).all(has_all)
}

/// The leader has not stayed.
pub(crate) fn not_stayed(scene: Scene<'_>, core: u16, Leadership { leader, term }: Leadership) -> Breach {
    let state = scene.state_of(core);
    let what = format!("n{} led in {term} and lost the leadership of an idle cluster: {state}", leader + 1);
    // One failure of this rule is unexplained, and no plan reproduces it: with seed 55510052 at commit 452924a9, one of two distant voters
    // started a new term in an idle cluster.
    Breach::new(FailureKind::Liveness, "idle", what).at(leader)
}

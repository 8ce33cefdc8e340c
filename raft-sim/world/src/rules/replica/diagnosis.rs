//! What a node tells its operator is true: it names an obstacle exactly if it does not lead, or has entries that are not committed.

use raft_sim_oracles::failure::{Breach, FailureKind};

use crate::cluster::Scene;

/// Asks a node, whatever it is in the middle of.
pub(super) fn check(scene: Scene<'_>, node: usize) -> Result<(), Breach> {
    let running = scene.cluster.nodes[node].running().filter(|running| running.replica.stopped().is_none());
    let Some((running, view)) = running.zip(scene.view(node)) else { return Ok(()) };
    let said = running.replica.raft().diagnose(scene.reading(node));
    if (said.leads.is_ok(), said.commits.is_ok()) == (view.leads, view.commit >= view.last.index) {
        return Ok(());
    }
    let (leads, commits) = (said.leads.is_ok(), said.commits.is_ok());
    let what =
        format!("n{} is wrong about itself: it says leads {leads}, and all committed {commits}", node + 1);
    Err(Breach::new(FailureKind::Invariant, "diagnosis", what))
}

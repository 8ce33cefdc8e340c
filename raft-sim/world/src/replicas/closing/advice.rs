//! The operator of the healed core does what its nodes advise.

use raft_sim_oracles::failure::Breach;

use crate::replicas::faults::Host;
use crate::schedule::nodes_of;

/// If a node of the healed core says that snapshots are too long, the operator raises their limit on all nodes.
pub(super) fn follow_advice(host: &mut Host<'_, '_>, core: u16) -> Result<(), Breach> {
    let advises = |node: usize| {
        let advice = host.cluster().nodes[node].running().and_then(|running| running.replica.advice());
        advice.and_then(|advice| advice.setting()) == Some("snapshot_bytes_max")
    };
    if host.scene().snapshot_limit().is_none() || !nodes_of(core).any(advises) {
        return Ok(());
    }
    host.env.trace(None, "snapshot_bytes_max is raised", String::new);
    host.env.struck = host.env.struck.max(host.env.now);
    host.raise_snapshot_limit();
    nodes_of(core).try_for_each(|node| host.reconfigure(node, host.config(node).raft))
}

//! A node that scrubs does not keep damage that its next start would find.

use raft_core::journal::View;
use raft_core::journal::read::{self, SegmentReader};
use raft_sim_oracles::failure::{Breach, FailureKind};

use crate::cluster::Scene;
use crate::cluster::node::SCRUB_BYTES_PER_SECOND;
use crate::cluster::physics::takes;
use crate::schedule::nodes_of;

/// The members are at rest. Returns whether their disks are whole, and fails if that is overdue: two rounds after the deadline.
pub(crate) fn are_disks_whole(scene: Scene<'_>, members: u16, deadline: u64) -> Result<bool, Breach> {
    let Some(pause) = scene.env.setup.scrub_pause else { return Ok(true) };
    let Some(node) = nodes_of(members).find(|node| is_repairable(scene, *node)) else { return Ok(true) };
    let round = pause + takes(scene.env.machines[node].disk.used(), SCRUB_BYTES_PER_SECOND);
    if scene.env.now <= deadline + 2 * round {
        return Ok(false);
    }
    let files = scene.cluster.nodes[node].rotten.join(", ");
    let what = format!("n{} scrubs, and a start would still find damage: {files} had decayed", node + 1);
    Err(Breach::new(FailureKind::Liveness, "scrub", what).at(node))
}

/// The manual names two limits: a snapshot must be possible, and the log must be as long as it once was.
fn is_repairable(scene: Scene<'_>, node: usize) -> bool {
    let (one, disk) = (&scene.cluster.nodes[node], &scene.env.machines[node].disk);
    let Some(running) = one.running().filter(|_| !one.rotten.is_empty()) else { return false };
    let files: View<'_> = disk.durable_names().filter_map(|name| Some((name, disk.durable(name)?))).collect();
    let mut segments = files.values().filter_map(|bytes| SegmentReader::open(bytes));
    scene.env.setup.snapshot_bytes_max.is_none()
        && segments.all(|segment| segment.header().first_index <= running.replica.applied().next())
        && !read::contents(&files).is_ok_and(|contents| contents.damage.is_none())
}

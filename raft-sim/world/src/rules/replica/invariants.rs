//! The invariants that a replica, its journal and its links check by themselves.

use raft_sim_oracles::failure::{Breach, FailureKind};

use crate::cluster::Scene;
use crate::rules::fact::Fact;

/// Events between two checks of a core's own invariants.
const CORE_CHECK_STRIDE: u64 =
    if cfg!(any(debug_assertions, feature = "frequent-checks")) { 16 } else { 128 };

/// Each core keeps its own invariants.
#[inline(always)]
pub(in crate::rules) fn see(fact: Fact<'_>, scene: Scene<'_>) -> Result<(), Breach> {
    // The check is slow, because it reads the whole log.
    match fact {
        Fact::Rests { node, .. } if scene.env.events.is_multiple_of(CORE_CHECK_STRIDE) => {
            check_core(scene, node)
        }
        _ => Ok(()),
    }
}

fn check_core(scene: Scene<'_>, node: usize) -> Result<(), Breach> {
    let Some(running) = scene.running(node) else { return Ok(()) };
    let broken = |what| Breach::new(FailureKind::Invariant, "core", format!("n{}: {what}", node + 1));
    let of_links = || running.linked.as_ref().map_or(Ok(()), |linked| linked.links.check_invariants());
    running.replica.check_invariants().and_then(|()| of_links()).map_err(broken)
}

//! A cluster can be founded anew on any member. Those that come back learn that their epoch is over, and stop.

use raft_sim_oracles::failure::{Breach, FailureKind};

use crate::cluster::Scene;
use crate::rules::fact::Fact;
use crate::schedule::nodes_of;

/// The first entry of an epoch waits for an election, like any other.
#[inline(always)]
pub(in crate::rules) fn see(fact: Fact<'_>) -> Result<(), Breach> {
    match fact {
        Fact::Founds { node, restored } if restored.knowledge().commit >= restored.last().index => {
            let what =
                format!("n{} takes the first entry of its epoch as committed before an election", node + 1);
            Err(Breach::new(FailureKind::Invariant, "commit-quorum", what))
        }
        _ => Ok(()),
    }
}

/// No cluster can be founded on a whole disk.
pub(crate) fn not_founded(node: usize) -> Breach {
    let what = format!("a forced bootstrap fails on the disk of n{}, which is a member", node + 1);
    Breach::new(FailureKind::Invariant, "epoch", what).at(node)
}

/// Whether all of these lost members have stopped. They have the time until `until`.
pub(crate) fn have_stopped(scene: Scene<'_>, lost: u16, until: u64) -> Result<bool, Breach> {
    // One whose log is lost knows nobody, and elects nobody.
    match nodes_of(lost).find(|node| scene.is_at_peace(*node)) {
        None => Ok(true),
        Some(_) if scene.env.now < until => Ok(false),
        Some(node) => {
            let state = scene.state_of(lost);
            let what = format!("n{} is back, and goes on in an epoch that is over: {state}", node + 1);
            Err(Breach::new(FailureKind::Invariant, "epoch", what).at(node))
        }
    }
}

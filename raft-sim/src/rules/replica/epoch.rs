//! Members that come back after their cluster was founded anew learn that their epoch is over, and stop.

use crate::cluster::Scene;
use crate::failure::{Breach, FailureKind};
use crate::schedule::nodes_of;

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

//! How a store is called, and what it opens with.
//!
//! - The calls keep the contract of `DiskMachine`: each batch is committed with its last entry, and an error stops the node.
//! - The log is cut only behind what a store has made durable. So a store opens with all that its checkpoint covers, unless a fault
//!   has taken it. Other members repair a store that lacks more, and so no other rule would notice.

use raft_core::Index;
use raft_sim_oracles::failure::{Breach, FailureKind};

use crate::cluster::Scene;
use crate::erased::AnyReplica;
use crate::rules::fact::Fact;

/// What stores open with.
#[inline(always)]
pub(in crate::rules) fn see(fact: Fact<'_>, scene: Scene<'_>) -> Result<(), Breach> {
    match fact {
        Fact::Opened { node, index, checkpoint: Some(checkpoint), .. } => {
            check_durable(scene, node, index, checkpoint)?
        }
        Fact::Worked { node } | Fact::Exhausted { node } if scene.env.setup.is_on_disk => {
            if let Some(running) = scene.running(node) {
                let has_work = running.work.is_some() || matches!(fact, Fact::Worked { .. });
                check_calls(node, &*running.replica, has_work)?;
            }
        }
        _ => {}
    }
    Ok(())
}

/// Judges the calls of the simulator's store. `has_work`: the replica may not know of the last ones.
fn check_calls(node: usize, replica: &dyn AnyReplica, has_work: bool) -> Result<(), Breach> {
    let Some(model) = &replica.observations().model else { return Ok(()) };
    let (marked, applied) = (model.stored.index(), replica.state_index());
    let does = match model.misuse {
        Some(call) => format!("calls {call:?} of its store in a batch, or after an error"),
        None if has_work || replica.stopping().is_some() => return Ok(()),
        None if model.has_failed => "goes on after an error of its store".to_owned(),
        None if marked != applied => {
            format!("has applied the entries through {applied}, and marks its store with {marked}")
        }
        None => return Ok(()),
    };
    Err(Breach::new(FailureKind::Invariant, "store-calls", format!("n{} {does}", node + 1)))
}

fn check_durable(scene: Scene<'_>, node: usize, index: Index, checkpoint: Index) -> Result<(), Breach> {
    if index >= checkpoint || scene.cluster.nodes[node].has_lost_store {
        return Ok(());
    }
    let what = format!(
        "the store of n{} opens at {index}, and the log was cut as if it were durable through {checkpoint}",
        node + 1
    );
    Err(Breach::new(FailureKind::Invariant, "store-durable", what))
}

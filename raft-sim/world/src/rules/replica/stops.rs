//! A node that stops, or does not start, names a cause. A fault must have brought that about.
//!
//! A damaged leader may stop although an intact voter exists.

use raft_core::RestoreError;
use raft_core::journal::StopMarker;
use raft_sim_oracles::failure::{Breach, FailureKind};

use super::errors;
use super::lost_state::LostStates;
use crate::cluster::Scene;
use crate::cluster::versions::EARLIER;
use crate::rules::fact::{Fact, StopCause};

#[inline(always)]
pub(in crate::rules) fn see(fact: Fact<'_>, scene: Scene<'_>, states: &LostStates) -> Result<(), Breach> {
    match fact {
        Fact::StopExplained { node, by } => check_stop(scene, node, by, states.is_lost(node)),
        Fact::DiskRefused { node, error, has_failed } => check_refusal(scene, node, error, has_failed),
        _ => Ok(()),
    }
}

#[cold]
fn check_stop(scene: Scene<'_>, node: usize, by: StopCause, is_lost: bool) -> Result<(), Breach> {
    let (cluster, one) = (scene.cluster, &scene.cluster.nodes[node]);
    let is_old = cluster.versions.is_raised && cluster.versions.of(node) == EARLIER;
    let is_true = match by {
        StopCause::NoState => is_lost || one.has_lost_store || one.has_lost_log || one.repeats_boots,
        StopCause::EpochOver(epoch) => cluster.lost_quorum.as_ref().is_some_and(|lost| lost.epoch == epoch),
        StopCause::NeedsOperator => return check_recorded(scene, node),
        StopCause::OldVersion => is_old,
    };
    if is_true {
        return Ok(());
    }
    Err(match one.running().and_then(|running| running.replica.stopping()) {
        Some(reason) => {
            Breach::new(FailureKind::Invariant, "stopped", format!("n{} stopped: {reason}", node + 1))
        }
        None => errors::refused(node, &"it considers its own version too old"),
    })
}

/// A supervisor must not be able to restart a node that may have the only correct data.
fn check_recorded(scene: Scene<'_>, node: usize) -> Result<(), Breach> {
    if scene.env.machines[node].disk.durable(StopMarker::FILE).is_some() {
        return Ok(());
    }
    let what =
        format!("n{} reports a stop that needs an operator, but has not recorded it on its disk", node + 1);
    Err(Breach::new(FailureKind::Invariant, "stopped", what))
}

#[cold]
fn check_refusal(
    scene: Scene<'_>,
    node: usize,
    error: &RestoreError,
    has_failed: bool,
) -> Result<(), Breach> {
    let is_damaged = scene.cluster.nodes[node].damaged;
    let is_true = match error {
        RestoreError::Damaged { .. } => is_damaged,
        // The rest of its log ends when it was alone.
        RestoreError::SoleVoterDamaged { .. } => {
            is_damaged && (scene.env.has_changes || scene.env.setup.voters == 1)
        }
        RestoreError::Unreadable { .. } => has_failed,
        _ => false,
    };
    if is_true { Ok(()) } else { Err(errors::refused(node, error)) }
}

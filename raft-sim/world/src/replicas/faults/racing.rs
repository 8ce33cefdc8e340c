//! An incoming snapshot is installed while the node's own one is recorded.

use raft_core::journal::DiskOp;
use raft_sim_oracles::failure::Breach;

use super::{Cue, Host};
use crate::cluster::ByNode;
use crate::cluster::node::Job;
use crate::env::Event;

/// The incoming snapshots that wait.
#[derive(Clone, Debug, Default)]
pub(crate) struct Racing {
    /// The last operation of that work has waited for the node's own snapshot.
    is_late: ByNode<bool>,
}

#[inline(always)]
pub(super) fn handle(host: &mut Host<'_, '_>, cue: Cue<'_>) {
    match cue {
        Cue::Started { node } => host.faults.racing.is_late[node] = false,
        Cue::SnapshotEnded { node } => resume_receiving(host, node),
        _ => {}
    }
}

/// Whether an incoming snapshot, of which only the last sync is missing, waits for one that the node takes now. It is then
/// installed while the batch that records the other one is under way, and that batch still speaks of the old tail.
pub(super) fn awaits_own_snapshot(host: &mut Host<'_, '_>, node: usize) -> Result<bool, Breach> {
    if !host.env.setup.has_racing_snapshots {
        return Ok(false);
    }
    let has_tail = host.scene().view(node).is_some_and(|view| view.last.index > view.commit);
    let is_due = has_tail && !host.env.is_closing();
    let is_ending = |job: &Job| {
        job.next + 1 == job.ops.len() && job.ops.iter().any(|op| matches!(op, DiskOp::Sync { .. }))
    };
    let Some(running) = host.cluster().nodes[node].running() else { return Ok(false) };
    let is_ending = running.receiving.as_ref().is_some_and(is_ending);
    let has_waited = std::mem::take(&mut host.faults.racing.is_late[node]);
    if has_waited || !is_due || !is_ending {
        return Ok(false);
    }
    let generation = host.env.machines[node].generation;
    host.ask_for_snapshot(node)?;
    if host.env.machines[node].generation != generation {
        return Ok(true);
    }
    let Some(running) = host.cluster().nodes[node].running() else { return Ok(true) };
    host.faults.racing.is_late[node] = running.writing.is_some();
    Ok(host.faults.racing.is_late[node])
}

/// The node's own snapshot is written. An incoming one that has waited for it goes on.
fn resume_receiving(host: &mut Host<'_, '_>, node: usize) {
    if host.faults.racing.is_late[node] {
        host.env.counts.hit("incoming snapshots that waited for the node's own");
        let generation = host.env.machines[node].generation;
        host.env.plan(host.env.now + 1, Event::ReceivingDone { node: node as u8, generation });
    }
}

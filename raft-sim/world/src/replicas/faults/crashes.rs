//! Processes crash between two of their steps. Where a window is hot, a crash is more likely.

use raft_core::journal::DiskOp;
use raft_sim_oracles::failure::Breach;

use super::{Cue, Host};
use crate::cluster::node::{Job, Process};
use crate::counts;
use crate::disk::SECTOR;
use crate::env::Crash;
use crate::replicas::host::Window;

#[inline(always)]
pub(super) fn handle(host: &mut Host<'_, '_>, cue: Cue<'_>) -> Result<(), Breach> {
    if let Cue::Piece { from, node } = cue { crash_in_transfer(host, from, node) } else { Ok(()) }
}

/// Returns whether the process has crashed.
pub(super) fn crash_in(host: &mut Host<'_, '_>, node: usize, window: Window) -> Result<bool, Breach> {
    let (one, crash) = (&host.cluster().nodes[node], &host.env.setup.crash);
    let (ppm, is_hot) = match window {
        Window::Action => (crash.action_ppm, one.is_hot()),
        Window::Batch => {
            let op = one.job.as_ref().and_then(Job::op);
            let is_recovering = matches!(one.process, Process::Recovering(_));
            let ppm = if is_recovering { crash.recovery_ppm } else { crash.disk_ppm };
            (ppm, matches!(op, Some(DiskOp::Write { bytes, .. }) if bytes.len() > SECTOR))
        }
        Window::Snapshot => (crash.disk_ppm, true),
    };
    if !host.env.crashes(node, if is_hot { ppm.saturating_mul(crash.hot) } else { ppm }) {
        return Ok(false);
    }
    let is_at_action = matches!(window, Window::Action);
    host.env.counts.hit(if is_at_action {
        counts::CRASHES_AT_ACTION
    } else {
        counts::CRASHES_AT_DISK_OPERATION
    });
    host.env.counts.sometimes("crashes in a hot window", is_at_action && is_hot);
    host.crash(node, Crash::Drawn).map(|()| true)
}

/// The middle of a transfer is a hot window for both ends.
fn crash_in_transfer(host: &mut Host<'_, '_>, from: usize, to: usize) -> Result<(), Breach> {
    if !host.env.crashes(to, host.env.setup.crash.transfer_ppm) {
        return Ok(());
    }
    host.env.counts.hit("crashes at a piece of a long transfer");
    match host.env.choices.below(host.env.machines[to].crash_stream, 3) {
        // The receiver's next sync fails, and so it ends itself.
        1 if host.env.setup.state_bytes > 0 => {
            host.env.machines[to].condition.sync_error = true;
            Ok(())
        }
        2 => host.crash(from, Crash::Drawn),
        _ => host.crash(to, Crash::Drawn),
    }
}

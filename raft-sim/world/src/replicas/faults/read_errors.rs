//! Reads from a disk fail.

use raft_sim_oracles::failure::Breach;

use super::{Cue, Host};
use crate::env::Crash;
use crate::schedule::{FaultKind, Target};

#[inline(always)]
pub(super) fn handle(host: &mut Host<'_, '_>, cue: Cue<'_>) -> Result<(), Breach> {
    if let Cue::Begins { what: FaultKind::ReadErrors(target, ppm), duration, .. } = cue {
        begin_read_errors(host, *target, *ppm, duration)?;
    }
    Ok(())
}

/// Reads fail for a while. Half of the nodes restart at once, because a start reads everything and a running process reads
/// hardly anything.
fn begin_read_errors(host: &mut Host<'_, '_>, target: Target, ppm: u32, duration: u64) -> Result<(), Breach> {
    let until = host.env.now + duration;
    for node in host.targets(target) {
        let condition = &mut host.env.machines[node].condition;
        (condition.unread_until, condition.unread_ppm) = (until, ppm);
        if host.env.choices.below(host.env.fault_stream, 2) == 1 {
            host.crash(node, Crash::Kill { down: Some(duration / 8) })?;
        }
    }
    Ok(())
}

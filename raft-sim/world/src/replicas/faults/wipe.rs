//! Nodes lose their whole disks. Such a node comes back as a new member with an empty directory.

use raft_core::message::VoteDecision;
use raft_sim_oracles::failure::Breach;

use super::{Cue, Fact, Host, flaky, operator};
use crate::env::Crash;
use crate::schedule::{FaultKind, Target};

#[inline(always)]
pub(super) fn handle(host: &mut Host<'_, '_>, cue: Cue<'_>) -> Result<(), Breach> {
    if let Cue::Begins { what: FaultKind::Wipe(target), number, duration, until } = cue
        && wipe(host, *target, duration)?
    {
        operator::order_renewal(host, number, until)?;
    }
    Ok(())
}

/// The directory of a node is lost, unless the others could not do without it. Returns whether one is lost.
pub(super) fn wipe(host: &mut Host<'_, '_>, target: Target, down: u64) -> Result<bool, Breach> {
    let mut is_lost = false;
    for node in host.targets(target) {
        if !host.scene().may_strike(node, VoteDecision::Refused) {
            host.env.counts.hit("wipes left out because the others need the disk");
            continue;
        }
        host.note(Fact::Wipes { node });
        host.crash(node, Crash::Kill { down: Some(down) })?;
        flaky::ruin(host, node)?;
        host.replace_disk(node);
        host.note(Fact::Wiped { node });
        is_lost = true;
    }
    Ok(is_lost)
}

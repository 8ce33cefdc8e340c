//! Disks that are too small. An operation that does not fit fails, and the host tells the core when only an eighth is left. Only the node's
//! own removals make room, until the operator has seen that error or that warning, and doubles the size.
//!
//! That takes the operator a while in the chaos. When the healed core has caught up, all disks become large enough for the other stages.

use super::{Cue, Host};
use crate::cluster::ByNode;
use crate::env::Event;
use crate::schedule::FaultKind;

/// In the chaos, the operator takes so many election timeouts.
const DELAY_TIMEOUTS: u64 = 8;

/// The disks that are too small.
#[derive(Clone, Debug, Default)]
pub(crate) struct Capacity {
    /// Since when a host says that its disk is too small.
    short_since: ByNode<Option<u64>>,
}

#[inline(always)]
pub(super) fn handle(host: &mut Host<'_, '_>, cue: Cue<'_>) {
    match cue {
        Cue::Deployed => size_disks(host, host.env.setup.disk_bytes),
        Cue::Begins { what: FaultKind::DiskLow(target), number, until, .. } => {
            for node in host.targets(*target) {
                host.env.machines[node].condition.low_until = until;
                host.tell_room(node);
            }
            host.env.plan(until, Event::FaultEnds { fault: number });
        }
        Cue::Due(Event::FaultEnds { .. }) => {
            (0..host.cluster().nodes.len()).for_each(|node| host.tell_room(node))
        }
        Cue::DiskUsed { node, is_too_small } => note_use(host, node, is_too_small),
        _ => {}
    }
}

/// Gives all disks this size; none means that they have no limit.
pub(in crate::replicas) fn size_disks(host: &mut Host<'_, '_>, bytes: Option<u64>) {
    for node in 0..host.cluster().nodes.len() {
        (host.env.machines[node].capacity, host.faults.capacity.short_since[node]) =
            (bytes.unwrap_or(u64::MAX), None);
        host.tell_room(node);
    }
}

fn note_use(host: &mut Host<'_, '_>, node: usize, is_too_small: bool) {
    if host.env.machines[node].capacity == u64::MAX {
        return;
    }
    host.env.counts.sometimes("operations for which a disk was too small", is_too_small);
    // As in raft-net, a host goes on warning while its snapshot has no room.
    if is_too_small || host.is_nearly_full(node) || host.fits_put_off(node) == Some(false) {
        host.faults.capacity.short_since[node].get_or_insert(host.env.now);
    }
    host.tell_room(node);
}

/// The operator looks at what the hosts have said. Returns whether a disk was too small until now.
pub(in crate::replicas) fn enlarge_disks(host: &mut Host<'_, '_>) -> bool {
    let is_short = host.faults.capacity.short_since.iter().any(Option::is_some);
    let delay =
        if host.env.is_healed() { 0 } else { DELAY_TIMEOUTS * host.env.setup.settings.election_timeout };
    for node in 0..host.cluster().nodes.len() {
        let Some(since) = host.faults.capacity.short_since[node] else { continue };
        host.env.struck = host.env.struck.max(host.env.now);
        if host.env.now >= since + delay {
            let capacity = host.env.machines[node].capacity.saturating_mul(2);
            (host.env.machines[node].capacity, host.faults.capacity.short_since[node]) = (capacity, None);
            host.env.trace(Some(node), "disk enlarged", || format!("to {capacity} bytes"));
            note_use(host, node, false);
        }
    }
    is_short
}

//! Clocks that are set back.

use super::{Cue, Host};
use crate::schedule::FaultKind;

/// A clock that is set back by this many election timeouts would not catch up while the healed core must converge.
const FAR_TIMEOUTS: u64 = 100;

#[inline(always)]
pub(super) fn handle(host: &mut Host<'_, '_>, cue: Cue<'_>) {
    if let Cue::Begins { what: FaultKind::ClockBack(target, by), .. } = cue {
        for node in host.targets(*target) {
            set_back(host, node, *by);
        }
    }
}

/// Sets a clock back.
pub(in crate::replicas) fn set_back(host: &mut Host<'_, '_>, node: usize, by: u64) {
    let Some(by) = make_noticeable(host, node, by) else { return };
    let by = host.env.machines[node].clock.set_back(host.env.now, by);
    if by == 0 {
        return;
    }
    if !host.clock_went_back(node) {
        return;
    }
    host.env.counts.hit("clocks set back under a running node");
    if by >= FAR_TIMEOUTS * host.env.setup.settings.election_timeout {
        host.env.counts.hit("clocks set back by a hundred election timeouts and more");
    }
}

/// How far a clock is set back now. A host notices that only if the clock shows less than at its last reading, and leases rest on that,
/// unless the deployment is reckless and its clocks break the bound anyway. So a host has just read it, and the clock of a paused one goes
/// back further than a run lasts, if it can.
fn make_noticeable(host: &mut Host<'_, '_>, node: usize, by: u64) -> Option<u64> {
    let is_unnoticed =
        host.scene().is_reckless() && host.env.setup.excuses_stale_reads && !host.env.setup.keeps_leases();
    if host.env.setup.settings.lease_drift_ppm.is_none() || is_unnoticed {
        return Some(by);
    }
    let paused_until = host.env.machines[node].condition.paused_until;
    if host.env.now < paused_until {
        let by = by.max(4 * paused_until.max(host.env.setup.horizon));
        return (by <= host.scene().reading(node).0).then_some(by);
    }
    host.read_clock(node);
    Some(by)
}

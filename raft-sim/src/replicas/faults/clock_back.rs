//! Clocks that are set back.

use super::Cue;
use crate::counts::Effect;
use crate::env::Event;
use crate::failure::Breach;
use crate::marks::Situation;
use crate::replicas::Host;
use crate::rules::fact::Fact;
use crate::schedule::FaultKind;

/// A clock that is set back by this many election timeouts would not catch up while the healed core must converge.
const FAR_TIMEOUTS: u64 = 100;

#[inline(always)]
pub(super) fn handle(host: &mut Host<'_, '_>, cue: Cue<'_>) -> Result<(), Breach> {
    if let Cue::Begins { what: FaultKind::ClockBack(target, by), .. } = cue {
        for node in host.targets(*target) {
            set_back(host, node, *by);
        }
    }
    Ok(())
}

/// Sets a clock back. Ticks that were planned by the old clock are void. The host ticks the replica soon, as a host does that
/// can't trust its clock, and then plans the next tick anew.
pub(in crate::replicas) fn set_back(host: &mut Host<'_, '_>, node: usize, by: u64) {
    if !read_clock(host, node) {
        return;
    }
    let by = host.env.machines[node].clock.set_back(host.env.now, by);
    if by == 0 {
        return;
    }
    host.watch.overlaps.cancel(Situation::Transfer, node);
    let (at, generation) = (host.env.now + 1, host.env.machines[node].generation);
    let Some(running) = host.cluster.nodes[node].running_mut() else { return };
    (running.is_set_back, running.lost_time) = (true, true);
    running.tick_at = Some(at);
    host.note(Fact::ClockSetBack { node });
    host.env.plan(at, Event::Tick { node: node as u8, generation });
    host.env.counts.add(Effect::ClocksSetBack);
    if by >= FAR_TIMEOUTS * host.env.setup.settings.election_timeout {
        host.env.counts.add(Effect::ClocksSetBackFar);
    }
}

/// A clock is set back now. A host notices that only if the clock shows less than at its last reading. With leases, the host has just
/// read it, unless the deployment is reckless and its clocks break the bound anyway.
fn read_clock(host: &mut Host<'_, '_>, node: usize) -> bool {
    let (now, shown) = (host.env.now, host.scene().reading(node));
    let is_unnoticed =
        host.scene().is_reckless() && host.env.setup.excuses_stale_reads && !host.env.setup.keeps_leases();
    if host.env.setup.settings.lease_drift_ppm.is_none() || is_unnoticed {
        return true;
    }
    let is_paused = now < host.env.machines[node].condition.paused_until;
    let Some(running) = host.cluster.nodes[node].running_mut().filter(|_| !is_paused) else {
        return !is_paused;
    };
    let before = running.replica.status();
    running.replica.tick(shown);
    host.watch.ticked(&before, &running.replica.status());
    true
}

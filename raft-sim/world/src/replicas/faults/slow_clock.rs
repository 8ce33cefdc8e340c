//! A leader is cut off, and its clock is slow.

use raft_sim_oracles::failure::Breach;

use super::{Cue, Host, operator};
use crate::choices::PPM;
use crate::env::Event;
use crate::schedule::{Deception, FaultKind, Shape};

/// The clock that is slow.
#[derive(Clone, Debug, Default)]
pub(crate) struct SlowClock {
    /// The fault that made it slow, and the node.
    active: Option<(u32, usize)>,
}

#[inline(always)]
pub(super) fn handle(host: &mut Host<'_, '_>, cue: Cue<'_>) -> Result<(), Breach> {
    match cue {
        Cue::Begins { what: FaultKind::StaleLeader(Deception::SlowClock(factor)), number, until, .. } => {
            slow_leader(host, number, *factor, until)
        }
        Cue::Due(Event::FaultEnds { fault }) => end_slow_clock(host, fault)?,
        _ => {}
    }
    Ok(())
}

/// The leader is cut off, and its clock goes so many times slower: it stays leader in its own view.
fn slow_leader(host: &mut Host<'_, '_>, number: u32, factor: u32, until: u64) {
    let Some(leader) = host.cluster().leader().filter(|_| host.faults.slow_clock.active.is_none()) else {
        return;
    };
    host.env.counts.hit("clocks that went slow under a leader");
    host.faults.slow_clock.active = Some((number, leader));
    let ppm = PPM / u64::from(factor.max(1));
    host.env.machines[leader].clock.slow_down(host.env.now, ppm as u32);
    host.excuse_office(leader);
    host.env.network.cut(number, Shape::Leader, host.env.apart(&[leader]), u32::MAX);
    host.env.plan(until, Event::FaultEnds { fault: number });
}

/// The clock that a fault slowed down runs at its own rate again.
fn end_slow_clock(host: &mut Host<'_, '_>, fault: u32) -> Result<(), Breach> {
    let Some((_, node)) = host.faults.slow_clock.active.filter(|(of, _)| *of == fault) else { return Ok(()) };
    host.faults.slow_clock.active = None;
    if host.scene().is_managed() {
        // The node may still take itself for the leader.
        operator::confirm_members(host, fault, node)?;
    }
    host.env.machines[node].clock.recover(host.env.now);
    host.excuse_office(node);
    // Ticks that were planned by the slow clock are late now.
    host.drain(node)
}

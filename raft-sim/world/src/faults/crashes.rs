//! Processes are killed, and machines lose power.

use raft_sim_oracles::failure::Breach;

use super::Strike;
use crate::counts::Tally;
use crate::env::{Crash, Event};
use crate::schedule::{FaultKind, Target};

pub(super) fn strike(strike: &mut Strike<'_, '_>) -> Result<(), Breach> {
    let (what, down) = (&strike.fault.what, Some(strike.fault.duration));
    let (target, crash) = match *what {
        FaultKind::Kill(target) | FaultKind::KillThenPowerLoss(target) => (target, Crash::Kill { down }),
        FaultKind::PowerLoss(target) => (target, Crash::PowerLoss { down }),
        FaultKind::ClusterPowerLoss => {
            strike.env.counts.tally(Tally::ClusterPowerLoss);
            (Target::Nodes(u16::MAX), Crash::PowerLoss { down })
        }
        _ => return Ok(()),
    };
    for node in strike.targets(target) {
        strike.processes.crash(strike.env, strike.clients, node, crash)?;
        if let FaultKind::KillThenPowerLoss(_) = what {
            let at = strike.env.now + strike.fault.duration / 2;
            strike.env.plan(at, Event::PowerLoss { node: node as u8 });
        }
    }
    Ok(())
}

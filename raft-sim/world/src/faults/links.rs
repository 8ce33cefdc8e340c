//! Links are cut, lose more datagrams, and hold them back.

use raft_sim_oracles::failure::Breach;

use super::Strike;
use crate::env::Event;
use crate::schedule::{FaultKind, Shape, Target};

pub(super) fn strike(strike: &mut Strike<'_, '_>) -> Result<(), Breach> {
    let (number, until, nodes) = (strike.number, strike.until, strike.env.machines.len());
    match strike.fault.what {
        FaultKind::Partition { shape, ref cut, messages } => {
            // A partition of the leader cuts off the present leader.
            let is_aimed = matches!(shape, Shape::Leader | Shape::Overtake) && cut.is_empty();
            let cut = if is_aimed { strike.env.apart(&strike.targets(Target::Leader)) } else { cut.clone() };
            strike.env.network.cut(number, shape, cut, messages);
            strike.env.plan(until, Event::FaultEnds { fault: number });
        }
        FaultKind::Losses(ppm) => {
            strike.env.network.set_loss(ppm);
            strike.env.plan(until, Event::FaultEnds { fault: number });
        }
        FaultKind::Hold { from, messages } => strike.env.network.hold(strike.env.now, from, messages, until),
        FaultKind::Clog { from, to } if usize::from(from.max(to)) < nodes => {
            strike.env.network.clog(from.into(), to.into(), until);
        }
        _ => {}
    }
    Ok(())
}

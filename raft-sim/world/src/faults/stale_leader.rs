//! The leader stays leader in its own view while the others elect a new one and write.

use raft_sim_oracles::failure::Breach;

use super::Strike;
use crate::env::Event;
use crate::schedule::{Deception, FaultKind};

pub(super) fn strike(strike: &mut Strike<'_, '_>) -> Result<(), Breach> {
    let (FaultKind::StaleLeader(how), Some(leader)) = (&strike.fault.what, strike.processes.leader()) else {
        return Ok(());
    };
    let (env, until) = (&mut *strike.env, strike.until);
    match how {
        Deception::LateAnswers => {
            let end = until + strike.fault.duration;
            env.network.lull(strike.number, leader, env.now, until);
            env.plan(end, Event::FaultEnds { fault: strike.number });
            env.struck = env.struck.max(end);
        }
        Deception::Pause => env.machines[leader].condition.paused_until = until,
        // The hosts must know of it.
        Deception::SlowClock(_) => {}
    }
    Ok(())
}

//! Processes stand still or are slow, and clocks jump ahead.

use raft_sim_oracles::failure::Breach;

use super::Strike;
use crate::counts::Tally;
use crate::schedule::FaultKind;

pub(super) fn strike(strike: &mut Strike<'_, '_>) -> Result<(), Breach> {
    match strike.fault.what {
        FaultKind::Pause(target) => {
            for node in strike.targets(target) {
                strike.env.machines[node].condition.paused_until = strike.until;
            }
        }
        FaultKind::Slow(target, factor) => {
            strike.env.counts.tally(Tally::SlowNodes);
            for node in strike.targets(target) {
                let condition = &mut strike.env.machines[node].condition;
                (condition.slow_until, condition.slow_factor) = (strike.until, factor);
            }
        }
        FaultKind::ClockJump(target, by) => {
            for node in strike.targets(target) {
                strike.env.counts.tally(Tally::ClockJumps);
                strike.env.machines[node].clock.jump(by);
                strike.processes.clock_jumped(strike.env, strike.clients, node)?;
            }
        }
        _ => {}
    }
    Ok(())
}

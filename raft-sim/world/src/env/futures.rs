//! Other futures of a run, for `why`.

use super::{Env, Event};

/// The longest pause, in election timeouts: long enough for another leader.
const PAUSE_TIMEOUTS: u64 = 3;
/// One in so many of the messages on their way arrives. So while the failure depends on one of them, clearly less than half of the futures fail.
const ARRIVES: u64 = 4;

impl Env {
    /// Leaves more to chance than the setup does: each fault that has not begun may stay away, each node may stand still for a while, and
    /// what is on its way to a node may be lost. None of that can undo what has happened, or make a correct core unsafe.
    pub(crate) fn disturb(&mut self) {
        let Env { choices, queue, machines, setup, now, struck, .. } = self;
        let stream = choices.stream("future", 0, 0);
        let strikes: Vec<bool> = setup.faults.iter().map(|_| choices.below(stream, 2) == 1).collect();
        for machine in machines {
            let until = *now + choices.below(stream, PAUSE_TIMEOUTS * setup.settings.election_timeout);
            if choices.below(stream, 2) == 1 {
                machine.condition.paused_until = machine.condition.paused_until.max(until);
                *struck = until.max(*struck);
            }
        }
        queue.retain(|event| {
            let stays_away = matches!(event, Event::FaultBegins { fault } if !strikes[fault as usize]);
            let travels = matches!(event, Event::Deliver { .. } | Event::Request { .. });
            !stays_away && (!travels || choices.below(stream, ARRIVES) == 0)
        });
    }
}

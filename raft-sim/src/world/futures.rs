//! Other futures of a run, for [`why`](crate::why).

use std::cmp::Reverse;

use super::{Event, World};
use crate::machine::Machine;
use crate::workload::Workload;

/// The longest pause, in election timeouts: long enough for another leader.
const PAUSE_TIMEOUTS: u64 = 3;

impl<S: Machine, W: Workload<S>> World<S, W> {
    /// From now on, everything that is left to chance is decided by another seed.
    pub(crate) fn decide_anew(&mut self, seed: u64) {
        self.choices.decide_anew(seed);
    }

    /// Leaves more to chance than the setup does: each fault that has not begun may stay away, and each node may stand still for a
    /// while. Neither can undo what has happened, and neither can make a correct core unsafe.
    pub(crate) fn disturb(&mut self) {
        let World { choices, queue, nodes, setup, now, struck, .. } = self;
        let stream = choices.stream("future", 0, 0);
        let strikes: Vec<bool> = setup.faults.iter().map(|_| choices.below(stream, 2) == 1).collect();
        queue.retain(|Reverse(planned)| !matches!(planned.event, Event::FaultBegins { fault } if !strikes[fault as usize]));
        for node in nodes {
            let until = *now + choices.below(stream, PAUSE_TIMEOUTS * setup.settings.election_timeout);
            if choices.below(stream, 2) == 1 {
                node.condition.paused_until = node.condition.paused_until.max(until);
                *struck = until.max(*struck);
            }
        }
    }
}

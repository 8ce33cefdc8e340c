//! Other futures of a run, for [`why`](crate::why).

use std::cmp::Reverse;

use xxhash_rust::xxh3::xxh3_64;

use super::{Event, World};
use crate::machine::Machine;
use crate::node::{Node, Process};
use crate::workload::Workload;

/// The longest pause, in election timeouts: long enough for another leader.
const PAUSE_TIMEOUTS: u64 = 3;
/// One in so many of the messages on their way arrives. So while the failure depends on one of them, clearly less than half of the futures fail.
const ARRIVES: u64 = 4;

impl<S: Machine, W: Workload<S>> World<S, W> {
    /// From now on, everything that is left to chance is decided by another seed.
    pub(crate) fn decide_anew(&mut self, seed: u64) {
        self.choices.decide_anew(seed);
    }

    /// A hash over all that the code under test keeps in memory.
    pub(crate) fn memory(&self) -> u64 {
        let text = |node: &Node<S>| match &node.process {
            Process::Down => String::new(),
            Process::Recovering(recovery) => format!("{recovery:?}"),
            Process::Running(running) => format!("{:?}", running.replica),
        };
        xxh3_64(self.nodes.iter().map(text).collect::<String>().as_bytes())
    }

    /// Leaves more to chance than the setup does: each fault that has not begun may stay away, each node may stand still for a while, and
    /// what is on its way to a node may be lost. None of that can undo what has happened, or make a correct core unsafe.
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
        // In the order of their times, and not in that of the heap.
        let mut all = std::mem::take(queue).into_sorted_vec();
        all.retain(|Reverse(planned)| {
            !matches!(planned.event, Event::Deliver { .. } | Event::Request { .. })
                || choices.below(stream, ARRIVES) == 0
        });
        *queue = all.into();
    }

    /// A run that ends with its chaos gets so many events more. The setup stays: some faults begin at a share of its events.
    pub(crate) fn prolong(&mut self, events: u64) {
        if self.setup.skips_healing {
            self.overtime = events;
        }
    }
}

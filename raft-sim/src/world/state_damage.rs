//! State machines that are damaged in memory, while the log on the disk is whole; any number of them at a time.
//!
//! The state is lost without a trace: a command that is applied to it, or a query that it answers, shows at once. The host asks for the
//! leader's state. If the node refuses that, or stops because nobody sends one, the host restarts the process.

use raft_core::Refused;

use super::World;
use super::lifecycle::Crash;
use super::records::decided;
use crate::counts::{Effect, Tally};
use crate::failure::Failure;
use crate::machine::{Machine, Observed};
use crate::node::Node;
use crate::workload::Workload;

impl<S: Machine, W: Workload<S>> World<S, W> {
    /// The state of a node is damaged; one time in four those of all other followers too, as by a command that they can't apply. A
    /// restart takes so long.
    pub(super) fn damage_state(&mut self, node: usize, down: u64) -> Result<(), Failure> {
        let leader = self.leader();
        let is_common = self.choices.below(self.fault_stream, 4) == 3;
        let mut struck =
            (0..self.nodes.len()).filter(|other| *other == node || (is_common && Some(*other) != leader));
        struck.try_for_each(|node| self.damage_one_state(node, down))
    }

    pub(super) fn damage_one_state(&mut self, node: usize, down: u64) -> Result<(), Failure> {
        if self.now < self.nodes[node].condition.paused_until {
            return Ok(());
        }
        let is_second =
            self.nodes.iter().filter_map(Node::running).any(|running| running.replica.is_damaged());
        let (now, empty) = (self.nodes[node].clock.at(self.now), Observed::new(self.prototype.clone()));
        let Some(running) = self.nodes[node].running_mut() else { return Ok(()) };
        *running.replica.state_mut() = empty;
        let answer = running.replica.request_snapshot(now);
        self.trace(Some(node), "state damaged, and a snapshot wanted", || decided(&answer));
        match answer {
            Ok(()) => {
                self.counts.add(Effect::StatesDamaged);
                self.counts.tally_many(Tally::SecondDamagedStates, is_second.into());
                self.drain(node)
            }
            Err(Refused::Leads | Refused::SoleVoter) => {
                self.counts.add(Effect::StatesRebuilt);
                self.crash(node, Crash::Kill { down: Some(down) })
            }
            Err(why) => {
                self.violation.get_or_insert_with(|| format!("no snapshot can be asked for: {why}"));
                Ok(())
            }
        }
    }
}

//! State machines that are damaged in memory, while the log on the disk is whole; any number of them at a time.
//!
//! The state is lost without a trace: a command that is applied to it, or a query that it answers, shows at once. The host asks for the
//! leader's state. If the node refuses that, or stops because nobody sends one, the host restarts the process.

use raft_core::Refused;

use super::Host;
use super::records::decided;
use crate::cluster::node::Node;
use crate::counts::{Effect, Tally};
use crate::env::Crash;
use crate::failure::Breach;
use crate::machine::Observations;

impl Host<'_, '_> {
    /// The state of a node is damaged; one time in four those of all other followers too, as by a command that they can't apply. A
    /// restart takes so long.
    pub(super) fn damage_state(&mut self, node: usize, down: u64) -> Result<(), Breach> {
        let leader = self.cluster.leader();
        let is_common = self.env.choices.below(self.env.fault_stream, 4) == 3;
        let mut struck = (0..self.cluster.nodes.len())
            .filter(|other| *other == node || (is_common && Some(*other) != leader));
        struck.try_for_each(|node| self.damage_one_state(node, down))
    }

    pub(super) fn damage_one_state(&mut self, node: usize, down: u64) -> Result<(), Breach> {
        if self.env.now < self.env.machines[node].condition.paused_until {
            return Ok(());
        }
        let is_second =
            self.cluster.nodes.iter().filter_map(Node::running).any(|running| running.replica.is_damaged());
        let now = self.scene().reading(node);
        let Some(running) = self.cluster.nodes[node].running_mut() else { return Ok(()) };
        *running.replica.observations_mut() = Observations::default();
        running.replica.lose_data();
        let answer = running.replica.request_snapshot(now);
        self.env.trace(Some(node), "state damaged, and a snapshot wanted", || decided(&answer));
        match answer {
            Ok(()) => {
                self.env.counts.add(Effect::StatesDamaged);
                self.env.counts.tally_many(Tally::SecondDamagedStates, is_second.into());
                self.drain(node)
            }
            Err(Refused::Leads | Refused::SoleVoter) => {
                self.env.counts.add(Effect::StatesRebuilt);
                self.crash(node, Crash::Kill { down: Some(down) })
            }
            Err(why) => {
                self.env.violation.get_or_insert_with(|| format!("no snapshot can be asked for: {why}"));
                Ok(())
            }
        }
    }
}

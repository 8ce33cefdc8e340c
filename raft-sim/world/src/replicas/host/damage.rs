//! Faults ask the host to damage what only a process has: its memory, and its timers.

use raft_core::Refused;
use raft_core::journal::{OnDamage, Recovery};
use raft_sim_oracles::failure::Breach;

use super::{Hooks, Host};
use crate::cluster::node::Running;
use crate::disk::VirtualDisk;
use crate::env::Event;
use crate::rules::fact::Fact;

impl<'s, F: Hooks<'s>> Host<'_, 's, F> {
    /// Tries to start a node from a disk on which each sector of these files is damaged.
    pub(in crate::replicas) fn start_from_ruin(
        &mut self,
        node: usize,
        disk: &VirtualDisk,
        files: &[&str],
    ) -> Result<(), Breach> {
        let starts = Recovery::start(self.env.setup.settings.journal(), disk, OnDamage::Abstain).is_ok();
        self.tell(Fact::ReadRuin { node, files, starts })
    }

    /// The state of a node differs by this number from now on. Returns whether the node runs.
    pub(in crate::replicas) fn diverge(&mut self, node: usize, number: u64) -> bool {
        let Some(running) = self.cluster.nodes[node].running_mut() else { return false };
        running.replica.observations_mut().diverge(number);
        if self.env.setup.has_wrong_answers {
            running.replica.lose_data();
        }
        self.cluster.has_diverged = true;
        self.note(Fact::Diverged { node });
        true
    }

    /// The state of a node is lost, and its host asks for that of the leader. None if the node does not run.
    pub(in crate::replicas) fn lose_state(
        &mut self,
        node: usize,
    ) -> Result<Option<Result<(), Refused>>, Breach> {
        // The applier is done before, and the replica hears of that afterwards.
        let applies = |running: &Running<'_>| running.work == Some(false);
        if self.cluster.nodes[node].running().is_some_and(applies) && !self.program.has_store() {
            self.run_work(node)?;
        }
        let now = self.scene().reading(node);
        let Some(running) = self.cluster.nodes[node].running_mut() else { return Ok(None) };
        running.replica.observations_mut().forget();
        running.replica.lose_data();
        let answer = running.replica.request_snapshot(now);
        self.tell(Fact::StateLost { node, refusal: answer.as_ref().err() })?;
        Ok(Some(answer))
    }

    /// Ticks that were planned by the old clock are void. The host ticks the replica soon, as a host does that can't trust its clock, and
    /// then plans the next tick anew. Returns whether the node runs.
    pub(in crate::replicas) fn clock_went_back(&mut self, node: usize) -> bool {
        self.note(Fact::ClockWentBack { node });
        let (at, generation) = (self.env.now + 1, self.env.machines[node].generation);
        let Some(running) = self.cluster.nodes[node].running_mut() else { return false };
        (running.is_set_back, running.lost_time) = (true, true);
        running.tick_at = Some(at);
        self.note(Fact::ClockSetBack { node });
        self.env.plan(at, Event::Tick { node: node as u8, generation });
        true
    }
}

//! The applier of a detached replica. Its work takes time, and has its effect when that is over.

use raft_sim_oracles::failure::Breach;

use super::{Hooks, Host};
use crate::env::Event;
use crate::rules::fact::Fact;

impl<'s, F: Hooks<'s>> Host<'_, 's, F> {
    /// Hands the next work to the applier, if there is one.
    pub(super) fn begin_work(&mut self, node: usize) {
        let Some(running) = self.cluster.nodes[node].running_mut() else { return };
        if running.work.is_some() {
            return;
        }
        running.work = running.replica.begin_work();
        let Some(is_restore) = running.work else { return };
        let takes = F::work_takes(self, node, is_restore);
        let (at, generation) = (self.env.now + takes, self.env.machines[node].generation);
        self.env.plan(at, Event::WorkDone { node: node as u8, generation });
    }

    pub(super) fn work_done(&mut self, node: usize, generation: u32) -> Result<(), Breach> {
        if self.env.machines[node].generation != generation || self.env.put_off(node).is_some() {
            return Ok(());
        }
        let Some(running) = self.cluster.nodes[node].running_mut() else { return Ok(()) };
        let Some(is_restore) = running.work.take() else { return Ok(()) };
        self.env.count_event(self.env.present, generation.into());
        self.heal_store(node);
        let has_read_failed = if is_restore {
            Some(self.restore(node, None)?)
        } else {
            self.run_work(node)?;
            let now = self.scene().reading(node);
            if let Some(running) = self.cluster.nodes[node].running_mut() {
                running.replica.end_work(now);
            }
            None
        };
        if self.ends_with_store(node)? {
            return Ok(());
        }
        self.drain(node)?;
        self.end_if_stopped_in_call(node, has_read_failed)
    }

    /// The applier does a work that reads no snapshot, unless it has done so. Often its time is up before the end.
    pub(super) fn run_work(&mut self, node: usize) -> Result<(), Breach> {
        self.env.acting = Some(node);
        let stream = self.env.machines[node].disk_stream;
        let steps = self.env.choices.below(stream, 16).checked_sub(12).unwrap_or(u64::MAX);
        if let Some(running) = self.cluster.nodes[node].running_mut() {
            running.replica.run_work(&self.env.machines[node].disk, steps);
        }
        self.tell(Fact::Worked { node })?;
        self.report_applied(node).map(drop)
    }
}

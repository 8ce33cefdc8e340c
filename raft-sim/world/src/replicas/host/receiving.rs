//! Writes incoming snapshots and removes old files, beside the batches.

use raft_core::journal::{DiskOp, ReceiveJob};
use raft_sim_oracles::failure::Breach;

use super::{Hooks, Host, Window};
use crate::cluster::node::Job;
use crate::counts;
use crate::disk_ops::end_of;
use crate::env::Event;
use crate::rules::fact::{Fact, Input};

impl<'s, F: Hooks<'s>> Host<'_, 's, F> {
    /// A replica requests operations on files that no batch uses. Each operation takes its time.
    pub(super) fn start_receiving(&mut self, node: usize, job: ReceiveJob) {
        let Some(running) = self.cluster.nodes[node].running_mut() else { return };
        for op in &job.ops {
            if let DiskOp::Create { file, .. } = op {
                running.incoming.insert(file.clone());
            }
        }
        let (at, generation) = (end_of(self.env, node, job.ops.first()), self.env.machines[node].generation);
        self.env.plan(at, Event::ReceivingDone { node: node as u8, generation });
        running.receiving = Some(Job { ops: job.ops, next: 0 });
    }

    /// An operation on an incoming snapshot ends, or the node crashes in it.
    pub(super) fn receiving_done(&mut self, node: usize, generation: u32) -> Result<(), Breach> {
        if !self.env.is_op_over(node, generation) || F::holds_receiving(self, node)? {
            return Ok(());
        }
        self.env.count_event(self.env.present, generation.into());
        if F::crashes(self, node, Window::Snapshot)? {
            return Ok(());
        }
        let Some(running) = self.cluster.nodes[node].running_mut() else { return Ok(()) };
        let Some(mut job) = running.receiving.take() else { return Ok(()) };
        let now = self.scene().reading(node);
        match self.end_op(node, &job)? {
            None => {}
            // A full disk is the only failure that does not stop the node: it goes on without this snapshot.
            Some(counts::FULL_DISKS) => {
                self.tell(Fact::NoRoom { node })?;
                if let Some(running) = self.cluster.nodes[node].running_mut() {
                    // The written part of the snapshot is removed.
                    if let Some(DiskOp::Create { file, .. } | DiskOp::Write { file, .. }) = job.op() {
                        running.incoming.remove(file);
                    }
                    running.replica.handle_no_room(now, job.next);
                }
                return self.drain(node);
            }
            Some(effect) => return self.disk_failed(node, effect),
        }
        job.next += 1;
        let Some(running) = self.cluster.nodes[node].running_mut() else { return Ok(()) };
        if job.op().is_some() {
            let at = end_of(self.env, node, job.op());
            self.env.plan(at, self.env.present);
            running.receiving = Some(job);
            return Ok(());
        }
        let before = running.replica.raft().status();
        running.replica.handle_receive_done(now);
        self.tell(Fact::Moved { node, by: Input::ReceiveDone, before: &before })?;
        self.drain(node)
    }
}

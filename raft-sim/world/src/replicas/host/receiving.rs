//! Writes incoming snapshots and removes old files, beside the batches.

use raft_core::journal::{DiskOp, ReceiveJob};
use raft_sim_oracles::failure::Breach;

use super::{Hooks, Host, Window};
use crate::cluster::node::Job;
use crate::counts::Tally;
use crate::disk_ops::{bytes_of, is_sync};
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
        running.receiving = Some(Job { ops: job.ops, next: 0 });
        self.plan_receiving(node);
    }

    fn plan_receiving(&mut self, node: usize) {
        let generation = self.env.machines[node].generation;
        let job = self.cluster.nodes[node].running().and_then(|running| running.receiving.as_ref());
        let op = job.and_then(|job| job.ops.get(job.next));
        let bytes = op.map_or(0, |op| bytes_of(&self.env.machines[node].disk, op));
        let at = self.env.disk_time(node, op.is_some_and(is_sync), bytes);
        self.env.plan(at, Event::ReceivingDone { node: node as u8, generation });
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
        let Some(mut job) =
            self.cluster.nodes[node].running_mut().and_then(|running| running.receiving.take())
        else {
            return Ok(());
        };
        let now = self.scene().reading(node);
        match self.end_op(node, &job)? {
            None => {}
            // A full disk is the only failure that does not stop the node: it goes on without this snapshot.
            Some(Tally::DiskFull) => {
                self.tell(Fact::NoRoom { node })?;
                if let Some(running) = self.cluster.nodes[node].running_mut() {
                    // The written part of the snapshot is removed.
                    if let Some(DiskOp::Create { file, .. } | DiskOp::Write { file, .. }) =
                        job.ops.get(job.next)
                    {
                        running.incoming.remove(file);
                    }
                    running.replica.handle_no_room(now, job.next);
                }
                return self.drain(node);
            }
            Some(effect) => return self.disk_failed(node, effect),
        }
        job.next += 1;
        let is_done = job.next == job.ops.len();
        let Some(running) = self.cluster.nodes[node].running_mut() else { return Ok(()) };
        if !is_done {
            running.receiving = Some(job);
            self.plan_receiving(node);
            return Ok(());
        }
        let before = running.replica.raft().standing();
        running.replica.handle_receive_done(now);
        self.tell(Fact::Moved { node, by: Input::ReceiveDone, before: &before })?;
        self.drain(node)
    }

    /// The state that a process leaves if it ends during this work: a part of the present write.
    pub(super) fn interrupt_receiving(&mut self, node: usize) {
        let Some(job) = self.cluster.nodes[node].running_mut().and_then(|running| running.receiving.take())
        else {
            return;
        };
        if let Some(DiskOp::Write { file, offset, bytes }) = job.ops.get(job.next) {
            self.env.write_part(node, file, *offset, bytes);
        }
    }
}

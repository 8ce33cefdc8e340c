//! The disk of a deployed node performs one operation after the other. Jobs that run side by side share its rate.

use std::collections::VecDeque;

use raft_core::journal::{DiskOp, WrittenSnapshot};
use raft_node::{has_room_for_snapshot, room_to_grow};

use crate::disk_ops::{cost_of, recorded};
use crate::steps::Fault;
use crate::walk::host::{Cluster, Machine, Thread};
use crate::walk::inputs::Input;
use crate::world::{Cost, Verdict};

/// A job that writes. Its first operation is under way.
pub(in crate::walk) struct Writes {
    purpose: Purpose,
    pub(in crate::walk) ops: VecDeque<DiskOp>,
    done: usize,
}

pub(in crate::walk) enum Purpose {
    Batch,
    Receive,
    /// With the name and the length of its file.
    Snapshot(Box<WrittenSnapshot>, String, u64),
    /// The file of a snapshot of so many bytes is removed, since it has found no room.
    PutOff(u64),
}

impl Purpose {
    fn thread(&self) -> Thread {
        match self {
            Purpose::Batch => Thread::Batch,
            Purpose::Receive => Thread::Receive,
            Purpose::Snapshot(..) | Purpose::PutOff(_) => Thread::Snapshot,
        }
    }
}

impl Cluster<'_> {
    pub(in crate::walk) fn begin_writes(&mut self, node: usize, purpose: Purpose, ops: Vec<DiskOp>) {
        self.begin_operation_of(node, Writes { purpose, ops: ops.into(), done: 0 });
    }

    /// How far the file of a snapshot may grow on the disk of a deployed node. None at any other node.
    pub(in crate::walk) fn room_for_snapshot(&self, node: usize) -> Option<u64> {
        let process = self.settings.deployment.and(self.nodes[node].process.as_ref())?;
        Some(room_to_grow(self.free_bytes(node), process.settings.limits.reserve_bytes))
    }

    pub(in crate::walk) fn begin_snapshot(
        &mut self,
        node: usize,
        ops: Vec<DiskOp>,
        written: Box<WrittenSnapshot>,
    ) {
        let created = ops.iter().rfind(|op| matches!(op, DiskOp::Create { .. })).cloned();
        let (Some(process), Some(DiskOp::Create { file, bytes })) = (&self.nodes[node].process, created)
        else {
            unreachable!("a process has encoded a snapshot, which begins with the creation of its file")
        };
        let (reserve, segment) =
            (process.settings.limits.reserve_bytes, process.settings.journal.segment_bytes);
        if has_room_for_snapshot(bytes, self.free_bytes(node), reserve, segment) {
            self.begin_writes(node, Purpose::Snapshot(written, file, bytes), ops);
        } else {
            self.begin_writes(node, Purpose::PutOff(bytes), Vec::new());
        }
    }

    /// The node gets the result of a job when the disk has read so many bytes.
    pub(in crate::walk) fn begin_read(&mut self, node: usize, bytes: u64, result: Input) {
        self.occupy(node, Thread::Read, result, Cost { usual_us: 0, bytes });
    }

    fn begin_operation_of(&mut self, node: usize, writes: Writes) {
        let Some(timing) = &self.settings.timing else { return };
        let cost = cost_of(writes.ops.front().map(std::slice::from_ref).unwrap_or_default(), timing);
        self.occupy(node, writes.purpose.thread(), Input::Operation(Box::new(writes)), cost);
    }

    fn occupy(&mut self, node: usize, thread: Thread, input: Input, cost: Cost) {
        let (number, began) = (self.world.dice.roll(), self.elapsed(node));
        let Some(process) = &mut self.nodes[node].process else { return };
        // The watchdog sees the oldest operation of each thread.
        process.operations[thread as usize]
            .get_or_insert((number, began + process.settings.limits.stop_after.0));
        let bytes = cost.bytes * process.operations.iter().flatten().count() as u64;
        self.world.inputs.add_at_cost(node, input, Cost { bytes, ..cost }, &mut self.world.dice);
    }

    /// An operation takes effect or fails. A failed sync ends the process, as it stops a real node, and so does a batch without room.
    pub(in crate::walk) fn finish_operation(&mut self, node: usize, mut writes: Writes) -> Verdict {
        let (now, op) = (self.reading(node), writes.ops.pop_front());
        let is_refused = op.as_ref().is_some_and(|op| self.is_refused(node, op));
        match &op {
            Some(op @ DiskOp::Sync { .. }) if is_refused => return self.fail_operation(node, op),
            Some(op) if is_refused && matches!(writes.purpose, Purpose::Batch) => {
                return self.fail_operation(node, op);
            }
            Some(op) if is_refused => self.world.log.record(Some(node), &|| recorded(op, true)),
            _ => self.perform_ops(node, op.as_slice())?,
        }
        let Machine { process: Some(process), disk, .. } = &mut self.nodes[node] else { return Ok(()) };
        process.operations[writes.purpose.thread() as usize] = None;
        match writes.purpose {
            _ if !is_refused && !writes.ops.is_empty() => {
                self.begin_operation_of(node, Writes { done: writes.done + 1, ..writes });
            }
            Purpose::Batch => return self.report(node, Input::BatchDone),
            Purpose::Receive => return self.report(node, Input::Received(is_refused.then_some(writes.done))),
            Purpose::Snapshot(written, ..) if !is_refused => {
                return self.report(node, Input::Written(Some(written)));
            }
            Purpose::Snapshot(_, file, bytes) => {
                let removal = disk.read(&file).map(|_| DiskOp::Remove { file });
                self.begin_writes(node, Purpose::PutOff(bytes), removal.into_iter().collect());
            }
            Purpose::PutOff(bytes) => process.node.handle_snapshot_put_off(now, bytes),
        }
        self.poll_soon(node)
    }

    /// Whether a lasting fault makes an operation of a deployed node fail.
    pub(in crate::walk) fn is_refused(&self, node: usize, op: &DiskOp) -> bool {
        let faults = &self.world.inputs.faults;
        let fails_sync = matches!(op, DiskOp::Sync { .. }) && faults.has(node, Fault::SyncsFail);
        self.settings.deployment.is_some()
            && (fails_sync || faults.lacks_space(node, &self.nodes[node].disk, op))
    }

    /// An operation fails, and the process ends. After a failed sync, some sectors never reach the medium.
    pub(in crate::walk) fn fail_operation(&mut self, node: usize, op: &DiskOp) -> Verdict {
        self.world.log.record(Some(node), &|| recorded(op, true));
        if let DiskOp::Sync { file } = op {
            _ = self.nodes[node].disk.fail_sync(file, &mut || self.world.dice.one_in(2));
            self.world.log.counts.hit("syncs that failed");
        }
        self.crash(node)
    }

    fn free_bytes(&self, node: usize) -> u64 {
        self.world.inputs.faults.free_bytes(node, &self.nodes[node].disk).unwrap_or(u64::MAX)
    }
}

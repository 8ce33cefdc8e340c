//! What the threads of a real host do: they write to the disk, and run the state machine. The node learns of each result by a later input.

use raft_core::journal::{Directory, DiskOp, WrittenSnapshot};
use raft_core::replica::erased::{AnyApplier, AnyImage, Erased};
use raft_core::replica::{LoadJob, SnapshotJob, Work};

use super::{Cluster, FreeSpace, Machine};
use crate::counts;
use crate::disk_ops::{Unreadable, perform, reading, recorded};
use crate::steps::{Fault, Move};
use crate::walk::deployment::Slice;
use crate::walk::inputs::Input;
use crate::walk::ledger::{Ledger, Store};
use crate::walk::read_back::check_work;
use crate::walk::rules::{End, Verdict, broken, limits};

impl Cluster<'_> {
    pub(super) fn write_batch(&mut self, node: usize, ops: &[DiskOp]) -> Verdict {
        self.audit_double_crash(node, ops)?;
        self.audit_crash_points(node, ops)?;
        self.drill_within(node, ops)?;
        let fails_write = self.nodes[node].process.as_ref().is_some_and(|process| process.fails_write);
        if fails_write || self.world.inputs.faults.has(node, Fault::SyncsFail) {
            return self.fail_batch(node, ops);
        }
        self.perform_ops(node, ops)?;
        self.audit_compaction(node, ops)?;
        self.report(node, Input::BatchDone)
    }

    /// One operation of a batch fails. If that is a sync, the next process can still read the sectors that never became durable.
    fn fail_batch(&mut self, node: usize, ops: &[DiskOp]) -> Verdict {
        let (done, failed) = ops.split_at(self.world.dice.place(ops.len()));
        self.perform_ops(node, done)?;
        if let Some(DiskOp::Sync { file }) = failed.first() {
            _ = self.nodes[node].disk.fail_sync(file, &mut || self.world.dice.one_in(2));
            self.world.log.counts.hit("syncs that failed");
        }
        self.harm_process(Move::FailDisk, node)
    }

    /// Reads entries or a chunk of a snapshot.
    pub(super) fn load(&mut self, node: usize, job: &LoadJob) -> Verdict {
        let Machine { process: Some(process), disk, .. } = &mut self.nodes[node] else { return Ok(()) };
        let disk = Unreadable::after(disk, if process.fails_read { 0 } else { u64::MAX });
        let (mut reads, mut bytes_read) = (Vec::new(), 0);
        let outcome = job.run(&mut |file, offset, bytes| {
            reads.push((file.to_owned(), offset, bytes));
            disk.read(file, offset, bytes).inspect(|read| bytes_read += read.len() as u64)
        });
        if disk.has_failed() {
            self.rules.read_failed(node);
            self.world.log.fault(node, "failed read");
            self.world.log.counts.hit("reads that failed");
        }
        limits::check_reads(node, &reads)?;
        let loaded = Input::Loaded(Box::new(outcome));
        if self.settings.deployment.is_none() {
            return self.report(node, loaded);
        }
        self.begin_read(node, bytes_read, loaded);
        Ok(())
    }

    /// Stores pieces of an incoming snapshot.
    pub(super) fn store_chunks(&mut self, node: usize, ops: &[DiskOp]) -> Verdict {
        self.drill_within(node, ops)?;
        self.audit_failed_sync(node, ops)?;
        let fitting = self.operations_that_fit(node, ops);
        self.perform_ops(node, &ops[..fitting.unwrap_or(ops.len())])?;
        if fitting.is_none() {
            self.audit_transfer(node, ops)?;
        }
        self.report(node, Input::Received(fitting))
    }

    pub(super) fn encode_snapshot(&mut self, node: usize, job: &SnapshotJob<AnyImage>) -> Verdict {
        let (mut ops, now) = (Vec::new(), self.reading(node));
        let room =
            self.room_for_snapshot(node).unwrap_or_else(|| self.world.dice.pick(&[0, 4 << 10, u64::MAX]));
        let written = job.write_within(room, &mut |op| {
            ops.push(op);
            Ok::<(), !>(())
        });
        match (written, self.replica_mut(node)) {
            (Ok(written), _) => {
                limits::check_allocated(node, &ops, room)?;
                match self.settings.deployment {
                    Some(_) => self.begin_snapshot(node, ops, Box::new(written)),
                    None => self.world.add(node, Input::Write(ops, Box::new(written))),
                }
            }
            (Err(error), Some(replica)) => replica.handle_snapshot_failed(now, &error.to_string()),
            (Err(_), None) => {}
        }
        Ok(())
    }

    pub(super) fn write_snapshot(
        &mut self,
        node: usize,
        ops: &[DiskOp],
        written: Box<WrittenSnapshot>,
    ) -> Verdict {
        self.drill_within(node, ops)?;
        let fits = self.operations_that_fit(node, &ops[..1]).is_none();
        self.perform_ops(node, if fits { ops } else { &[] })?;
        self.world.log.counts.sometimes(counts::WALK_SNAPSHOTS, fits);
        self.report(node, Input::Written(fits.then_some(written)))
    }

    /// Runs the state machine on a batch of entries and queries, or restores it from a snapshot.
    pub(super) fn work(&mut self, node: usize, work: Work<Erased>) -> Verdict {
        let Machine { process: Some(process), disk, .. } = &mut self.nodes[node] else { return Ok(()) };
        process.has_restored = work.is_restore();
        self.world.log.counts.sometimes(counts::WALK_RESTORES, work.is_restore());
        let unsynced = |applier: &mut AnyApplier| Store::of(applier).map_or(0, |store| store.unsynced_bytes);
        let (applier, limit) = (&mut process.applier, process.settings.replica.snapshot_after_bytes);
        let (before, from) = (unsynced(applier), applier.applied());
        let mut slice = self.settings.deployment.map(|it| Slice::new(it, node, &self.world.inputs.faults));
        let mut is_time_up = || slice.as_mut().map_or_else(|| self.world.dice.one_in(6), Slice::is_over);
        self.world.log.running = Some(node);
        let (worked, bytes) = reading(disk, |read| applier.run(work, read, &mut is_time_up));
        self.world.log.running = None;
        if before >= limit && unsynced(applier) > before {
            let what = format!("applies more, while its store has not synced {before} bytes");
            return broken("snapshot-due", node, &what);
        }
        let is_repair = process.node.replica().is_damaged();
        if applier.applied() < from && !is_repair {
            return broken("apply-order", node, &format!("takes its state back from {from}"));
        }
        if worked.restored().is_some_and(|last| is_repair || last > process.started_from) {
            process.copied_through = worked.restored();
        }
        self.oracles.worked(&worked);
        let is_intact = Store::of(applier).is_none_or(|store| !store.is_failing());
        let index = is_intact.then(|| applier.applied());
        let marked = Store::of(applier).map(|store| store.stored.index());
        if index > Some(from) && marked.is_some_and(|marked| Some(marked) != index) {
            return broken(
                "store-calls",
                node,
                "has applied entries, and has not committed the last one to its store",
            );
        }
        self.world.log.applied(
            node,
            process.node.replica().raft(),
            from,
            index.filter(|_| !process.has_restored),
        );
        if let Some(application) = &mut self.application {
            application.worked(node, applier.state_mut()).map_err(|failure| End::at(node, failure))?;
        } else if let Some(ledger) = Ledger::of(applier) {
            index.map_or(Ok(()), |to| check_work(node, &worked, [from, to], ledger.applied.len()))?;
            self.rules.requests.worked(node, index, ledger, self.world.log.now)?;
        }
        let worked = Input::Worked(Box::new(worked));
        let Some(slice) = slice else { return self.report(node, worked) };
        self.world.log.counts.sometimes("states installed", bytes > 0);
        self.world.inputs.add_at_cost(node, worked, slice.cost(bytes), &mut self.world.dice);
        Ok(())
    }

    /// The number of these operations that find space on the disk, or None if all do.
    fn operations_that_fit(&mut self, node: usize, ops: &[DiskOp]) -> Option<usize> {
        let is_cramped =
            self.world.inputs.is_cramped && !self.world.inputs.is_calm() && node == self.world.inputs.focus;
        let needs_space = |op: &DiskOp| matches!(op, DiskOp::Create { .. } | DiskOp::Write { .. });
        let Machine { space, disk, .. } = &self.nodes[node];
        let is_full = self.aimed.full_disks >> node & 1 == 1
            || *space == FreeSpace::Full
            || ops.iter().any(|op| self.world.inputs.faults.lacks_space(node, disk, op));
        ops.iter().position(|op| needs_space(op) && (is_full || (is_cramped && self.world.dice.one_in(4))))
    }

    pub(in crate::walk) fn perform_ops(&mut self, node: usize, ops: &[DiskOp]) -> Verdict {
        // The oracles read what each sync adds, and could not tell where a log goes on behind damage that its node has not seen.
        if self.nodes[node].process.is_some() && self.rules.has_unread_rot(node) && !ops.is_empty() {
            self.oracles.0 = None;
        }
        for op in ops {
            self.world.log.record(Some(node), &|| recorded(op, false));
            match perform(&mut self.nodes[node].disk, op) {
                Ok(()) => self.oracles.performed(node, op, &self.nodes[node].disk)?,
                Err(error) => self.rules.cannot_perform(node, op, error)?,
            }
        }
        Ok(())
    }
}

//! What the threads of a real host do: they write to the disk, and run the state machine. The node learns of each result by a later input.

use raft_core::journal::{Directory, DiskOp, WrittenSnapshot};
use raft_core::replica::erased::{AnyApplier, AnyImage, Erased};
use raft_core::replica::{SnapshotJob, Work};

use super::{Cluster, FreeSpace, Machine};
use crate::counts;
use crate::disk_ops::perform;
use crate::walk::inputs::Input;
use crate::walk::ledger::{Ledger, Store};
use crate::walk::read_back::check_work;
use crate::walk::rules::{End, Verdict, broken};

impl Cluster<'_> {
    pub(super) fn write_batch(&mut self, node: usize, ops: &[DiskOp]) -> Verdict {
        self.audit_double_crash(node, ops)?;
        self.audit_crash_points(node, ops)?;
        self.drill_within(node, ops)?;
        self.perform(node, ops)?;
        self.audit_compaction(node, ops)?;
        self.report(node, Input::BatchDone)
    }

    /// Stores pieces of an incoming snapshot.
    pub(super) fn store_chunks(&mut self, node: usize, ops: &[DiskOp]) -> Verdict {
        self.drill_within(node, ops)?;
        self.audit_failed_sync(node, ops)?;
        let fitting = self.operations_that_fit(node, ops);
        self.perform(node, &ops[..fitting.unwrap_or(ops.len())])?;
        if fitting.is_none() {
            self.audit_transfer(node, ops)?;
        }
        self.report(node, Input::Received(fitting))
    }

    pub(super) fn encode_snapshot(&mut self, node: usize, job: &SnapshotJob<AnyImage>) {
        let (mut ops, now) = (Vec::new(), self.reading(node));
        let written = job.write_within(self.dice.pick(&[0, 4 << 10, u64::MAX]), &mut |op| {
            ops.push(op);
            Ok::<(), !>(())
        });
        match (written, self.replica_mut(node)) {
            (Ok(written), _) => self.inputs.add(node, Input::Write(ops, Box::new(written)), &mut self.dice),
            (Err(error), Some(replica)) => replica.handle_snapshot_failed(now, &error.to_string()),
            (Err(_), None) => {}
        }
    }

    pub(super) fn write_snapshot(
        &mut self,
        node: usize,
        ops: &[DiskOp],
        written: Box<WrittenSnapshot>,
    ) -> Verdict {
        self.drill_within(node, ops)?;
        let fits = self.operations_that_fit(node, &ops[..1]).is_none();
        self.perform(node, if fits { ops } else { &[] })?;
        self.log.counts.sometimes(counts::WALK_SNAPSHOTS, fits);
        self.report(node, Input::Written(fits.then_some(written)))
    }

    /// Runs the state machine on a batch of entries and queries, or restores it from a snapshot.
    pub(super) fn work(&mut self, node: usize, work: Work<Erased>) -> Verdict {
        let Machine { process: Some(process), disk, .. } = &mut self.nodes[node] else { return Ok(()) };
        process.has_restored = work.is_restore();
        self.log.counts.sometimes(counts::WALK_RESTORES, work.is_restore());
        let mut read = |file: &str, offset, bytes| Directory::read(disk, file, offset, bytes);
        let unsynced = |applier: &mut AnyApplier| Store::of(applier).map_or(0, |store| store.unsynced_bytes);
        let (applier, limit) = (&mut process.applier, process.settings.replica.snapshot_after_bytes);
        let (before, from) = (unsynced(applier), applier.applied());
        let worked = applier.run(work, &mut read, &mut || self.dice.one_in(6));
        if before >= limit && unsynced(applier) > before {
            let what = format!("applies more, while its store has not synced {before} bytes");
            return broken("snapshot-due", node, &what);
        }
        let is_intact = Store::of(applier).is_none_or(|store| !store.is_failing());
        let index = is_intact.then(|| applier.applied());
        if let Some(application) = &mut self.application {
            application.worked(node, applier.state_mut()).map_err(|failure| End::at(node, failure))?;
        } else if let Some(ledger) = Ledger::of(applier) {
            index.map_or(Ok(()), |to| check_work(node, &worked, [from, to], ledger.applied.len()))?;
            self.rules.requests.worked(node, index, ledger, self.log.now)?;
        }
        self.report(node, Input::Worked(Box::new(worked)))
    }

    /// The number of these operations that find space on the disk, or None if all do.
    fn operations_that_fit(&mut self, node: usize, ops: &[DiskOp]) -> Option<usize> {
        let is_cramped = self.inputs.is_cramped && !self.inputs.is_calm() && node == self.inputs.focus;
        let needs_space = |op: &DiskOp| matches!(op, DiskOp::Create { .. } | DiskOp::Write { .. });
        let is_full =
            self.inputs.lasting.full_disks >> node & 1 == 1 || self.nodes[node].space == FreeSpace::Full;
        ops.iter().position(|op| needs_space(op) && (is_full || (is_cramped && self.dice.one_in(4))))
    }

    pub(super) fn perform(&mut self, node: usize, ops: &[DiskOp]) -> Verdict {
        for op in ops {
            match perform(&mut self.nodes[node].disk, op) {
                Ok(()) => self.oracles.performed(node, op, &self.nodes[node].disk)?,
                Err(error) => self.rules.cannot_perform(node, op, error)?,
            }
        }
        Ok(())
    }
}

//! Snapshots that are written beside the batches, and reads from the disk.

use raft_core::Term;
use raft_core::journal::{Directory, DiskOp};
use raft_core::replica::{LoadJob, RestoreJob};
use raft_sim_oracles::failure::Breach;

use super::{Cue, Hooks, Host, Window};
use crate::cluster::node::{Job, Reading, Running, Writing};
use crate::counts;
use crate::disk_ops::{Unreadable, end_of};
use crate::env::Event;
use crate::erased::Frozen;
use crate::rules::fact::Fact;
use crate::rules::reads::Reads;
use crate::rules::replica::errors;

/// How far the file of a copy may grow: not at all, less than any copy needs, less than some do, or as it likes.
const ROOMS: [u64; 4] = [0, 4 << 10, 8 << 10, u64::MAX];

impl<'s, F: Hooks<'s>> Host<'_, 's, F> {
    /// A replica froze its state. The content of the snapshot is fixed now, and each disk operation takes its time.
    pub(super) fn start_writing(&mut self, node: usize, job: &dyn Frozen) -> Result<(), Breach> {
        let room =
            if self.env.setup.is_on_disk { self.env.choices.pick(self.env.room_stream, &ROOMS) } else { 0 };
        let (ops, written) = job.write(room).map_err(|error| errors::unwritten(node, &error))?;
        let (last, length) = (job.last(), written.meta().length);
        self.tell(Fact::SnapshotBegun { node, ops: &ops, last, length, room })?;
        let Some(running) = self.cluster.nodes[node].running_mut() else { return Ok(()) };
        let (at, generation) = (end_of(self.env, node, ops.first()), self.env.machines[node].generation);
        self.env.plan(at, Event::WritingDone { node: node as u8, generation });
        running.writing = Some(Writing { job: Job { ops, next: 0 }, written });
        Ok(())
    }

    /// An operation of a snapshot's writing ends, or the node crashes in it.
    pub(super) fn writing_done(&mut self, node: usize, generation: u32) -> Result<(), Breach> {
        if !self.env.is_op_over(node, generation) {
            return Ok(());
        }
        self.env.count_event(self.env.present, generation.into());
        if F::crashes(self, node, Window::Snapshot)? {
            return Ok(());
        }
        let Some(running) = self.cluster.nodes[node].running_mut() else { return Ok(()) };
        let Some(mut writing) = running.writing.take() else { return Ok(()) };
        match (self.end_op(node, &writing.job)?, &writing.job.ops[writing.job.next]) {
            (None, _) => {}
            (Some(counts::FULL_DISKS), DiskOp::Create { file, bytes })
                if self.env.setup.puts_off_snapshots =>
            {
                return self.put_off_snapshot(node, file, *bytes);
            }
            (Some(counts::FULL_DISKS), DiskOp::Write { file, offset, bytes })
                if self.env.setup.puts_off_snapshots =>
            {
                return self.put_off_snapshot(node, file, offset + bytes.len() as u64);
            }
            (Some(effect), _) => return self.disk_failed(node, effect),
        }
        writing.job.next += 1;
        let (now, limit) = (self.scene().reading(node), self.scene().snapshot_limit());
        let Some(running) = self.cluster.nodes[node].running_mut() else { return Ok(()) };
        if writing.job.op().is_some() {
            let at = end_of(self.env, node, writing.job.op());
            self.env.plan(at, self.env.present);
            running.writing = Some(writing);
            return Ok(());
        }
        let (before, had_checkpoint) =
            (running.replica.raft().snapshot_last(), running.replica.raft().has_checkpoint());
        running.replica.handle_snapshot_written(now, &writing.written);
        let (raft, meta) = (running.replica.raft(), writing.written.meta());
        // A checkpoint and a copy may end at the same entry.
        let is_other = !running.replica.is_on_disk()
            || (before, had_checkpoint) != (raft.snapshot_last(), raft.has_checkpoint());
        let is_taken = raft.snapshot_last() == meta.last && is_other;
        if limit.is_some_and(|most| meta.length > most) {
            self.tell(Fact::SnapshotTooLong { node })?;
        }
        if is_taken {
            self.tell(Fact::SnapshotReplaced { node, before })?;
            self.cue(Cue::SnapshotTaken { node })?;
        } else {
            self.tell(Fact::SnapshotRefused { node })?;
        }
        self.cue(Cue::SnapshotEnded { node })?;
        self.drain_or_defer(node).map(drop)
    }

    /// Starts a read. The data is read when the time is up, from the disk as it is then.
    pub(super) fn start_reading(&mut self, node: usize, reading: Reading) {
        let generation = self.env.machines[node].generation;
        let state_bytes = matches!(reading, Reading::Restore(_)).then_some(self.cluster.ballast.len() as u64);
        let at = F::read_ends(self, node, state_bytes);
        let Some(running) = self.cluster.nodes[node].running_mut() else { return };
        running.last_read += 1;
        let read = running.last_read;
        let leadership = running.leads.then(|| running.replica.raft().term());
        running.reads.insert(read, (leadership, reading));
        self.env.plan(at, Event::ReadDone { node: node as u8, generation, read });
    }

    pub(super) fn read_done(&mut self, node: usize, generation: u32, read: u32) -> Result<(), Breach> {
        if !self.env.is_op_over(node, generation) {
            return Ok(());
        }
        if F::holds_read(self, node, read) {
            self.env.plan(self.env.now + self.env.setup.settings.election_timeout / 8, self.env.present);
            return Ok(());
        }
        self.env.count_event(self.env.present, read.into());
        let reading = self.cluster.nodes[node].running_mut().and_then(|running| running.reads.remove(&read));
        let has_failed = match reading {
            Some((_, Reading::Restore(job))) => self.restore(node, Some(&job))?,
            Some((asked_in, Reading::Load(job))) => self.load(node, &job, asked_in)?,
            None => return Ok(()),
        };
        self.drain(node)?;
        // Data that is read back is checked. Damage ends the process, and its next start repairs it.
        self.end_if_stopped_in_call(node, Some(has_failed))
    }

    /// Reads a snapshot into the state. Without a job, that is the work of the applier. Returns whether a read failed.
    pub(super) fn restore(&mut self, node: usize, job: Option<&RestoreJob>) -> Result<bool, Breach> {
        self.env.acting = Some(node);
        let reads = self.env.reads_left(node);
        let now = self.scene().reading(node);
        let Some(running) = self.cluster.nodes[node].running_mut() else { return Ok(false) };
        let disk = Unreadable::after(&self.env.machines[node].disk, reads);
        let (before, was_damaged) = (running.replica.applied(), running.replica.is_damaged());
        let is_whole = job.is_none_or(|job| running.replica.restore(now, job, &disk));
        running.replica.run_work(&disk, 0);
        running.replica.end_work(now);
        let has_failed = disk.has_failed();
        if let Some(job) = job.filter(|_| has_failed || !is_whole) {
            self.note(Fact::RestoreFailed { node, last: job.last() });
        }
        self.prepare_state(node);
        let Some(running) = self.cluster.nodes[node].running_mut() else { return Ok(has_failed) };
        let replica = &running.replica;
        let applied = replica.applied();
        // A job that a newer snapshot overtook changes nothing.
        let is_replaced = was_damaged && !replica.is_damaged();
        if !is_whole || replica.stopping().is_some() || (applied == before && !is_replaced) {
            return Ok(has_failed);
        }
        if is_replaced || applied > running.started_from {
            running.copied = (running.copied.0 + 1, applied);
        }
        if replica.is_on_disk() {
            let one = &mut self.cluster.nodes[node];
            (one.has_lost_store, one.lacks_state) = (false, None);
            self.tell(Fact::StateChanged { node })?;
        }
        self.tell(Fact::Restored { node, before, was_lost: is_replaced })?;
        Ok(has_failed)
    }

    /// Reads entries or a piece of a snapshot. Returns whether a read failed.
    fn load(&mut self, node: usize, job: &LoadJob, asked_in: Option<Term>) -> Result<bool, Breach> {
        let left = self.env.reads_left(node);
        let now = self.scene().reading(node);
        let disk = Unreadable::after(&self.env.machines[node].disk, left);
        let mut reads = Reads::default();
        let outcome = job.run(&mut |file, offset, bytes| {
            let read = Directory::read(&disk, file, offset, bytes);
            read.inspect(|read| reads.note(file, offset, read.len() as u64))
        });
        let has_failed = disk.has_failed();
        self.tell(Fact::Loaded { node, reads: &reads, loaded: outcome.loaded(), asked_in, has_failed })?;
        if let Some(running) = self.cluster.nodes[node].running_mut() {
            running.replica.handle_loaded(now, outcome);
        }
        Ok(has_failed)
    }

    /// A host requests a snapshot, whatever the snapshot policy is.
    pub(in crate::replicas) fn ask_for_snapshot(&mut self, node: usize) -> Result<(), Breach> {
        let Some(running) = self.cluster.nodes[node].running_mut() else { return Ok(()) };
        if running.writing.is_some() || self.env.is_paused(node) {
            return Ok(());
        }
        running.replica.take_snapshot();
        running.put_off = None;
        self.drain(node)?;
        let is_busy = |running: &Running<'_>| running.writing.is_some() || running.work.is_some();
        if self.cluster.nodes[node].running().is_some_and(is_busy) {
            self.note(Fact::SnapshotGranted { node });
        }
        Ok(())
    }
}

//! Snapshots that are written beside the batches, and reads from the disk.

use raft_core::Loaded;
use raft_core::journal::{Directory, DiskOp};
use raft_core::replica::{LoadJob, RestoreJob};
use raft_sim_oracles::failure::{Act, Breach, blame};

use super::{Cue, Hooks, Host};
use crate::cluster::node::{Job, Reading, Running, Writing};
use crate::cluster::physics::takes;
use crate::counts::{Effect, Tally};
use crate::disk_ops::{Unreadable, bytes_of, is_sync};
use crate::env::{Crash, Event};
use crate::erased::Frozen;
use crate::rules::fact::Fact;
use crate::rules::reads::Reads;
use crate::rules::replica::errors;

impl<'s, F: Hooks<'s>> Host<'_, 's, F> {
    /// A replica froze its state. The content of the snapshot is fixed now, and each disk operation takes its time.
    pub(super) fn start_writing(&mut self, node: usize, job: &dyn Frozen) -> Result<(), Breach> {
        self.env.counts.add(Effect::SnapshotsFrozen);
        let (ops, written) = job.write().map_err(|error| errors::unwritten(node, &error))?;
        self.check(Fact::SnapshotBegun { node, ops: &ops, last: job.last(), length: written.meta().length })?;
        let Some(running) = self.cluster.nodes[node].running_mut() else { return Ok(()) };
        let replica = &running.replica;
        let digests = (replica.true_digest(), replica.sessions().digest());
        self.env
            .counts
            .tally_many(Tally::StatesCopied, (replica.is_on_disk() && written.meta().length > 0).into());
        let (last, differs) = (job.last(), replica.observations().differs());
        running.writing = Some(Writing { job: Job { ops, next: 0 }, written });
        self.cluster
            .oracles
            .froze_as(node, last, Some(digests).filter(|_| !self.scene().is_really_wrong(differs)))
            .map_err(blame(node, || Act::new("froze").term(last.term.0).index(last.index.0)))
            .or_else(|breach| self.tolerate(breach))?;
        self.env.trace(Some(node), "snapshot", || format!("of {last}"));
        self.plan_writing(node);
        Ok(())
    }

    fn plan_writing(&mut self, node: usize) {
        let generation = self.env.machines[node].generation;
        let writing = self.cluster.nodes[node].running().and_then(|running| running.writing.as_ref());
        let op = writing.and_then(|writing| writing.job.ops.get(writing.job.next));
        let bytes = op.map_or(0, |op| bytes_of(&self.env.machines[node].disk, op));
        let at = self.env.disk_time(node, op.is_some_and(is_sync), bytes);
        self.env.plan(at, Event::WritingDone { node: node as u8, generation });
    }

    /// An operation of a snapshot's writing ends, or the node crashes in it.
    pub(super) fn writing_done(&mut self, node: usize, generation: u32, event: Event) -> Result<(), Breach> {
        if !self.env.is_op_over(node, generation, event) {
            return Ok(());
        }
        self.env.count_event(event, generation.into());
        let hot = self.env.setup.crash.disk_ppm.saturating_mul(self.env.setup.crash.hot);
        if self.env.crashes(node, hot) {
            self.env.counts.add(Effect::CrashAtDiskOp);
            return self.crash(node, Crash::Drawn);
        }
        let Some(mut writing) =
            self.cluster.nodes[node].running_mut().and_then(|running| running.writing.take())
        else {
            return Ok(());
        };
        let op = writing.job.ops[writing.job.next].clone();
        match (self.end_op(node, &op)?, &op) {
            (None, _) => {}
            (Some(Effect::DiskFull), DiskOp::Create { bytes, .. }) if self.is_put_off(node) => {
                return self.put_off_snapshot(node, *bytes);
            }
            (Some(effect), _) => return self.disk_failed(node, effect),
        }
        writing.job.next += 1;
        let is_done = writing.job.next == writing.job.ops.len();
        let (now, limit) = (self.scene().reading(node), self.snapshot_limit());
        let Some(running) = self.cluster.nodes[node].running_mut() else { return Ok(()) };
        if !is_done {
            running.writing = Some(writing);
            self.plan_writing(node);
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
            self.env.counts.tally(Tally::SnapshotsTooLong);
            self.check(Fact::SnapshotTooLong { node, last: meta.last.index })?;
        }
        self.env.counts.add(if is_taken { Effect::SnapshotsTaken } else { Effect::SnapshotsRefused });
        if is_taken {
            self.check(Fact::SnapshotReplaced { node, before })?;
            self.cue(Cue::SnapshotTaken { node })?;
        }
        self.cue(Cue::SnapshotEnded { node })?;
        self.drain(node)
    }

    /// The state that a process leaves if it ends while it writes a snapshot: a part of the present write.
    pub(super) fn interrupt_writing(&mut self, node: usize) {
        let Some(writing) = self.cluster.nodes[node].running_mut().and_then(|running| running.writing.take())
        else {
            return;
        };
        self.env.counts.add(Effect::SnapshotsInterrupted);
        if let Some(DiskOp::Write { file, offset, bytes }) = writing.job.ops.get(writing.job.next) {
            self.env.write_part(node, file, *offset, bytes);
        }
    }

    /// Starts a read. The data is read when the time is up, from the disk as it is then.
    pub(super) fn start_reading(&mut self, node: usize, reading: Reading) {
        let generation = self.env.machines[node].generation;
        let at = match self.env.setup.disk.read_latency {
            0 => self.env.disk_time(node, true, 0),
            mean => {
                let stream = self.env.machines[node].disk_stream;
                // This delay is a fault, and ends with the other faults.
                let is_late = self.env.choices.below(stream, 64) == 63 && !self.env.is_closing();
                let span = if is_late {
                    self.env.choices.below(stream, 8 * self.env.setup.settings.election_timeout)
                } else {
                    self.env.choices.exponential(stream, mean)
                };
                self.env.now + 1 + span
            }
        };
        // A state machine may take its time to restore a state.
        let (stream, timeout) =
            (self.env.machines[node].disk_stream, self.env.setup.settings.election_timeout);
        let is_slow =
            matches!(reading, Reading::Restore(_)) && !self.env.is_closing() && self.env.setup.leftovers;
        let is_slow = is_slow && self.env.choices.below(stream, 2) == 1;
        self.env.counts.tally_many(Tally::SlowRestores, is_slow.into());
        let bytes =
            if matches!(reading, Reading::Restore(_)) { self.overrides.ballast.len() as u64 } else { 0 };
        let at = at
            + takes(bytes, self.env.setup.disk.bytes_per_second)
            + if is_slow { self.env.choices.below(stream, timeout) } else { 0 };
        let Some(running) = self.cluster.nodes[node].running_mut() else { return };
        running.last_read += 1;
        let read = running.last_read;
        let leadership = running.leads.then(|| running.replica.raft().term());
        running.reads.insert(read, (leadership, reading));
        self.env.plan(at, Event::ReadDone { node: node as u8, generation, read });
    }

    pub(super) fn read_done(
        &mut self,
        node: usize,
        generation: u32,
        read: u32,
        event: Event,
    ) -> Result<(), Breach> {
        if !self.env.is_op_over(node, generation, event) {
            return Ok(());
        }
        if F::holds_read(self, node, read) {
            self.env.plan(self.env.now + self.env.setup.settings.election_timeout / 8, event);
            return Ok(());
        }
        self.env.count_event(event, read.into());
        let reading = self.cluster.nodes[node].running_mut().and_then(|running| running.reads.remove(&read));
        let has_failed = match reading {
            Some((_, Reading::Restore(job))) => {
                self.note(Fact::Restores { node });
                self.restore(node, Some(&job))?
            }
            Some((leadership, Reading::Load(job))) => {
                let leads = |running: &&Running<'_>| running.leads;
                let now = self.cluster.nodes[node]
                    .running()
                    .filter(leads)
                    .map(|running| running.replica.raft().term());
                self.env
                    .counts
                    .add_many(Effect::LoadsLate, u64::from(leadership.is_some() && now > leadership));
                self.load(node, &job)?
            }
            None => return Ok(()),
        };
        self.drain(node)?;
        let stopped =
            self.cluster.nodes[node].running().and_then(|running| running.replica.stopped().cloned());
        let Some(reason) = stopped else { return Ok(()) };
        self.check(Fact::StoppedAtRead { node, reason: &reason, has_failed })?;
        // Data that is read back is checked. Damage ends the process, and its next start repairs it.
        self.env.counts.add(if has_failed { Effect::ReadErrors } else { Effect::RotRead });
        self.env.trace(Some(node), "stopped", || reason.to_string());
        self.crash(node, Crash::Kill { down: None })
    }

    /// Reads a snapshot into the state. Without a job, that is the work of the applier. Returns whether a read failed.
    pub(super) fn restore(&mut self, node: usize, job: Option<&RestoreJob>) -> Result<bool, Breach> {
        let reads = self.env.reads_left(node);
        let now = self.scene().reading(node);
        let Some(running) = self.cluster.nodes[node].running_mut() else { return Ok(false) };
        let disk = Unreadable::after(&self.env.machines[node].disk, reads);
        let (before, was_damaged) = (running.replica.applied(), running.replica.is_damaged());
        let is_whole = job.is_none_or(|job| running.replica.restore(now, job, &disk));
        running.replica.run_work(&disk, 0);
        running.replica.end_work(now);
        let has_failed = disk.has_failed();
        self.prepare_state(node);
        let Some(running) = self.cluster.nodes[node].running_mut() else { return Ok(has_failed) };
        let replica = &running.replica;
        let applied = replica.applied();
        // A job that a newer snapshot overtook changes nothing.
        let is_replaced = was_damaged && !replica.is_damaged();
        if !is_whole || replica.stopped().is_some() || (applied == before && !is_replaced) {
            return Ok(has_failed);
        }
        self.env.counts.add_many(Effect::StatesReplaced, u64::from(is_replaced));
        let digests = (replica.true_digest(), replica.sessions().digest());
        let is_wrong = replica.observations().differs();
        if is_replaced || applied > running.started_from {
            running.copied = (running.copied.0 + 1, applied);
        }
        self.env.counts.tally_many(Tally::WrongStatesCopied, is_wrong.into());
        if replica.is_on_disk() {
            let one = &mut self.cluster.nodes[node];
            (one.has_lost_store, one.lacks_state) = (false, None);
            self.show_states(node)?;
        }
        self.note(Fact::Restored { node });
        self.env.counts.add(if before.0 == 0 { Effect::RestoredAtStart } else { Effect::RestoredRunning });
        self.cluster
            .oracles
            .restored_as(node, applied, Some(digests).filter(|_| !self.scene().is_really_wrong(is_wrong)))
            .map_err(blame(node, || Act::new("restored").index(applied.0)))
            .or_else(|breach| self.tolerate(breach))?;
        self.env.fingerprint.add(applied.0);
        self.env.trace(Some(node), "restored", || format!("{applied}"));
        Ok(has_failed)
    }

    /// Reads entries or a piece of a snapshot. Returns whether a read failed.
    fn load(&mut self, node: usize, job: &LoadJob) -> Result<bool, Breach> {
        let left = self.env.reads_left(node);
        let now = self.scene().reading(node);
        let disk = Unreadable::after(&self.env.machines[node].disk, left);
        let mut reads = Reads::default();
        let outcome = job.run(&mut |file, offset, bytes| {
            let read = Directory::read(&disk, file, offset, bytes);
            read.inspect(|read| reads.note(file, offset, read.len() as u64))
        });
        let has_failed = disk.has_failed();
        let is_empty = match outcome.loaded() {
            Loaded::Entries(entries) => entries.is_empty(),
            Loaded::Chunk(bytes) => bytes.is_empty(),
            Loaded::Gone | Loaded::Damaged => false,
        };
        self.check(Fact::Loaded { node, reads: &reads, is_empty })?;
        self.env.counts.add(match outcome.loaded() {
            Loaded::Entries(_) => Effect::EntriesLoaded,
            Loaded::Chunk(_) => Effect::ChunksLoaded,
            Loaded::Gone => Effect::LoadsGone,
            Loaded::Damaged => Effect::LoadsDamaged,
        });
        if let Some(running) = self.cluster.nodes[node].running_mut() {
            running.replica.handle_loaded(now, outcome);
        }
        Ok(has_failed)
    }

    /// A host requests a snapshot, whatever the snapshot policy is.
    pub(in crate::replicas) fn ask_for_snapshot(&mut self, node: usize) -> Result<(), Breach> {
        let is_writing = |running: &Running<'_>| running.writing.is_some();
        if self.cluster.nodes[node].running().is_none_or(is_writing)
            || self.env.now < self.env.machines[node].condition.paused_until
        {
            return Ok(());
        }
        if let Some(running) = self.cluster.nodes[node].running_mut() {
            running.replica.take_snapshot();
            running.put_off = None;
        }
        self.note(Fact::SnapshotAsked { node });
        self.drain(node)?;
        if self.cluster.nodes[node]
            .running()
            .is_some_and(|running| is_writing(running) || running.work.is_some())
        {
            self.env.counts.add(Effect::SnapshotsAsked);
        }
        Ok(())
    }
}

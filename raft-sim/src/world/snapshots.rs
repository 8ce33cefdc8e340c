//! Snapshots that are written beside the batches, and reads from the disk.

use raft_core::journal::{Directory, DiskOp};
use raft_core::replica::{LoadJob, RestoreJob, SnapshotJob};
use raft_core::{Advice, Loaded};

use super::lifecycle::Crash;
use super::physics::takes;
use super::promises::check_allocated;
use super::waste::Reads;
use super::waste::wasted;
use super::{Event, World};
use crate::counts::{Effect, Tally};
use crate::disk::SECTOR;
use crate::disk_ops::{Unreadable, bytes_of, is_sync};
use crate::failure::{Failure, FailureKind};
use crate::machine::{ImageOf, Machine};
use crate::node::{Job, Node, Process, Reading, Running, Writing};
use crate::workload::Workload;

impl<S: Machine, W: Workload<S>> World<S, W> {
    /// A replica froze its state. The content of the snapshot is fixed now, and each disk operation takes its time.
    pub(super) fn start_writing(
        &mut self,
        node: usize,
        job: &SnapshotJob<ImageOf<S>>,
    ) -> Result<(), Failure> {
        self.counts.add(Effect::SnapshotsFrozen);
        let mut ops = Vec::new();
        let written = job.write(&mut |op| {
            ops.push(op);
            Ok::<(), std::convert::Infallible>(())
        });
        let written = match written {
            Ok(written) => written,
            Err(error) => {
                let what = format!("n{} can't write its snapshot: {error:?}", node + 1);
                return Err(Failure::new(FailureKind::Invariant, "snapshot", what));
            }
        };
        check_allocated(node, &ops)?;
        let Some(running) = self.nodes[node].running_mut() else { return Ok(()) };
        let replica = &running.replica;
        let digests = (replica.state().true_digest(), replica.sessions().digest());
        let (last, differs) = (job.last(), replica.state().differs());
        if running.too_long == Some(last.index) {
            return Err(wasted(format!(
                "n{} writes its snapshot of {last} again, which was too long",
                node + 1
            )));
        }
        self.longest_snapshot = self.longest_snapshot.max(written.meta().length * 9 / 8 + (16 << 10));
        running.writing = Some(Writing { job: Job { ops, next: 0 }, written });
        self.oracles.froze_as(node, last, Some(digests).filter(|_| !self.is_really_wrong(differs)))?;
        self.trace(Some(node), "snapshot", || format!("of {last}"));
        self.plan_writing(node);
        Ok(())
    }

    fn plan_writing(&mut self, node: usize) {
        let generation = self.nodes[node].generation;
        let writing = self.nodes[node].running().and_then(|running| running.writing.as_ref());
        let op = writing.and_then(|writing| writing.job.ops.get(writing.job.next));
        let bytes = op.map_or(0, |op| bytes_of(&self.nodes[node].disk, op));
        let at = self.disk_time(node, op.is_some_and(is_sync), bytes);
        self.plan(at, Event::WritingDone { node: node as u8, generation });
    }

    /// An operation of a snapshot's writing ends, or the node crashes in it.
    pub(super) fn writing_done(&mut self, node: usize, generation: u32, event: Event) -> Result<(), Failure> {
        if !self.is_op_over(node, generation, event) {
            return Ok(());
        }
        self.count_event(event, generation.into());
        let hot = self.setup.crash.disk_ppm.saturating_mul(self.setup.crash.hot);
        if !self.is_closing() && self.choices.chance(self.nodes[node].crash_stream, hot) {
            self.counts.add(Effect::CrashAtDiskOp);
            return self.crash(node, Crash::Drawn);
        }
        let Some(mut writing) = self.nodes[node].running_mut().and_then(|running| running.writing.take())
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
        let (now, limit) = (self.nodes[node].clock.at(self.now), self.snapshot_limit());
        let Some(running) = self.nodes[node].running_mut() else { return Ok(()) };
        if !is_done {
            running.writing = Some(writing);
            self.plan_writing(node);
            return Ok(());
        }
        let before = running.replica.raft().snapshot_last();
        running.replica.handle_snapshot_written(now, &writing.written);
        let is_taken = running.replica.raft().snapshot_last() == writing.written.meta().last;
        let meta = writing.written.meta();
        if limit.is_some_and(|most| meta.length > most) {
            self.counts.tally(Tally::SnapshotsTooLong);
            running.too_long = Some(meta.last.index);
            let is_said = |advice| {
                matches!(advice, Advice::StateTooLong { .. }) || running.replica.raft().leader().is_none()
            };
            if !running.replica.advice().is_some_and(is_said) {
                return Err(wasted(format!(
                    "the snapshot of n{} is too long, and it does not say so",
                    node + 1
                )));
            }
        }
        self.counts.add(if is_taken { Effect::SnapshotsTaken } else { Effect::SnapshotsRefused });
        if is_taken {
            self.check_replaced(node, before)?;
            self.send_old_snapshot(node);
        }
        self.resume_receiving(node);
        self.drain(node)
    }

    /// The state that a process leaves if it ends while it writes a snapshot: a part of the present write.
    pub(super) fn interrupt_writing(&mut self, node: usize) {
        let Some(writing) = self.nodes[node].running_mut().and_then(|running| running.writing.take()) else {
            return;
        };
        self.counts.add(Effect::SnapshotsInterrupted);
        if let Some(DiskOp::Write { file, offset, bytes }) = writing.job.ops.get(writing.job.next) {
            let World { nodes, choices, .. } = self;
            let Node { disk, disk_stream, .. } = &mut nodes[node];
            let sectors = choices.below(*disk_stream, (bytes.len() / SECTOR) as u64 + 1);
            let _ = disk.write_prefix(file, *offset, bytes, sectors);
        }
    }

    /// Starts a read. The data is read when the time is up, from the disk as it is then.
    pub(super) fn start_reading(&mut self, node: usize, reading: Reading) {
        let generation = self.nodes[node].generation;
        let at = match self.setup.disk.read_latency {
            0 => self.disk_time(node, true, 0),
            mean => {
                let stream = self.nodes[node].disk_stream;
                // This delay is a fault, and ends with the other faults.
                let is_late = self.choices.below(stream, 64) == 63 && !self.is_closing();
                let span = if is_late {
                    self.choices.below(stream, 8 * self.setup.settings.election_timeout)
                } else {
                    self.choices.exponential(stream, mean)
                };
                self.now + 1 + span
            }
        };
        // A state machine may take its time to restore a state.
        let (stream, timeout) = (self.nodes[node].disk_stream, self.setup.settings.election_timeout);
        let is_slow = matches!(reading, Reading::Restore(_)) && !self.is_closing() && self.setup.leftovers;
        let is_slow = is_slow && self.choices.below(stream, 2) == 1;
        self.counts.tally_many(Tally::SlowRestores, is_slow.into());
        let bytes = if matches!(reading, Reading::Restore(_)) { self.load.filler.len() as u64 } else { 0 };
        let at = at
            + takes(bytes, self.setup.disk.bytes_per_second)
            + if is_slow { self.choices.below(stream, timeout) } else { 0 };
        let Some(running) = self.nodes[node].running_mut() else { return };
        running.last_read += 1;
        let read = running.last_read;
        let leadership = running.leads.then(|| running.replica.raft().term());
        running.reads.insert(read, (leadership, reading));
        self.plan(at, Event::ReadDone { node: node as u8, generation, read });
    }

    pub(super) fn read_done(
        &mut self,
        node: usize,
        generation: u32,
        read: u32,
        event: Event,
    ) -> Result<(), Failure> {
        if !self.is_op_over(node, generation, event) {
            return Ok(());
        }
        if self.awaits_office(node, read) {
            self.plan(self.now + self.setup.settings.election_timeout / 8, event);
            return Ok(());
        }
        self.count_event(event, read.into());
        let reading = self.nodes[node].running_mut().and_then(|running| running.reads.remove(&read));
        let has_failed = match reading {
            Some((_, Reading::Restore(job))) => {
                self.note_snapshot_at(node);
                self.restore(node, &job)?
            }
            Some((leadership, Reading::Load(job))) => {
                let leads = |running: &&Running<S>| running.leads;
                let now =
                    self.nodes[node].running().filter(leads).map(|running| running.replica.raft().term());
                self.counts.add_many(Effect::LoadsLate, u64::from(leadership.is_some() && now > leadership));
                self.load(node, &job)?
            }
            None => return Ok(()),
        };
        self.drain(node)?;
        let stopped = self.nodes[node].running().and_then(|running| running.replica.stopped().cloned());
        match stopped {
            // Data that is read back is checked. Damage ends the process, and its next start repairs it.
            Some(reason) if has_failed => {
                self.counts.add(Effect::ReadErrors);
                self.trace(Some(node), "stopped", || reason.to_string());
                self.crash(node, Crash::Kill { down: None })
            }
            Some(reason) if self.nodes[node].damaged => {
                self.counts.add(Effect::RotRead);
                self.trace(Some(node), "stopped", || reason.to_string());
                self.crash(node, Crash::Kill { down: None })
            }
            Some(reason) => {
                let what = format!("n{} stopped: {reason}", node + 1);
                Err(Failure::new(FailureKind::Invariant, "stopped", what))
            }
            None => Ok(()),
        }
    }

    /// Reads a snapshot into the state. Returns whether a read failed.
    fn restore(&mut self, node: usize, job: &RestoreJob) -> Result<bool, Failure> {
        let reads = self.reads_left(node);
        let now = self.nodes[node].clock.at(self.now);
        let Node { disk, process, .. } = &mut self.nodes[node];
        let Process::Running(running) = process else { return Ok(false) };
        let disk = Unreadable::after(disk, reads);
        let restored = job.read(&mut |file, offset, bytes| Directory::read(&disk, file, offset, bytes));
        let has_failed = disk.has_failed();
        let (before, was_damaged) = (running.replica.applied(), running.replica.is_damaged());
        let is_whole = restored.is_ok();
        running.replica.handle_restored(now, job, restored);
        self.prepare_state(node);
        let Some(running) = self.nodes[node].running_mut() else { return Ok(has_failed) };
        let replica = &running.replica;
        let applied = replica.applied();
        // A job that a newer snapshot overtook changes nothing.
        let is_replaced = was_damaged && !replica.is_damaged();
        if !is_whole || replica.stopped().is_some() || (applied == before && !is_replaced) {
            return Ok(has_failed);
        }
        self.counts.add_many(Effect::StatesReplaced, u64::from(is_replaced));
        let digests = (replica.state().true_digest(), replica.sessions().digest());
        let is_wrong = replica.state().differs();
        if is_replaced || applied > running.started_from {
            running.copied = (running.copied.0 + 1, applied);
        }
        self.counts.tally_many(Tally::WrongStatesCopied, is_wrong.into());
        self.note_new_state(node);
        self.counts.add(if before.0 == 0 { Effect::RestoredAtStart } else { Effect::RestoredRunning });
        self.oracles.restored_as(node, applied, Some(digests).filter(|_| !self.is_really_wrong(is_wrong)))?;
        self.fingerprint.add(applied.0);
        self.trace(Some(node), "restored", || format!("{applied}"));
        Ok(has_failed)
    }

    /// Reads entries or a piece of a snapshot. Returns whether a read failed.
    fn load(&mut self, node: usize, job: &LoadJob) -> Result<bool, Failure> {
        let left = self.reads_left(node);
        let now = self.nodes[node].clock.at(self.now);
        let Node { disk, process, .. } = &mut self.nodes[node];
        let Process::Running(running) = process else { return Ok(false) };
        let disk = Unreadable::after(disk, left);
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
        if is_empty {
            return Err(wasted(format!("n{} read nothing from its disk", node + 1)));
        }
        self.counts.add(match outcome.loaded() {
            Loaded::Entries(_) => Effect::EntriesLoaded,
            Loaded::Chunk(_) => Effect::ChunksLoaded,
            Loaded::Gone => Effect::LoadsGone,
            Loaded::Damaged => Effect::LoadsDamaged,
        });
        running.replica.handle_loaded(now, outcome);
        self.check_reads(node, &reads)?;
        Ok(has_failed)
    }
}

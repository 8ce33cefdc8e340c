//! What the threads of a real node do. A job is worked out when it begins, and the node learns of it when its time is over.

use std::collections::{BTreeMap, VecDeque};

use raft_core::Instant;
use raft_core::journal::{Directory, DiskOp, ReadBytes, ScrubJob, Scrubbed, WrittenSnapshot};
use raft_core::replica::erased::{AnyImage, Erased};
use raft_core::replica::store::StoreError;
use raft_core::replica::{LoadJob, LoadOutcome, Scrubber, SnapshotJob, Worked};
use raft_node::{has_room_for_snapshot, room_to_grow};
use raft_sim_world::disk_ops::is_sync;
use raft_sim_world::subject::{Fact, Io};

use super::{News, WholeNode, free_bytes, rig};
use crate::rig::{Rig, machine};

/// A work ends after so many microseconds.
const SLICE: u64 = 10_000;

/// By the number of what is under way.
#[derive(Default)]
pub(super) struct Jobs(BTreeMap<u64, Job>);

enum Job {
    /// With the operations that are left, how many are done, and whether the present one is a sync.
    Writes(Purpose, VecDeque<DiskOp>, usize, bool),
    Load(Box<LoadOutcome>),
    Scrub(Scrubbed),
    ScrubStore(Result<Option<u64>, StoreError>),
    Work(Box<Worked<Erased>>, News, bool),
}

enum Purpose {
    Batch,
    Receive,
    /// With the name and the length of its file.
    Snapshot(Box<WrittenSnapshot>, String, u64),
    /// The file of a snapshot of so many bytes is removed, since it has found no room.
    PutOff(u64),
}

impl Jobs {
    /// For the watchdog: the oldest operation of each thread on the data directory.
    pub(super) fn operations(&self) -> [Option<u64>; 4] {
        let mut threads = [None; 4];
        for (number, job) in self.0.iter().rev() {
            match job {
                Job::Writes(Purpose::Batch, ..) => threads[0] = Some(*number),
                Job::Writes(Purpose::Receive, ..) => threads[1] = Some(*number),
                Job::Writes(Purpose::Snapshot(..) | Purpose::PutOff(_), ..) => threads[2] = Some(*number),
                Job::Load(_) | Job::Scrub(_) => threads[3] = Some(*number),
                Job::Work(..) | Job::ScrubStore(_) => {}
            }
        }
        threads
    }
}

/// Runs a job that reads. Returns its result, and how many bytes it has read.
fn reading<T>(io: &Io<'_>, job: impl FnOnce(&mut ReadBytes<'_>) -> T) -> (T, u64) {
    let mut sum = 0;
    let result = job(&mut |file, offset, bytes| {
        Directory::read(io.disk(), file, offset, bytes).inspect(|read| sum += read.len() as u64)
    });
    (result, sum)
}

/// Begins a job that takes as long as the disk needs to read so many bytes.
fn begin_read(io: &mut Io<'_>, bytes: u64) -> u64 {
    machine(io).reads = bytes;
    io.submit(Vec::new())
}

impl WholeNode<'_> {
    pub(super) fn write_batch(&mut self, io: &mut Io<'_>, ops: Vec<DiskOp>) {
        self.write_next(io, Purpose::Batch, ops.into(), 0);
    }

    pub(super) fn receive(&mut self, io: &mut Io<'_>, ops: Vec<DiskOp>) {
        self.write_next(io, Purpose::Receive, ops.into(), 0);
    }

    pub(super) fn write_snapshot(&mut self, io: &mut Io<'_>, job: &SnapshotJob<AnyImage>) {
        let (mut ops, room) = (VecDeque::new(), room_to_grow(free_bytes(io), self.reserve_bytes));
        let written = job.write_within::<!>(room, &mut |op| {
            ops.push_back(op);
            Ok(())
        });
        let created = ops.iter().rfind(|op| matches!(op, DiskOp::Create { .. })).cloned();
        let (Ok(written), Some(DiskOp::Create { file, bytes })) = (written, created) else { io.exit() };
        if has_room_for_snapshot(bytes, free_bytes(io), self.reserve_bytes, self.segment_bytes) {
            self.write_next(io, Purpose::Snapshot(Box::new(written), file, bytes), ops, 0);
        } else {
            self.write_next(io, Purpose::PutOff(bytes), VecDeque::new(), 0);
        }
    }

    fn write_next(&mut self, io: &mut Io<'_>, purpose: Purpose, mut ops: VecDeque<DiskOp>, done: usize) {
        let syncs = ops.front().is_some_and(is_sync);
        let number = io.submit(ops.pop_front().into_iter().collect());
        self.jobs.0.insert(number, Job::Writes(purpose, ops, done, syncs));
    }

    pub(super) fn load(&mut self, io: &mut Io<'_>, job: &LoadJob) {
        let (outcome, bytes) = reading(io, |read| job.run(read));
        self.jobs.0.insert(begin_read(io, bytes), Job::Load(Box::new(outcome)));
    }

    pub(super) fn scrub(&mut self, io: &mut Io<'_>, job: &ScrubJob) {
        let (scrubbed, bytes) = reading(io, |read| job.run(read));
        self.jobs.0.insert(begin_read(io, bytes), Job::Scrub(scrubbed));
    }

    /// As in raft-net, a damaged state is not scrubbed before its repair.
    pub(super) fn scrub_store(&mut self, io: &mut Io<'_>) {
        let Some(offset) = self.store_scrub.take_if(|_| !self.node.replica().is_damaged()) else { return };
        let next = self.applier.scrub(offset);
        let bytes = next.as_ref().map_or(0, |next| Scrubber::store_bytes(offset, *next));
        rig(io).count("parts of stores that were scrubbed");
        self.jobs.0.insert(begin_read(io, bytes), Job::ScrubStore(next));
    }

    pub(super) fn begin_work(&mut self, io: &mut Io<'_>) {
        let Some(work) = self.node.replica_mut().poll_work() else { return };
        let each = rig(io).plan.hardware.command_us * machine(io).condition.store_factor.unwrap_or(1);
        let (is_restore, mut commands) = (work.is_restore(), 1);
        let mut is_time_up = || {
            let is_up = commands * each >= SLICE;
            commands += u64::from(!is_up);
            is_up
        };
        let (worked, bytes) = reading(io, |read| self.applier.run(work, read, &mut is_time_up));
        let news = self.service.news(io.id(), self.applier.state_mut());
        let (at, (env, rig)) = (io.id() as usize - 1, io.parts::<Rig>());
        self.jobs.0.insert(rig.work(env, at, commands, bytes), Job::Work(Box::new(worked), news, is_restore));
    }

    /// A failed sync ends the process, as it stops a real node. Any other operation fails only if it finds no room.
    pub(super) fn end_job(&mut self, io: &mut Io<'_>, number: u64, is_done: bool) {
        let (now, node) = (Instant(io.now()), &mut self.node);
        match self.jobs.0.remove(&number).expect("each job ends once") {
            Job::Writes(.., true) if !is_done => io.exit(),
            Job::Writes(purpose, ops, done, _) if is_done && !ops.is_empty() => {
                self.write_next(io, purpose, ops, done + 1)
            }
            Job::Writes(Purpose::Batch, ..) if is_done => node.handle_batch_done(now),
            Job::Writes(Purpose::Batch, ..) => io.exit(),
            Job::Writes(Purpose::Receive, ..) if is_done => node.replica_mut().handle_receive_done(now),
            Job::Writes(Purpose::Receive, _, done, _) => node.replica_mut().handle_no_room(now, done),
            Job::Writes(Purpose::Snapshot(written, ..), ..) if is_done => {
                node.handle_snapshot_written(now, &written)
            }
            Job::Writes(Purpose::Snapshot(_, file, bytes), ..) => {
                let removal = io.disk().read(&file).map(|_| DiskOp::Remove { file });
                self.write_next(io, Purpose::PutOff(bytes), removal.into_iter().collect(), 0);
            }
            Job::Writes(Purpose::PutOff(bytes), ..) => node.handle_snapshot_put_off(now, bytes),
            Job::Load(outcome) => node.replica_mut().handle_loaded(now, *outcome),
            Job::Scrub(scrubbed) => node.handle_scrubbed(now, scrubbed, false, Some(free_bytes(io))),
            Job::ScrubStore(Ok(next)) => _ = node.scrubber().finish_store(now, next),
            Job::ScrubStore(Err(error)) => node.replica_mut().handle_applier_failed(now, error),
            Job::Work(worked, News { applied, durable }, is_restore) => {
                node.handle_worked(now, *worked);
                durable.into_iter().for_each(|durable| machine(io).store = durable);
                applied.iter().for_each(|(index, response)| {
                    io.report(Fact::Applied { index: *index, content: response })
                });
                if is_restore {
                    self.report_state(io);
                }
            }
        }
    }
}

//! Disk threads beside the journal: one writes the node's own snapshots, one writes received snapshots, and one reads evicted
//! entries and pieces of snapshots, and scrubs.

use std::io;
use std::sync::mpsc;
use std::thread;

use raft_core::journal::{Directory, DiskOp, ReceiveJob, ScrubJob, SnapshotWriteError, WrittenSnapshot};
use raft_core::replica::erased::AnyImage;
use raft_core::replica::{LoadJob, LoadOutcome, SnapshotJob};
use raft_node::{Answer, FeedJob, Unanswered};
use tokio::sync::{mpsc as answers, oneshot};

use super::files::{DataFiles, DataReader};
use super::scrubbing::{self, ScrubReport};
use super::{Activity, describe, perform_one, room};

/// The thread that writes received snapshots.
pub(super) const INCOMING: &str = "raft-incoming";

/// Where the result of a call goes, such as the page of a feed.
pub(crate) type CallReply = oneshot::Sender<Result<Answer, Unanswered>>;

/// The result of a job.
pub(crate) enum JobDone {
    /// A snapshot is complete and synced.
    Written(WrittenSnapshot),
    /// The disk has no room for a snapshot of so many bytes. It has left no file.
    PutOff(u64),
    /// An operation on the disk failed.
    DiskFailed(String),
    /// The snapshot could not be written because of the state machine.
    Unwritable(String),
    /// A job for a received snapshot is done.
    Received,
    /// There is no room for a received snapshot. Contains the failed operation as text, and how many operations succeeded before
    /// it.
    NoRoom(String, usize),
    /// Evicted entries or a piece of a snapshot were read.
    Loaded(LoadOutcome),
    /// A piece of a file was checked.
    Scrubbed(ScrubReport),
    /// A thread panicked, most likely in the state machine.
    Died,
}

/// A job of the thread that reads.
#[allow(clippy::large_enum_variant, reason = "nearly all jobs are of the large kind")]
enum Read {
    Load(LoadJob),
    Scrub(ScrubJob),
    Feed(FeedJob, CallReply),
}

/// Reports a thread that panics. Without this the event loop would not notice, since the other threads keep the channel open.
struct Alarm(answers::UnboundedSender<JobDone>);

impl Drop for Alarm {
    fn drop(&mut self) {
        if thread::panicking() {
            // This fails only after the node has stopped.
            let _ = self.0.send(JobDone::Died);
        }
    }
}

/// The event loop's end of these threads. The replica limits how many jobs are open.
pub(crate) struct Jobs {
    snapshots: mpsc::Sender<SnapshotJob<AnyImage>>,
    incoming: mpsc::Sender<ReceiveJob>,
    reads: mpsc::Sender<Read>,
    done: answers::UnboundedReceiver<JobDone>,
    activities: [Activity; 3],
}

impl Jobs {
    /// Starts the threads. The directory stays locked until both writing threads have ended. `kept` has the bytes of
    /// the reserve and of a segment.
    pub(crate) fn start(journal: &DataFiles, reader: DataReader, kept: (u64, u64)) -> io::Result<Jobs> {
        let mut files = journal.for_another_thread("raft-snapshots")?;
        let mut incoming_files = journal.for_another_thread(INCOMING)?;
        let activities = [files.activity(), incoming_files.activity(), reader.activity()];
        let (outbox, done) = answers::unbounded_channel();
        let snapshots = spawn("raft-snapshots", outbox.clone(), move |job| {
            let done = write(&mut files, &job, kept);
            files.close_synced();
            Some(done)
        })?;
        let incoming = spawn(INCOMING, outbox.clone(), move |job| {
            let done = receive(&mut incoming_files, &job);
            incoming_files.close_synced();
            Some(done)
        })?;
        let reads = spawn("raft-reads", outbox, move |job| read(&reader, job))?;
        Ok(Jobs { snapshots, incoming, reads, done, activities })
    }

    /// Shows the operations of each thread.
    pub(crate) fn activities(&self) -> [Activity; 3] {
        self.activities.clone()
    }

    /// Writes a snapshot. This method and the next four do nothing if the thread has ended, since the node is stopping then.
    pub(crate) fn write(&self, job: SnapshotJob<AnyImage>) {
        let _ = self.snapshots.send(job);
    }

    /// Writes a part of a received snapshot.
    pub(crate) fn receive(&self, job: ReceiveJob) {
        let _ = self.incoming.send(job);
    }

    /// Reads evicted entries or a piece of a snapshot.
    pub(crate) fn load(&self, job: LoadJob) {
        let _ = self.reads.send(Read::Load(job));
    }

    /// Reads the page of a feed.
    pub(crate) fn feed(&self, job: FeedJob, reply: CallReply) {
        let _ = self.reads.send(Read::Feed(job, reply));
    }

    /// Checks a piece of a file.
    pub(crate) fn scrub(&self, job: ScrubJob) {
        let _ = self.reads.send(Read::Scrub(job));
    }

    /// Waits for the next result. None after all threads have ended. Cancel safe.
    pub(crate) async fn next(&mut self) -> Option<JobDone> {
        self.done.recv().await
    }

    /// The next result, if there is one.
    pub(crate) fn try_next(&mut self) -> Option<JobDone> {
        self.done.try_recv().ok()
    }

    /// Ends the threads and waits for them. Unfinished jobs are abandoned.
    pub(crate) async fn close(self) {
        let Jobs { snapshots, incoming, reads, mut done, .. } = self;
        drop((snapshots, incoming, reads));
        while done.recv().await.is_some() {}
    }
}

/// Starts a thread that performs jobs and reports their results, until one of its two channels is closed.
fn spawn<J: Send + 'static>(
    name: &str,
    outbox: answers::UnboundedSender<JobDone>,
    mut perform: impl FnMut(J) -> Option<JobDone> + Send + 'static,
) -> io::Result<mpsc::Sender<J>> {
    let (jobs, inbox) = mpsc::channel();
    thread::Builder::new().name(String::from(name)).spawn(move || {
        let alarm = Alarm(outbox);
        for done in inbox.iter().filter_map(&mut perform) {
            if alarm.0.send(done).is_err() {
                break;
            }
        }
        // `perform` holds the directory's lock. Once the outbox is closed, the directory can be opened again.
        drop(perform);
        drop(alarm);
    })?;
    Ok(jobs)
}

/// Why a snapshot's file was not written.
enum Unwritten {
    NoRoom,
    Failed(String),
}

fn write(files: &mut DataFiles, job: &SnapshotJob<AnyImage>, kept: (u64, u64)) -> JobDone {
    let (mut name, mut length) = (String::new(), 0);
    let room = raft_node::room_to_grow(room::free_bytes(files.directory()).unwrap_or(u64::MAX), kept.0);
    let written = job.write_within(room, &mut |op| {
        if let DiskOp::Write { offset, bytes, .. } = &op {
            length = length.max(offset + bytes.len() as u64);
        }
        if let DiskOp::Create { file, bytes } = &op {
            (name, length) = (file.clone(), *bytes);
            let has_room = |free| raft_node::has_room_for_snapshot(*bytes, free, kept.0, kept.1);
            if !room::free_bytes(files.directory()).is_none_or(has_room) {
                return Err(Unwritten::NoRoom);
            }
        }
        match files.perform_if_room(&op) {
            Ok(has_room) => has_room.ok_or(Unwritten::NoRoom),
            Err(error) => Err(Unwritten::Failed(format!("{}: {error}", describe(&op, files)))),
        }
    });
    match written {
        Ok(written) => JobDone::Written(written),
        Err(SnapshotWriteError::Disk(Unwritten::NoRoom)) if files.directory().join(&name).exists() => {
            perform_one(files, &DiskOp::Remove { file: name })
                .map_or_else(JobDone::DiskFailed, |()| JobDone::PutOff(length))
        }
        Err(SnapshotWriteError::Disk(Unwritten::NoRoom)) => JobDone::PutOff(length),
        Err(SnapshotWriteError::Disk(Unwritten::Failed(what))) => JobDone::DiskFailed(what),
        Err(SnapshotWriteError::Content(what)) => JobDone::Unwritable(what),
    }
}

fn receive(files: &mut DataFiles, job: &ReceiveJob) -> JobDone {
    for (performed, op) in job.ops.iter().enumerate() {
        match files.perform_if_room(op) {
            Ok(true) => {}
            Ok(false) => return JobDone::NoRoom(describe(op, files), performed),
            Err(error) => return JobDone::DiskFailed(format!("{}: {error}", describe(op, files))),
        }
    }
    JobDone::Received
}

fn read(reader: &DataReader, job: Read) -> Option<JobDone> {
    let mut bytes = |file: &str, offset, count| reader.read(file, offset, count);
    match job {
        Read::Load(job) => Some(JobDone::Loaded(job.run(&mut bytes))),
        Read::Scrub(job) => Some(JobDone::Scrubbed(scrubbing::run(reader, &job))),
        Read::Feed(job, reply) => {
            if !reply.is_closed() {
                let _ = reply.send(job.run(&mut bytes).map(Answer::Page).map_err(Unanswered::Unfed));
            }
            None
        }
    }
}

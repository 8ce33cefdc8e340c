//! The journal's thread. It performs batches on real files, in order, until the first error.
//!
//! Snapshots are written, received and loaded on threads of their own, so no batch waits for them. An operation that never returns
//! stops the node on those threads too. Nothing else waits for a snapshot, so the node would otherwise keep voting with an old state,
//! unnoticed.

mod activity;
mod descriptors;
mod faults;
mod files;
mod inventory;
mod jobs;
pub(crate) mod lock;
pub(crate) mod names;
pub(crate) mod origin;
mod removal;
pub(crate) mod room;
pub(crate) mod scrubbing;
mod uncached;

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use raft_core::journal::{Batch, DiskOp};
use tokio::sync::mpsc as answers;

pub(crate) use activity::Activity;
pub use faults::Faults;
#[cfg(feature = "groups")]
pub use files::shared::Files;
pub(crate) use files::{Closer, DataFiles, DataReader};
pub(crate) use jobs::{CallReply, JobDone, Jobs};

/// How often the thread looks whether its directory and the files in it are still there.
const CHECK_EVERY: Duration = Duration::from_millis(500);

/// The result of a batch.
#[derive(Debug)]
pub(crate) enum Answer {
    /// The whole batch is durable.
    Done(BatchReport),
    /// An operation failed, or files were taken away, which needs no batch. The thread performs no operation after it.
    Failed(String),
}

/// The cost of a batch.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct BatchReport {
    pub(crate) bytes: u64,
    pub(crate) syncs: u64,
    pub(crate) sync_last: Duration,
    pub(crate) sync_max: Duration,
    pub(crate) elapsed: Duration,
}

/// The event loop's end of the journal's thread.
#[derive(Debug)]
pub(crate) struct Disk {
    batches: mpsc::Sender<Batch>,
    answers: answers::Receiver<Answer>,
    closer: Closer,
    is_scrub_due: Arc<AtomicBool>,
}

impl Disk {
    /// Starts the disk thread, which owns the files and the directory's lock. The callback `repair` repairs the files in the
    /// data directory that do not belong to the journal.
    pub(crate) fn start(mut files: DataFiles, repair: fn(&Path)) -> io::Result<Disk> {
        let is_scrub_due = Arc::<AtomicBool>::default();
        let is_due = Arc::clone(&is_scrub_due);
        let scrub = move |files: &mut DataFiles| {
            if is_due.swap(false, Ordering::Relaxed) {
                scrubbing::repair_small_files(files, repair)
            } else {
                Ok(())
            }
        };
        let closer = files.closer();
        let (batches, inbox) = mpsc::channel();
        // One batch is under way at a time.
        let (outbox, answers) = answers::channel(1);
        thread::Builder::new().name(String::from("raft-journal")).spawn(move || {
            if let Err(what) = perform_all(&mut files, &inbox, &outbox, &scrub) {
                let _ = outbox.blocking_send(Answer::Failed(what));
            }
            // Release the lock before the channel closes: when it is closed, the directory can be opened again.
            drop(files);
            drop(outbox);
        })?;
        Ok(Disk { batches, answers, closer, is_scrub_due })
    }

    /// Makes the thread check the small files soon. Only this thread can, because batches change the hard state in place.
    pub(crate) fn scrub_small_files(&self) {
        self.is_scrub_due.store(true, Ordering::Relaxed);
    }

    /// Hands a batch to the thread. If the thread has ended, its last answer contains the reason.
    pub(crate) fn perform(&self, batch: Batch) {
        let _ = self.batches.send(batch);
    }

    /// Waits for the result of the batch under way. None after the thread has ended. Cancel safe.
    pub(crate) async fn answer(&mut self) -> Option<Answer> {
        self.answers.recv().await
    }

    /// The result of the batch under way, if it has ended.
    pub(crate) fn try_answer(&mut self) -> Option<Answer> {
        self.answers.try_recv().ok()
    }

    /// Ends the thread and waits for it. After that, no thread writes to the directory.
    pub(crate) async fn close(self) {
        let Disk { batches, mut answers, closer, .. } = self;
        closer.close();
        drop(batches);
        while answers.recv().await.is_some() {}
    }
}

/// Returns when the node stops, or with the first failure.
fn perform_all(
    files: &mut DataFiles,
    batches: &mpsc::Receiver<Batch>,
    answers: &answers::Sender<Answer>,
    scrub: &dyn Fn(&mut DataFiles) -> Result<(), String>,
) -> Result<(), String> {
    let mut checked = Instant::now();
    loop {
        match batches.recv_timeout(CHECK_EVERY.saturating_sub(checked.elapsed())) {
            Ok(batch) => {
                if answers.blocking_send(Answer::Done(perform(files, &batch.ops)?)).is_err() {
                    return Ok(());
                }
            }
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return Ok(()),
        }
        if checked.elapsed() >= CHECK_EVERY {
            files.check_present().map_err(|error| error.to_string())?;
            files.refresh_origin();
            scrub(files)?;
            checked = Instant::now();
        }
    }
}

/// Performs operations in order, and stops at the first failure. A second sync after a failed one would prove nothing, because
/// the operating system may have dropped the data that it could not write.
pub(crate) fn perform(files: &mut DataFiles, ops: &[DiskOp]) -> Result<BatchReport, String> {
    let began = Instant::now();
    let mut report = BatchReport::default();
    for op in ops {
        let op_began = Instant::now();
        perform_one(files, op)?;
        match op {
            DiskOp::Sync { .. } | DiskOp::SyncDirectory => {
                report.syncs += 1;
                report.sync_last = op_began.elapsed();
                report.sync_max = report.sync_max.max(report.sync_last);
            }
            DiskOp::Write { bytes, .. } => report.bytes += bytes.len() as u64,
            DiskOp::Create { .. } | DiskOp::Remove { .. } => {}
        }
    }
    report.elapsed = began.elapsed();
    Ok(report)
}

/// Performs one operation. The error names the operation, the file and the reason.
fn perform_one(files: &mut DataFiles, op: &DiskOp) -> Result<(), String> {
    files.perform(op).map_err(|error| format!("{}: {error}", describe(op, files)))
}

fn describe(op: &DiskOp, files: &DataFiles) -> String {
    let path = |file: &str| files.directory().join(file).display().to_string();
    match op {
        DiskOp::Create { file, bytes } => format!("{}: can't create {bytes} bytes", path(file)),
        DiskOp::Write { file, offset, bytes } => {
            format!("{}: can't write {} bytes at {offset}", path(file), bytes.len())
        }
        DiskOp::Sync { file } => format!("{}: can't sync", path(file)),
        DiskOp::Remove { file } => format!("{}: can't remove", path(file)),
        DiskOp::SyncDirectory => format!("{}: can't sync the directory", files.directory().display()),
    }
}

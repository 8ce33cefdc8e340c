//! The files of a flight recorder, written by a thread of its own.
//!
//! ```text
//! FILE      the newest recording
//! FILE.1    the one before it, and so on
//! ```
//!
//! Each file can be replayed alone: it begins with the whole state of the node. When a file is full, and at each start of the node, the
//! next one begins, and the oldest ones are removed. The recorder never slows the node down: if it can't keep up, it ends.

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufWriter, ErrorKind, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, sync_channel};
use std::thread;

use raft_core::replica::erased::{AnyApplier, AnyImage, Erased};
use raft_core::replica::recording::{Head, MAGIC, Part, Recorder, Tape};
use raft_core::snapshot::Sink;
use tokio::sync::oneshot;

use crate::clock::{Clock, micros, since_1970};
use crate::config::RecordConfig;

/// The most parts that wait for the thread. A part of events has some 64 KiB.
const PARTS_MAX: usize = 512;
/// The room of a recording is for so many files.
const SHARE: u64 = 8;
/// The most files, whatever their size: a node that is started again and again must not fill a directory.
const FILES_MAX: usize = 32;

/// The event loop's end of the thread.
#[derive(Debug, Default)]
pub(crate) struct Recording {
    is_full: Arc<AtomicBool>,
    done: Option<oneshot::Receiver<()>>,
}

impl Recording {
    /// Begins to record a replica that was told nothing yet, if the settings say so. Only the first failure matters, and it is logged: the node
    /// runs without a recording then.
    pub(crate) fn start(
        config: Option<(RecordConfig, u64)>,
        recorder: &mut Recorder<Erased>,
        applier: &AnyApplier,
        clock: Clock,
    ) -> Recording {
        let Some((config, build)) = config else { return Recording::default() };
        let head = Head {
            program: config.program.clone(),
            version: config.version.clone(),
            build,
            member: recorder.raft().identity().member,
            boot: recorder.raft().boot(),
            number: 0,
            clock_began_us: micros(since_1970()).saturating_sub(clock.now().0),
        };
        let is_full = Arc::new(AtomicBool::new(false));
        let (parts, inbox) = sync_channel(PARTS_MAX);
        let (sender, done) = oneshot::channel();
        let mut files = Files::new(config, Arc::clone(&is_full));
        let thread = thread::Builder::new().name(String::from("raft-recording")).spawn(move || {
            if let Err(what) = files.write_all(&inbox) {
                tracing::warn!(what, "the recording ends; the node goes on");
            }
            drop(sender);
        });
        if let Err(error) = thread {
            tracing::warn!(%error, "there is no recording: no thread for it");
            return Recording::default();
        }
        if !recorder.record_any(head, tape(parts), applier) {
            tracing::warn!("there is no recording: it would begin with a copy of the state on disk");
        }
        Recording { is_full, done: Some(done) }
    }

    /// Begins the next file if the present one is full. Call it after all actions were polled.
    pub(crate) fn follow(&self, recorder: &mut Recorder<Erased>) {
        if self.is_full.load(Ordering::Relaxed) && recorder.begin_anew() {
            self.is_full.store(false, Ordering::Relaxed);
        }
    }

    /// Waits until everything is written. The recorder must be dropped before.
    pub(crate) async fn close(self) {
        if let Some(done) = self.done {
            // The thread drops its end when it has ended.
            let _ = done.await;
        }
    }
}

fn tape(parts: SyncSender<Part<AnyImage>>) -> Tape<AnyImage> {
    Box::new(move |part| match parts.try_send(part) {
        Ok(()) => true,
        Err(TrySendError::Full(_)) => {
            tracing::warn!("the recording ends, because its disk is too slow; the node goes on");
            false
        }
        // The thread has said why it ended.
        Err(TrySendError::Disconnected(_)) => false,
    })
}

/// The files of a recording.
struct Files {
    config: RecordConfig,
    is_full: Arc<AtomicBool>,
    file: Option<Counted>,
    /// Bytes of the state with which the present file begins.
    start_bytes: u64,
    was_told: bool,
}

impl Files {
    fn new(config: RecordConfig, is_full: Arc<AtomicBool>) -> Files {
        Files { config, is_full, file: None, start_bytes: 0, was_told: false }
    }

    /// Writes all parts, until the node ends or a write fails.
    fn write_all(&mut self, parts: &Receiver<Part<AnyImage>>) -> Result<(), String> {
        let path = self.config.file.clone();
        let failed = |error: io::Error| format!("{}: {error}", path.display());
        while let Ok(part) = parts.recv() {
            let is_start = part.is_start();
            if is_start {
                self.begin().map_err(failed)?;
            }
            let Some(file) = &mut self.file else { continue };
            part.write(file);
            file.finish().map_err(failed)?;
            let bytes = file.bytes;
            if is_start {
                self.start_bytes = bytes;
            }
            self.check_size(bytes)?;
            if is_start {
                self.make_room().map_err(failed)?;
            }
        }
        Ok(())
    }

    /// The size at which the next file begins. The state is never most of what is written.
    fn file_bytes(&self) -> u64 {
        self.start_bytes + self.start_bytes.max(self.config.bytes_max / SHARE)
    }

    /// Tells the event loop when the next file is due.
    fn check_size(&mut self, bytes: u64) -> Result<(), String> {
        let (room, state) = (self.config.bytes_max, self.start_bytes);
        if state > room / 4 {
            let (state, room) = (state.div_ceil(1 << 20), room >> 20);
            return Err(format!(
                "the node's state has {state} MiB; the recording needs four times that, and has {room}"
            ));
        }
        if bytes > room {
            return Err(format!(
                "the recording has grown to {} MiB, above its limit, while the node received a snapshot",
                bytes >> 20
            ));
        }
        if bytes >= self.file_bytes() && !self.was_told {
            self.was_told = true;
            self.is_full.store(true, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Begins the next file, under the name of the newest one.
    fn begin(&mut self) -> io::Result<()> {
        (self.file, self.was_told) = (None, false);
        let count = self.sizes()?.len();
        for number in (0..count).rev() {
            check_is_ours(&self.config.numbered(number))?;
            if number + 1 == FILES_MAX {
                fs::remove_file(self.config.numbered(number))?;
            } else {
                fs::rename(self.config.numbered(number), self.config.numbered(number + 1))?;
            }
        }
        let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&self.config.file)?;
        self.file = Some(Counted { file: BufWriter::new(file), bytes: 0, error: None });
        Ok(())
    }

    /// Removes the oldest files, so that the newest one has room to grow.
    fn make_room(&self) -> io::Result<()> {
        let mut sizes = self.sizes()?;
        while sizes.len() > 1 && sizes[1..].iter().sum::<u64>() + self.file_bytes() > self.config.bytes_max {
            sizes.pop();
            fs::remove_file(self.config.numbered(sizes.len()))?;
        }
        Ok(())
    }

    /// The sizes of all files, from the newest one on.
    fn sizes(&self) -> io::Result<Vec<u64>> {
        let mut sizes = Vec::new();
        while sizes.len() < FILES_MAX {
            match fs::metadata(self.config.numbered(sizes.len())) {
                Ok(found) => sizes.push(found.len()),
                Err(error) if error.kind() == ErrorKind::NotFound => break,
                Err(error) => return Err(error),
            }
        }
        Ok(sizes)
    }
}

/// Checks that a file is a recording, or the empty beginning of one: others are not touched.
fn check_is_ours(path: &Path) -> io::Result<()> {
    let mut beginning = Vec::new();
    File::open(path)?.take(MAGIC.len() as u64).read_to_end(&mut beginning)?;
    if MAGIC.starts_with(&beginning) {
        return Ok(());
    }
    let what = format!("{} is no recording, and is in the way; name another file", path.display());
    Err(io::Error::new(ErrorKind::AlreadyExists, what))
}

/// A file that counts its bytes, and keeps its first error for [`Counted::finish`].
struct Counted {
    file: BufWriter<File>,
    bytes: u64,
    error: Option<io::Error>,
}

impl Counted {
    /// Hands everything to the system, which keeps it if this process is killed.
    fn finish(&mut self) -> io::Result<()> {
        self.error.take().map_or_else(|| self.file.flush(), Err)
    }
}

impl Sink for Counted {
    fn write(&mut self, bytes: &[u8]) {
        self.bytes += bytes.len() as u64;
        if self.error.is_none() {
            self.error = self.file.write_all(bytes).err();
        }
    }
}

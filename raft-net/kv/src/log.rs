//! The log: to standard error, standard output or a file, as text or JSON. If it can't be written, lines are lost, and the node goes on.

use std::fs::{File, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{FileTypeExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Arc, Mutex, OnceLock};
use std::thread;
use std::time::Duration;

use crate::config::{LogFormat, Settings};
use crate::exit::{Exit, Fatal};
use crate::lock::lock;
use crate::print::{complain, escaped};

/// So many lines may wait. Further ones are lost.
const LINES_MAX: usize = 4_096;
/// How long a line is waited for: far less than an election timeout.
const PATIENCE: Duration = Duration::from_millis(50);
/// The same for the last words of the process.
const LAST_PATIENCE: Duration = Duration::from_secs(2);

/// A log file that can be opened anew, after somebody renamed it.
#[derive(Clone)]
pub(crate) struct LogFile {
    path: PathBuf,
    file: Arc<Mutex<Arc<File>>>,
}

impl LogFile {
    fn open(path: &Path) -> io::Result<LogFile> {
        let file = Arc::new(Mutex::new(Arc::new(append(path)?)));
        Ok(LogFile { path: path.to_path_buf(), file })
    }

    /// Opens the path again. If that fails, the log goes on in the old file.
    pub(crate) fn reopen(&self) {
        match append(&self.path) {
            Ok(file) => {
                *lock(&self.file) = Arc::new(file);
                tracing::info!("the log file was opened again");
            }
            Err(error) => {
                tracing::error!(%error, path = %self.path.display(), "the log file can't be opened again")
            }
        }
    }
}

impl Write for LogFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        // The lock is not held during a write, which may hang.
        let file = Arc::clone(&lock(&self.file));
        (&*file).write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn append(path: &Path) -> io::Result<File> {
    // A pipe that is opened for writing alone waits for a reader.
    let is_pipe = path.metadata().is_ok_and(|file| file.file_type().is_fifo());
    OpenOptions::new().read(is_pipe).create(true).append(true).mode(0o644).open(path)
}

/// A line, and where to say that it is written.
type Line = (Vec<u8>, SyncSender<()>);

/// Writes lines on a thread of its own, so that a pipe which nobody reads holds up nothing.
#[derive(Clone)]
struct Writer {
    lines: SyncSender<Line>,
    /// A line took too long, and not all have been written since.
    is_behind: Arc<AtomicBool>,
}

/// The writer of the log, and whether it has standard error.
static WRITER: OnceLock<(Writer, bool)> = OnceLock::new();

impl Writer {
    fn start(mut out: Box<dyn Write + Send>) -> io::Result<Writer> {
        let (lines, inbox) = sync_channel::<Line>(LINES_MAX);
        let writer = Writer { lines, is_behind: Arc::default() };
        let is_behind = Arc::clone(&writer.is_behind);
        thread::Builder::new().name(String::from("log")).spawn(move || {
            while let Ok(first) = inbox.recv() {
                for (line, done) in [first].into_iter().chain(inbox.try_iter()) {
                    let _ = out.write_all(&line).and_then(|()| out.flush());
                    let _ = done.send(());
                }
                is_behind.store(false, Ordering::Relaxed);
            }
        })?;
        Ok(writer)
    }

    /// Waits for the line to be written, so that a crash does not lose it. Returns false if the time is over first.
    fn write_within(&self, line: &[u8], patience: Duration) -> bool {
        let (done, written) = sync_channel(1);
        self.lines.try_send((line.to_vec(), done)).is_ok() && written.recv_timeout(patience).is_ok()
    }
}

impl Write for Writer {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let patience = if self.is_behind.load(Ordering::Relaxed) { Duration::ZERO } else { PATIENCE };
        let text = String::from_utf8_lossy(line);
        if !self.write_within(escaped(&text).as_bytes(), patience) && !patience.is_zero() {
            self.is_behind.store(true, Ordering::Relaxed);
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Writes a line after those of the log. Returns false if the log does not go to standard error.
pub(crate) fn write_to_stderr(line: &str) -> bool {
    let Some((writer, true)) = WRITER.get() else { return false };
    writer.write_within(line.as_bytes(), LAST_PATIENCE);
    true
}

/// Gives the last lines some time, before the process ends.
pub(crate) fn finish() {
    if let Some((writer, _)) = WRITER.get() {
        writer.write_within(&[], LAST_PATIENCE);
    }
}

/// Starts the log. Returns its file, if it has one.
pub(crate) fn start(settings: &Settings) -> Result<Option<LogFile>, Fatal> {
    let path = settings.log_file.as_deref();
    let is_stdout = path.is_some_and(|path| path.as_os_str() == "-");
    let file = path.filter(|_| !is_stdout).map(open).transpose()?.flatten();
    let out: Box<dyn Write + Send> = match &file {
        Some(file) => Box::new(file.clone()),
        None if is_stdout => Box::new(io::stdout()),
        None => Box::new(io::stderr()),
    };
    let writer = Writer::start(out).map_err(|error| Fatal::io("no thread for the log", &error))?;
    let _ = WRITER.set((writer.clone(), file.is_none() && !is_stdout));
    let builder = tracing_subscriber::fmt()
        .with_max_level(settings.log_level)
        .with_target(false)
        .with_ansi(false)
        .with_writer(move || writer.clone());
    match settings.log_format {
        LogFormat::Text => builder.init(),
        LogFormat::Json => builder.json().init(),
    }
    Ok(file)
}

/// A wrong path is an error of the settings. For any other reason, the log goes to standard error.
fn open(path: &Path) -> Result<Option<LogFile>, Fatal> {
    LogFile::open(path).map(Some).or_else(|error| {
        let what = format!("the log file {}: {error}", path.display());
        if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory | ErrorKind::IsADirectory) {
            return Err(Fatal::new(Exit::Usage, format!("{what}; check log_file")));
        }
        complain(format!("raft-kv: {what}; the log goes to standard error"));
        Ok(None)
    })
}

//! Histories in files: in Jepsen's formats, and in our own. The content tells the format, and the name of a file does not.

mod bytes;
mod edn;
mod events;
mod export;
mod jsonl;
mod meanings;
mod pairs;

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use raft_text::NotText;

pub use export::export_edn;
pub use jsonl::export;

use super::history::HistoryError;
use super::kv::{KvHistory, KvModel};
use super::multi_register::{MultiRegister, TransactionHistory};
use super::report::{HistoryStats, Report};
use super::{Budget, check};

/// The kind of object that the clients of a recorded history used.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum HistoryModel {
    /// A map from keys to strings, each initially empty: `:get`, `:put` and `:append`. A history of registers is also
    /// accepted.
    Kv,
    /// Like `Kv`, but all keys are checked as one object.
    KvNopart,
    /// Registers, initially nil: `:read`, `:write` and `:cas`.
    Register,
    /// A lock, initially free: `:acquire` and `:release`.
    Mutex,
    /// Registers that a `:txn` reads and writes atomically. Initially they are either all nil or all 0.
    MultiRegister,
}

impl std::str::FromStr for HistoryModel {
    type Err = String;

    fn from_str(name: &str) -> Result<HistoryModel, String> {
        match name {
            "kv" => Ok(HistoryModel::Kv),
            "kv-nopart" => Ok(HistoryModel::KvNopart),
            "etcd" | "register" | "cas-register" => Ok(HistoryModel::Register),
            "mutex" => Ok(HistoryModel::Mutex),
            "multi-register" => Ok(HistoryModel::MultiRegister),
            other => Err(format!(
                "no model is called {other:?}; use kv, kv-nopart or etcd, or mutex or multi-register"
            )),
        }
    }
}

/// A history from one of Jepsen's files or from the simulator, together with its model.
///
/// ```
/// use raft_check::{HistoryFile, HistoryModel};
///
/// let text = "0 :invoke :acquire nil\n0 :ok :acquire nil\n1 :invoke :acquire nil\n1 :ok :acquire nil\n";
/// let report = HistoryFile::parse(text.into(), HistoryModel::Mutex)?.check();
/// assert!(report.verdict.violation().is_some());
/// # Ok::<(), raft_check::InputError>(())
/// ```
///
/// # Formats
///
/// The format is detected from the content, and not from the file's name. A file may be UTF-8, or UTF-16 with a byte order
/// mark, and may be compressed with gzip, in one member or several.
///
/// - `history.edn` has events such as `{:process 1, :type :invoke, :f :write, :value 3}`, one after another or in one vector.
///   An event may contain any EDN, and what Clojure's printer adds: `##Inf`, ratios, records, patterns and namespaced maps. Two
///   spellings of one `#inst` count as two values.
/// - `history.txt` has lines such as `1 :invoke :write 3`, optionally followed by a tab and an error. Other lines are refused.
/// - `jepsen.log` has the same lines after the logger's prefix. Other lines are skipped.
/// - `raft-sim replay --history` writes JSON lines, which the head of `src/files/jsonl.rs` describes.
///
/// Jepsen's events as JSON are refused; use the `history.edn` of the same run.
///
/// # Keys and operations
///
/// [`HistoryModel`] lists the operations of each model, and any other operation is an error. The value of a `:cas` is
/// `[FROM TO]`, and that of a `:txn` is a list of steps such as `[[:read :x 1] [:write :y 2]]`.
///
/// If the values have the form `[KEY VALUE]`, or the events have a field `:key`, each key is a separate object. Either all
/// operations have a key or none has. Events of the nemesis are skipped, and so are those of other named processes that have
/// no known operation, no `:ok` and no `:fail`.
///
/// The register model also accepts what the simulator writes: `:increment`; `:append`, for which 1 and `"1"` are the same value;
/// and a numeric `:version` in a completion, which a read must share with the write that it saw.
///
/// # Completions
///
/// Completions have the same meaning as in Knossos:
///
/// - An `:ok` took effect, with the value of the completion. Its call may have nil where the value was not yet known.
/// - A `:fail` had no effect, and says nothing about the state.
/// - An `:info`, or a call without a completion, may take effect at any later time, or never.
///
/// A completion without a call is an error, and so is a completion whose `:f`, key or value differs from that of its call.
///
/// Two kinds of failed `:cas` do show that the register held another value: those with the simulator's field `:saw`, and those
/// in the logs of Jepsen's etcd test of 2014, whose lines begin with `INFO  jepsen.util -`.
///
/// # Limits
///
/// A file may have at most 4 GiB, both before and after decompression. Values may be nested 64 deep, and one event may contain
/// 1,048,576 values.
#[derive(Clone, Debug)]
pub struct HistoryFile(Content);

/// The operations of a [`HistoryFile`].
#[derive(Clone, Debug)]
pub enum Content {
    /// Each is on one key.
    Keys(KvHistory, KvModel),
    /// Each is on several registers.
    Transactions(TransactionHistory),
}

impl HistoryFile {
    /// Reads a file, which may be compressed with gzip. [`HistoryFile`] describes the formats.
    ///
    /// # Errors
    /// If the file cannot be read, or is not a valid history for this model.
    pub fn read(path: impl AsRef<Path>, model: HistoryModel) -> Result<HistoryFile, InputError> {
        let path = path.as_ref();
        let unreadable =
            |error| InputError { path: path.into(), line: None, problem: InputProblem::Unreadable(error) };
        let bytes = bytes::read(path).map_err(unreadable)?;
        HistoryFile::parse(bytes, model).map_err(|error| InputError { path: path.into(), ..error })
    }

    /// Parses the uncompressed content of a history file.
    ///
    /// # Errors
    /// If the content is not a valid history for this model.
    pub fn parse(bytes: Vec<u8>, model: HistoryModel) -> Result<HistoryFile, InputError> {
        let text = raft_text::decode(&bytes).map_err(|NotText { line }| {
            malformed(line, format!("the line {}; {}", NotText::PROBLEM, NotText::REMEDY))
        });
        text.and_then(|text| content(&text, model)).map(HistoryFile).map_err(in_memory)
    }

    /// Returns the total number of operations, and the number that were answered.
    #[must_use]
    pub fn operations(&self) -> (usize, usize) {
        let stats = match &self.0 {
            Content::Keys(history, _) => HistoryStats::of(history),
            Content::Transactions(history) => HistoryStats::of(history),
        };
        (stats.operations as usize, stats.ok as usize)
    }

    /// Checks the history, with the default budget.
    #[must_use]
    pub fn check(&self) -> Report {
        match &self.0 {
            Content::Keys(history, model) => check(model.clone(), history, Budget::default()),
            Content::Transactions(history) => MultiRegister::of(history).check(history),
        }
    }

    #[doc(hidden)]
    #[must_use]
    pub fn content(&self) -> &Content {
        &self.0
    }
}

fn content(text: &str, model: HistoryModel) -> LineResult<Content> {
    if events::are_json(text) {
        let what = "these are Jepsen's events as JSON, which this program does not read; give it history.edn or history.txt \
                    of the same run, or write each event as EDN: {:process 0, :type :invoke, :f :read, :value nil}";
        return Err(malformed(1, what));
    }
    let (history, kv_model) = if jsonl::is_it(text) {
        if matches!(model, HistoryModel::Mutex | HistoryModel::MultiRegister) {
            return Err(malformed(1, "a history in JSON has keys and values; use --model kv"));
        }
        jsonl::read(text)?
    } else {
        let events = events::read(text)?;
        match model {
            HistoryModel::Kv | HistoryModel::KvNopart
                if events.is_empty() || meanings::are_of_strings(&events) =>
            {
                (meanings::strings(&events)?, KvModel::starting_with(""))
            }
            HistoryModel::Kv | HistoryModel::KvNopart | HistoryModel::Register => {
                (meanings::registers(&events)?, KvModel::new())
            }
            HistoryModel::Mutex => (meanings::mutex(&events)?, KvModel::starting_with(meanings::FREE)),
            HistoryModel::MultiRegister => return meanings::transactions(&events).map(Content::Transactions),
        }
    };
    Ok(Content::Keys(
        history,
        if model == HistoryModel::KvNopart { kv_model.without_parts() } else { kv_model },
    ))
}

/// Why a file can't be checked.
#[derive(Debug, thiserror::Error)]
#[error("{}{}: {problem}", .path.display(), .line.map_or(String::new(), |line| format!(":{line}")))]
pub struct InputError {
    /// The file.
    pub path: PathBuf,
    /// The line number, counted from 1. It is `None` if the file cannot be read at all.
    pub line: Option<u64>,
    /// The problem, and how to solve it.
    #[source]
    pub problem: InputProblem,
}

/// What is wrong with a history file, or with one of its lines.
#[derive(Debug, thiserror::Error)]
pub enum InputProblem {
    /// The file can't be read.
    #[error("can't be read: {}; {}", .0, remedy(.0))]
    Unreadable(#[source] std::io::Error),
    /// The line is not in the format. The text names the expected format.
    #[error("{0}")]
    Malformed(String),
    /// The line is well-formed, but can't follow the lines before it.
    #[error(transparent)]
    Impossible(#[from] HistoryError),
}

fn remedy(error: &std::io::Error) -> &'static str {
    let is_too_large = matches!(error.kind(), ErrorKind::FileTooLarge | ErrorKind::OutOfMemory);
    if is_too_large { "split the history by key" } else { "check the path and the format" }
}

/// The result of a reader of lines. An error has the number of the line, and its problem.
type LineResult<T> = Result<T, (u64, InputProblem)>;

fn malformed(line: u64, what: impl Into<String>) -> (u64, InputProblem) {
    (line, InputProblem::Malformed(what.into()))
}

fn in_memory((line, problem): (u64, InputProblem)) -> InputError {
    InputError { path: PathBuf::from("(memory)"), line: Some(line), problem }
}

/// Parses a history in the JSON lines format that [`export`] writes.
///
/// # Errors
/// If the text is not a valid history.
pub fn read_history(text: &str) -> Result<(KvHistory, KvModel), InputError> {
    jsonl::read(text).map_err(in_memory)
}

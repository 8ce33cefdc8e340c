//! The recorder of a history: the operations as the clients saw them.

use std::collections::BTreeMap;
use std::fmt;

/// The time of an event at a client, in any unit.
///
/// Two events with equal stamps are concurrent: a return at a stamp and a call at the same stamp overlap.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Stamp {
    /// Virtual time, a line number, or any other number that orders the events.
    pub time: u64,
    /// Orders events that have the same `time`. Leave it at 0 if such events are concurrent.
    pub sequence: u64,
}

impl Stamp {
    /// A stamp with sequence 0.
    pub fn at(time: u64) -> Stamp {
        Stamp { time, sequence: 0 }
    }
}

impl fmt::Display for Stamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.sequence == 0 {
            write!(f, "{}", self.time)
        } else {
            write!(f, "{}.{}", self.time, self.sequence)
        }
    }
}

/// Identifies a client that runs one operation at a time. After an operation with an unknown outcome, the client must
/// use a new id.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct ProcessId(pub u64);

impl fmt::Display for ProcessId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

/// Identifies an operation by its position in the order of invocation.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct OperationId(pub(crate) u32);

impl OperationId {
    /// The index into [`History::records`].
    pub fn index(self) -> usize {
        self.0 as usize
    }
}

impl fmt::Display for OperationId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "#{}", self.0)
    }
}

/// How an operation ended.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Outcome<A> {
    /// The operation was still in progress when the history ended. It is checked like `Unknown`.
    Open,
    /// It took effect between its call and `at`, with this answer.
    Ok {
        /// The answer that the client received.
        answer: A,
        /// When the client received the answer.
        at: Stamp,
    },
    /// It certainly had no effect, at any time.
    Failed,
    /// It may take effect at any time after its call, or never.
    Unknown,
}

impl<A> Outcome<A> {
    /// The answer that the client received, if there was one.
    pub fn answer(&self) -> Option<&A> {
        match self {
            Outcome::Ok { answer, .. } => Some(answer),
            Outcome::Open | Outcome::Failed | Outcome::Unknown => None,
        }
    }

    /// When the client received the answer, if there was one.
    pub(crate) fn returned(&self) -> Option<Stamp> {
        if let Outcome::Ok { at, .. } = self { Some(*at) } else { None }
    }
}

/// One operation with its outcome.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Record<O, A> {
    /// The process that called.
    pub process: ProcessId,
    /// The operation.
    pub operation: O,
    /// When it was first sent.
    pub call: Stamp,
    /// How it ended.
    pub outcome: Outcome<A>,
}

/// The kind of an [`Event`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum EventKind {
    /// The call.
    Invoke,
    /// The end, whatever the outcome is.
    End,
}

/// The call or the end of an operation. [`History::events`] lists them in the order in which they were recorded.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Event {
    /// The operation.
    pub id: OperationId,
    /// Its call or its end.
    pub kind: EventKind,
}

/// Why an event cannot be added to a history. This indicates a bug in the code that records the history, and says
/// nothing about linearizability.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum HistoryError {
    /// The return is stamped earlier than its call.
    #[error("operation {id} returns at {at}, before its call at {call}; stamp both at the client")]
    ReturnBeforeCall {
        /// The operation.
        id: OperationId,
        /// When it was called.
        call: Stamp,
        /// The stamp of the return.
        at: Stamp,
    },
    /// The process called again while its last call was open.
    #[error(
        "process {process} calls while its operation {open} is open; give each concurrent call a process of its own"
    )]
    TwoOpenCalls {
        /// The process.
        process: ProcessId,
        /// The call that is open.
        open: OperationId,
    },
    /// The process called at a stamp earlier than its own last event.
    #[error(
        "process {process} calls at {at}, earlier than its own last event at {last}; use one clock that never goes \
         back"
    )]
    ClockWentBack {
        /// The process.
        process: ProcessId,
        /// The stamp of its last event.
        last: Stamp,
        /// The earlier stamp.
        at: Stamp,
    },
    /// The operation already has an outcome.
    #[error("operation {id} has two outcomes; record only the first")]
    EndedTwice {
        /// The operation.
        id: OperationId,
    },
    /// No operation of this history has that id.
    #[error("operation {id} was never called; record the call first")]
    NoSuchOperation {
        /// The id.
        id: OperationId,
    },
    /// The process has an operation of unknown outcome, which may still be running.
    #[error(
        "process {process} calls again although the outcome of its operation {unknown} is unknown; give the client a \
         new process number"
    )]
    ProcessReused {
        /// The process.
        process: ProcessId,
        /// The operation whose outcome is unknown.
        unknown: OperationId,
    },
    /// More than 2^30 operations.
    #[error("more than 2^30 operations; split the history by key")]
    TooLong,
}

/// The most operations in a history. Positions of events have 32 bits.
const OPERATIONS_MAX: usize = 1 << 30;

/// The state of a process while a history is recorded.
#[derive(Clone, Debug, Default)]
struct Process {
    open: Option<OperationId>,
    unknown: Option<OperationId>,
    last: Stamp,
}

/// A history of concurrent operations, recorded at the clients.
///
/// # Example
/// ```
/// use raft_check::kv::{Answer, KvHistory, KvModel, Operation};
/// use raft_check::{Budget, ProcessId, check};
///
/// let mut history = KvHistory::new();
/// let put = history.invoke_next(ProcessId(1), Operation::put("color", "red"))?;
/// let get = history.invoke_next(ProcessId(2), Operation::get("color"))?;
/// history.ok_next(put, Answer::done())?;
/// history.ok_next(get, Answer::got(None))?;
/// assert!(check(KvModel::new(), &history, Budget::default()).verdict.is_linearizable());
/// # Ok::<(), raft_check::HistoryError>(())
/// ```
#[derive(Clone, Debug)]
pub struct History<O, A> {
    records: Vec<Record<O, A>>,
    events: Vec<Event>,
    processes: BTreeMap<ProcessId, Process>,
    next: u64,
}

impl<O, A> Default for History<O, A> {
    fn default() -> Self {
        History::new()
    }
}

impl<O, A> History<O, A> {
    /// An empty history.
    pub fn new() -> Self {
        History { records: Vec::new(), events: Vec::new(), processes: BTreeMap::new(), next: 0 }
    }

    /// Records a call.
    ///
    /// # Errors
    /// If the process has an open call, an operation with an unknown outcome, or an event later than `at`. Also if the
    /// history already has 2^30 operations.
    pub fn invoke(
        &mut self,
        process: ProcessId,
        operation: O,
        at: Stamp,
    ) -> Result<OperationId, HistoryError> {
        if self.records.len() >= OPERATIONS_MAX {
            return Err(HistoryError::TooLong);
        }
        let id = OperationId(self.records.len() as u32);
        let known = self.processes.entry(process).or_default();
        if let Some(open) = known.open {
            return Err(HistoryError::TwoOpenCalls { process, open });
        }
        if let Some(unknown) = known.unknown {
            return Err(HistoryError::ProcessReused { process, unknown });
        }
        if at < known.last {
            return Err(HistoryError::ClockWentBack { process, last: known.last, at });
        }
        known.open = Some(id);
        known.last = at;
        self.records.push(Record { process, operation, call: at, outcome: Outcome::Open });
        self.events.push(Event { id, kind: EventKind::Invoke });
        Ok(id)
    }

    /// Records an answer.
    ///
    /// # Errors
    /// When the operation is not open, or was called later than `at`.
    pub fn ok(&mut self, id: OperationId, answer: A, at: Stamp) -> Result<(), HistoryError> {
        self.end(id, Outcome::Ok { answer, at })?.last = at;
        Ok(())
    }

    /// Records that the operation had no effect and never will. If this is not certain, use [`History::unknown`].
    ///
    /// # Errors
    /// When the operation is not open.
    pub fn fail(&mut self, id: OperationId) -> Result<(), HistoryError> {
        self.end(id, Outcome::Failed).map(drop)
    }

    /// Records that the client gave up. The operation may take effect at any time after its call, or never. The process can't
    /// call again.
    ///
    /// # Errors
    /// When the operation is not open.
    pub fn unknown(&mut self, id: OperationId) -> Result<(), HistoryError> {
        self.end(id, Outcome::Unknown)?.unknown = Some(id);
        Ok(())
    }

    /// Like [`History::invoke`], but takes the stamp from an internal counter. The call is thus ordered after all
    /// earlier events from `invoke_next` and [`ok_next`](History::ok_next).
    ///
    /// # Errors
    /// The same as for [`History::invoke`].
    pub fn invoke_next(&mut self, process: ProcessId, operation: O) -> Result<OperationId, HistoryError> {
        let at = self.tick();
        self.invoke(process, operation, at)
    }

    /// Like [`History::ok`], but takes the stamp from an internal counter. The answer is thus ordered after all earlier
    /// events from [`invoke_next`](History::invoke_next) and `ok_next`.
    ///
    /// # Errors
    /// The same as for [`History::ok`].
    pub fn ok_next(&mut self, id: OperationId, answer: A) -> Result<(), HistoryError> {
        let at = self.tick();
        self.ok(id, answer, at)
    }

    /// The operations, in the order of invocation.
    pub fn records(&self) -> &[Record<O, A>] {
        &self.records
    }

    /// The calls and ends, in the order in which they were recorded.
    pub fn events(&self) -> &[Event] {
        &self.events
    }

    /// The number of operations.
    pub fn len(&self) -> usize {
        self.records.len()
    }

    /// Whether there are no operations.
    pub fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    fn tick(&mut self) -> Stamp {
        self.next += 1;
        Stamp::at(self.next)
    }

    /// Gives an open operation its outcome, and returns its process.
    fn end(&mut self, id: OperationId, outcome: Outcome<A>) -> Result<&mut Process, HistoryError> {
        let record = self.records.get_mut(id.index()).ok_or(HistoryError::NoSuchOperation { id })?;
        if !matches!(record.outcome, Outcome::Open) {
            return Err(HistoryError::EndedTwice { id });
        }
        if let Some(at) = outcome.returned().filter(|at| *at < record.call) {
            return Err(HistoryError::ReturnBeforeCall { id, call: record.call, at });
        }
        record.outcome = outcome;
        self.events.push(Event { id, kind: EventKind::End });
        let known = self.processes.entry(record.process).or_default();
        known.open = None;
        Ok(known)
    }
}

//! A client: one operation at a time.

use crate::choices::Stream;
use crate::kv::Kv;
use crate::workload::{AskOf, OperationHandle};

/// One client.
#[derive(Clone, Debug)]
pub(super) struct Client {
    pub(super) stream: Stream,
    /// The client's process name in the history. It changes after each unknown outcome.
    pub(super) process: u64,
    /// It stays with its node, whatever the node answers, until the run is closing.
    pub(super) sticks: bool,
    /// The number of the event that the client waits for. An event with an older number is late.
    pub(super) token: u32,
    pub(super) doing: Doing,
    /// The node that receives its requests, until the client has a reason to leave.
    pub(super) node: usize,
    /// How many more operations follow without a pause.
    pub(super) burst: u32,
    /// How many attempts in a row were not answered in time.
    pub(super) vain: u32,
    /// How many closing operations are done.
    pub(super) closing: u32,
    pub(super) finished: bool,
}

/// The present activity of a client.
#[derive(Clone, Debug)]
pub(super) enum Doing {
    /// It pauses until its timer.
    Thinking,
    /// It waits for an answer.
    Asking(Box<Asking>),
}

/// An operation under way.
#[derive(Clone, Debug)]
pub(super) struct Asking {
    pub(super) ask: AskOf<Kv>,
    pub(super) operation: OperationHandle,
    pub(super) attempts: u32,
    /// Whether any attempt so far had an effect, or may still have one.
    pub(super) maybe: bool,
    /// It waits before the next attempt.
    pub(super) resting: bool,
    /// One of the closing operations.
    pub(super) closing: bool,
}

impl Client {
    pub(super) fn new(stream: Stream, process: u64, sticks: bool) -> Client {
        Client {
            stream,
            process,
            sticks,
            token: 0,
            doing: Doing::Thinking,
            node: 0,
            burst: 0,
            vain: 0,
            closing: 0,
            finished: false,
        }
    }

    /// The number of the next event to wait for. Older numbers become void.
    pub(super) fn next_token(&mut self) -> u32 {
        self.token += 1;
        self.token
    }
}

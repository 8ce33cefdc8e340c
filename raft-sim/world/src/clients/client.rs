//! A client: one operation at a time, retried under the same number of its session.

use raft_core::replica::{SessionId, SessionRequest};

use crate::choices::Stream;
use crate::erased::AskOf;
use crate::workload::OperationHandle;

/// One client.
#[derive(Clone, Debug)]
pub(super) struct Client<'s> {
    pub(super) stream: Stream,
    /// The client's process name in the history. It changes after each unknown outcome.
    pub(super) process: u64,
    pub(super) sessionless: bool,
    /// It stays with its node, whatever the node answers, until the run is closing.
    pub(super) sticks: bool,
    pub(super) session: Option<SessionId>,
    /// The last number used in the session.
    pub(super) sequence: u64,
    /// The number of the event that the client waits for. An event with an older number is late.
    pub(super) token: u32,
    pub(super) doing: Doing<'s>,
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
pub(super) enum Doing<'s> {
    /// It pauses until its timer.
    Thinking,
    /// It waits for a session.
    Opening,
    /// It waits until its session is closed.
    Closing,
    /// It waits for an answer.
    Asking(Box<Asking<'s>>),
}

/// An operation under way.
#[derive(Clone, Debug)]
pub(super) struct Asking<'s> {
    pub(super) ask: AskOf<'s>,
    pub(super) operation: OperationHandle,
    pub(super) request: Option<SessionRequest>,
    pub(super) attempts: u32,
    /// Whether any attempt so far had an effect, or may still have one.
    pub(super) maybe: bool,
    /// It waits before the next attempt.
    pub(super) resting: bool,
    /// One of the closing operations.
    pub(super) closing: bool,
}

impl<'s> Client<'s> {
    pub(super) fn new(stream: Stream, process: u64, sessionless: bool, sticks: bool) -> Client<'s> {
        Client {
            stream,
            process,
            sessionless,
            sticks,
            session: None,
            sequence: 0,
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

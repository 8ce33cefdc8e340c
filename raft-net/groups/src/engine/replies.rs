//! Hands the replies of a round to the runtime as one list.
//!
//! To wake a task from outside of its runtime takes a lock that all workers share, and often a system call. So the event loop wakes one
//! task, and that one wakes the callers.

use std::mem;

use raft_core::replica::OutcomeOf;
use raft_core::replica::erased::Erased;
use tokio::sync::mpsc;

use super::Served;
use crate::error::CallError;
use crate::input::Reply;

/// If so many lists wait, the runtime is busy or blocked, and the event loop wakes the callers itself.
const LISTS_MAX: usize = 16;

/// A result, and the caller who waits for it.
pub(super) enum Ended {
    Call(Reply<Served>, Result<Served, CallError>),
    Try(Reply<OutcomeOf<Erased>>, OutcomeOf<Erased>),
}

/// The event loop's end.
pub(crate) struct Replies {
    round: List,
    lists: mpsc::Sender<List>,
}

/// The runtime's end.
pub(crate) struct Courier(mpsc::Receiver<List>);

/// Dropping a list delivers it. So no caller loses an outcome, whether the queue is full, the node stops, or the runtime has ended.
#[derive(Default)]
struct List(Vec<Ended>);

impl Replies {
    pub(crate) fn new() -> (Replies, Courier) {
        let (lists, receiver) = mpsc::channel(LISTS_MAX);
        (Replies { round: List::default(), lists }, Courier(receiver))
    }

    pub(super) fn push(&mut self, ended: Ended) {
        self.round.0.push(ended);
    }

    /// Passes on the replies so far.
    pub(super) fn flush(&mut self) {
        if !self.round.0.is_empty() {
            let next = List(Vec::with_capacity(self.round.0.len()));
            drop(self.lists.try_send(mem::replace(&mut self.round, next)));
        }
    }
}

impl Courier {
    /// Delivers lists for ever. Dropping this future delivers those that wait, and leaves all later ones to the event loop.
    pub(crate) async fn run(mut self) -> ! {
        while let Some(list) = self.0.recv().await {
            drop(list);
        }
        std::future::pending().await
    }
}

impl Drop for List {
    fn drop(&mut self) {
        for ended in self.0.drain(..) {
            match ended {
                Ended::Call(reply, result) => _ = reply.send(result),
                Ended::Try(reply, outcome) => _ = reply.send(Ok(outcome)),
            }
        }
    }
}

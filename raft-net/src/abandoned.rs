//! Notices commands whose callers have stopped waiting, so that the next linearizable read can settle them.
//!
//! A destructor can't wait for space in the queue of an event loop, so a dropped call only increments a counter. The next read sends a
//! report ahead of itself, and the event loop then looks for the commands whose reply channels are closed.

#![cfg_attr(not(feature = "groups"), allow(unreachable_pub))]

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, ready};

use tokio::sync::oneshot::{self, error::RecvError};

/// Counts the abandoned calls of one event loop.
#[derive(Debug, Default)]
pub struct Abandoned {
    count: AtomicU64,
    /// The highest count for which a report is in the queue, or was handled.
    reported: AtomicU64,
}

impl Abandoned {
    /// Wraps the reply channel of a call that is already in the queue.
    pub fn watch<T>(self: &Arc<Abandoned>, answer: oneshot::Receiver<T>) -> Watched<T> {
        Watched { answer, abandoned: Some(Arc::clone(self)) }
    }

    /// Returns the count if a report is needed. Queue the report, and then pass the count to
    /// [`note_reported`](Abandoned::note_reported).
    pub fn unreported(&self) -> Option<u64> {
        Some(self.count.load(Ordering::Acquire))
            .filter(|count| *count > self.reported.load(Ordering::Acquire))
    }

    /// Notes that a report is in the queue, so that later reads need none.
    pub fn note_reported(&self, count: u64) {
        self.reported.fetch_max(count, Ordering::AcqRel);
    }
}

/// The answer to a call. The call counts as abandoned if this future is dropped before it is ready.
#[derive(Debug)]
pub struct Watched<T> {
    answer: oneshot::Receiver<T>,
    /// None once the answer has arrived.
    abandoned: Option<Arc<Abandoned>>,
}

impl<T> Future for Watched<T> {
    type Output = Result<T, RecvError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let answer = ready!(Pin::new(&mut self.answer).poll(context));
        self.abandoned = None;
        Poll::Ready(answer)
    }
}

impl<T> Drop for Watched<T> {
    fn drop(&mut self) {
        if let Some(abandoned) = &self.abandoned {
            // The channel is closed first, because a report may follow at once.
            self.answer.close();
            abandoned.count.fetch_add(1, Ordering::AcqRel);
        }
    }
}

//! The thread of the state machine. Nothing else calls it, so a slow one slows its clients and nothing else.

use std::pin::Pin;
use std::sync::mpsc;
use std::time::{Duration, Instant};
use std::{io, thread};

use raft_core::Index;
use raft_core::replica::store::StoreError;
use raft_core::replica::{Applier, StateMachine, Work, Worked};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::{OwnedSemaphorePermit, oneshot};
use tokio::time::Sleep;

use crate::disk::DataReader;
use crate::status::NodeStatus;

/// A work ends after so long, and its clients get their answers.
const SLICE: Duration = Duration::from_millis(10);

/// While nobody waits for the state machine, the result of a work is taken only so long after its start. The entries that come
/// meanwhile share the next work: waking a thread costs more than a quick `apply`.
const REST: Duration = Duration::from_millis(5);

/// As much as the main thread of a program has.
const STACK_BYTES: usize = 8 << 20;

/// A query to the state as it is.
pub(crate) struct Stale<S: StateMachine> {
    pub(crate) query: S::Query,
    pub(crate) asker: StaleAsker<S::Answer>,
    /// Limits how many wait for the thread, also after their callers have gone.
    pub(crate) _permit: OwnedSemaphorePermit,
}

pub(crate) enum StaleAsker<A> {
    Query(oneshot::Sender<A>),
    Inspect(oneshot::Sender<(A, NodeStatus)>),
}

/// What a round of the event loop has for the thread.
pub(super) struct Turn<S: StateMachine> {
    pub(super) work: Option<Work<S>>,
    /// A client waits, or so many entries that a rest would limit the throughput.
    pub(super) is_urgent: bool,
}

enum Order<S: StateMachine> {
    Work(Work<S>),
    Stale(Stale<S>),
    Sync,
}

/// What the thread tells the event loop.
#[allow(clippy::large_enum_variant, reason = "nearly all reports are of the large kind")]
pub(super) enum Report<S: StateMachine> {
    Worked(Worked<S>),
    /// An answer from the state at this index, which still needs its status.
    Inspected(S::Answer, Index, oneshot::Sender<(S::Answer, NodeStatus)>),
    Failed(StoreError),
}

/// The event loop's end of the thread.
pub(super) struct Applying<S: StateMachine> {
    orders: mpsc::Sender<Order<S>>,
    reports: UnboundedReceiver<Report<S>>,
    /// No report is taken before `rest` has ended.
    is_resting: bool,
    rest: Pin<Box<Sleep>>,
}

impl<S> Applying<S>
where
    S: StateMachine<Response: Send, Query: Send, Answer: Send> + Send + 'static,
{
    /// The state machine finds the runtime and the span of the event loop on its thread.
    pub(super) fn start(
        applier: Applier<S>,
        reader: DataReader,
        span: tracing::Span,
    ) -> io::Result<Applying<S>> {
        let ((orders, inbox), (outbox, reports)) = (mpsc::channel(), unbounded_channel());
        let runtime = tokio::runtime::Handle::current();
        thread::Builder::new().name(String::from("raft-apply")).stack_size(STACK_BYTES).spawn(move || {
            let _context = (runtime.enter(), span.enter());
            // The state is dropped before the channel closes: then its store can be opened again.
            serve(applier, &reader, &inbox, &outbox);
        })?;
        Ok(Applying { orders, reports, is_resting: false, rest: Box::pin(tokio::time::sleep(REST)) })
    }
}

impl<S: StateMachine> Applying<S> {
    /// This method and the next do nothing if the thread has died: `next` says so.
    pub(super) fn run(&mut self, Turn { work, is_urgent }: Turn<S>) {
        self.is_resting = !is_urgent && (self.is_resting || work.is_some());
        let Some(work) = work else { return };
        let _ = self.orders.send(Order::Work(work));
        if self.is_resting {
            self.rest.as_mut().reset(tokio::time::Instant::now() + REST);
        }
    }

    pub(super) fn ask(&mut self, stale: Stale<S>) {
        self.is_resting = false;
        let _ = self.orders.send(Order::Stale(stale));
    }

    /// The next report. None if the state machine has panicked. Cancel safe.
    pub(super) async fn next(&mut self) -> Option<Report<S>> {
        if self.is_resting {
            self.rest.as_mut().await;
            self.is_resting = false;
        }
        self.reports.recv().await
    }

    pub(super) fn try_next(&mut self) -> Option<Report<S>> {
        if self.is_resting { None } else { self.reports.try_recv().ok() }
    }

    /// Ends the thread and waits for it. After an orderly shutdown, a state on disk is synced.
    pub(super) async fn close(self, is_orderly: bool) {
        let Applying { orders, mut reports, .. } = self;
        if is_orderly {
            let _ = orders.send(Order::Sync);
        }
        drop(orders);
        while let Some(report) = reports.recv().await {
            if let Report::Failed(error) = report {
                tracing::warn!(%error, "the store has failed; the next start applies the log again");
            }
        }
    }
}

fn serve<S: StateMachine>(
    mut applier: Applier<S>,
    reader: &DataReader,
    orders: &mpsc::Receiver<Order<S>>,
    reports: &UnboundedSender<Report<S>>,
) {
    for order in orders {
        let report = match order {
            Order::Work(work) => {
                let began = Instant::now();
                let mut read = |file: &str, offset, count| reader.bytes(file, offset, count);
                Report::Worked(applier.run(work, &mut read, &mut || began.elapsed() >= SLICE))
            }
            Order::Stale(Stale { query, asker, _permit }) => match (applier.query(query), asker) {
                (Ok(answer), StaleAsker::Query(reply)) => {
                    drop(reply.send(answer));
                    continue;
                }
                (Ok(answer), StaleAsker::Inspect(reply)) => {
                    Report::Inspected(answer, applier.applied(), reply)
                }
                (Err(error), _) => Report::Failed(error),
            },
            Order::Sync => match applier.sync() {
                Ok(()) => continue,
                Err(error) => Report::Failed(error),
            },
        };
        if reports.send(report).is_err() {
            return;
        }
    }
}

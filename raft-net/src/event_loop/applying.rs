//! The thread of the state machine, so that a slow one slows its clients and nothing else. The event loop itself calls only one that
//! says [`IS_QUICK`](crate::StateMachine::IS_QUICK).

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, Weak, mpsc};
use std::time::{Duration, Instant};
use std::{io, thread};

use raft_core::Index;
use raft_core::journal::{Directory, ReadBytes, ReadFailed};
use raft_core::replica::erased::{AnyAnswer, AnyApplier, AnyImage, AnyQuery, Erased};
use raft_core::replica::store::StoreError;
use raft_core::replica::{HashJob, Measured, Work, Worked};
use raft_node::Inspection;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::{OwnedSemaphorePermit, oneshot};
use tokio::time::Sleep;

use crate::counters::StateCounters;
use crate::disk::{CallReply, DataReader};
use crate::positions::Positions;
use crate::status::NodeStatus;

/// A work ends after so long, and its clients get their answers. Once quick calls have taken so long in one round of the event loop,
/// further ones go to the thread.
const SLICE: Duration = Duration::from_millis(10);

/// While nobody waits for the state machine, the result of a work is taken only so long after its start. The entries that come
/// meanwhile share the next work: waking a thread costs more than a quick `apply`.
const REST: Duration = Duration::from_millis(5);

/// As much as the main thread of a program has.
const STACK_BYTES: usize = 8 << 20;

/// A request to the state as it is.
pub(crate) struct Stale {
    pub(crate) asker: StaleAsker,
    /// Limits how many wait for the thread, also after their callers have gone. A read that has waited for its index has none.
    pub(crate) _permit: Option<OwnedSemaphorePermit>,
}

pub(crate) enum StaleAsker {
    Query(AnyQuery, oneshot::Sender<AnyAnswer>),
    Call(Inspection, CallReply),
    Inspect(AnyQuery, oneshot::Sender<(AnyAnswer, NodeStatus)>),
    /// The scrubber wants the store checked from this offset on.
    Scrub(u64),
}

/// What a round of the event loop has for the thread.
pub(super) struct Turn {
    pub(super) work: Option<Work<Erased>>,
    /// A client waits, or so many entries that a rest would limit the throughput; or no thread has to wake.
    pub(super) is_urgent: bool,
}

enum Order {
    Work(Work<Erased>),
    Stale(Stale),
    Hash(Box<HashJob<AnyImage>>),
    Sync,
}

/// What the thread tells the event loop.
#[allow(clippy::large_enum_variant, reason = "nearly all reports are of the large kind")]
pub(super) enum Report {
    Worked(Worked<Erased>),
    /// An answer from the state at this index, which still needs its status.
    Inspected(AnyAnswer, Index, oneshot::Sender<(AnyAnswer, NodeStatus)>),
    /// Where the scrubbing of the store continues.
    Scrubbed(Option<u64>),
    Hashed(Measured),
    Failed(StoreError),
    Panicked,
}

/// The state machine, and where its progress shows.
pub(super) struct State {
    applier: AnyApplier,
    positions: Arc<Positions>,
    counters: StateCounters,
}

impl State {
    pub(super) fn new(applier: AnyApplier, positions: Arc<Positions>, counters: StateCounters) -> State {
        counters.sessions(applier.session_count());
        State { applier, positions, counters }
    }

    fn work(&mut self, work: Work<Erased>, read: &mut ReadBytes<'_>) -> Worked<Erased> {
        let began = Instant::now();
        let worked = self.applier.run(work, read, &mut || began.elapsed() >= SLICE);
        if worked.entries().len() > 0 || worked.restored().is_some() {
            if let Some(last) = worked.restored() {
                self.positions.restored.store(last);
            }
            self.positions.applied.store(self.applier.applied());
            self.counters.worked(&worked, began.elapsed());
            self.counters.sessions(self.applier.session_count());
        }
        worked
    }
}

/// The event loop's end of the thread.
pub(super) struct Applying {
    /// The thread owns it.
    applier: Weak<Mutex<State>>,
    is_quick: bool,
    orders: mpsc::Sender<Order>,
    reports: UnboundedReceiver<Report>,
    /// Tells the thread that nobody waits for its orders any more.
    is_closing: Arc<AtomicBool>,
    /// How long the event loop has spent in the state machine in this round.
    spent: Duration,
    /// No report is taken before `rest` has ended.
    is_resting: bool,
    rest: Pin<Box<Sleep>>,
}

impl Applying {
    /// The state machine finds the runtime and the span of the event loop on its thread.
    pub(super) fn start(
        state: State,
        is_quick: bool,
        reader: DataReader,
        span: tracing::Span,
    ) -> io::Result<Applying> {
        let ((orders, inbox), (outbox, reports)) = (mpsc::channel(), unbounded_channel());
        let (runtime, owned) = (tokio::runtime::Handle::current(), Arc::new(Mutex::new(state)));
        let (applier, is_closing) = (Arc::downgrade(&owned), Arc::new(AtomicBool::new(false)));
        let is_told = Arc::clone(&is_closing);
        thread::Builder::new().name(String::from("raft-apply")).stack_size(STACK_BYTES).spawn(move || {
            let _context = (runtime.enter(), span.enter());
            // The state is dropped before the channel closes: then its store can be opened again.
            serve(owned, &reader, &inbox, &outbox, &is_told);
        })?;
        Ok(Applying {
            applier,
            is_quick,
            is_closing,
            spent: Duration::ZERO,
            orders,
            reports,
            is_resting: false,
            rest: Box::pin(tokio::time::sleep(REST)),
        })
    }

    /// Whether the state machine says [`IS_QUICK`](crate::StateMachine::IS_QUICK).
    pub(super) fn is_quick(&self) -> bool {
        self.is_quick
    }

    /// Returns the report if the work is done already.
    pub(super) fn run(&mut self, Turn { work, is_urgent }: Turn) -> Option<Report> {
        self.is_resting = !is_urgent && (self.is_resting || work.is_some());
        let work = work?;
        if self.is_resting {
            self.rest.as_mut().reset(tokio::time::Instant::now() + REST);
        }
        let is_quick = self.is_quick && !work.is_restore();
        self.order(Order::Work(work), is_quick).map(|report| self.start_hashing(report))
    }

    /// Starts the job that hashes a frozen state, if a work has left one.
    fn start_hashing(&self, mut report: Report) -> Report {
        if let Report::Worked(worked) = &mut report
            && let Some(job) = worked.take_hash_job()
        {
            let _ = self.orders.send(Order::Hash(job));
        }
        report
    }

    /// Returns a report if there is one already.
    pub(super) fn ask(&mut self, stale: Stale) -> Option<Report> {
        self.is_resting = false;
        self.order(Order::Stale(stale), self.is_quick)
    }

    /// Performs a quick order here, unless the thread is at work. If the thread has died, `next` says so.
    fn order(&mut self, order: Order, is_quick: bool) -> Option<Report> {
        if is_quick
            && self.spent < SLICE
            && let Some(applier) = self.applier.upgrade()
            && let Ok(mut applier) = applier.try_lock()
        {
            // A panic takes the guard with it, and so poisons the lock: nothing calls this state again.
            let call =
                move || perform(&mut applier, order, &mut |_, _, _| unreachable!("only a restore reads"));
            let began = Instant::now();
            let report = catch_unwind(AssertUnwindSafe(call)).unwrap_or(Some(Report::Panicked));
            self.spent += began.elapsed();
            return report;
        }
        let _ = self.orders.send(order);
        None
    }

    /// The event loop has sent its messages, and looks for events.
    pub(super) fn end_round(&mut self) {
        self.spent = Duration::ZERO;
    }

    /// The next report. Cancel safe.
    pub(super) async fn next(&mut self) -> Report {
        if self.is_resting {
            self.rest.as_mut().await;
            self.is_resting = false;
        }
        let report = self.reports.recv().await.unwrap_or(Report::Panicked);
        self.start_hashing(report)
    }

    pub(super) fn try_next(&mut self) -> Option<Report> {
        if self.is_resting {
            None
        } else {
            self.reports.try_recv().ok().map(|report| self.start_hashing(report))
        }
    }

    /// Ends the thread and waits for it. It gives up a restore, and drops the queries that wait. After an orderly shutdown, a state on disk is synced.
    pub(super) async fn close(self, is_orderly: bool) {
        let Applying { orders, mut reports, is_closing, .. } = self;
        is_closing.store(true, Ordering::Relaxed);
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

fn serve(
    applier: Arc<Mutex<State>>,
    reader: &DataReader,
    orders: &mpsc::Receiver<Order>,
    reports: &UnboundedSender<Report>,
    is_closing: &AtomicBool,
) {
    let is_open = || !is_closing.load(Ordering::Relaxed);
    let mut read = |file: &str, offset, count| {
        if is_open() {
            reader.read(file, offset, count)
        } else {
            Err(ReadFailed::Failed("the node stops".into()))
        }
    };
    for order in orders.iter().filter(|order| is_open() || !matches!(order, Order::Stale(_) | Order::Hash(_)))
    {
        if let Order::Hash(job) = order {
            hash_in_background(*job, reports);
            continue;
        }
        // The lock is free again before the event loop has the report.
        let Ok(report) = applier.lock().map(|mut applier| perform(&mut applier, order, &mut read)) else {
            return;
        };
        if report.is_some_and(|report| reports.send(report).is_err()) {
            return;
        }
    }
}

/// Hashes a frozen state on a thread of its own, so that commands go on meanwhile. A shutdown waits for that thread, because the frozen
/// state may keep a store open.
fn hash_in_background(job: HashJob<AnyImage>, reports: &UnboundedSender<Report>) {
    let (skipped, outbox) = (job.skip(), reports.clone());
    let (runtime, span) = (tokio::runtime::Handle::current(), tracing::Span::current());
    let hash = move || {
        let _context = (runtime.enter(), span.enter());
        let measured = catch_unwind(AssertUnwindSafe(|| job.run())).unwrap_or(skipped);
        let _ = outbox.send(Report::Hashed(measured));
    };
    if thread::Builder::new().name(String::from("raft-hash")).stack_size(STACK_BYTES).spawn(hash).is_err() {
        let _ = reports.send(Report::Hashed(skipped));
    }
}

fn perform(state: &mut State, order: Order, read: &mut ReadBytes<'_>) -> Option<Report> {
    let applier = &mut state.applier;
    match order {
        Order::Work(work) => Some(Report::Worked(state.work(work, read))),
        Order::Stale(Stale { asker, _permit }) => match asker {
            StaleAsker::Query(query, reply) => {
                applier.query(query).map(|answer| _ = reply.send(answer)).err().map(Report::Failed)
            }
            StaleAsker::Call(inspection, reply) => inspection
                .run(applier.inspected())
                .map(|answer| _ = reply.send(Ok(answer)))
                .err()
                .map(Report::Failed),
            StaleAsker::Inspect(query, reply) => Some(match applier.query(query) {
                Ok(answer) => Report::Inspected(answer, applier.applied(), reply),
                Err(error) => Report::Failed(error),
            }),
            StaleAsker::Scrub(offset) => {
                Some(applier.scrub(offset).map_or_else(Report::Failed, Report::Scrubbed))
            }
        },
        Order::Hash(job) => Some(Report::Hashed(job.run())),
        Order::Sync => applier.sync().err().map(Report::Failed),
    }
}

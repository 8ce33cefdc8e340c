//! What all handles of a node share: the way to its event loop.

use std::sync::atomic::AtomicU64;
use std::sync::mpsc::Sender;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use raft_core::Refused;
use raft_groups::{Event, GroupError, GroupId, Groups};
use raft_net::StopReason;
use raft_net::shared::Abandoned;
use tokio::sync::{Semaphore, SemaphorePermit, oneshot, watch};
use tokio::time::{sleep, timeout_at};

use crate::config::duration;
use crate::engine::{Awaited, Engine};
use crate::error::CallError;
use crate::events::Events;
use crate::input::{Input, Reply, Request};
use crate::states::Machine;

/// Between two tries of a call that is no client's.
pub(crate) const PAUSE: Duration = Duration::from_millis(20);
/// A longer limit is cut to this one, so that adding it to a time does not overflow.
const NEVER: Duration = Duration::from_hours(30 * 365 * 24);

pub(crate) struct Handle<S: Machine> {
    pub(crate) inputs: Sender<Input<S>>,
    /// The room for requests. It is closed when the node stops.
    pub(crate) room: Arc<Semaphore>,
    /// The turns to found and to enter groups. Those groups are awake, and so cost heartbeats.
    pub(crate) turns: Semaphore,
    /// The reader from the start on, and whether it was given out.
    pub(crate) events: Mutex<(Events, bool)>,
    pub(crate) stopped: watch::Receiver<Option<StopReason>>,
    pub(crate) last_client: AtomicU64,
    pub(crate) abandoned: Arc<Abandoned>,
    pub(crate) raft: raft_core::Config,
}

/// What a request that gets no answer may have done.
#[derive(Clone, Copy)]
pub(crate) enum Effect {
    None,
    Possible,
}

impl<S: Machine> Handle<S> {
    /// The default time of a call.
    pub(crate) fn patience(&self) -> Duration {
        duration(raft_node::patience(self.raft.election_timeout))
    }

    pub(crate) fn election_timeouts(&self, count: u32) -> Duration {
        duration(self.raft.election_timeout).saturating_mul(count)
    }

    /// The time that a new replica gets.
    pub(crate) fn catch_up_timeout(&self) -> Duration {
        duration(self.raft.catch_up_timeout)
    }

    pub(crate) async fn until_stopped(&self) -> StopReason {
        let mut stopped = self.stopped.clone();
        let reason = stopped.wait_for(Option::is_some).await;
        reason.ok().and_then(|reason| reason.clone()).unwrap_or(StopReason::Broken)
    }

    /// Has the event loop call `request`, and waits for the reply.
    pub(crate) fn ask<T: Send + 'static>(
        &self,
        limit: Duration,
        effect: Effect,
        request: impl FnOnce(&mut Engine<S>, Reply<T>) + Send + 'static,
    ) -> impl Future<Output = Result<T, CallError>> + Send {
        let (reply, answer) = oneshot::channel();
        self.exchange(
            Instant::now(),
            limit,
            effect,
            Request::Run(Box::new(|engine| request(engine, reply))),
            answer,
        )
    }

    /// Sends a request, and waits for its answer until `limit` after the call `began`.
    pub(crate) async fn exchange<T>(
        &self,
        began: Instant,
        limit: Duration,
        effect: Effect,
        request: Request<S>,
        answer: oneshot::Receiver<Result<T, CallError>>,
    ) -> Result<T, CallError> {
        let deadline = (began + limit.min(NEVER)).into();
        // There is nearly always room. The wait is boxed, because it would enlarge the future of each call.
        match self.room.try_acquire() {
            Ok(permit) => permit.forget(),
            Err(_) => Box::pin(self.wait_for_room(deadline)).await?.forget(),
        }
        self.inputs.send(Input::Request(request)).map_err(|_| CallError::Stopped)?;
        let answer = match effect {
            Effect::Possible => timeout_at(deadline, self.abandoned.watch(answer)).await,
            Effect::None => timeout_at(deadline, answer).await,
        };
        match (answer, effect) {
            (Ok(Ok(result)), _) => result,
            (_, Effect::Possible) => Err(CallError::UnknownOutcome),
            (Ok(Err(_)), Effect::None) => Err(CallError::Stopped),
            (Err(_), Effect::None) => Err(CallError::Refused(Refused::TimedOut)),
        }
    }

    /// Lets the next query settle the commands whose callers no longer wait.
    pub(crate) fn report_abandoned(&self) {
        if let Some(count) = self.abandoned.unreported() {
            let report = |engine: &mut Engine<S>| {
                let now = engine.now();
                engine.callers.abandon_commands(&mut engine.groups, now);
            };
            let _ = self.inputs.send(Input::Notice(Box::new(report)));
            self.abandoned.note_reported(count);
        }
    }

    async fn wait_for_room(&self, deadline: tokio::time::Instant) -> Result<SemaphorePermit<'_>, CallError> {
        let permit = timeout_at(deadline, self.room.acquire()).await;
        permit.map_err(|_| CallError::Refused(Refused::TimedOut))?.map_err(|_| CallError::Stopped)
    }

    /// A call that the event loop answers at once.
    pub(crate) fn call<T: Send + 'static>(
        &self,
        effect: Effect,
        call: impl FnOnce(&mut Engine<S>) -> Result<T, GroupError> + Send + 'static,
    ) -> impl Future<Output = Result<T, CallError>> + Send {
        self.ask(self.patience(), effect, |engine, reply| {
            _ = reply.send(call(engine).map_err(CallError::from))
        })
    }

    /// A call that ends with an event.
    pub(crate) fn await_event(
        &self,
        limit: Duration,
        begin: impl FnOnce(&mut Groups<S>, raft_core::Instant) -> Result<(GroupId, Awaited), GroupError>
        + Send
        + 'static,
    ) -> impl Future<Output = Result<(GroupId, Event), CallError>> + Send {
        let (reply, answer) = oneshot::channel();
        let request = |engine: &mut Engine<S>| {
            // An event from before the call must not end it.
            engine.perform_actions();
            let now = engine.now();
            match begin(&mut engine.groups, now) {
                Ok((group, awaited)) => engine.waiters.insert(group, awaited, reply),
                Err(error) => _ = reply.send(Err(error.into())),
            }
        };
        self.unless_stopped(
            self.exchange(Instant::now(), limit, Effect::Possible, Request::Run(Box::new(request)), answer),
            CallError::UnknownOutcome,
        )
    }

    /// For a long wait: an event loop that hangs drops no reply.
    pub(crate) async fn unless_stopped<T>(
        &self,
        call: impl Future<Output = Result<T, CallError>>,
        error: CallError,
    ) -> Result<T, CallError> {
        tokio::select! {
            biased;
            result = call => result,
            _ = self.until_stopped() => Err(error),
        }
    }
}

impl<S: Machine> Drop for Handle<S> {
    fn drop(&mut self) {
        let _ = self.inputs.send(Input::Stop(StopReason::Shutdown));
    }
}

/// Makes a call again while its replica starts or its error may pass, until the time is over.
pub(crate) async fn repeat<T, F: Future<Output = Result<T, CallError>>>(
    limit: Duration,
    may_pass: fn(&CallError) -> bool,
    mut call: impl FnMut() -> F,
) -> Result<T, CallError> {
    let began = Instant::now();
    loop {
        match call().await {
            Err(error) if began.elapsed() >= limit => return Err(error),
            Err(CallError::Group(GroupError::Starting(_))) => {}
            Err(error) if may_pass(&error) => {}
            result => return result,
        }
        sleep(PAUSE).await;
    }
}

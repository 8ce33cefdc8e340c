//! What all handles of a node share: the way to its event loop.

use std::sync::atomic::AtomicU64;
use std::sync::mpsc::Sender;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use raft_core::Refused;
use raft_groups::{Event, GroupError, GroupId, Groups};
use raft_net::StopReason;
use raft_net::shared::Abandoned;
use tokio::sync::{Semaphore, oneshot, watch};
use tokio::time::{sleep, timeout};

use crate::config::duration;
use crate::engine::{Awaited, Engine};
use crate::error::CallError;
use crate::events::Events;
use crate::input::{Input, Reply, Request};
use crate::states::Machine;

/// Between two tries of a call that is no client's.
pub(crate) const PAUSE: Duration = Duration::from_millis(20);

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
        self.exchange(limit, effect, Box::new(|engine| request(engine, reply)), answer)
    }

    async fn exchange<T>(
        &self,
        limit: Duration,
        effect: Effect,
        request: Request<S>,
        answer: oneshot::Receiver<Result<T, CallError>>,
    ) -> Result<T, CallError> {
        let began = Instant::now();
        self.send(limit, request).await?;
        let left = limit.saturating_sub(began.elapsed());
        let answer = match effect {
            Effect::Possible => timeout(left, self.abandoned.watch(answer)).await,
            Effect::None => timeout(left, answer).await,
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
            let _ = self.inputs.send(Input::Request(Box::new(report), None));
            self.abandoned.note_reported(count);
        }
    }

    async fn send(&self, limit: Duration, request: Request<S>) -> Result<(), CallError> {
        // There is nearly always room, and then no timer is needed.
        let permit = match Arc::clone(&self.room).try_acquire_owned() {
            Ok(permit) => Ok(Ok(permit)),
            Err(_) => timeout(limit, Arc::clone(&self.room).acquire_owned()).await,
        };
        let permit =
            permit.map_err(|_| CallError::Refused(Refused::TimedOut))?.map_err(|_| CallError::Stopped)?;
        self.inputs.send(Input::Request(request, Some(permit))).map_err(|_| CallError::Stopped)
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
            self.exchange(limit, Effect::Possible, Box::new(request), answer),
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

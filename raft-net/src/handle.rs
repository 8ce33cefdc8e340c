//! What a [`Node`](crate::Node) does, without the types of its state machine.
//!
//! The body of an `async fn` is compiled in each crate that awaits it. So what `Node` awaits is [`Boxed`] here, and is compiled once.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use raft_core::journal::Translate;
use raft_core::replica::erased::{AnyAnswer, AnyCommand, AnyMachine, AnyQuery, AnyResponse};
use raft_core::replica::{SessionId, SessionRequest};
use raft_core::{Limit, Member, Refused};
use raft_node::{Answer, Ask, ChangeError, ClientId, Unanswered};
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot, watch};

use crate::abandoned::{Abandoned, Watched};
use crate::client::{Backend, GRACE};
use crate::config::NodeConfig;
use crate::contact::Contact;
use crate::error::{ProposeError, StartError, StopReason, Stopped};
use crate::event_loop::{self, Engine, OpenTransport, Proposal, Request, Stale, StaleAsker};
use crate::positions::Positions;
use crate::sequence::Sequence;
use crate::status::NodeStatus;

/// A future whose code is in this crate.
///
/// The mutex is never locked. It makes this future `Sync`, so that the public futures that hold one can be too.
#[cfg_attr(not(feature = "groups"), allow(unreachable_pub))]
pub struct Boxed<'a, T>(Mutex<Pin<Box<dyn Future<Output = T> + Send + 'a>>>);

impl<'a, T> Boxed<'a, T> {
    /// Boxes a future.
    #[cfg_attr(not(feature = "groups"), allow(unreachable_pub))]
    pub fn new(future: impl Future<Output = T> + Send + 'a) -> Boxed<'a, T> {
        Boxed(Mutex::new(Box::pin(future)))
    }
}

impl<T> Future for Boxed<'_, T> {
    type Output = T;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<T> {
        self.0.get_mut().unwrap_or_else(PoisonError::into_inner).as_mut().poll(context)
    }
}

/// The second half of a start. A transport need not be `Send`, so the future of the first half can't hold it.
type Launch = Box<dyn FnOnce(OpenTransport<'_>) -> Result<Arc<Handle>, StartError> + Send>;

/// What all handles of a node share. When it is dropped, the node shuts down.
#[derive(Debug)]
pub(crate) struct Handle {
    requests: mpsc::Sender<Request>,
    status: watch::Receiver<NodeStatus>,
    contacts: watch::Receiver<BTreeMap<Member, Contact>>,
    pub(crate) positions: Arc<Positions>,
    /// Numbers the clients.
    clients: AtomicU64,
    /// Clients that were dropped while the event loop took no request.
    dropped: Mutex<Vec<ClientId>>,
    abandoned: Arc<Abandoned>,
    /// Limits the stale queries that wait for the state machine.
    stale: Arc<Semaphore>,
    /// How long a call that repeats itself goes on by default.
    pub(crate) patience: Duration,
}

impl Handle {
    /// The first half of a start: all that has to wait.
    pub(crate) fn recover(
        config: NodeConfig,
        state: AnyMachine,
        translate: Option<Translate>,
    ) -> Boxed<'static, Result<Launch, StartError>> {
        Boxed::new(async move {
            let (requests, inbox) = mpsc::channel(config.requests_max.max(1));
            let stale = Arc::new(Semaphore::new(requests.max_capacity()));
            let (told, contacts) = watch::channel(BTreeMap::new());
            let patience = Duration::from_micros(raft_node::patience(config.replica.raft.election_timeout).0);
            let recovered = event_loop::recover(config, state, translate).await?;
            let launch: Launch = Box::new(move |transport| {
                let positions = Arc::default();
                let status = event_loop::start(recovered, transport, inbox, told, Arc::clone(&positions))?;
                let (clients, dropped, abandoned) = Default::default();
                Ok(Arc::new(Handle {
                    requests,
                    status,
                    contacts,
                    positions,
                    clients,
                    dropped,
                    abandoned,
                    stale,
                    patience,
                }))
            });
            Ok(launch)
        })
    }

    pub(crate) fn status(&self) -> NodeStatus {
        self.status.borrow().clone()
    }

    pub(crate) fn watch_status(&self) -> watch::Receiver<NodeStatus> {
        self.status.clone()
    }

    pub(crate) fn contact_of(&self, member: Member) -> Option<Contact> {
        self.contacts.borrow().get(&member).cloned()
    }

    pub(crate) fn send(&self, request: Request) -> Boxed<'_, Result<(), Stopped>> {
        Boxed::new(async move { self.requests.send(request).await.map_err(|_| Stopped) })
    }

    pub(crate) fn propose(
        &self,
        request: Option<SessionRequest>,
        command: AnyCommand,
    ) -> Boxed<'_, Result<AnyResponse, ProposeError>> {
        Boxed::new(self.command(move |reply| Request::Propose(Proposal { request, command, reply })))
    }

    /// Never waits, so the order of the commands is that of the calls.
    pub(crate) fn propose_next(
        &self,
        sequence: &Sequence,
        request: Option<SessionRequest>,
        command: AnyCommand,
    ) -> Result<Watched<Result<AnyResponse, ProposeError>>, ProposeError> {
        let (reply, answer) = oneshot::channel();
        let next = Request::ProposeNext(sequence.clone(), Proposal { request, command, reply });
        self.requests.try_send(next).map(|()| self.abandoned.watch(answer)).map_err(|error| {
            *sequence.state() = raft_node::Sequence::Ended;
            match error {
                TrySendError::Full(_) => ProposeError::Refused(Refused::Busy(Limit::Tickets)),
                TrySendError::Closed(_) => ProposeError::Stopped,
            }
        })
    }

    pub(crate) fn open_session(&self) -> Boxed<'_, Result<SessionId, ProposeError>> {
        Boxed::new(self.command(|reply| Request::Open { reply }))
    }

    pub(crate) fn close_session(&self, session: SessionId) -> Boxed<'_, Result<(), ProposeError>> {
        Boxed::new(self.command(move |reply| Request::Close { session, reply }))
    }

    /// A linearizable query.
    pub(crate) fn query(&self, query: AnyQuery) -> Boxed<'_, Result<AnyAnswer, Refused>> {
        Boxed::new(async move {
            self.report_abandoned().await;
            let (reply, answer) = oneshot::channel();
            self.requests.send(Request::Query { query, reply }).await.map_err(|_| Refused::Stopped)?;
            answer.await.unwrap_or(Err(Refused::Stopped))
        })
    }

    pub(crate) fn query_stale(&self, query: AnyQuery) -> Boxed<'_, Result<AnyAnswer, Stopped>> {
        Boxed::new(self.ask_state(|reply| StaleAsker::Query(query, reply)))
    }

    pub(crate) fn inspect(&self, query: AnyQuery) -> Boxed<'_, Result<(AnyAnswer, NodeStatus), Stopped>> {
        Boxed::new(self.ask_state(|reply| StaleAsker::Inspect(query, reply)))
    }

    pub(crate) fn stopped(&self) -> Boxed<'static, StopReason> {
        let mut status = self.status.clone();
        Boxed::new(async move {
            match status.wait_for(|status| status.stopped.is_some()).await {
                Ok(status) => status.stopped.clone().unwrap_or(StopReason::Broken),
                Err(_) => StopReason::Broken,
            }
        })
    }

    pub(crate) async fn change<T>(
        &self,
        request: impl FnOnce(oneshot::Sender<Result<T, ChangeError>>) -> Request,
    ) -> Result<T, ChangeError> {
        self.ask(request).await.unwrap_or(Err(ChangeError::Stopped))
    }

    /// Runs a task in the event loop, and returns its result.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        task: impl FnOnce(&mut Engine, raft_core::Instant) -> T + Send + 'static,
    ) -> Result<T, Stopped> {
        self.ask(|reply| Request::Run(Box::new(|engine, now| _ = reply.send(task(engine, now))))).await
    }

    /// Queues a task for the event loop, and does not wait until it has run.
    pub(crate) fn queue(
        &self,
        task: impl FnOnce(&mut Engine, raft_core::Instant) + Send + 'static,
    ) -> Boxed<'_, Result<(), Stopped>> {
        self.send(Request::Run(Box::new(task)))
    }

    async fn ask<T>(&self, request: impl FnOnce(oneshot::Sender<T>) -> Request) -> Result<T, Stopped> {
        let (reply, answer) = oneshot::channel();
        self.send(request(reply)).await?;
        answer.await.map_err(|_| Stopped)
    }

    async fn command<T>(
        &self,
        request: impl FnOnce(oneshot::Sender<Result<T, ProposeError>>) -> Request,
    ) -> Result<T, ProposeError> {
        let (reply, answer) = oneshot::channel();
        self.requests.send(request(reply)).await.map_err(|_| ProposeError::Stopped)?;
        // The event loop ended without an answer. The command may be in the log.
        self.abandoned.watch(answer).await.unwrap_or(Err(ProposeError::UnknownOutcome))
    }

    /// Lets the next query settle the commands whose futures were dropped.
    async fn report_abandoned(&self) {
        if let Some(count) = self.abandoned.unreported() {
            // If the node has stopped, the query fails too.
            let _ = self.queue(Engine::abandon_commands).await;
            self.abandoned.note_reported(count);
        }
    }

    async fn stale_permit(&self) -> OwnedSemaphorePermit {
        Arc::clone(&self.stale).acquire_owned().await.expect("nobody closes the semaphore")
    }

    async fn ask_state<T>(&self, asker: impl FnOnce(oneshot::Sender<T>) -> StaleAsker) -> Result<T, Stopped> {
        let permit = self.stale_permit().await;
        self.ask(|reply| Request::Stale(Stale { asker: asker(reply), _permit: Some(permit) })).await
    }
}

impl Backend for Handle {
    fn next_client(&self) -> ClientId {
        ClientId(self.clients.fetch_add(1, Ordering::Relaxed))
    }

    fn call(self: Arc<Handle>, ask: Ask, limit: Duration) -> Boxed<'static, Result<Answer, Unanswered>> {
        let (time, lost) = ((Instant::now(), limit), ask.if_lost());
        let wait = if ask.may_outlast_limit() { Duration::MAX } else { limit.saturating_add(GRACE) };
        Boxed::new(async move {
            let mut error = Unanswered::Refused(Refused::TimedOut);
            let answered = tokio::time::timeout(wait, async {
                let may_be_stale = matches!(ask, Ask::Read(..) | Ask::Applied | Ask::StaleBackup);
                let permit = if may_be_stale { Some(self.stale_permit().await) } else { None };
                let is_command = matches!(ask, Ask::Command(..));
                if let Ask::Query(_) = ask {
                    self.report_abandoned().await;
                }
                let (reply, answer) = oneshot::channel();
                let sent = self.requests.send(Request::Call { ask, time, permit, reply }).await;
                sent.map_err(|_| Unanswered::Refused(Refused::Stopped))?;
                error = lost(Refused::TimedOut);
                let answer = if is_command { self.abandoned.watch(answer).await } else { answer.await };
                answer.map_err(|_| lost(Refused::Stopped))?
            });
            answered.await.unwrap_or(Err(error))
        })
    }

    /// Asks to close the session of a client. If that would have to wait, it is done with that of the next one.
    fn close_client(&self, client: ClientId) {
        let mut dropped = self.dropped.lock().unwrap_or_else(PoisonError::into_inner);
        dropped.push(client);
        match self.requests.try_reserve() {
            Ok(place) => place.send(Request::CloseClients(std::mem::take(&mut dropped))),
            Err(TrySendError::Closed(())) => dropped.clear(),
            Err(TrySendError::Full(())) => {}
        }
    }
}

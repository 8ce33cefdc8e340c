//! A client that applies each command once: it keeps a session, numbers its commands, and tries again.

use std::collections::BTreeSet;
use std::fmt;
use std::marker::PhantomData;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use raft_core::Refused;
use raft_core::replica::erased::{AnyAnswer, AnyCommand, AnyQuery, AnyResponse};
use raft_core::replica::{SessionId, SessionRequest, StateMachine};
use tokio::time::{sleep, timeout};

use crate::error::{ProposeError, QueryError};
use crate::handle::{Boxed, Handle};
use crate::node::Node;

/// The pause before the second try. It doubles each time.
const PAUSE_MIN: Duration = Duration::from_millis(5);
const PAUSE_MAX: Duration = Duration::from_millis(200);

/// Sends requests to a node until they succeed or their time is over, through elections and lost messages. Each command is applied at
/// most once, and exactly once if its call succeeds.
///
/// Clones share one session, and any number of their commands may be under way; the order among those is not fixed. The session is
/// opened by the first command, again if it has expired, and closed when the last clone is dropped. A client is a handle of its node,
/// and keeps it running.
///
/// No session is opened while the disk is low. Then send commands that [free room](StateMachine::frees_room) with [`Node::propose`].
///
/// If a future is dropped, its command may still be applied, once.
pub struct Client<S: StateMachine> {
    shared: Arc<Shared>,
    node: PhantomData<Node<S>>,
    timeout: Duration,
}

/// Why a request of a [`Client`] failed.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ClientError {
    /// It had no effect. Either no further try could succeed, or the time is over and this was the last refusal.
    Refused(Refused),
    /// **The command may or may not be applied, now or later.** The time is over, the node has stopped or the session has expired, after
    /// a try whose outcome is unknown.
    UnknownOutcome,
}

impl fmt::Display for ClientError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ClientError::Refused(refused) => write!(f, "nothing happened: {refused}"),
            ClientError::UnknownOutcome => f.write_str(
                "unknown: the command may or may not be applied, now or later; read before sending it again",
            ),
        }
    }
}

impl std::error::Error for ClientError {}

impl<S: StateMachine> Node<S> {
    /// A new client of this node, which applies each command once and tries again by itself.
    #[must_use]
    pub fn client(&self) -> Client<S> {
        Client { shared: Shared::new(&self.handle), node: PhantomData, timeout: self.handle.patience() }
    }
}

impl<S> Client<S>
where
    S: StateMachine + Send + 'static,
    S::Command: Send,
    S::Response: Send,
    S::Query: Send,
    S::Answer: Send,
{
    /// The same client, whose requests take at most so long. The default is ten election timeouts, or ten seconds if that is longer.
    #[must_use]
    pub fn with_timeout(self, timeout: Duration) -> Client<S> {
        Client { timeout, ..self }
    }

    /// Applies a command once, and returns its response.
    ///
    /// # Errors
    /// [`ClientError`].
    pub async fn propose(&self, command: S::Command) -> Result<S::Response, ClientError> {
        let command = AnyCommand::new::<S>(command);
        self.shared.propose(command, self.timeout).await.map(AnyResponse::open)
    }

    /// Sends a linearizable query.
    ///
    /// # Errors
    /// [`ClientError::Refused`].
    pub async fn query(&self, query: S::Query) -> Result<S::Answer, ClientError> {
        self.shared.query(AnyQuery::new::<S>(query), self.timeout).await.map(AnyAnswer::open)
    }
}

impl<S: StateMachine> Clone for Client<S> {
    fn clone(&self) -> Client<S> {
        Client { shared: Arc::clone(&self.shared), node: PhantomData, timeout: self.timeout }
    }
}

impl<S: StateMachine> fmt::Debug for Client<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").field("timeout", &self.timeout).finish_non_exhaustive()
    }
}

/// What the clones of a client share, without the types of the state machine.
struct Shared {
    node: Arc<Handle>,
    /// Locked while a session is being opened.
    session: tokio::sync::Mutex<Option<Arc<Session>>>,
}

impl Shared {
    fn new(node: &Arc<Handle>) -> Arc<Shared> {
        Arc::new(Shared { node: Arc::clone(node), session: tokio::sync::Mutex::default() })
    }

    fn propose(&self, command: AnyCommand, limit: Duration) -> Boxed<'_, Result<AnyResponse, ClientError>> {
        Boxed::new(async move {
            let mut tries = Tries::new();
            let response = timeout(limit, self.try_command(command, &mut tries)).await;
            response.ok().flatten().ok_or_else(|| tries.error())
        })
    }

    fn query(&self, query: AnyQuery, limit: Duration) -> Boxed<'_, Result<AnyAnswer, ClientError>> {
        Boxed::new(async move {
            let mut tries = Tries::new();
            let answer = timeout(limit, self.try_query(query, &mut tries)).await;
            answer.ok().flatten().ok_or_else(|| tries.error())
        })
    }

    async fn try_command(&self, command: AnyCommand, tries: &mut Tries) -> Option<AnyResponse> {
        loop {
            let number = Number::take(self.session(tries).await?);
            loop {
                // If the time ends during this try, its outcome is unknown.
                let was_uncertain = std::mem::replace(&mut tries.is_uncertain, true);
                let (request, copy) = (number.request(), command.clone());
                let error = match self.node.propose(Some(request), copy).await {
                    Ok(response) => return Some(response),
                    Err(error) => error,
                };
                tries.is_uncertain = was_uncertain || error == ProposeError::UnknownOutcome;
                if error == ProposeError::Expired {
                    break;
                }
                tries.pause_after(refusal(error)).await?;
            }
            self.session.lock().await.take_if(|session| Arc::ptr_eq(session, &number.session));
            // A new session would not know whether the old one has applied it.
            if tries.is_uncertain {
                return None;
            }
            // With more clients than `sessions_max`, each new session ends another one.
            tries.pause_after(Refused::TimedOut).await?;
        }
    }

    async fn try_query(&self, query: AnyQuery, tries: &mut Tries) -> Option<AnyAnswer> {
        loop {
            let copy = query.clone();
            let refused = match self.node.query(copy).await {
                Ok(answer) => return Some(answer),
                Err(QueryError::Refused(refused)) => refused,
                Err(QueryError::Stopped) => Refused::Stopped,
            };
            tries.pause_after(refused).await?;
        }
    }

    async fn session(&self, tries: &mut Tries) -> Option<Arc<Session>> {
        loop {
            let mut session = self.session.lock().await;
            if let Some(session) = &*session {
                return Some(Arc::clone(session));
            }
            match self.node.open_session().await {
                Ok(id) => {
                    *session =
                        Some(Arc::new(Session { id, node: Arc::clone(&self.node), open: Mutex::default() }))
                }
                Err(error) => {
                    drop(session);
                    tries.pause_after(refusal(error)).await?;
                }
            }
        }
    }
}

/// What the tries of one request have met.
struct Tries {
    refused: Refused,
    /// One of them may be applied.
    is_uncertain: bool,
    pause: Duration,
}

impl Tries {
    fn new() -> Tries {
        Tries { refused: Refused::TimedOut, is_uncertain: false, pause: PAUSE_MIN }
    }

    /// Waits before the next try. None if no try can succeed.
    async fn pause_after(&mut self, refused: Refused) -> Option<()> {
        let may_pass = matches!(
            refused,
            Refused::NotLeader(_) | Refused::Busy(_) | Refused::TimedOut | Refused::LeaderChanged
        );
        self.refused = refused;
        may_pass.then(|| sleep(self.pause))?.await;
        self.pause = (self.pause * 2).min(PAUSE_MAX);
        Some(())
    }

    fn error(self) -> ClientError {
        if self.is_uncertain { ClientError::UnknownOutcome } else { ClientError::Refused(self.refused) }
    }
}

fn refusal(error: ProposeError) -> Refused {
    match error {
        ProposeError::NotLeader(leader) => Refused::NotLeader(leader),
        ProposeError::Refused(refused) => refused,
        ProposeError::Lost => Refused::LeaderChanged,
        ProposeError::UnknownOutcome | ProposeError::Expired => Refused::TimedOut,
        ProposeError::Stopped => Refused::Stopped,
    }
}

struct Session {
    id: SessionId,
    node: Arc<Handle>,
    /// The last number that was given out, and those whose calls have not ended.
    open: Mutex<(u64, BTreeSet<u64>)>,
}

impl Session {
    fn open(&self) -> MutexGuard<'_, (u64, BTreeSet<u64>)> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        // If this fails, the session expires some day.
        self.node.abandon_session(self.id);
    }
}

/// The number of a command. The cluster keeps the command's response as long as this exists.
struct Number {
    session: Arc<Session>,
    sequence: u64,
}

impl Number {
    fn take(session: Arc<Session>) -> Number {
        let sequence = {
            let (last, open) = &mut *session.open();
            *last += 1;
            open.insert(*last);
            *last
        };
        Number { session, sequence }
    }

    fn request(&self) -> SessionRequest {
        let unanswered = self.session.open().1.first().copied().unwrap_or(self.sequence);
        SessionRequest { session: self.session.id, sequence: self.sequence, unanswered }
    }
}

impl Drop for Number {
    fn drop(&mut self) {
        self.session.open().1.remove(&self.sequence);
    }
}

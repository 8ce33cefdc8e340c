//! A client that applies each command once: it keeps a session, numbers its commands, and tries again.

use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::{Duration, Instant};

use raft_core::replica::StateMachine;
use raft_core::replica::erased::{AnyAnswer, AnyCommand, AnyQuery, AnyResponse};
use raft_core::{Index, Refused, Span};
use raft_node::{Bound, ClientId, Unanswered};
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::clock::{COUNTS_SLEEP, micros};
use crate::event_loop::Request;
use crate::handle::{Boxed, Handle};
use crate::node::Node;

/// The event loop ends a request when its time is over. If it stands still, the caller gives up so much later.
const GRACE: Duration = Duration::from_millis(100);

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

/// What the answer to a [read](Client::read) must contain. If this node's state is known to have that, the read waits for no message.
/// Otherwise it is a linearizable one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Freshness {
    /// Every command that any node had acknowledged so long before the call, by this node's clock.
    ///
    /// The first such read is linearizable, and vouches for the state for so long. After half of that time, the next read is also made
    /// as a linearizable one, for which nobody waits. On other systems than Linux, each read is linearizable.
    Within(Duration),
    /// The commands through this index. [`Node::applied`] gives one that covers a write.
    After(Index),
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
    /// The index of [`Freshness::After`] is beyond the last entry of the cluster.
    #[non_exhaustive]
    Ahead {
        /// That entry.
        last: Index,
    },
}

impl fmt::Display for ClientError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ClientError::Refused(refused) => write!(f, "nothing happened: {refused}"),
            ClientError::Ahead { last } => write!(
                f,
                "the cluster has only reached index {}; give an index that one of its members has returned",
                last.0
            ),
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

    /// Sends a query whose answer may be older than that of [`query`](Client::query), within a bound.
    ///
    /// # Errors
    /// [`ClientError::Refused`] and [`ClientError::Ahead`].
    pub async fn read(&self, query: S::Query, freshness: Freshness) -> Result<S::Answer, ClientError> {
        self.shared.read(AnyQuery::new::<S>(query), freshness, self.timeout).await.map(AnyAnswer::open)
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
    id: ClientId,
}

impl Shared {
    fn new(node: &Arc<Handle>) -> Arc<Shared> {
        Arc::new(Shared { node: Arc::clone(node), id: node.next_client() })
    }

    fn propose(&self, command: AnyCommand, limit: Duration) -> Boxed<'_, Result<AnyResponse, ClientError>> {
        let (client, time) = (self.id, (Instant::now(), limit));
        let request = move |reply| Request::CallCommand { client, command, time, reply };
        Boxed::new(self.call(request, limit, |_| ClientError::UnknownOutcome))
    }

    fn query(&self, query: AnyQuery, limit: Duration) -> Boxed<'_, Result<AnyAnswer, ClientError>> {
        let time = (Instant::now(), limit);
        Boxed::new(self.call(
            move |reply| Request::CallQuery { query, time, reply },
            limit,
            ClientError::Refused,
        ))
    }

    fn read(
        &self,
        query: AnyQuery,
        freshness: Freshness,
        limit: Duration,
    ) -> Boxed<'_, Result<AnyAnswer, ClientError>> {
        let time = (Instant::now(), limit);
        let bound = match freshness {
            Freshness::Within(age) => Bound::Age(Span(if COUNTS_SLEEP { micros(age) } else { 0 })),
            Freshness::After(index) => Bound::Index(index),
        };
        Boxed::new(async move {
            let permit = timeout(limit, self.node.stale_permit()).await;
            let permit = permit.map_err(|_| ClientError::Refused(Refused::TimedOut))?;
            let request = move |reply| Request::Read { query, bound, time, permit, reply };
            self.call(request, limit.saturating_sub(time.0.elapsed()), ClientError::Refused).await
        })
    }

    /// `lost` makes the error of a request that the event loop has taken, and not answered.
    async fn call<T>(
        &self,
        request: impl FnOnce(oneshot::Sender<Result<T, Unanswered>>) -> Request,
        limit: Duration,
        lost: fn(Refused) -> ClientError,
    ) -> Result<T, ClientError> {
        let (reply, answer) = oneshot::channel();
        let mut error = ClientError::Refused(Refused::TimedOut);
        let answered = timeout(limit.saturating_add(GRACE), async {
            self.node.send(request(reply)).await.map_err(|_| ClientError::Refused(Refused::Stopped))?;
            error = lost(Refused::TimedOut);
            answer.await.map_err(|_| lost(Refused::Stopped))?.map_err(|unanswered| match unanswered {
                Unanswered::Refused(refused) => ClientError::Refused(refused),
                Unanswered::Unknown => ClientError::UnknownOutcome,
                Unanswered::Ahead(last) => ClientError::Ahead { last },
            })
        });
        answered.await.unwrap_or(Err(error))
    }
}

impl Drop for Shared {
    fn drop(&mut self) {
        self.node.close_client(self.id);
    }
}

//! The client of a Raft group, whether that is the one group of a [`Node`] or one of many.

mod error;

use std::fmt;
use std::marker::PhantomData;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use raft_core::replica::StateMachine;
use raft_core::replica::erased::{AnyCommand, AnyQuery};
use raft_core::{Index, Span};
use raft_node::{Answer, Ask, Bound, ClientId, Unanswered};

pub use self::error::{ClientError, Retry};
use crate::clock::{COUNTS_SLEEP, micros};
use crate::handle::Boxed;
use crate::node::Node;

/// The event loop ends a call when its time is over. If the loop stands still, the caller gives up this much later.
#[cfg_attr(not(feature = "groups"), allow(unreachable_pub))]
pub const GRACE: Duration = Duration::from_millis(100);

/// Sends requests to one replica of a Raft group, and retries them through elections and lost messages until they succeed or their time is
/// over. Each command is applied at most once, and exactly once if its call succeeds.
///
/// [`Node::client`] returns the client of a single group, and `Group::connect` of raft-net-groups that of one shard. Both are this type,
/// so the same code runs on either. A client also has [bounded reads](Client::read), the [feed](Client::feed) of applied commands,
/// [membership changes](Client::add_member) and [backups](Client::back_up), at any member. [`ClientError::retry`] says what to do after an
/// error.
///
/// Clones share one session, and any number of their commands may be in flight; the order among those is not fixed. The session is
/// opened by the first command, again if it has expired, and closed when the last clone is dropped. A client is a handle of its node,
/// and keeps it running.
///
/// No session is opened while the disk is low. Then send commands that [free space](StateMachine::frees_room) with [`Node::propose`].
///
/// If a future is dropped, its command may still be applied, once.
pub struct Client<S: StateMachine> {
    pub(crate) shared: Arc<Shared>,
    node: PhantomData<Node<S>>,
    pub(crate) timeout: Duration,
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
    /// The commands through this index. [`Client::applied`] gives one that covers a write.
    After(Index),
    /// Whatever this replica has applied: a stale read, which never waits for a message.
    Any,
}

impl<S: StateMachine> Node<S> {
    /// A new client of this node, which applies each command once and tries again by itself.
    #[must_use]
    pub fn client(&self) -> Client<S> {
        connect(self.handle.clone(), self.handle.patience())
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
        let answer = self.call(Ask::Command(self.shared.id, AnyCommand::new::<S>(command))).await?;
        let Answer::Response(response) = answer else { unreachable!("a command ends in a response") };
        Ok(response.open())
    }

    /// Sends a linearizable query.
    ///
    /// # Errors
    /// [`ClientError::Refused`].
    pub async fn query(&self, query: S::Query) -> Result<S::Answer, ClientError> {
        self.answer(Ask::Query(AnyQuery::new::<S>(query))).await
    }

    /// Sends a query whose answer may be older than that of [`query`](Client::query), within a bound.
    ///
    /// # Errors
    /// [`ClientError::Refused`] and [`ClientError::Ahead`].
    pub async fn read(&self, query: S::Query, freshness: Freshness) -> Result<S::Answer, ClientError> {
        self.answer(Ask::Read(AnyQuery::new::<S>(query), freshness.bound())).await
    }

    /// A stale read that also returns the index of the state that has answered. A [feed](Client::feed) from the next index has exactly the
    /// commands that the answer lacks.
    ///
    /// # Errors
    /// The replica has stopped or is no member, or the time is over.
    pub async fn inspect(&self, query: S::Query) -> Result<(S::Answer, Index), ClientError> {
        let answer = self.call(Ask::Read(AnyQuery::new::<S>(query), Bound::None)).await?;
        let Answer::Read(answer, index) = answer else { unreachable!("a stale read is answered locally") };
        Ok((answer.open(), index))
    }

    /// An index that covers each response and answer that this replica has given since it started. A read at any member of the group sees
    /// all of those with [`Freshness::After`].
    ///
    /// # Errors
    /// As [`inspect`](Client::inspect).
    pub async fn applied(&self) -> Result<Index, ClientError> {
        let Answer::Applied(index) = self.call(Ask::Applied).await? else {
            unreachable!("it ends in an index")
        };
        Ok(index)
    }

    async fn answer(&self, ask: Ask) -> Result<S::Answer, ClientError> {
        let (Answer::Answer(answer) | Answer::Read(answer, _)) = self.call(ask).await? else {
            unreachable!("a query ends in an answer")
        };
        Ok(answer.open())
    }

    async fn call(&self, ask: Ask) -> Result<Answer, ClientError> {
        Arc::clone(&self.shared.backend).call(ask, self.timeout).await.map_err(ClientError::of)
    }
}

impl Freshness {
    fn bound(self) -> Bound {
        match self {
            Freshness::Within(age) => Bound::Age(Span(if COUNTS_SLEEP { micros(age) } else { 0 })),
            Freshness::After(index) => Bound::Index(index),
            Freshness::Any => Bound::None,
        }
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

/// The way to the service of one replica: the event loop of a node, or that of many groups.
#[cfg_attr(not(feature = "groups"), allow(unreachable_pub))]
pub trait Backend: Send + Sync {
    /// A number that no other client of this replica has.
    fn next_client(&self) -> ClientId;
    /// Makes a call that may take `limit`.
    fn call(self: Arc<Self>, ask: Ask, limit: Duration) -> Boxed<'static, Result<Answer, Unanswered>>;
    /// Closes the session of a client, without waiting.
    fn close_client(&self, client: ClientId);
}

/// A new client of the replica behind a backend.
#[cfg_attr(not(feature = "groups"), allow(unreachable_pub))]
pub fn connect<S: StateMachine>(backend: Arc<dyn Backend>, timeout: Duration) -> Client<S> {
    let shared = Shared { id: backend.next_client(), backend: AssertUnwindSafe(backend) };
    Client { shared: Arc::new(shared), node: PhantomData, timeout }
}

/// What the clones of a client share, without the types of the state machine.
pub(crate) struct Shared {
    /// A backend only passes requests to an event loop, so a caller's panic can't leave it half changed.
    pub(crate) backend: AssertUnwindSafe<Arc<dyn Backend>>,
    id: ClientId,
}

impl Drop for Shared {
    fn drop(&mut self) {
        self.backend.close_client(self.id);
    }
}

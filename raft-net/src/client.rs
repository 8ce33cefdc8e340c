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

/// Sends commands and queries to a Raft group, and retries them through elections and lost messages.
///
/// Each command is applied at most once, and exactly once if its call succeeds. A client sends everything to the node
/// that created it, and a follower forwards commands to the leader. [`Node::client`] returns the client of a single
/// group, and `Group::connect` in raft-net-groups returns the client of one shard, so the same code works with both.
///
/// A client can also [change the members](Client::add_member) and [take backups](Client::back_up). After an error,
/// [`ClientError::retry`] says what to do.
///
/// # Example
///
/// `node` runs the `Counter` from the [crate's example](crate).
///
/// ```
/// use std::time::Duration;
///
/// use raft_net::{Freshness, Index};
///
/// # use raft_net::secure::{ClusterSecret, ClusterSecrets};
/// # use raft_net::{Node, NodeConfig, NodeId, Plain, directory};
/// # #[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
/// # struct Counter(u64);
/// # impl raft_net::PlainMachine for Counter {
/// #     type Command = u64;
/// #     type Response = u64;
/// #     type Query = ();
/// #     type Answer = u64;
/// #     fn apply(&mut self, amount: u64) -> u64 { self.0 += amount; self.0 }
/// #     fn query(&self, (): ()) -> u64 { self.0 }
/// # }
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let root = tempfile::tempdir()?;
/// # let path = root.path().join("1");
/// # directory::initialise_set(&[(NodeId(1), path.clone())])?;
/// # let (listen, secrets) = ("127.0.0.1:0".parse()?, ClusterSecrets::from(ClusterSecret::generate()?));
/// # let config = NodeConfig::new(path, NodeId(1), listen, secrets.clone());
/// # let node = Node::start(config.clone(), Plain(Counter::default())).await?;
/// let client = node.client().with_timeout(Duration::from_secs(30));
///
/// // A write, and a linearizable read.
/// assert_eq!(client.propose(5).await?, 5);
/// assert_eq!(client.query(()).await?, 5);
///
/// // Cheaper reads. With `After`, a client of any member sees the write above.
/// let written = client.applied().await?;
/// assert_eq!(client.read((), Freshness::After(written)).await?, 5);
/// assert_eq!(client.read((), Freshness::Within(Duration::from_secs(1))).await?, 5);
///
/// // Read the state, and then follow all later commands.
/// let (total, index) = client.inspect(()).await?;
/// let mut feed = client.feed(Index(index.0 + 1));
/// client.propose(2).await?;
/// let (_index, amount) = feed.next().await?;
/// assert_eq!(total + amount, 7);
/// # node.shutdown().await;
/// # Ok(())
/// # }
/// ```
///
/// # Sessions
///
/// The cluster recognises a retry by the client's *session*. The first command opens the session, and dropping the last
/// clone of the client closes it. Each of these costs a log entry, so keep one client and clone it. An expired session
/// is reopened automatically. After a crash, the session remains until newer sessions evict it.
///
/// Clones share the session, and can have any number of commands in flight. Concurrent commands are applied in no
/// particular order. A client keeps its node running.
///
/// No session can be opened while the disk is low on space. In that case, send commands that [free
/// space](StateMachine::frees_room) with [`Node::propose`].
pub struct Client<S: StateMachine> {
    pub(crate) shared: Arc<Shared>,
    node: PhantomData<Node<S>>,
    pub(crate) timeout: Duration,
}

/// How recent the answer to a [read](Client::read) must be.
///
/// If this node's state is known to be recent enough, the read is answered locally, without any message. Otherwise it
/// falls back to a linearizable read. [`Client`] has an example.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Freshness {
    /// The answer includes every command that was acknowledged, by any node, at least this long before the call.
    ///
    /// The first such read is linearizable, and later reads rely on it for this duration, by this node's clock. After
    /// half of the duration, the next read also starts a linearizable read in the background. Steady readers therefore
    /// never wait if `duration > 2 * (latency of a linearizable read + gap between two reads)`.
    /// A reader that comes less than once per duration gains nothing. Without readers, nothing is sent.
    ///
    /// On systems other than Linux, every such read is linearizable.
    Within(Duration),
    /// The answer includes all commands through this index. After a write, [`Client::applied`] returns a suitable
    /// index.
    ///
    /// If a restore or a forced bootstrap has lost the write with this index, the read fails with [`ClientError::Lost`].
    After(Index),
    /// The answer comes from whatever this replica has applied. It may be stale, but never waits for a message.
    Any,
}

impl<S: StateMachine> Node<S> {
    /// Returns a new [`Client`] of this node. The client retries requests, and ensures that no command is applied
    /// twice.
    #[must_use]
    pub fn client(&self) -> Client<S> {
        connect(self.handle.clone(), self.handle.patience)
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
    /// Sets the time limit for each request, including all its retries.
    ///
    /// The default is ten election timeouts, and at least ten seconds.
    #[must_use]
    pub fn with_timeout(self, timeout: Duration) -> Client<S> {
        Client { timeout, ..self }
    }

    /// Replicates a command, and returns the state machine's response once the command has been applied.
    ///
    /// If you drop the future, the outcome is unknown, as below. [`Client`] has an example.
    ///
    /// # Errors
    /// - [`ClientError::Refused`]: the command was not applied, and never will be. The only exception is a later
    ///   [forced bootstrap](crate::directory::plan_forced_bootstrap), which can revive discarded entries.
    /// - [`ClientError::UnknownOutcome`]: the command may have been applied, or may be applied later, at most once.
    ///   The next [`query`](Client::query) settles that. Calling `propose` again sends a new command.
    /// - [`ClientError::ResponseLost`]: the command was applied, but its response can't be stored and read back.
    pub async fn propose(&self, command: S::Command) -> Result<S::Response, ClientError> {
        let answer = self.call(Ask::Command(self.shared.id, AnyCommand::new::<S>(command))).await?;
        let Answer::Response(response) = answer else { unreachable!("a command ends in a response") };
        Ok(response.open())
    }

    /// Performs a linearizable read: the answer reflects every command that was acknowledged before the call, by any
    /// node.
    ///
    /// The query also settles each earlier command of this node whose outcome is unknown, or whose future was dropped:
    /// the answer includes that command, or the command is never applied. Only in this case can a query write to the
    /// log and wait for a commit.
    ///
    /// The query runs on this node's state. [`read`](Client::read) is cheaper if an older answer will do.
    ///
    /// # Errors
    /// Returns [`ClientError::Refused`], for example if no leader was reachable within the timeout.
    pub async fn query(&self, query: S::Query) -> Result<S::Answer, ClientError> {
        self.answer(Ask::Query(AnyQuery::new::<S>(query))).await
    }

    /// Performs a read whose answer may be stale, within the bound that `freshness` sets.
    ///
    /// It usually needs no message to another node. [`Client`] has an example.
    ///
    /// # Errors
    /// - [`ClientError::Refused`], as for [`query`](Client::query).
    /// - [`ClientError::Ahead`] if the index in [`Freshness::After`] is beyond the end of the cluster's log.
    /// - [`ClientError::Lost`] if a disaster recovery has lost the write with that index.
    pub async fn read(&self, query: S::Query, freshness: Freshness) -> Result<S::Answer, ClientError> {
        self.answer(Ask::Read(AnyQuery::new::<S>(query), freshness.bound())).await
    }

    /// Performs a stale read, and also returns the log index of the state that answered it.
    ///
    /// A [feed](Client::feed) from the next index yields exactly the commands that the answer does not include.
    ///
    /// # Errors
    /// Fails if the replica has stopped or is not a member, or if the timeout expires.
    pub async fn inspect(&self, query: S::Query) -> Result<(S::Answer, Index), ClientError> {
        let answer = self.call(Ask::Read(AnyQuery::new::<S>(query), Bound::None)).await?;
        let Answer::Read(answer, index) = answer else { unreachable!("a stale read is answered locally") };
        Ok((answer.open(), index))
    }

    /// Returns a log index that covers every response and answer that this replica has given since it started.
    ///
    /// A read with [`Freshness::After`] and this index sees all of them, at any member of the group.
    ///
    /// # Errors
    /// The same as for [`inspect`](Client::inspect).
    pub async fn applied(&self) -> Result<Index, ClientError> {
        let Answer::Applied(index) = self.call(Ask::Applied).await? else {
            unreachable!("it ends in an index")
        };
        Ok(index)
    }

    async fn answer(&self, ask: Ask) -> Result<S::Answer, ClientError> {
        let answer = self.call(ask).await?;
        if let Answer::Lost(kept) = answer {
            return Err(ClientError::Lost { kept });
        }
        let (Answer::Answer(answer) | Answer::Read(answer, _)) = answer else {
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

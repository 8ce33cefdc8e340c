//! The handle of one group at one node.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use raft_core::replica::erased::{AnyQuery, Erased};
use raft_core::replica::{Outcome, OutcomeOf, SessionId, SessionRequest, Ticket};
use raft_core::{
    ChangeId, ChangeOutcome, Configuration, Instant, MembershipRefused, NodeId, PeerProgress, Refused,
    Status, Target,
};
use raft_groups::{Event, GroupError, GroupId, Groups};
use raft_net::Consistency;
use raft_net::shared::connect;
use raft_node::{Answer, Ask, Bound};

use crate::engine::{Awaited, check_member};
use crate::error::CallError;
use crate::handle::{Effect, Handle, repeat};
use crate::states::Machine;

/// A handle to one group on one node, from [`GroupNode::group`](crate::GroupNode::group). Clones are cheap.
///
/// Most programs only call [`connect`](Group::connect), and use the client that it returns. The other methods inspect
/// and administer the replica, or make single attempts for a router that retries on several nodes. Any member accepts
/// commands and queries.
///
/// Calls fail with a [`CallError`], whose documentation says how to react.
///
/// ```
/// use raft_net_groups::{CallError, Group, GroupError, Machine};
///
/// /// Starts a replica again if it has stopped, for example because its store could not grow.
/// async fn restart_if_stopped<S: Machine>(group: &Group<S>) -> Result<(), CallError> {
///     match group.status().await {
///         Err(CallError::Group(GroupError::Stopped(..))) => group.restart().await,
///         result => result.map(drop),
///     }
/// }
/// ```
pub struct Group<S: Machine> {
    pub(crate) handle: Arc<Handle<S>>,
    id: GroupId,
    timeout: Duration,
}

/// The status of one replica.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct GroupStatus {
    /// The role, term, leader and log.
    pub raft: Status,
    /// A leader's view of each peer. Empty in other roles.
    pub progress: Vec<PeerProgress>,
    /// The members in the latest configuration, whether or not it is committed.
    pub configuration: Configuration,
    /// Whether the replica is idle, and so sends no heartbeats and runs no election timer.
    pub is_quiet: bool,
    /// Whether the replica was a member and has been removed from the group.
    pub has_left: bool,
}

impl<S: Machine> Group<S> {
    pub(crate) fn new(handle: Arc<Handle<S>>, id: GroupId) -> Group<S> {
        Group { timeout: handle.patience(), handle, id }
    }

    /// Returns the id of the group, which is the same on all nodes.
    #[must_use]
    pub fn id(&self) -> GroupId {
        self.id
    }

    /// Sets the timeout for the commands and queries of this handle, and of the clients that are then created from it.
    /// The default is ten election timeouts or ten seconds, whichever is longer.
    #[must_use]
    pub fn with_timeout(self, timeout: Duration) -> Group<S> {
        Group { timeout, ..self }
    }

    /// Returns a new client of this node's replica. It has the same type as the client of a single
    /// [`Node`](raft_net::Node), so code that was written for one group runs on a shard unchanged: commands, all kinds
    /// of reads, the feed, membership changes and backups.
    ///
    /// Keep the client and clone it for further tasks, because each new client opens its own session. The client stays
    /// on this node: once the replica has left the group, its calls fail with `ClientError::NotMember`. A stale backup
    /// still succeeds. If the replica is [restarted](Group::restart) during a stale backup, it may need a leader to learn
    /// again which entries are committed.
    ///
    /// ```
    /// use raft_net_groups::raft_net::{Client, ClientError, Node};
    /// use raft_net_groups::{Group, Machine};
    ///
    /// async fn add_one<S: Machine<Command = u64>>(client: &Client<S>) -> Result<S::Response, ClientError> {
    ///     client.propose(1).await
    /// }
    ///
    /// async fn add_to_both<S: Machine<Command = u64>>(node: Node<S>, shard: Group<S>) -> Result<(), ClientError> {
    ///     add_one(&node.client()).await?;
    ///     add_one(&shard.connect()).await?;
    ///     Ok(())
    /// }
    /// ```
    ///
    /// The [crate's example](crate#example) shows a client in a complete program.
    #[must_use]
    pub fn connect(&self) -> raft_net::Client<S> {
        connect(Arc::new(self.clone()), self.timeout)
    }

    /// Makes one attempt to apply a command, without a session. After [`CallError::UnknownOutcome`], the command may
    /// still be applied, until a linearizable [`query`](Group::query) at this node has settled it.
    pub async fn propose(&self, command: S::Command) -> Result<S::Response, CallError> {
        self.apply(None, command).await
    }

    /// Makes one attempt to apply a command in a session. The command is applied at most once, however often and at
    /// whichever members you repeat the same `request`.
    pub async fn propose_in(
        &self,
        request: SessionRequest,
        command: S::Command,
    ) -> Result<S::Response, CallError> {
        self.apply(Some(request), command).await
    }

    async fn apply(
        &self,
        request: Option<SessionRequest>,
        command: S::Command,
    ) -> Result<S::Response, CallError> {
        let outcome =
            self.try_once(move |groups, now, id| groups.propose(now, id, request, &command)).await?;
        if let Outcome::Done(response) = outcome { Ok(response.open()) } else { Err(error_of(outcome)) }
    }

    /// Makes one attempt to open a session. After an error, it is safe to open another session.
    pub async fn open_session(&self) -> Result<SessionId, CallError> {
        let outcome = self.try_once(Groups::open_session).await?;
        if let Outcome::Opened(session) = outcome { Ok(session) } else { Err(error_of(outcome)) }
    }

    /// Makes one attempt to close a session. A session that is never closed is evicted when the group exceeds
    /// `sessions_max` or `session_bytes_max`.
    pub async fn close_session(&self, session: SessionId) -> Result<(), CallError> {
        let outcome = self.try_once(move |groups, now, id| groups.close_session(now, id, session)).await?;
        if let Outcome::Closed = outcome { Ok(()) } else { Err(error_of(outcome)) }
    }

    /// Sends a query, and retries until it is answered or the timeout expires. A stale query does not wake an idle
    /// group.
    ///
    /// In contrast, [`Node::query`](raft_net::Node::query) makes only one attempt. The client from
    /// [`connect`](Group::connect) behaves like the client of a node.
    pub async fn query(&self, query: S::Query, consistency: Consistency) -> Result<S::Answer, CallError> {
        let query = AnyQuery::new::<S>(query);
        let ask = match consistency {
            Consistency::Linearizable => Ask::Query(query),
            Consistency::Stale => Ask::Read(query, Bound::None),
        };
        let answer = self.serve(ask, self.timeout).await?.map_err(CallError::of)?;
        let (Answer::Answer(answer) | Answer::Read(answer, _)) = answer else {
            unreachable!("a query ends in an answer")
        };
        Ok(answer.open())
    }

    /// Returns the status of this node's replica, without waking an idle group.
    pub async fn status(&self) -> Result<GroupStatus, CallError> {
        let id = self.id;
        let status = self.handle.call(Effect::None, move |engine| {
            let (replica, has_left) = (engine.groups.replica(id)?, check_member(&engine.groups, id).is_err());
            let (configuration, is_quiet) =
                (replica.raft().configuration().clone(), replica.raft().is_quiet());
            Ok(GroupStatus {
                raft: replica.status(),
                progress: replica.raft().progress(),
                configuration,
                is_quiet,
                has_left,
            })
        });
        status.await
    }

    /// Changes the membership, and waits until the change has ended. This node must be the leader. `edit` computes the
    /// desired members from the current ones. New members come from [`GroupNode::join`](crate::GroupNode::join), and
    /// need no address.
    ///
    /// A leader that is new or was idle has not heard from its voters yet, so the call retries for one election
    /// timeout.
    pub async fn change_membership(
        &self,
        edit: impl Fn(&Configuration) -> Target + Send + Sync + 'static,
    ) -> Result<ChangeOutcome, CallError> {
        let id = self.id;
        let change = || async {
            // Not in the event loop, where a panic or a wait in `edit` would hit all groups.
            let seen = self.status().await?.configuration;
            let target = edit(&seen);
            let ended = self.handle.await_event(Duration::MAX, move |groups, now| {
                if *groups.replica(id)?.raft().configuration() != seen {
                    return Err(GroupError::Refused(Refused::Membership(MembershipRefused::NotReady)));
                }
                Ok((id, Awaited::Change(groups.change_membership(now, id, target)?)))
            });
            ended.await
        };
        let may_pass = |error: &CallError| {
            matches!(
                error,
                CallError::Refused(Refused::Membership(
                    MembershipRefused::NoQuorum | MembershipRefused::NotReady
                ))
            )
        };
        let (_, event) = repeat(self.handle.election_timeouts(1), may_pass, change).await?;
        if let Event::ChangeEnded(_, outcome) = event { Ok(outcome) } else { Err(CallError::UnknownOutcome) }
    }

    /// Cancels the [membership change](Group::change_membership) in progress, which is possible while its new members
    /// are catching up. At the leader, it also cancels a change that a [client](raft_net::Client::add_member) started.
    pub async fn cancel_change(&self) -> Result<(), CallError> {
        let id = self.id;
        let cancelled = self.handle.call(Effect::Possible, move |engine| {
            let change = engine.waiters.change(id).or_else(|| engine.callers.services.change(id));
            // No change has the number 0, so the replica refuses that.
            engine.groups.cancel_change(engine.now(), id, change.unwrap_or(ChangeId(0)))
        });
        cancelled.await
    }

    /// Starts a leadership transfer to the given voter, or to the most suitable voter. This node must be the leader.
    /// [Leader balancing](crate::Options::balances_leaders) may move the leadership again.
    pub async fn transfer_leadership(&self, to: Option<NodeId>) -> Result<(), CallError> {
        let id = self.id;
        self.handle
            .call(Effect::Possible, move |engine| engine.groups.transfer_leadership(engine.now(), id, to))
            .await
    }

    /// Restarts this node's replica from disk with a new instance of the state machine. Use it after the replica has
    /// stopped.
    pub async fn restart(&self) -> Result<(), CallError> {
        let id = self.id;
        self.handle
            .await_event(self.timeout, move |groups, now| {
                groups.restart(now, id).map(|()| (id, Awaited::Started))
            })
            .await
            .map(drop)
    }

    fn try_once(
        &self,
        call: impl FnOnce(&mut Groups<S>, Instant, GroupId) -> Result<Ticket, GroupError> + Send + 'static,
    ) -> impl Future<Output = Result<OutcomeOf<Erased>, CallError>> + Send {
        let id = self.id;
        self.handle.ask(self.timeout, Effect::Possible, move |engine, reply| {
            let now = engine.now();
            match check_member(&engine.groups, id).and_then(|()| Ok(call(&mut engine.groups, now, id)?)) {
                Ok(ticket) => engine.callers.await_ticket(id, ticket, reply),
                Err(error) => _ = reply.send(Err(error)),
            }
        })
    }
}

fn error_of(outcome: OutcomeOf<Erased>) -> CallError {
    match outcome {
        Outcome::Refused(refused) => CallError::Refused(refused),
        Outcome::Lost => CallError::Refused(Refused::LeaderChanged),
        Outcome::Expired => CallError::Expired,
        Outcome::Reused => CallError::Reused,
        Outcome::ResponseLost(why) => CallError::ResponseLost(why),
        Outcome::Unknown | Outcome::Done(_) | Outcome::Opened(_) | Outcome::Closed | Outcome::Answer(..) => {
            CallError::UnknownOutcome
        }
    }
}

impl<S: Machine> Clone for Group<S> {
    fn clone(&self) -> Group<S> {
        Group { handle: Arc::clone(&self.handle), ..*self }
    }
}

impl<S: Machine> fmt::Debug for Group<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Group").field("id", &self.id).field("timeout", &self.timeout).finish_non_exhaustive()
    }
}

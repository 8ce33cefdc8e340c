//! The handle of a node.

use std::marker::PhantomData;
use std::net::SocketAddr;
use std::sync::Arc;

use raft_core::compat::Translate;
use raft_core::replica::erased::{AnyAnswer, AnyCommand, AnyMachine, AnyQuery, AnyResponse};
use raft_core::replica::{SessionId, SessionRequest, StateMachine};
use raft_core::{Advice, ChangeOutcome, Configuration, FeatureLevel, Index, Member, NodeId, Target};
use tokio::sync::{mpsc, oneshot, watch};

use crate::config::NodeConfig;
use crate::contact::Contact;
use crate::directory::FoundingRecord;
use crate::error::{ChangeError, ProposeError, QueryError, StartError, StopReason, Stopped};
use crate::event_loop::Request;
use crate::handle::Handle;
use crate::leaders::Leaders;
use crate::secure::Connection;
use crate::sequence::Sequence;
use crate::status::{LogLine, NodeStatus};
use crate::transport::{Noise, Transport};

/// How fresh the answer to a query is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Consistency {
    /// The answer contains every command that any node had acknowledged when the query was made.
    #[default]
    Linearizable,
    /// The answer comes from the state of this node, without a message. It may be old, and even empty: at a node that has just started or
    /// joined, or whose damaged log is not repaired yet. [`Freshness`](crate::Freshness) bounds its age. While a store
    /// [does not fit its log](crate::store::Misfit), the query waits for its repair.
    Stale,
}

/// The feature levels of a node: see [`Node::change_feature_level`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct FeatureLevels {
    /// The level that the cluster uses, as far as this node knows.
    pub in_force: FeatureLevel,
    /// The highest level that this node knows.
    pub known: FeatureLevel,
    /// The level that a version must know to start from this node's data directory. After the cluster's
    /// level was lowered, it falls once a snapshot has replaced the earlier entries.
    pub needed: FeatureLevel,
}

/// A handle of a running node. Clones are cheap. When the last handle is dropped, the node shuts down, without a handover.
///
/// Verbs are requests, nouns are getters. Dropping the future of a request cancels the wait, but not a command that was sent.
#[derive(Debug)]
pub struct Node<S: StateMachine> {
    pub(crate) handle: Arc<Handle>,
    /// A node has the auto traits of a channel for the values of its state machine.
    types: PhantomData<mpsc::Sender<Values<S>>>,
}

type Values<S> = (
    <S as StateMachine>::Command,
    <S as StateMachine>::Response,
    <S as StateMachine>::Query,
    <S as StateMachine>::Answer,
);

impl<S: StateMachine> Clone for Node<S> {
    fn clone(&self) -> Node<S> {
        Node { handle: Arc::clone(&self.handle), types: PhantomData }
    }
}

impl<S> Node<S>
where
    S: StateMachine + Send + 'static,
    S::Command: Send,
    S::Response: Send,
    S::Query: Send,
    S::Answer: Send,
{
    /// Recovers the data directory and starts the node. `state` is the empty state: the log is applied to it. Or it is
    /// [`OnDisk`](crate::store::OnDisk), and goes on from its store. It gets a thread of its own, unless it says
    /// [`IS_QUICK`](StateMachine::IS_QUICK).
    ///
    /// # Errors
    /// [`StartError`]; its text contains the cure.
    ///
    /// # Panics
    /// Outside a tokio runtime with I/O and time.
    pub async fn start(config: NodeConfig, state: S) -> Result<Node<S>, StartError> {
        Node::start_with(config, state, Noise, None).await
    }

    /// As [`start`](Node::start), on another [transport](crate::transport) than UDP with Noise. The settings `secrets`,
    /// `socket_buffer_bytes` and `wire.datagram_bytes_max` are for Noise alone.
    ///
    /// # Errors
    /// [`StartError`], also that of [`Transport::open`].
    ///
    /// # Panics
    /// Outside a tokio runtime with I/O and time.
    pub async fn start_on(
        config: NodeConfig,
        state: S,
        transport: impl Transport,
    ) -> Result<Node<S>, StartError> {
        Node::start_with(config, state, transport, None).await
    }

    pub(crate) async fn start_with(
        config: NodeConfig,
        state: S,
        transport: impl Transport,
        translate: Option<Translate>,
    ) -> Result<Node<S>, StartError> {
        let launch = Handle::recover(config, AnyMachine::new(state), translate).await?;
        let handle = launch(Box::new(|opening| transport.open(opening)))?;
        Ok(Node { handle, types: PhantomData })
    }

    /// Applies a command. A follower forwards it to the leader, unless forwarding is turned off.
    ///
    /// This is one try. A [`client`](Node::client) tries again by itself, and applies the command once.
    ///
    /// # Errors
    /// [`ProposeError`]. After [`UnknownOutcome`](ProposeError::UnknownOutcome) the command may still be applied.
    pub async fn propose(&self, command: S::Command) -> Result<S::Response, ProposeError> {
        self.handle.propose(None, AnyCommand::new::<S>(command)).await.map(AnyResponse::open)
    }

    /// Opens a session. Each numbered command of a session is applied at most once.
    ///
    /// # Errors
    /// [`ProposeError`]. After any of them it is safe to open another session.
    pub async fn open_session(&self) -> Result<SessionId, ProposeError> {
        self.handle.open_session().await
    }

    /// Closes a session that is needed no more. One that is not closed expires some day.
    ///
    /// # Errors
    /// [`ProposeError`]. It is safe to try again after all of them.
    pub async fn close_session(&self, session: SessionId) -> Result<(), ProposeError> {
        self.handle.close_session(session).await
    }

    /// Applies a command of a session, at most once, even if it is proposed several times with the same number.
    ///
    /// # Errors
    /// [`ProposeError`]. A retry with the same number is safe after all of them except [`Expired`](ProposeError::Expired).
    pub async fn propose_in(
        &self,
        request: SessionRequest,
        command: S::Command,
    ) -> Result<S::Response, ProposeError> {
        self.handle.propose(Some(request), AnyCommand::new::<S>(command)).await.map(AnyResponse::open)
    }

    /// Adds a command to a [`Sequence`], if this node leads. The order is that of the calls: the future only waits for
    /// the outcome. It serves raft-kv, and is no part of the API.
    #[doc(hidden)]
    pub fn propose_next(
        &self,
        sequence: &Sequence,
        request: Option<SessionRequest>,
        command: S::Command,
    ) -> impl Future<Output = Result<S::Response, ProposeError>> + use<S> {
        let sent = self.handle.propose_next(sequence, request, AnyCommand::new::<S>(command));
        async move { sent?.await.unwrap_or(Err(ProposeError::UnknownOutcome)).map(AnyResponse::open) }
    }

    /// Sends a query to the state machine.
    ///
    /// # Errors
    /// [`QueryError`]. A query changes nothing, so a retry is always safe.
    pub async fn query(&self, query: S::Query, consistency: Consistency) -> Result<S::Answer, QueryError> {
        let query = AnyQuery::new::<S>(query);
        let answer = match consistency {
            Consistency::Linearizable => self.handle.query(query).await,
            Consistency::Stale => self.handle.query_stale(query).await.map_err(|Stopped| QueryError::Stopped),
        };
        answer.map(AnyAnswer::open)
    }

    /// Sends a query to the state of this node, which may be old, and returns the status of the same moment with the answer: the answer is
    /// that of all entries through `raft.applied`.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn inspect(&self, query: S::Query) -> Result<(S::Answer, NodeStatus), Stopped> {
        let (answer, status) = self.handle.inspect(AnyQuery::new::<S>(query)).await?;
        Ok((answer.open(), status))
    }

    /// Changes the members of the cluster, if this node leads, and waits for the end of the change. `edit` makes the whole set of members
    /// that the cluster should have from those that it has. Newcomers need a [`Contact`] in the target's addresses. Their
    /// directories are made by [`directory::join`](crate::directory::join).
    ///
    /// For one member, [`add_member`](Node::add_member), [`replace_member`](Node::replace_member) and
    /// [`remove_member`](Node::remove_member) are simpler, and work at any node.
    ///
    /// New voters first receive the log, which may take a while. Dropping the future does not end the change.
    ///
    /// A leader that is new or was quiet has not heard its voters yet. So [`NoQuorum`](raft_core::MembershipRefused::NoQuorum) is
    /// the answer only after they have had an election timeout to answer, or `read_timeout` if that is shorter.
    ///
    /// # Errors
    /// [`ChangeError`].
    pub async fn change_membership(
        &self,
        edit: impl FnOnce(&Configuration) -> Target + Send + 'static,
    ) -> Result<ChangeOutcome, ChangeError> {
        self.handle.change(|reply| Request::ChangeMembership { edit: Box::new(edit), reply }).await
    }

    /// Gives up the change that brings this voter in, as long as it catches up. The change then ends as
    /// [`Cancelled`](ChangeOutcome::Cancelled).
    ///
    /// # Errors
    /// [`ChangeError`]: there is no such change, or it is too late.
    pub async fn cancel_change(&self, newcomer: NodeId) -> Result<(), ChangeError> {
        self.handle.change(|reply| Request::CancelChange { newcomer, reply }).await
    }

    /// Raises or lowers the feature level of the cluster, if this node leads, and waits for the end of the
    /// change.
    ///
    /// Raise it to [`FeatureLevel::LATEST`] after all members run a new version. To return to an older
    /// version, lower it first, and wait until [`FeatureLevels::needed`] is as low on each member.
    ///
    /// # Errors
    /// [`ChangeError`]. [`OldVersion`](raft_core::MembershipRefused::OldVersion) names a member that does not
    /// know the level, or was not heard within an election timeout.
    pub async fn change_feature_level(&self, level: FeatureLevel) -> Result<ChangeOutcome, ChangeError> {
        self.handle.change(|reply| Request::ChangeFeatureLevel { level, reply }).await
    }

    /// The feature level in force, the highest one that this node knows, and the one that its log needs.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn feature_levels(&self) -> Result<FeatureLevels, Stopped> {
        let [in_force, known, needed] = self.handle.ask(|reply| Request::FeatureLevels { reply }).await?;
        Ok(FeatureLevels { in_force, known, needed })
    }

    /// The setting that does not fit the deployment, by what this node has met lately; usually none. Ask each node: some advice
    /// only the leader has. The node also logs a warning when advice of a new kind appears.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn advice(&self) -> Result<Option<Advice>, Stopped> {
        self.handle.ask(|reply| Request::Advice { reply }).await
    }

    /// Why this node last stopped leading. None if it has not since it started. Only the former leader knows the reason, so ask each
    /// node and take the highest term.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn last_leadership_end(&self) -> Result<Option<raft_core::LeadershipEnd>, Stopped> {
        self.handle.ask(|reply| Request::LeadershipEnd { reply }).await
    }

    /// The present members, with their keys and addresses. With the newcomer's own record added, it is what
    /// [`directory::join`](crate::directory::join) needs.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn record(&self) -> Result<FoundingRecord, Stopped> {
        self.handle.ask(|reply| Request::Record { reply }).await
    }

    /// Hands the leadership over to a voter, or to the best one that can serve. Returns when the handover has begun: the
    /// [status](Node::watch_status) tells who leads. If nobody leads after an election timeout and a round trip, this node goes on.
    ///
    /// # Errors
    /// [`ChangeError`]: for example, this node does not lead.
    pub async fn transfer_leadership(&self, to: Option<NodeId>) -> Result<(), ChangeError> {
        self.handle.change(|reply| Request::Transfer { to, reply }).await
    }

    /// Tells where a member is reached from now on, if this is known better than before: for example, a host name has another address. It
    /// counts until the node stops. A member that calls from another address is followed there without this.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn set_address(&self, id: NodeId, address: SocketAddr) -> Result<(), Stopped> {
        self.handle.send(Request::SetAddress { id, address }).await
    }

    /// Tells that the paths lose so many percent of their datagrams by chance, until the node stops. That matters only above 15 %, and
    /// for peers of an earlier release: see [`Links::expect_loss`](raft_core::wire::Links::expect_loss). Call it on each node. It has no
    /// effect on a node that has stopped.
    ///
    /// # Errors
    /// The loss is above [`LOSS_PERCENT_MAX`](raft_core::wire::LOSS_PERCENT_MAX).
    pub async fn expect_loss(&self, percent: u8) -> Result<(), raft_core::ConfigError> {
        let (reply, answer) = oneshot::channel();
        let _ = self.handle.send(Request::ExpectLoss { percent, reply }).await;
        answer.await.unwrap_or(Ok(()))
    }

    /// Scrubs from now on at this rate, with this pause between two rounds, until the node stops. A rate of 0 turns it off.
    ///
    /// A node reads its snapshot and its log again and again, and replaces a damaged file by a new snapshot. By default it reads 1 MiB a
    /// second, and pauses for ten minutes: see [`Scrubber`](raft_core::replica::Scrubber).
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn scrub(&self, bytes_per_second: u64, pause: std::time::Duration) -> Result<(), Stopped> {
        let pause = raft_core::Span(crate::clock::micros(pause));
        self.handle.send(Request::Scrub { bytes_per_second, pause }).await
    }

    /// What [scrubbing](Node::scrub) has read and found since the start.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn scrubbed(&self) -> Result<crate::ScrubFigures, Stopped> {
        self.handle.ask(|reply| Request::Scrubbed { reply }).await
    }

    /// Takes a snapshot at this node now, and compacts the log. Returns the last entry of a snapshot that covers all that was applied
    /// before the call. Use it to free the disk space of deleted data, to shorten the next start, or before a downgrade.
    ///
    /// The snapshot waits while a follower receives the current one, and while the disk has no space for it, so give the call a timeout.
    /// Dropping the future does not cancel the snapshot.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn take_snapshot(&self) -> Result<Index, Stopped> {
        let (applied, mut status) = (self.applied(), self.watch_status());
        if status.borrow().raft.snapshot.index < applied {
            self.handle.send(Request::TakeSnapshot).await?;
        }
        let has_ended = |now: &NodeStatus| now.raft.snapshot.index >= applied || now.stopped.is_some();
        let last = status.wait_for(has_ended).await.map_err(|_| Stopped)?.raft.snapshot.index;
        if last >= applied { Ok(last) } else { Err(Stopped) }
    }

    /// Does not listen to a member any more, nor send to it, until this node stops: for a member that disturbs the others, because it is
    /// broken or in wrong hands. To the others this is a network failure, so it is always safe. Then remove the member.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn ignore(&self, id: NodeId) -> Result<(), Stopped> {
        self.handle.send(Request::Ignore { id }).await
    }

    /// The current status. Waits for the event loop.
    pub async fn fresh_status(&self) -> NodeStatus {
        // A stopped node has published its last status.
        let _ = self.handle.ask(|reply| Request::Publish { reply }).await;
        self.status()
    }

    /// An index that covers each response and answer that this node has given. A read at any member sees all of those with
    /// [`Freshness::After`](crate::Freshness::After).
    #[must_use]
    pub fn applied(&self) -> Index {
        self.handle.positions.applied.load()
    }

    /// The last entry of the snapshot that has last replaced the state, or 0. It serves raft-kv, and is no part of the API.
    #[doc(hidden)]
    #[must_use]
    pub fn restored(&self) -> Index {
        self.handle.positions.restored.load()
    }

    /// The highest index that this node knows to be committed, even if its log lacks that entry. It serves raft-kv, and is no part of the API.
    #[doc(hidden)]
    #[must_use]
    pub fn known_commit(&self) -> Index {
        self.handle.positions.known_commit.load()
    }

    /// The last published status, at most some milliseconds old.
    #[must_use]
    pub fn status(&self) -> NodeStatus {
        self.handle.status()
    }

    /// The published status, with a notice of each change.
    ///
    /// What `borrow` and `wait_for` return is a lock: **the node stands still while you hold it**. Clone what you need, and drop it.
    #[must_use]
    pub fn watch_status(&self) -> watch::Receiver<NodeStatus> {
        self.handle.watch_status()
    }

    /// Who leads now, and then each change of that.
    ///
    /// ```no_run
    /// # async fn follow(node: raft_net::Node<impl raft_net::StateMachine<Command: Send, Response: Send, Query: Send, Answer: Send> + Send + 'static>) {
    /// let mut leaders = node.leaders();
    /// while let Some(leadership) = leaders.next().await {
    ///     println!("{:?} leads in {}; this node: {}", leadership.leader, leadership.term, leadership.is_here);
    /// }
    /// # }
    /// ```
    #[must_use]
    pub fn leaders(&self) -> Leaders {
        Leaders::new(self.handle.watch_status())
    }

    /// What another member last said of itself. After a member has moved, this is newer than its [`Contact`] in the configuration.
    /// Members that have a [`note`](NodeConfig::note) tell it each second, from feature level 2 on.
    #[must_use]
    pub fn contact_of(&self, member: Member) -> Option<Contact> {
        self.handle.contact_of(member)
    }

    /// The peers and the sessions with them. Empty after the node has stopped.
    pub async fn connections(&self) -> Vec<Connection> {
        self.handle.ask(|reply| Request::Connections { reply }).await.unwrap_or_default()
    }

    /// The round trip, the losses, the window and the queue of the link to each peer that this node has talked to. Empty after the node has
    /// stopped.
    pub async fn links(&self) -> Vec<(Member, crate::LinkFigures)> {
        self.handle.ask(|reply| Request::Links { reply }).await.unwrap_or_default()
    }

    /// The number of dropped datagrams and messages, by reason. Empty after the node has stopped.
    pub async fn dropped(&self) -> Vec<(&'static str, u64)> {
        self.handle.ask(|reply| Request::Dropped { reply }).await.unwrap_or_default()
    }

    /// At most `limit` entries of the log from index `from` on, committed or not. Only entries in memory are returned: applied
    /// entries may be evicted.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn log(&self, from: Index, limit: usize) -> Result<Vec<LogLine>, Stopped> {
        self.handle.ask(|reply| Request::Log { from, limit, reply }).await
    }

    /// Shuts the node down: it sends no more messages, finishes the writes under way, marks its last batch as durable and unlocks
    /// the data directory. Returns after that, or at once if the node had stopped before.
    ///
    /// Later requests are refused. A leader first hands over if a majority stays, and waits for its successor and for its open requests: for
    /// two election timeouts at most, and never for more than four seconds.
    ///
    /// It waits for a call of the state machine only for [`stop_after`](crate::config::DiskConfig::stop_after). Then it logs a warning and
    /// returns, and a store stays open until that call has ended.
    pub async fn shutdown(&self) {
        // A send fails only if the node has stopped already.
        let _ = self.handle.send(Request::Shutdown { hands_over: true }).await;
        self.stopped().await;
    }

    /// Waits until the node has stopped, and returns the reason.
    pub async fn stopped(&self) -> StopReason {
        self.handle.stopped().await
    }
}

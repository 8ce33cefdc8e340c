//! The [`Node`] handle, which starts and controls one member of a cluster.

use std::marker::PhantomData;
use std::net::SocketAddr;
use std::sync::Arc;

use raft_core::replica::erased::{AnyAnswer, AnyCommand, AnyMachine, AnyQuery, AnyResponse};
use raft_core::replica::{SessionId, SessionRequest, StateMachine};
use raft_core::{Advice, ChangeOutcome, Configuration, FeatureLevel, Index, Member, NodeId, Refused, Target};
use raft_node::ChangeError;
use tokio::sync::{mpsc, watch};

use crate::config::NodeConfig;
use crate::contact::Contact;
use crate::directory::FoundingRecord;
use crate::error::{ProposeError, StartError, StopReason, Stopped};
use crate::event_loop::{Engine, Request};
use crate::handle::Handle;
use crate::leaders::Leaders;
use crate::secure::Connection;
use crate::sequence::Sequence;
use crate::status::{LogLine, NodeStatus, ScrubFigures};
use crate::transport::{Noise, Transport};

/// How fresh the answer to a query is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Consistency {
    /// The answer contains every command that any node had acknowledged when the query was made.
    #[default]
    Linearizable,
    /// The answer comes from this node's local state, without any message to another node.
    ///
    /// The state may be outdated. It may even be empty if the node has just started or joined, or if its damaged log
    /// has not been repaired yet. To bound the staleness, use [`Freshness`](crate::Freshness) instead. While an on-disk
    /// store [does not match its log](crate::store::Misfit), the query waits until the store is repaired. It
    /// also waits while a new member catches up and compares its state with the leader's.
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
    /// The level that a release must support to start from this node's data directory. After the cluster's level has
    /// been lowered, this value falls once a snapshot has replaced the earlier entries.
    pub needed: FeatureLevel,
}

/// A handle to one running member of a cluster. [`Node::start`] creates it.
///
/// Clones are cheap and refer to the same node. Dropping the last clone and the last client stops the node without a
/// leadership handover, so prefer [`shutdown`](Node::shutdown). Dropping the future of a request cancels the wait, but
/// not a command that was already sent.
///
/// | To | Call |
/// |---|---|
/// | write and read, with retries | [`client`](Node::client) |
/// | make a single attempt | [`propose`](Node::propose), [`query`](Node::query) |
/// | manage sessions for remote clients | [`open_session`](Node::open_session), [`propose_in`](Node::propose_in), [`close_session`](Node::close_session) |
/// | change one member, at any node | [`add_member`](Node::add_member), [`add_learner`](Node::add_learner), [`replace_member`](Node::replace_member), [`remove_member`](Node::remove_member) |
/// | make other changes, at the leader | [`change_membership`](Node::change_membership), [`transfer_leadership`](Node::transfer_leadership), [`change_feature_level`](Node::change_feature_level) |
/// | look after the data | [`back_up`](Node::back_up), [`take_snapshot`](Node::take_snapshot), [`scrub`](Node::scrub) |
/// | observe the node | [`status`](Node::status), [`watch_status`](Node::watch_status), [`leaders`](Node::leaders), [`advice`](Node::advice) |
/// | diagnose the network | [`connections`](Node::connections), [`links`](Node::links), [`dropped`](Node::dropped) |
/// | stop the node, or learn why it stopped | [`shutdown`](Node::shutdown), [`stopped`](Node::stopped) |
///
/// # How a leader is replaced
///
/// - **After `shutdown`**, the leader hands over, provided that a voter answers its next heartbeat within a third of an
///   election timeout plus two round trips.
/// - **If its process has died and its machine refuses the port**, an election begins after two heartbeat intervals and
///   a few round trips. For this, lease reads must be off at the leader. Followers learn that from the leader's
///   answer to a ping. On UDP, a quiescent cluster begins only at the next request.
/// - **If it is silent for any other reason**, an election begins after one to two election timeouts.
///
/// The evidence of a death is a refused connection on TLS, and an ICMP "port unreachable" in reply to a probe on UDP.
/// Both can be spoofed, so a follower first sends four pings, and any payload from the leader cancels the early
/// election. On Linux, the node's main socket must also have received such an error within the last second, so that a
/// firewall that rejects only unknown ports causes no election.
///
/// # Limits
///
/// - If the state machine hangs, the node hands over its leadership, but does not stop. Its own clients get refusals
///   and timeouts until you restart it.
/// - Each node has its own threads, socket and files. It reads the real clock, and does not follow tokio's paused time.
/// - The log always has the built-in format, in local files.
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
    /// Locks and recovers the data directory, and starts the node on encrypted UDP.
    ///
    /// The directory must already exist: see [`directory`](crate::directory). Pass `state` as it is before the first
    /// command, even after a restart, because the node restores its snapshot and applies its log. An
    /// [`OnDisk`](crate::store::OnDisk) state machine continues from its store instead.
    ///
    /// This call does not wait for an election. A [`Client`](crate::Client) retries until there is a leader.
    ///
    /// # Example
    ///
    /// `Counter` is the state machine from the [crate's example](crate).
    ///
    /// ```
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
    /// # let secret_file = root.path().join("secret");
    /// # std::fs::write(&secret_file, ClusterSecret::generate()?.to_text().as_bytes())?;
    /// # let listen = "127.0.0.1:0".parse()?;
    /// # let addresses = std::collections::BTreeMap::from([(NodeId(1), listen)]);
    /// let secret: ClusterSecret = std::fs::read_to_string(&secret_file)?.parse()?;
    /// let mut config = NodeConfig::new(path, NodeId(1), listen, ClusterSecrets::from(secret));
    /// config.addresses = addresses; // a `BTreeMap<NodeId, SocketAddr>`
    /// let node = Node::start(config, Plain(Counter::default())).await?;
    ///
    /// // A service awaits `stopped`, because a node stops itself if its disk fails.
    /// let watcher = node.clone();
    /// let stopped = tokio::spawn(async move { watcher.stopped().await });
    ///
    /// node.shutdown().await;
    /// assert_eq!(stopped.await?, raft_net::StopReason::Shutdown);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// Returns a [`StartError`], whose message says what to do. The usual causes are an invalid setting, a missing
    /// address of a member, a port that is in use, and a directory that is missing, locked or belongs to another node.
    ///
    /// # Panics
    /// Panics outside a tokio runtime that has I/O and time enabled.
    pub async fn start(config: NodeConfig, state: S) -> Result<Node<S>, StartError> {
        Node::start_on(config, state, Noise).await
    }

    /// Starts the node like [`start`](Node::start), but on another [transport](crate::transport), such as TLS.
    ///
    /// The settings `secrets`, `socket_buffer_bytes` and `wire.datagram_bytes_max` apply only to the default transport.
    ///
    /// # Errors
    /// Returns the errors of `start`, and those of [`Transport::open`].
    ///
    /// # Panics
    /// Panics outside a tokio runtime that has I/O and time enabled.
    pub async fn start_on(
        config: NodeConfig,
        state: S,
        transport: impl Transport,
    ) -> Result<Node<S>, StartError> {
        let launch = Handle::recover(config, AnyMachine::new(state), S::TRANSLATE_EARLY).await?;
        let handle = launch(Box::new(|opening| transport.open(opening)))?;
        Ok(Node { handle, types: PhantomData })
    }

    /// Makes one attempt to apply a command. A follower forwards it to the leader, unless forwarding is turned off.
    ///
    /// Most programs should use a [`client`](Node::client), which retries and prevents duplicates.
    ///
    /// # Errors
    /// Returns a [`ProposeError`]. After [`UnknownOutcome`](ProposeError::UnknownOutcome) the command may still be
    /// applied, until a linearizable [`query`](Node::query) at this node has settled it.
    pub async fn propose(&self, command: S::Command) -> Result<S::Response, ProposeError> {
        self.handle.propose(None, AnyCommand::new::<S>(command)).await.map(AnyResponse::open)
    }

    /// Opens a session, in which each numbered command is applied at most once.
    ///
    /// A [`Client`](crate::Client) does this for you. Call it yourself for a remote client that must be able to retry
    /// at another node, and send that client's commands with [`propose_in`](Node::propose_in).
    ///
    /// # Errors
    /// Returns a [`ProposeError`]. After any error it is safe to open another session.
    pub async fn open_session(&self) -> Result<SessionId, ProposeError> {
        self.handle.open_session().await
    }

    /// Closes a session that is no longer needed.
    ///
    /// A session that is never closed stays until `sessions_max` or `session_bytes_max` is reached. Then the least
    /// recently used session is evicted.
    ///
    /// # Errors
    /// Returns a [`ProposeError`]. After any error it is safe to try again.
    pub async fn close_session(&self, session: SessionId) -> Result<(), ProposeError> {
        self.handle.close_session(session).await
    }

    /// Makes one attempt to apply a command in a session. The command is applied at most once, even if it is proposed
    /// several times with the same sequence number.
    ///
    /// # Errors
    /// Returns a [`ProposeError`]. It is always safe to repeat the same request with the same command. After
    /// [`Expired`](ProposeError::Expired), only a linearizable query can tell whether an earlier attempt was applied.
    /// A different command with a used sequence number fails with [`Reused`](ProposeError::Reused).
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

    /// Sends a query to the state machine. A linearizable query settles earlier commands, as
    /// [`Client::query`](crate::Client::query) does.
    ///
    /// # Errors
    /// The query was [`Refused`]. It changes nothing, so a retry is always safe.
    pub async fn query(&self, query: S::Query, consistency: Consistency) -> Result<S::Answer, Refused> {
        let query = AnyQuery::new::<S>(query);
        let answer = match consistency {
            Consistency::Linearizable => self.handle.query(query).await,
            Consistency::Stale => self.handle.query_stale(query).await.map_err(|Stopped| Refused::Stopped),
        };
        answer.map(AnyAnswer::open)
    }

    /// Queries this node's local state, which may be stale, and returns the answer with the status of the same moment.
    ///
    /// The answer reflects exactly the entries through `raft.applied` in that status.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn inspect(&self, query: S::Query) -> Result<(S::Answer, NodeStatus), Stopped> {
        let (answer, status) = self.handle.inspect(AnyQuery::new::<S>(query)).await?;
        Ok((answer.open(), status))
    }

    /// Changes the members of the cluster, if this node leads, and waits for the end of the change. `edit` receives the
    /// current configuration, and returns the complete target membership. Newcomers need a [`Contact`] in the target's
    /// addresses. Their directories are made by [`directory::join`](crate::directory::join).
    ///
    /// For one member, [`add_member`](Node::add_member), [`replace_member`](Node::replace_member) and
    /// [`remove_member`](Node::remove_member) are simpler, and work at any node.
    ///
    /// New voters first receive the log, which may take a while. Dropping the future does not end the change.
    ///
    /// A leader that is new, or whose group was quiescent, does not know yet which voters are alive. It waits for them
    /// before it refuses the change with [`NoQuorum`](raft_core::MembershipRefused::NoQuorum). That wait is the shorter
    /// of `election_timeout` and `read_timeout`.
    ///
    /// # Errors
    /// [`ChangeError`].
    pub async fn change_membership(
        &self,
        edit: impl FnOnce(&Configuration) -> Target + Send + 'static,
    ) -> Result<ChangeOutcome, ChangeError> {
        self.handle.change(|reply| Request::ChangeMembership { edit: Box::new(edit), reply }).await
    }

    /// Cancels the change that adds this voter, which is possible only while the voter is still catching up. The change
    /// then ends as [`Cancelled`](ChangeOutcome::Cancelled).
    ///
    /// # Errors
    /// [`ChangeError`]: there is no such change, or it is too late.
    pub async fn cancel_change(&self, newcomer: NodeId) -> Result<(), ChangeError> {
        let cancelled = self.handle.run(move |engine, now| engine.node.cancel_change(now, newcomer)).await;
        cancelled.map_err(|Stopped| ChangeError::Stopped)?.map_err(ChangeError::Refused)
    }

    /// Raises or lowers the feature level of the cluster, if this node leads, and waits for the end of the
    /// change.
    ///
    /// Raise it to [`FeatureLevel::LATEST`] after all members run a new version. To return to an older
    /// version, lower it first, and wait until [`FeatureLevels::needed`] is as low on each member. No level allows a return to 0.1.
    ///
    /// # Errors
    /// [`ChangeError`]. [`OldVersion`](raft_core::MembershipRefused::OldVersion) names a member that does not
    /// know the level, or was not heard within an election timeout.
    pub async fn change_feature_level(&self, level: FeatureLevel) -> Result<ChangeOutcome, ChangeError> {
        self.handle.change(|reply| Request::ChangeFeatureLevel { level, reply }).await
    }

    /// Returns the cluster's current feature level, the highest level that this node supports, and the level that its
    /// log requires.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn feature_levels(&self) -> Result<FeatureLevels, Stopped> {
        let levels = self.handle.run(|engine, _| {
            let raft = engine.node.replica().raft();
            let (in_force, needed) = (raft.feature_level(), raft.needed_feature_level());
            FeatureLevels { in_force, known: engine.known_level, needed }
        });
        levels.await
    }

    /// Returns advice about a setting that does not fit the delays or sizes that this node has recently observed, if
    /// any.
    ///
    /// Ask every node, because some advice is known only to the leader. The node also logs a warning when a new kind of
    /// advice appears.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn advice(&self) -> Result<Option<Advice>, Stopped> {
        self.handle.run(|engine, _| engine.node.replica().advice()).await
    }

    /// Returns why this node last stopped being the leader, or `None` if that has not happened since it started.
    ///
    /// Only the former leader knows the reason. To explain the cluster's latest leader change, ask every node and use
    /// the answer with the highest term.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn last_leadership_end(&self) -> Result<Option<raft_core::LeadershipEnd>, Stopped> {
        self.handle.run(|engine, _| engine.node.replica().raft().last_leadership_end()).await
    }

    /// Lists the current members, with their public keys and addresses.
    ///
    /// Pass the result to [`directory::prepare`](crate::directory::prepare) to create the directory of a new member.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn record(&self) -> Result<FoundingRecord, Stopped> {
        self.handle.run(|engine, _| engine.record()).await
    }

    /// Hands the leadership over to the given voter, or with `None` to the most suitable voter.
    ///
    /// Returns as soon as the handover has begun; [`leaders`](Node::leaders) reports the result. If there is no new
    /// leader after an election timeout and a round trip, this node remains the leader.
    ///
    /// # Errors
    /// Returns a [`ChangeError`], for example if this node is not the leader.
    pub async fn transfer_leadership(&self, to: Option<NodeId>) -> Result<(), ChangeError> {
        let begun = self.handle.run(move |engine, now| engine.node.transfer_leadership(now, to)).await;
        begun.map_err(|Stopped| ChangeError::Stopped)?.map_err(ChangeError::Refused)
    }

    /// Changes the address at which this node reaches a member, for example after a new DNS answer.
    ///
    /// The change lasts until this node stops. It is not needed if the member itself connects from its new address.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn set_address(&self, id: NodeId, address: SocketAddr) -> Result<(), Stopped> {
        self.handle.queue(move |engine, _| engine.node.set_address(id, address)).await
    }

    /// Tells the node to expect `percent` % of random packet loss. The setting lasts until the node stops. It matters
    /// only for a loss above 15 %: see
    /// [`Links::expect_loss`](raft_core::wire::Links::expect_loss). Call it on each node. It has no effect on a node
    /// that has stopped.
    ///
    /// # Errors
    /// The loss is above [`LOSS_PERCENT_MAX`](raft_core::wire::LOSS_PERCENT_MAX).
    pub async fn expect_loss(&self, percent: u8) -> Result<(), raft_core::ConfigError> {
        self.handle.run(move |engine, _| engine.node.expect_loss(percent)).await.unwrap_or(Ok(()))
    }

    /// Sets the scrubbing rate, and the pause between two scrubbing passes, until the node stops. A rate of 0 turns
    /// scrubbing off.
    ///
    /// Scrubbing rereads the snapshot and the log in the background to detect damage, and replaces a damaged file with
    /// a new snapshot. It also rereads a redb store, whose damage stops the node. By default, the node reads 1 MiB per
    /// second and pauses for ten minutes: see
    /// [`Scrubber`](raft_core::replica::Scrubber).
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn scrub(&self, bytes_per_second: u64, pause: std::time::Duration) -> Result<(), Stopped> {
        let pause = raft_core::Span(crate::clock::micros(pause));
        self.handle
            .queue(move |engine, now| engine.node.scrubber().set_pace(now, bytes_per_second, pause))
            .await
    }

    /// Returns how much [scrubbing](Node::scrub) has read since the node started, and how much damage it has found.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn scrubbed(&self) -> Result<ScrubFigures, Stopped> {
        self.handle
            .run(|engine, _| ScrubFigures { rounds: engine.node.scrubber().rounds(), ..engine.scrubbed })
            .await
    }

    /// Takes a snapshot at this node now, and compacts the log. The snapshot covers everything that was applied before
    /// the call, and the call returns the index of its last entry. If the current snapshot already covers all that, no
    /// new snapshot is written. Use this call to free the disk space of deleted data, to shorten the next start, or
    /// before a downgrade.
    ///
    /// The snapshot waits while a follower receives the current one, and while the disk has no space for it, so give the call a timeout.
    /// Dropping the future does not cancel the snapshot.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn take_snapshot(&self) -> Result<Index, Stopped> {
        let (applied, mut status) = (self.applied(), self.watch_status());
        if status.borrow().raft.snapshot.index < applied {
            self.handle.queue(|engine, _| engine.node.replica_mut().take_snapshot()).await?;
        }
        let has_ended = |now: &NodeStatus| now.raft.snapshot.index >= applied || now.stopped.is_some();
        let last = status.wait_for(has_ended).await.map_err(|_| Stopped)?.raft.snapshot.index;
        if last >= applied { Ok(last) } else { Err(Stopped) }
    }

    /// Stops exchanging messages with a member until this node stops.
    ///
    /// Use it to cut off a broken or compromised member, and then remove that member. It is always safe, because to
    /// Raft it looks like a network failure.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn ignore(&self, id: NodeId) -> Result<(), Stopped> {
        self.handle.queue(move |engine, _| engine.node.ignore(id)).await
    }

    /// Returns the current status. Unlike [`status`](Node::status), this call waits for the event loop to answer.
    pub async fn fresh_status(&self) -> NodeStatus {
        // A stopped node has published its last status.
        let _ = self.handle.run(Engine::publish).await;
        self.status()
    }

    /// Returns a log index that covers every response and answer that this node has given.
    ///
    /// A read with [`Freshness::After`](crate::Freshness::After) and this index sees all of them, at any member.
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

    /// Returns the status that the node last published, which is at most a few milliseconds old.
    #[must_use]
    pub fn status(&self) -> NodeStatus {
        self.handle.status()
    }

    /// Returns a receiver that is notified of each change of the status.
    ///
    /// Its methods `borrow` and `wait_for` return a lock guard, and **the node is blocked while you hold that guard**.
    /// Clone what you need, and drop the guard.
    #[must_use]
    pub fn watch_status(&self) -> watch::Receiver<NodeStatus> {
        self.handle.watch_status()
    }

    /// Returns a stream that yields the current leader, and then each change of leader.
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

    /// The [`Contact`] that another member last sent to this node. After a member has moved, this is newer than its
    /// contact in the configuration. A member that has set [`NodeConfig::note`] sends its contact to its peers
    /// every second.
    #[must_use]
    pub fn contact_of(&self, member: Member) -> Option<Contact> {
        self.handle.contact_of(member)
    }

    /// Returns each peer with the state of its transport session. The list is empty after the node has stopped.
    pub async fn connections(&self) -> Vec<Connection> {
        self.handle.run(|engine, _| engine.network.connections()).await.unwrap_or_default()
    }

    /// Returns the round-trip time, packet losses, congestion window and queue size of the link to each peer that this
    /// node has communicated with. The list is empty after the node has stopped.
    pub async fn links(&self) -> Vec<(Member, crate::LinkFigures)> {
        self.handle.run(|engine, _| engine.node.links().collect()).await.unwrap_or_default()
    }

    /// The number of dropped datagrams and messages, by reason. Empty after the node has stopped.
    pub async fn dropped(&self) -> Vec<(&'static str, u64)> {
        self.handle.run(|engine, _| engine.figures().dropped).await.unwrap_or_default()
    }

    /// Returns up to `limit` log entries starting at index `from`, whether or not they are committed. Only entries that
    /// are in memory are returned, and applied entries may have been evicted from memory.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn log(&self, from: Index, limit: usize) -> Result<Vec<LogLine>, Stopped> {
        self.handle.run(move |engine, _| engine.log(from, limit)).await
    }

    /// Stops the node gracefully, and returns when its data directory is unlocked.
    ///
    /// A leader first hands over to another voter if a majority remains. It waits for its successor and its pending
    /// requests for at most two election timeouts, and never for more than four seconds. The node then stops sending,
    /// finishes the writes in progress, and marks its last batch as durable. Later requests are refused. If the node
    /// has already stopped, the call returns at once.
    ///
    /// If a method of the state machine is still running at that point, `shutdown` waits for it too, for up to
    /// [`stop_after`](crate::DiskConfig::stop_after) more. After that, `shutdown` logs a warning and returns,
    /// and an on-disk store stays open until that call ends.
    pub async fn shutdown(&self) {
        // A send fails only if the node has stopped already.
        let _ = self.handle.send(Request::Shutdown { hands_over: true }).await;
        self.stopped().await;
    }

    /// Waits until the node has stopped, and returns the reason.
    ///
    /// A service should always await this, because a node can stop itself: for example, when a disk operation fails or
    /// takes longer than [`stop_after`](crate::DiskConfig::stop_after), when a file disappears from its data
    /// directory, or when its state differs from the majority's. A node that has stopped never reports that it is the
    /// leader.
    pub async fn stopped(&self) -> StopReason {
        self.handle.stopped().await
    }
}

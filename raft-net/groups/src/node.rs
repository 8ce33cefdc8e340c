//! The handle of a multi-Raft node.

use std::pin::pin;
use std::sync::{Arc, PoisonError};
use std::time::{Duration, Instant};
use std::{fmt, mem};

use raft_core::{Member, NodeId};
use raft_groups::{Figures, Founder, GroupError, GroupId, Groups, Seat};
use raft_net::transport::{Noise, Transport};
use raft_net::{LinkFigures, Node, StopReason};
use tokio::time::{sleep, timeout};

use crate::config::{GroupsConfig, duration};
use crate::engine::Awaited;
use crate::error::{CallError, StartError};
use crate::events::Events;
use crate::group::Group;
use crate::handle::{Effect, Handle, repeat};
use crate::input::Input;
use crate::states::{Machine, States};

/// A drain ends after so many election timeouts without a handover. One round of handovers begins in each.
const DRAIN_TIMEOUTS: u32 = 4;
/// A replica that has missed its removal learns of it when it campaigns, within so many election timeouts.
const REMOVE_TIMEOUTS: u32 = 4;

/// A handle to a node that hosts replicas of many groups. Clones are cheap. The [crate's example](crate#example) starts
/// one.
///
/// | To | Call |
/// |---|---|
/// | create a group | [`found`](GroupNode::found) |
/// | add or move a voter | [`enter`](GroupNode::enter) |
/// | send commands and queries | [`group`](GroupNode::group), then [`connect`](Group::connect) |
/// | delete a replica | [`remove`](GroupNode::remove), [`force_remove`](GroupNode::force_remove) |
/// | recover a lost group | [`restore`](GroupNode::restore), [`force_bootstrap`](GroupNode::force_bootstrap) |
/// | observe the node | [`list`](GroupNode::list), [`figures`](GroupNode::figures), [`events`](GroupNode::events) |
/// | prepare for maintenance | [`drain`](GroupNode::drain), [`shutdown`](GroupNode::shutdown) |
///
/// When the last handle to the node, its groups and their clients is dropped, the node stops without handing over
/// leadership. Dropping the future of a call ends the wait, but does not cancel the operation. After the node has
/// stopped, every call fails with [`CallError::Stopped`].
pub struct GroupNode<S: Machine>(pub(crate) Arc<Handle<S>>);

/// Statistics of a node as a whole. The counters start at zero when the node starts.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct NodeFigures {
    /// The number of replicas, and their use of memory and of the log.
    pub replicas: Figures,
    /// The other nodes that are reachable in both directions and have a working disk.
    pub present: Vec<NodeId>,
    /// Measurements of the groups' connection to each other node.
    pub links: Vec<(NodeId, LinkFigures)>,
    /// The number of batches written to the shared log.
    pub batches: u64,
    /// The number of fsyncs for those batches.
    pub syncs: u64,
    /// The number of datagrams that were invalid, or that did not fit into the queue to the transport.
    pub datagrams_dropped: u64,
}

impl<S: Machine> GroupNode<S> {
    /// Starts a node: its member of the root group, and its replicas of all other groups. See the [crate's
    /// example](crate#example).
    ///
    /// `root` is the root group's empty state, as for [`Node::start`], and `states` creates the state of every other
    /// replica. The call returns when the shared log has been recovered; the replicas then start a few at a time. If
    /// the root group stops on this node, the other groups stop too, and vice versa. You may drop the returned root
    /// `Node`, because the `GroupNode` keeps the root group running.
    ///
    /// # Errors
    /// A [`StartError`] if a setting is invalid, a directory or the socket cannot be used, or the shared log is missing
    /// or cannot be recovered.
    ///
    /// # Panics
    /// Outside a tokio runtime with I/O and time enabled.
    pub async fn start<R: Machine>(
        config: GroupsConfig,
        root: R,
        states: impl States<S>,
    ) -> Result<(GroupNode<S>, Node<R>), StartError> {
        GroupNode::start_on(config, root, states, Noise::default()).await
    }

    /// Like [`start`](GroupNode::start), but uses the given transport instead of UDP with Noise encryption.
    ///
    /// # Errors
    /// [`StartError`].
    pub async fn start_on<R: Machine>(
        config: GroupsConfig,
        root: R,
        states: impl States<S>,
        transport: impl Transport,
    ) -> Result<(GroupNode<S>, Node<R>), StartError> {
        let (handle, root) = crate::start::start(config, root, Arc::new(states), transport).await?;
        Ok((GroupNode(Arc::new(handle)), root))
    }

    /// Returns a handle to a group. Calls on the handle fail while this node has no replica of the group.
    #[must_use]
    pub fn group(&self, id: GroupId) -> Group<S> {
        Group::new(Arc::clone(&self.0), id)
    }

    /// Creates a group with a random id and this node as its only voter, and returns when the group is durable. The
    /// node stores `tag`, for example a shard number, in the replica's [`Seat`]. See the [crate's
    /// example](crate#example).
    ///
    /// A node runs at most [`wakes_max`](crate::Options::wakes_max) calls of `found` and [`enter`](GroupNode::enter) at
    /// a time, and queues the rest.
    ///
    /// # Errors
    /// - [`GroupError::TooManyGroups`] at the node's limit, and [`CallError::Refused`] if the disk is nearly full.
    /// - [`GroupError::Stopped`] if the state cannot be opened. The replica then remains, stopped.
    /// - [`CallError::UnknownOutcome`] after `catch_up_timeout`, ten minutes by default. Look for the tag in
    ///   [`list`](GroupNode::list) before you try again, as you should after a crash.
    pub async fn found(&self, tag: u64) -> Result<Group<S>, CallError> {
        let _turn = self.0.turns.acquire().await;
        let founded = self.0.await_event(self.0.catch_up_timeout(), move |groups, now| {
            Ok((groups.found(now, tag)?, Awaited::Started))
        });
        Ok(self.group(founded.await?.0))
    }

    /// Offers this node as a voter of a group that [`found_together`](GroupNode::found_together) will create. The offer
    /// is valid for one group, and only until this node restarts.
    pub async fn new_founder(&self) -> Result<Founder, CallError> {
        self.0.call(Effect::None, |engine| Ok(engine.groups.new_founder())).await
    }

    /// Creates this node's replica of a group that has several voters from the start, and returns when that replica is
    /// durable. Make the call at the node of each founder, with the same list. Each call returns the same group, and the
    /// first founder becomes its leader if all make the call within an election timeout.
    ///
    /// Unlike a group from [`found`](GroupNode::found), this group never holds a command that only one node has. It
    /// works once a majority of the founders has made the call. Replace a founder that cannot make it like any lost
    /// member, with [`enter`](GroupNode::enter).
    ///
    /// ```
    /// use raft_net_groups::{CallError, GroupNode, Machine};
    ///
    /// /// A service sends the founders to its other nodes with serde.
    /// async fn create_shard<S: Machine>(nodes: &[GroupNode<S>], shard: u64) -> Result<(), CallError> {
    ///     let mut founders = Vec::new();
    ///     for node in nodes {
    ///         founders.push(node.new_founder().await?);
    ///     }
    ///     for node in nodes {
    ///         node.found_together(&founders, shard).await?;
    ///     }
    ///     Ok(())
    /// }
    /// ```
    ///
    /// # Errors
    /// [`GroupError::Founding`] if the list is invalid or this node's offer has expired, [`GroupError::Exists`] if the
    /// call is repeated, and the errors of [`found`](GroupNode::found).
    pub async fn found_together(&self, founders: &[Founder], tag: u64) -> Result<Group<S>, CallError> {
        let (_turn, founders) = (self.0.turns.acquire().await, founders.to_vec());
        let founded = self.0.await_event(self.0.catch_up_timeout(), move |groups, now| {
            Ok((groups.found_together(now, &founders, tag)?, Awaited::Started))
        });
        Ok(self.group(founded.await?.0))
    }

    /// Creates an empty replica of an existing group, without making it a member. Pass the result to the `add_learner`
    /// or `add_member` of a client, or to [`Group::change_membership`]. For a voter, prefer [`enter`](GroupNode::enter),
    /// which does both steps. If your state machine has a `digest`, `enter` also checks that the new replica started
    /// from the same state as the leader.
    ///
    /// # Errors
    /// [`GroupError::Exists`] or [`GroupError::Removing`] if this node has a replica of the group, and the errors of
    /// [`found`](GroupNode::found).
    pub async fn join(&self, id: GroupId, tag: u64) -> Result<Member, CallError> {
        self.0
            .await_event(self.0.catch_up_timeout(), move |groups, now| {
                groups.join(now, id, tag).map(|()| (id, Awaited::Started))
            })
            .await?;
        Ok(self.group(id).status().await?.raft.member)
    }

    /// Makes this node a voter of a group, and returns when that change is committed. With `instead_of`, the new voter
    /// replaces the member on that node.
    ///
    /// The call creates a replica if there is none, and the replica first catches up as a learner. It is safe to repeat
    /// the call after an error or a restart. Repeating a move that has already finished succeeds and changes nothing,
    /// even though the group no longer has a member on `instead_of`. To finish a move, [`remove`](GroupNode::remove)
    /// the replica on the old node:
    ///
    /// ```
    /// use raft_net_groups::raft_net::NodeId;
    /// use raft_net_groups::{CallError, GroupNode, Machine, Seat};
    ///
    /// /// Moves the replica `seat` from the node `from` to the node `to`.
    /// async fn move_replica<S: Machine>(seat: Seat, from: &GroupNode<S>, to: &GroupNode<S>) -> Result<(), CallError> {
    ///     let old_node: NodeId = seat.member.id;
    ///     to.enter(seat.group, seat.tag, Some(old_node)).await?;
    ///     from.remove(seat.group).await
    /// }
    /// ```
    ///
    /// # Errors
    /// - [`CallError::EnterRefused`] if the move is impossible, as in two cases: this node is not yet a voter and
    ///   `instead_of` is not a member, or this node is already a voter and `instead_of` is still a member. A refused
    ///   call keeps the replica that it has created, which you can [`remove`](GroupNode::remove). Repeating a finished
    ///   move is not an error: the call succeeds whenever this node is a voter and `instead_of` is not a member, even
    ///   if you have mistyped that id.
    /// - [`CallError::NotEntered`] if the replica knows no leader after the [default timeout](Group::with_timeout) of a
    ///   call, or has not become a voter after `catch_up_timeout`.
    /// - The errors of [`join`](GroupNode::join), other than [`GroupError::Exists`].
    pub async fn enter(
        &self,
        id: GroupId,
        tag: u64,
        instead_of: Option<NodeId>,
    ) -> Result<Group<S>, CallError> {
        let _turn = self.0.turns.acquire().await;
        let (group, began) = (self.group(id), Instant::now());
        let mut entered =
            pin!(self.0.await_event(Duration::MAX, move |groups, now| match groups.join(now, id, tag) {
                Ok(()) | Err(GroupError::Exists(_)) =>
                    groups.enter(now, id, instead_of).map(|()| (id, Awaited::Entered(instead_of))),
                Err(error) => Err(error),
            }));
        loop {
            if let Ok(result) = timeout(self.0.patience(), &mut entered).await {
                return result.map(|_| group);
            }
            let is_led = group.status().await.is_ok_and(|status| status.raft.leader.is_some());
            if !is_led || began.elapsed() >= self.0.catch_up_timeout() {
                self.cancel_enter(id).await?;
                return Err(CallError::NotEntered(id));
            }
        }
    }

    /// Cancels the pending calls of [`enter`](GroupNode::enter) for a group, including a call whose future was dropped.
    /// The replica is kept. If it has already caught up, it may still become a voter.
    ///
    /// # Errors
    /// [`GroupError::Unknown`] if this node has no replica of the group.
    pub async fn cancel_enter(&self, id: GroupId) -> Result<(), CallError> {
        self.0.call(Effect::Possible, move |engine| engine.groups.cancel_enter(engine.now(), id)).await
    }

    /// Permanently deletes a replica that has left its group, with its log, its snapshots and its store.
    /// [`enter`](GroupNode::enter) has an example.
    ///
    /// # Errors
    /// - [`GroupError::StillMember`] if the replica does not learn within four election timeouts that it has left. A
    ///   replica that abstains from voting after disk damage, or whose group has no other replica left, cannot learn
    ///   that. Check the membership at the leader, and use [`force_remove`](GroupNode::force_remove).
    /// - [`GroupError::Unknown`] if this node has no replica of the group, for example because it is already removed.
    /// - [`GroupError::Stopped`] if the replica has stopped. Use [`force_remove`](GroupNode::force_remove) instead.
    pub async fn remove(&self, id: GroupId) -> Result<(), CallError> {
        let may_pass = |error: &CallError| matches!(error, CallError::Group(GroupError::StillMember(_)));
        let remove = || {
            self.0.await_event(self.0.patience(), move |groups, now| {
                groups.remove(now, id).map(|()| (id, Awaited::Removed))
            })
        };
        repeat(self.0.election_timeouts(REMOVE_TIMEOUTS), may_pass, remove).await.map(drop)
    }

    /// Permanently deletes a replica, even if it is still a member. **To its group, this is the same as a lost disk**,
    /// so doing it to a majority of the voters destroys the group. See the [crate's example](crate#example).
    ///
    /// # Errors
    /// [`GroupError::Unknown`] if this node has no replica of the group. If you repeat the call after a crash, that
    /// error means that the replica is already gone. The call also fails if the store cannot be removed.
    pub async fn force_remove(&self, id: GroupId) -> Result<(), CallError> {
        let removed = self.0.await_event(self.0.patience(), move |groups, now| {
            groups.force_remove(now, id).map(|()| (id, Awaited::Removed))
        });
        removed.await.map(drop)
    }

    /// Lists the replicas on this node, except those that are being removed.
    pub async fn list(&self) -> Result<Vec<Seat>, CallError> {
        self.0.call(Effect::None, |engine| Ok(engine.groups.seats().collect())).await
    }

    /// Returns statistics of the whole node. The cost grows with the number of replicas.
    pub async fn figures(&self) -> Result<NodeFigures, CallError> {
        self.0.call(Effect::None, |engine| Ok(engine.figures())).await
    }

    /// Subscribes to the events of all replicas. The first subscriber gets the events since the node started, and each
    /// later subscriber gets the events since its call.
    #[must_use]
    pub fn events(&self) -> Events {
        let (kept, is_given) = &mut *self.0.events.lock().unwrap_or_else(PoisonError::into_inner);
        let from_now = Events(kept.0.resubscribe());
        if mem::replace(is_given, true) { from_now } else { mem::replace(kept, from_now) }
    }

    /// Transfers the leadership of every group that this node leads, and returns when it leads none. The node still
    /// votes, replicates and serves clients. It keeps handing over leadership until [`end_drain`](GroupNode::end_drain)
    /// or a restart.
    ///
    /// # Errors
    /// [`CallError::NotDrained`] if four election timeouts pass without a successful transfer.
    pub async fn drain(&self) -> Result<(), CallError> {
        self.hand_over(|groups| groups.figures().leaders).await
    }

    /// Ends a [drain](GroupNode::drain), so that this node takes its share of the leaders again.
    pub async fn end_drain(&self) -> Result<(), CallError> {
        self.set_draining(false).await
    }

    async fn set_draining(&self, is_draining: bool) -> Result<(), CallError> {
        let set = self.0.call(Effect::Possible, move |engine| {
            engine.drain(is_draining);
            Ok(())
        });
        set.await
    }

    /// Drains until a count is zero, or stops falling.
    async fn hand_over(&self, count: fn(&Groups<S>) -> usize) -> Result<(), CallError> {
        self.set_draining(true).await?;
        let (mut least, mut since) = (usize::MAX, Instant::now());
        loop {
            match self.0.call(Effect::None, move |engine| Ok(count(&engine.groups))).await? {
                0 => return Ok(()),
                left if left < least => (least, since) = (left, Instant::now()),
                left if since.elapsed() >= self.0.election_timeouts(DRAIN_TIMEOUTS) => {
                    return Err(CallError::NotDrained(left));
                }
                _ => {}
            }
            sleep(duration(self.0.raft.heartbeat_interval)).await;
        }
    }

    /// Stops the node gracefully, and returns when its directories are unlocked.
    ///
    /// The node transfers the leadership of each group that will still have a majority without this node, and waits one
    /// election timeout for pending requests. Then it syncs all stores, seals the log, and shuts the root group's
    /// member down. If a state machine blocks for [`stop_after`](raft_net::DiskConfig::stop_after), the call logs a
    /// warning and returns.
    pub async fn shutdown(&self) {
        let node = self.clone();
        // A task, so that a dropped future leaves no node that only drains.
        tokio::spawn(async move {
            let _ = node.hand_over(count_worth_handing_over).await;
            let _ = node.0.inputs.send(Input::Stop(StopReason::Shutdown));
        });
        self.stopped().await;
    }

    /// Waits until the root group and all other groups have stopped on this node, and returns the reason.
    pub async fn stopped(&self) -> StopReason {
        self.0.until_stopped().await
    }
}

/// The groups that this node leads, and that can go on without it.
fn count_worth_handing_over<S: Machine>(groups: &Groups<S>) -> usize {
    let cores =
        groups.seats().filter_map(|seat| groups.replica(seat.group).ok()).map(|replica| replica.raft());
    let is_present = |member: Member| groups.present().contains(&member.id);
    cores.filter(|raft| raft.is_leader() && raft.configuration().is_quorum(is_present)).count()
}

impl<S: Machine> Clone for GroupNode<S> {
    fn clone(&self) -> GroupNode<S> {
        GroupNode(Arc::clone(&self.0))
    }
}

impl<S: Machine> fmt::Debug for GroupNode<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("GroupNode").finish_non_exhaustive()
    }
}

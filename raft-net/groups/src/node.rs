//! The handle of a node of many groups.

use std::pin::pin;
use std::sync::{Arc, PoisonError};
use std::time::{Duration, Instant};
use std::{fmt, mem};

use raft_core::{Member, NodeId};
use raft_groups::{Figures, GroupError, GroupId, Groups, Seat};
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

/// A handle of a node that hosts replicas of many groups. Clones are cheap.
///
/// When the last handle of the node, of its groups and of their clients is dropped, it stops without a drain. Dropping the future of a
/// call ends the wait, but not what has begun. Each call fails with [`CallError::Stopped`] after the node has stopped.
pub struct GroupNode<S: Machine>(pub(crate) Arc<Handle<S>>);

/// The state of a node as a whole. The counters begin at its start.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct NodeFigures {
    /// Its replicas, their memory and their log.
    pub replicas: Figures,
    /// The other nodes that it can work with now.
    pub present: Vec<NodeId>,
    /// What the groups' link to each other node has measured.
    pub links: Vec<(NodeId, LinkFigures)>,
    /// Batches of the log.
    pub batches: u64,
    /// Their syncs.
    pub syncs: u64,
    /// Datagrams that were invalid, or had no room on their way to the transport.
    pub datagrams_dropped: u64,
}

impl<S: Machine> GroupNode<S> {
    /// Starts this machine's member of the root cluster with the state `root`, as [`Node::start`] does, and the groups beside it. If one of
    /// the two stops, so does the other. It returns when the log is recovered; the replicas then start a few at a time.
    ///
    /// # Errors
    /// [`StartError`].
    ///
    /// # Panics
    /// Outside a tokio runtime with I/O and time.
    pub async fn start<R: Machine>(
        config: GroupsConfig,
        root: R,
        states: impl States<S>,
    ) -> Result<(GroupNode<S>, Node<R>), StartError> {
        GroupNode::start_on(config, root, states, Noise::default()).await
    }

    /// As [`start`](GroupNode::start), on another transport than UDP with Noise.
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

    /// The handle of a group. Its calls fail while this node has no replica of it.
    #[must_use]
    pub fn group(&self, id: GroupId) -> Group<S> {
        Group::new(Arc::clone(&self.0), id)
    }

    /// Founds a group whose only voter is this node, and returns when that is durable. `tag` is kept in its [`Seat`].
    ///
    /// Calls of `found` and [`enter`](GroupNode::enter) run [`wakes_max`](crate::Options::wakes_max) at a time. The others wait.
    ///
    /// # Errors
    /// [`GroupError::TooManyGroups`], the disk is low, or its state can't be opened: then the replica stays, stopped. The outcome is unknown after
    /// `catch_up_timeout`: look for the tag in [`list`](GroupNode::list).
    pub async fn found(&self, tag: u64) -> Result<Group<S>, CallError> {
        let _turn = self.0.turns.acquire().await;
        let founded = self.0.await_event(self.0.catch_up_timeout(), move |groups, now| {
            Ok((groups.found(now, tag)?, Awaited::Started))
        });
        Ok(self.group(founded.await?.0))
    }

    /// Makes an empty replica of a group, and returns the member that [`Group::change_membership`] can add. For a voter,
    /// [`enter`](GroupNode::enter) does both.
    ///
    /// # Errors
    /// [`GroupError::Exists`], [`GroupError::Removing`] or [`GroupError::TooManyGroups`], or its state can't be opened.
    pub async fn join(&self, id: GroupId, tag: u64) -> Result<Member, CallError> {
        self.0
            .await_event(self.0.catch_up_timeout(), move |groups, now| {
                groups.join(now, id, tag).map(|()| (id, Awaited::Started))
            })
            .await?;
        Ok(self.group(id).status().await?.raft.member)
    }

    /// Makes this node a voter of a group, in place of the member on the node `instead_of`, and returns when that is committed. It makes a
    /// replica if there is none, so the call can be repeated. To end a move, [`remove`](GroupNode::remove) the replica at the other node.
    ///
    /// # Errors
    /// [`CallError::EnterRefused`], for example if the group has no member on `instead_of`, or if this node is a voter beside that member.
    /// [`CallError::NotEntered`] if the replica knows no leader after the default time of a call, or after `catch_up_timeout`. Or as
    /// [`join`](GroupNode::join).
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

    /// Ends the open calls of [`enter`](GroupNode::enter) for a group, also one whose future was dropped. The replica stays. If it has already
    /// caught up, it may still become a voter.
    ///
    /// # Errors
    /// [`GroupError::Unknown`].
    pub async fn cancel_enter(&self, id: GroupId) -> Result<(), CallError> {
        self.0.call(Effect::Possible, move |engine| engine.groups.cancel_enter(engine.now(), id)).await
    }

    /// Removes a replica that is no member any more, with its log, its snapshots and its store, for good.
    ///
    /// # Errors
    /// [`GroupError::StillMember`] if it does not learn within four election timeouts that it has left. Or it is unknown or stopped.
    /// One that abstains, or knows none of the present members, can't learn that: use [`force_remove`](GroupNode::force_remove).
    pub async fn remove(&self, id: GroupId) -> Result<(), CallError> {
        let may_pass = |error: &CallError| matches!(error, CallError::Group(GroupError::StillMember(_)));
        let remove = || {
            self.0.await_event(self.0.patience(), move |groups, now| {
                groups.remove(now, id).map(|()| (id, Awaited::Removed))
            })
        };
        repeat(self.0.election_timeouts(REMOVE_TIMEOUTS), may_pass, remove).await.map(drop)
    }

    /// Removes any replica. **To its group that is a lost disk**: if it is done to most voters, the group has ended.
    ///
    /// # Errors
    /// [`GroupError::Unknown`], or its store can't be removed.
    pub async fn force_remove(&self, id: GroupId) -> Result<(), CallError> {
        let removed = self.0.await_event(self.0.patience(), move |groups, now| {
            groups.force_remove(now, id).map(|()| (id, Awaited::Removed))
        });
        removed.await.map(drop)
    }

    /// All replicas of this node that are not being removed.
    pub async fn list(&self) -> Result<Vec<Seat>, CallError> {
        self.0.call(Effect::None, |engine| Ok(engine.groups.seats().collect())).await
    }

    /// The state of the node as a whole. It looks at each group.
    pub async fn figures(&self) -> Result<NodeFigures, CallError> {
        self.0.call(Effect::None, |engine| Ok(engine.figures())).await
    }

    /// The events of all replicas. The first reader gets them from the start of the node, and each later one from its call.
    #[must_use]
    pub fn events(&self) -> Events {
        let (kept, is_given) = &mut *self.0.events.lock().unwrap_or_else(PoisonError::into_inner);
        let from_now = Events(kept.0.resubscribe());
        if mem::replace(is_given, true) { from_now } else { mem::replace(kept, from_now) }
    }

    /// Hands over each group that this node leads, and returns when it leads none. It still votes, follows and serves clients. That lasts
    /// until [`end_drain`](GroupNode::end_drain) or a restart.
    ///
    /// # Errors
    /// [`CallError::NotDrained`] after four election timeouts without a handover.
    pub async fn drain(&self) -> Result<(), CallError> {
        self.hand_over(|groups| groups.figures().leaders).await
    }

    /// This node takes its share of the leaders again.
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

    /// Hands over the groups that keep a majority, waits an election timeout for open requests, syncs all stores, seals the log, and shuts
    /// the root down. Returns when the directories are free.
    ///
    /// It waits for a state machine only for [`stop_after`](raft_net::DiskConfig::stop_after). Then it logs a warning and returns.
    pub async fn shutdown(&self) {
        let node = self.clone();
        // A task, so that a dropped future leaves no node that only drains.
        tokio::spawn(async move {
            let _ = node.hand_over(count_worth_handing_over).await;
            let _ = node.0.inputs.send(Input::Stop(StopReason::Shutdown));
        });
        self.stopped().await;
    }

    /// Waits until the groups and the root have stopped, and returns the reason.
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

//! The replicas of one node: its events, its polls and its getters.

mod arrivals;
mod calls;
mod campaigns;
mod entering;
mod founding;
mod group;
mod inbox;
mod jobs;
mod lifecycle;
mod lookahead;
mod messages;
mod moves;
mod node;
mod notices;
mod reads;
mod recovery;
mod restoring;
mod scrubbing;
mod serving;
mod space;
mod survey;
mod turn;
mod upkeep;
mod visit;
mod writes;

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

use raft_core::replica::{Replica, StateMachine};
use raft_core::wire::LinkFigures;
use raft_core::{Instant, NodeId};

use self::arrivals::Arrivals;
pub(crate) use self::founding::FOUNDERS_MAX;
pub use self::founding::Founder;
use self::group::Group;
pub use self::lookahead::LOOKAHEAD;
use self::node::Node;
pub use self::recovery::Recovery;
pub(crate) use self::serving::Door;
use self::upkeep::Upkeep;
use self::visit::prefetch_next;
use crate::Map;
use crate::action::{Action, Figures, GroupId, Seat, Tapped};
use crate::error::GroupError;
use crate::handle::Handle;
use crate::job::Guard;

/// All replicas on one node. [`Recovery::finish`] creates it, as the [crate's example](crate#example) shows.
///
/// The host passes in datagrams, client calls and I/O results. After any number of these inputs, it calls
/// [`poll_action`](Groups::poll_action) until that returns `None`, and then does the same with
/// [`poll_transmit`](Groups::poll_transmit). It also calls [`tick`](Groups::tick) at [`next_tick`](Groups::next_tick).
/// Each action may be performed immediately. The more inputs arrive between two rounds of polling, the more groups
/// share a datagram and an fsync.
///
/// | Call | Effect | Final event |
/// |---|---|---|
/// | [`found`](Groups::found) | creates a group with this node as its only voter | `Started` |
/// | [`found_together`](Groups::found_together) | creates a replica of a new group with several voters | `Started` |
/// | [`join`](Groups::join) | creates an empty replica of an existing group | `Started` |
/// | [`enter`](Groups::enter) | makes that replica a voter | `Entered` or `NotEntered` |
/// | [`remove`](Groups::remove), [`force_remove`](Groups::force_remove) | deletes a replica | `Removed` |
/// | [`restart`](Groups::restart) | restarts a replica from disk | `Started` or `Stopped` |
/// | [`restore`](Groups::restore), [`force_bootstrap`](Groups::force_bootstrap) | recovers a lost group | `Started` or `Stopped` |
///
/// A diverged state, a failed store or a panic stops one replica. A failed write to the log's directory stops the node.
///
/// Architecture Invariant: no message creates or removes a replica, and no caller chooses its identity. So a removed
/// replica never returns, and there are no tombstones.
pub struct Groups<S: StateMachine> {
    groups: Map<GroupId, Box<Group<S>>>,
    node: Node<S>,
    arrivals: Arrivals,
    upkeep: Upkeep,
}

impl<S: StateMachine> Groups<S> {
    /// Sets the list of the other nodes. Groups address their members only by [`NodeId`], so the host must keep the
    /// addresses and keys.
    pub fn set_peers(&mut self, now: Instant, nodes: &[NodeId]) {
        let node = &mut self.node;
        node.advance(now);
        let others: Vec<NodeId> = nodes.iter().copied().filter(|id| *id != node.id).collect();
        node.peers.set(&others, &mut || node.dice.draw());
        self.ping();
    }

    /// Advances the time, and fires the timers that are due. It may be called at any moment.
    pub fn tick(&mut self, now: Instant) {
        self.node.advance(now);
        self.keep_up();
        self.send_due_notices();
        while let Some((at, id)) = self.node.poll_timer() {
            if let Some(group) = self.groups.get_mut(&id) {
                group.handle_timer(&mut self.node, at);
            }
        }
    }

    /// Returns when [`tick`](Groups::tick) must next be called, which is at most a heartbeat interval away.
    #[must_use]
    pub fn next_tick(&self) -> Instant {
        let node = &self.node;
        let links = node.peers.next_tick().filter(|_| !node.has_failed);
        let at = [links, node.next_timer(), node.notices.next_tick()]
            .into_iter()
            .flatten()
            .fold(self.upkeep.due, Instant::min);
        node.reading.plus(at.since(node.now))
    }

    /// Returns the next action for the host. The groups take turns, and a disk batch is returned last, so that it
    /// includes the writes of all groups.
    #[must_use]
    pub fn poll_action(&mut self) -> Option<Action<S>> {
        self.poll_action_applying(&mut |_, _| Ok(()))
    }

    /// Like [`poll_action`](Groups::poll_action), but may apply commands within this call, which is much cheaper than a
    /// job for each command.
    ///
    /// Use it only for a state machine that is [quick](StateMachine::IS_QUICK), because all groups wait while it runs.
    /// On-disk stores, queries and long runs of commands still use jobs.
    ///
    /// ```
    /// # use raft_core::replica::StateMachine;
    /// # fn poll<S: StateMachine>(groups: &mut raft_groups::Groups<S>) {
    /// use std::panic::{AssertUnwindSafe, catch_unwind};
    ///
    /// let mut guard = |_, apply: &mut dyn FnMut()| catch_unwind(AssertUnwindSafe(apply)).map_err(|_| "it has panicked".into());
    /// while let Some(action) = groups.poll_action_applying(&mut guard) {
    ///     // Perform it as usual.
    /// }
    /// # }
    /// ```
    #[must_use]
    pub fn poll_action_applying(&mut self, guard: &mut Guard<'_>) -> Option<Action<S>> {
        let action = self.poll_turns(guard);
        if action.is_some() || self.node.has_failed {
            return action;
        }
        let job = self.poll_check().or_else(|| self.poll_collection());
        // A batch that creates a file blocks the refill, and only a failed refill shows that the disk is full.
        job.or_else(|| self.poll_reserve()).or_else(|| self.poll_batch())
    }

    /// Returns only the actions of the groups, and leaves the batch open. A host can call it between the inputs of a round, while their
    /// groups are in the processor's cache.
    #[doc(hidden)]
    #[must_use]
    #[inline]
    pub fn poll_turns(&mut self, guard: &mut Guard<'_>) -> Option<Action<S>> {
        loop {
            if let Some(action) = self.node.out.pop_front() {
                return Some(action);
            }
            if self.node.has_failed {
                return None;
            }
            if core::mem::take(&mut self.node.is_set_back) {
                self.distrust_disk();
                continue;
            }
            if !self.node.has_follow_up() && self.visit_next(guard) {
                continue;
            }
            let handle = self.poll_ready()?;
            match handle.get_mut(&mut self.groups) {
                Some(group) => group.take_turn(&mut self.node, guard),
                None => self.node.end_turns(handle.key),
            }
        }
    }

    /// Groups with an event go before those that have waited for a permit.
    #[inline]
    fn poll_ready(&mut self) -> Option<Handle<GroupId>> {
        let node = &mut self.node;
        if let Some(handle) = node.follow_up.take() {
            return Some(handle);
        }
        let now = node.now;
        let next = node.ready.pop_front().or_else(|| {
            let id = node.turns().find_map(|turns| turns.poll(now))?;
            // Only a full turn uses a permit, or returns it.
            self.groups.get_mut(&id).into_iter().for_each(|group| group.is_steady = false);
            Some(Handle::of(&self.groups, id))
        });
        prefetch_next(&self.groups, |position| node.ready.get(position).copied());
        node.begin_streak(next.map(|handle| handle.key));
        next
    }

    /// Returns the next datagram to send, and its receiver. The network may lose, duplicate or delay it.
    #[must_use]
    pub fn poll_transmit(&mut self, now: Instant) -> Option<(NodeId, &[u8])> {
        let now = self.node.advance(now);
        if self.node.has_failed { None } else { self.node.peers.poll_transmit(now) }
    }

    /// All replicas that are not being removed.
    pub fn seats(&self) -> impl Iterator<Item = Seat> {
        self.groups.values().filter(|group| !group.is_removed()).map(|group| group.seat)
    }

    /// Returns this node's replica of a group, for reading its status. The replica is detached from its state machine,
    /// so use [`inspect`](Groups::inspect) to access the state.
    ///
    /// # Errors
    /// Fails if the replica is not running.
    pub fn replica(&self, group: GroupId) -> Result<&Replica<S>, GroupError> {
        self.node.check_disk()?;
        let group = self.groups.get(&group).ok_or(GroupError::Unknown(group))?;
        group.replica().ok_or_else(|| group.refusal())
    }

    /// Returns the other nodes that are reachable in both directions and have a working disk.
    #[must_use]
    pub fn present(&self) -> &[NodeId] {
        &self.node.peers.present
    }

    /// Returns the measurements of the link to each other node.
    pub fn links(&self) -> impl Iterator<Item = (NodeId, LinkFigures)> {
        self.node.peers.figures()
    }

    /// Whether the disk has failed, in a batch or a job.
    #[must_use]
    pub fn has_failed(&self) -> bool {
        self.node.has_failed
    }

    /// Returns statistics of the whole node. The cost grows with the number of replicas.
    #[must_use]
    pub fn figures(&self) -> Figures {
        let (node, running) = (&self.node, || self.groups.values().filter_map(|group| group.replica()));
        Figures {
            groups: self.groups.len(),
            running: running().count(),
            quiet: running().filter(|replica| replica.raft().is_quiet()).count(),
            leaders: node.leaders,
            memory_bytes: node.memory.bytes,
            live_bytes: node.log.live_bytes(),
            log_bytes: node.log.file_bytes(),
            messages_sent: node.peers.messages_sent,
            is_disk_low: node.is_disk_low(),
        }
    }

    /// What has happened since the last call. Nothing is kept before the first one.
    #[doc(hidden)]
    pub fn tap(&mut self) -> Vec<Tapped> {
        self.node.tapped.replace(Vec::new()).unwrap_or_default()
    }

    /// Checks everything that must hold between two calls.
    ///
    /// # Errors
    /// The broken rule: a defect of this crate.
    #[doc(hidden)]
    pub fn check_invariants(&self) -> Result<(), String> {
        self.node.log.check_invariants()?;
        if self.groups.values().map(|group| group.held).sum::<u64>() != self.node.memory.bytes {
            return Err("the memory of the node is that of its groups".into());
        }
        self.groups.values().filter_map(|group| group.replica()).try_for_each(Replica::check_invariants)
    }
}

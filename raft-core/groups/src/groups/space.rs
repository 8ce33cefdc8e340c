//! What the node does when its disk fills, and how it keeps one group from filling it.
//!
//! | when | the node |
//! |---|---|
//! | a snapshot does not fit | puts that snapshot off, and removes the spare files of the log |
//! | the disk is *low*: the host says so, or the log can't refill its reserve | keeps no spare files, refuses new replicas and commands, and hands over each group that wakes |
//! | the log lives on its reserve | also puts all snapshots off, since they would take the space that the reserve needs back |
//! | the reserve is used up | also drops appends, as if the network had lost them |
//! | the log is twice as long as it should be | drops the appends of the groups that do not keep up with their share |

use alloc::collections::BTreeSet;

use raft_core::replica::{Replica, StateMachine};
use raft_core::{Configuration, Member, Span};

use super::Groups;
use super::group::Group;
use super::lifecycle::Phase;
use super::node::Node;
use crate::action::{Action, Event, GroupId};
use crate::job::{Job, Task};

/// A snapshot that did not fit is tried again after about this many election timeouts.
pub(super) const RETRY_TIMEOUTS: u64 = 8;

#[derive(Default)]
pub(super) struct Space {
    /// The host has said that the disk is low.
    is_low: bool,
    /// The disk had no space for the reserve. The next round tries again.
    pub(super) is_refill_put_off: bool,
    /// The log has more than twice `log_bytes_max`, although snapshots are requested above that limit.
    is_log_long: bool,
    /// The groups whose snapshots did not fit.
    pub(super) put_off: BTreeSet<GroupId>,
}

impl<S: StateMachine> Groups<S> {
    /// Reports whether the disk has less free space than the host wants to keep. While the disk is low, the node
    /// refuses new replicas, and hands over the leadership of each group that wakes. As a leader, it accepts only
    /// commands that [free space](StateMachine::frees_room). A restart of the node clears the flag.
    ///
    /// Without this call, the node behaves in the same way once the disk is actually full, and then relies on a reserve
    /// of about two log segments. A host with on-disk stores should report a low disk before that point, because a
    /// store that can't grow stops its replica.
    pub fn handle_disk_low(&mut self, is_low: bool) {
        self.node.space.is_low = is_low;
    }

    pub(super) fn poll_reserve(&mut self) -> Option<Action<S>> {
        if self.node.space.is_refill_put_off {
            return None;
        }
        let (file, bytes) = self.node.log.poll_reserve()?;
        Some(Action::Job(Job::new(None, Task::Reserve(file, bytes))))
    }

    pub(super) fn retry_snapshots(&mut self) {
        let node = &mut self.node;
        while !node.log.is_disk_full()
            && let Some(id) = node.space.put_off.pop_first()
        {
            if let Some(running) = self.groups.get_mut(&id).and_then(|group| group.wake(node)) {
                running.replica.take_snapshot();
            }
        }
    }
}

impl<S: StateMachine> Node<S> {
    pub(super) fn is_disk_low(&self) -> bool {
        self.space.is_low || self.log.is_disk_full()
    }

    /// Whether no disk is low, and the log is not too long.
    #[inline]
    pub(super) fn has_space(&self) -> bool {
        !self.is_disk_low() && !self.peers.has_low_disk && !self.space.is_log_long
    }

    /// Call it after each batch.
    pub(super) fn review_log_length(&mut self) {
        self.space.is_log_long = self.log.live_bytes() / 2 > self.options.log_bytes_max;
    }

    /// Makes a leader refuse commands while they would need a low disk, its own or another voter's.
    ///
    /// A replica is not told that its own disk is the low one, because an unfit member keeps its group awake. [`Group::leave_low_disk`]
    /// asks the leadership policy for a successor instead.
    #[inline]
    pub(super) fn pass_disk_state(&self, replica: &mut Replica<S>, refuses: &mut bool) {
        if !*refuses && !self.is_disk_low() && !self.peers.has_low_disk {
            return;
        }
        let raft = replica.raft();
        *refuses = raft.is_leader() && (self.is_disk_low() || self.needs_low_peer(raft.configuration()));
        replica.handle_disk_low(*refuses);
        replica.handle_voters_low(*refuses);
    }

    fn needs_low_peer(&self, members: &Configuration) -> bool {
        let is_there = |member: Member| member.id == self.id || self.peers.present.contains(&member.id);
        members.is_quorum(is_there)
            && !members.is_quorum(|member| is_there(member) && !self.peers.is_low(member.id))
    }
}

impl<S: StateMachine> Group<S> {
    /// Whether the group may add entries to the log. It may not while the log is long and its own state machine is the cause: it has more than
    /// its share of committed entries that it has not applied, or that wait for a snapshot which is being written.
    #[inline]
    pub(super) fn may_append(&self, node: &Node<S>) -> bool {
        let Some(replica) = self.replica().filter(|_| node.space.is_log_long) else { return true };
        let raft = replica.raft();
        let done = if replica.is_taking_snapshot() { raft.snapshot_last().index } else { replica.applied() };
        let share = node.options.log_bytes_max / node.memory.groups as u64;
        !node.log.has_more_bytes(self.slot, done.next()..=raft.status().commit, share)
    }

    /// Whether one job or snapshot has kept the group from appending for an election timeout. Each leader has unapplied entries for a moment,
    /// and with a small share, handing over for those would never end.
    fn is_stuck_on_long_log(&self, node: &Node<S>) -> bool {
        let Phase::Running(running) = &self.phase else { return false };
        !self.may_append(node)
            && (running.applier.is_none() || running.replica.is_taking_snapshot())
            && node.now.since(self.applies_since) >= node.timeout()
    }

    /// An awake leader that is stuck on a long log, or whose disk is low, hands over to a voter with space. A quiet one needs no space, so it
    /// stays until its next request.
    #[inline]
    pub(super) fn leave_low_disk(&mut self, node: &Node<S>) {
        let lacks_space = (self.refuses_commands && node.is_disk_low())
            || (self.is_leader && self.is_stuck_on_long_log(node));
        let Some(running) = self.phase.running().filter(|_| lacks_space) else { return };
        let (raft, has_space) = (running.replica.raft(), |id| !node.peers.is_low(id));
        let load = |id| (node.peers.present.contains(&id) && has_space(id)).then_some(0);
        if let Some(to) = raft.successor_for(&load, true).filter(|_| !raft.is_quiet()) {
            // After a refusal, the next turn tries again.
            let _ = running.replica.transfer_leadership(node.now, Some(to.id));
        }
    }

    /// Its own snapshot, or one that it is receiving, did not fit on the disk.
    pub(super) fn handle_no_space(&mut self, node: &mut Node<S>, is_received: bool) {
        let id = self.seat.group;
        let Some(running) = self.phase.running() else { return };
        node.tell(id, Event::SnapshotPutOff);
        node.log.remove_spare_files();
        if is_received {
            self.receives_from = node.now.plus(Span(RETRY_TIMEOUTS * node.timeout().0));
            // The start removes the file, and makes the leader begin again.
            self.restart(node, false);
        } else {
            running.replica.handle_snapshot_put_off();
            node.writing.end_if(id, || true);
            node.space.put_off.insert(id);
        }
    }

    /// Whether it takes pieces of a snapshot. A newcomer can wait for space, and a voter may be needed.
    pub(super) fn may_receive(&self, node: &Node<S>, is_voter: bool) -> bool {
        self.receives_from <= node.now && !node.log.is_reserve_short() && (is_voter || !node.space.is_low)
    }
}

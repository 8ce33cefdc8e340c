//! Commit notices wait briefly, because the next append of a busy group makes them needless.
//!
//! A notice costs a follower a turn, which is nearly as much as the append did. The core decides which notices may wait. They wait as
//! long as the last batch of the log took, or a few times that, because the clients of a busy node need longer for their next command.
//! One queue for the whole node is also their timer.

use alloc::collections::VecDeque;

use raft_core::replica::StateMachine;
use raft_core::{Instant, Span};

use super::Groups;
use super::group::Group;
use super::node::Node;
use crate::action::GroupId;

/// The least delay. A feed or a stale read at a follower sees a command later by the delay, or by a heartbeat interval if that is shorter.
const DELAY_MIN: Span = Span(1_000);
/// The number of delayed notices from which a node counts as busy. One pass of its event loop then takes about as long as a batch.
const BUSY_LEADERS: usize = 32;
/// The delay on such a node, in batches. The next command is three hand-overs away: to the state machine, to the client, and back.
const BUSY_BATCHES: u64 = 3;

/// The leaders with a delayed notice, each with the end of its delay.
#[derive(Default)]
pub(super) struct Notices(VecDeque<(Instant, GroupId)>);

impl Notices {
    pub(super) fn next_tick(&self) -> Option<Instant> {
        self.0.front().map(|(at, _)| *at)
    }
}

impl<S: StateMachine> Groups<S> {
    pub(super) fn send_due_notices(&mut self) {
        let node = &mut self.node;
        while let Some((_, id)) = node.notices.0.pop_front_if(|(at, _)| *at <= node.now) {
            let Some(group) = self.groups.get_mut(&id) else { continue };
            group.has_delayed_notice = false;
            if group.replica().is_some_and(|replica| replica.raft().has_delayed_notice()) {
                group.wake(node).into_iter().for_each(|running| running.replica.send_notices());
            }
        }
    }
}

impl<S: StateMachine> Group<S> {
    /// Call it at the end of a turn.
    #[inline]
    pub(super) fn delay_notices(&mut self, node: &mut Node<S>) {
        if !self.has_delayed_notice
            && self.replica().is_some_and(|replica| replica.raft().has_delayed_notice())
        {
            self.has_delayed_notice = true;
            let batches = if node.notices.0.len() < BUSY_LEADERS { 1 } else { BUSY_BATCHES };
            let delay = Span(node.writes.last_took.0.saturating_mul(batches)).max(DELAY_MIN);
            node.notices.0.push_back((node.now.plus(delay), self.seat.group));
        }
    }
}

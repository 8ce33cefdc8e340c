//! What the node does by the clock: pings, seals, the length of the log, and the spread of the leaders.

use alloc::vec::Vec;

use raft_core::replica::StateMachine;
use raft_core::{Advice, Instant, NodeId, Span};

use super::Groups;
use super::scrubbing::Scrubbing;
use super::space::RETRY_TIMEOUTS;
use crate::action::GroupId;
use crate::options::Options;
use crate::peers::Ping;

/// A batch that takes so many election timeouts makes the node absent. By then each leader that has written has stepped down.
const STALL_TIMEOUTS: u64 = 4;
/// The interval between two seals of a log with several groups, in election timeouts.
const SEAL_TIMEOUTS: u64 = 2;
/// So many of the longest logs are asked for a snapshot in each election timeout, for each of `copies_max`.
const ASKED_FOR_A_COPY: usize = 32;
/// A round of balancing looks at so many groups for each one that it may hand over.
const LOOKS_FOR_A_HANDOVER: usize = 8;

#[derive(Default)]
pub(super) struct Upkeep {
    /// The next ping.
    pub(super) due: Instant,
    /// The next round of the rarer work, and how many there were.
    round_due: Instant,
    rounds: u64,
    /// The disk has refused a read. The next round tries again.
    pub(super) is_collection_put_off: bool,
    is_draining: bool,
    /// Balancing goes on after the group at this position.
    balanced: usize,
    pub(super) scrubbing: Scrubbing,
}

impl Upkeep {
    pub(super) fn new(now: Instant, options: &Options) -> Upkeep {
        let mut upkeep = Upkeep { due: now, round_due: now, ..Upkeep::default() };
        upkeep.scrubbing.due = (options.scrub_bytes_per_second > 0).then(|| now.plus(options.scrub_pause));
        upkeep
    }
}

impl<S: StateMachine> Groups<S> {
    /// Starts or ends draining this node. A draining node hands over the leadership of each group that it leads, and
    /// leader balancing gives it no new groups. It still votes and replicates.
    ///
    /// The node is drained when [`Figures::leaders`](crate::Figures::leaders) is 0. It remains the leader of a group
    /// that has no other suitable voter. A restart of the node also ends the drain.
    pub fn drain(&mut self, is_draining: bool) {
        self.upkeep.is_draining = is_draining;
    }

    pub(super) fn keep_up(&mut self) {
        let (now, upkeep) = (self.node.now, &mut self.upkeep);
        if now < upkeep.due {
            return;
        }
        upkeep.due = now.plus(self.node.options.replica.raft.heartbeat_interval);
        if self.node.has_failed {
            return;
        }
        self.node.turns().for_each(|turns| turns.expire(now));
        self.node.copying.divide(now);
        self.node.sending.divide(now);
        self.node.receiving.divide(now);
        if upkeep.round_due <= now {
            (upkeep.round_due, upkeep.is_collection_put_off) = (now.plus(self.node.timeout()), false);
            upkeep.rounds += 1;
            for turns in [&mut self.node.waking, &mut self.node.electing] {
                turns.adapt(self.node.peers.is_congested, self.node.options.wakes_max);
            }
            if upkeep.rounds.is_multiple_of(SEAL_TIMEOUTS) {
                self.shrink_writes();
            }
            self.seal_if_due();
            if self.upkeep.rounds.is_multiple_of(RETRY_TIMEOUTS) {
                self.retry_snapshots();
            }
            self.node.space.is_refill_put_off = false;
            self.node.writes.retry_postponed();
            self.shorten_log();
            self.balance();
        }
        self.ping();
    }

    /// A seal adds two syncs to a batch. Under load it only limits how many groups a damaged batch can hit, so one group does without.
    fn seal_if_due(&mut self) {
        let is_due = if self.groups.len() > 1 {
            self.upkeep.rounds.is_multiple_of(SEAL_TIMEOUTS)
        } else {
            self.node.now.since(self.node.writes.began) >= self.node.timeout()
        };
        if is_due {
            self.seal();
        }
    }

    pub(super) fn ping(&mut self) {
        let node = &mut self.node;
        let is_stalled = node.log.is_writing()
            && node.now.since(node.writes.began) >= Span(STALL_TIMEOUTS * node.timeout().0);
        let takes_leaders = !self.upkeep.is_draining && !node.waking.has_line() && !node.is_disk_low();
        let ping = Ping {
            is_well: !is_stalled,
            takes_leaders,
            leaders: node.leaders as u64,
            level: Some(node.options.replica.raft.feature_level),
            has_low_disk: node.is_disk_low(),
            is_slow: node.is_slow(),
            ..Ping::default()
        };
        node.peers.ping(node.now, ping);
        self.review_presence();
    }

    fn shorten_log(&mut self) {
        let node = &mut self.node;
        let mut excess = node.log.live_bytes().saturating_sub(node.options.log_bytes_max);
        if excess == 0 {
            return;
        }
        // A snapshot may free less than it covers. Without a margin, each round would wake one more group.
        excess += node.options.log_bytes_max / 8;
        let running = self.groups.iter().filter_map(|(id, group)| Some((group.replica()?, *id)));
        let running = running.filter(|(replica, id)| {
            !matches!(replica.advice(), Some(Advice::StateTooLong { .. })) && !node.space.put_off.contains(id)
        });
        // A group with half of its share is not the cause.
        let least = node.options.log_bytes_max / 2 / self.groups.len() as u64;
        let mut gains: Vec<(u64, GroupId)> =
            running.map(|(replica, id)| (replica.raft().applied_since_snapshot(), id)).collect();
        gains.sort_unstable();
        for (gain, id) in
            gains.into_iter().rev().take(ASKED_FOR_A_COPY.saturating_mul(node.options.copies_max))
        {
            let Some(group) = self.groups.get_mut(&id).filter(|_| excess > 0 && gain > least) else { break };
            group.wake(node).into_iter().for_each(|running| running.replica.take_snapshot());
            excess = excess.saturating_sub(gain);
        }
    }

    /// Hands groups to the voters that lead the fewest.
    fn balance(&mut self) {
        let (node, upkeep) = (&mut self.node, &mut self.upkeep);
        let (is_draining, mut own) = (upkeep.is_draining, node.leaders as u64);
        // The leadership policy would take the groups from a slow node again. It is the last resort of a drain, and equal to other slow ones.
        let load = |ping: Ping| if ping.is_slow && !node.is_slow() { u64::MAX } else { ping.leaders };
        let mut takers: Vec<(NodeId, u64)> = node.peers.takers().map(|(id, ping)| (id, load(ping))).collect();
        let gives = |own: u64, theirs: u64| own > 0 && (is_draining || own - 1 > theirs);
        let is_calm = !node.waking.has_line() && !node.peers.is_congested;
        let is_on = is_draining || (node.options.balances_leaders && is_calm);
        // The other nodes may give to the same one meanwhile.
        let givers = if is_draining { 1 } else { takers.len() as u64 };
        // Elections go first. But groups that can elect nobody stay in line for ever.
        let most = if node.electing.has_line() && !is_draining { 1 } else { node.waking.most() };
        let least = own.saturating_sub(most as u64);
        for _ in 0..self.groups.len().min(LOOKS_FOR_A_HANDOVER.saturating_mul(node.options.wakes_max)) {
            if !is_on || own == least || !takers.iter().any(|(_, theirs)| gives(own, *theirs)) {
                return;
            }
            upkeep.balanced = (upkeep.balanced + 1) % self.groups.len();
            let group = &mut self.groups[upkeep.balanced];
            let Some(raft) = group.replica().map(|replica| replica.raft()) else { continue };
            let load =
                |id| takers.iter().find(|it| it.0 == id && gives(own, it.1)).map(|(_, theirs)| *theirs);
            let successor = raft.successor_for(&load, is_draining).map(|voter| voter.id);
            if let Some((to, theirs)) = takers.iter_mut().find(|(id, _)| Some(*id) == successor)
                && group
                    .wake(node)
                    .is_some_and(|running| running.replica.transfer_leadership(node.now, Some(*to)).is_ok())
            {
                (own, *theirs) = (own - 1, theirs.saturating_add(givers));
            }
        }
    }
}

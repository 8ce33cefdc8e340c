//! The healing after the chaos: a quorum is chosen and healed, and the faults of all other nodes become permanent.

use std::cmp::Reverse;

use raft_core::message::VoteDecision;

use super::liveness::{Phase, Stage};
use super::rot::OF_LAST_WRITES;
use super::{Event, Planned, World};
use crate::choices::Draw;
use crate::counts::Effect;
use crate::failure::Failure;
use crate::machine::Machine;
use crate::node::Condition;
use crate::schedule::{FaultKind, Target, nodes_of};
use crate::workload::Workload;

/// The longest time for which a disk of the healed core has no room, in election timeouts.
const FULL_TIMEOUTS_MAX: u64 = 10;

/// The healing sets a clock back by at most this many microseconds: two weeks, and never below zero.
const BACK_MAX: u64 = 1 << 40;

impl<S: Machine, W: Workload<S>> World<S, W> {
    /// Ends the chaos.
    ///
    /// # Errors
    /// An oracle or a check failed.
    pub(crate) fn heal(&mut self) -> Result<(), Failure> {
        self.check_throughput()?;
        let late_voter = self.late_voter();
        let core = self.draw_core(late_voter);
        self.record_healing(core);
        let stage = Stage::Resting { deadline: self.bound() };
        self.phase = Phase::Closing { core, stage, since: self.now, converged: None };
        self.struck = self.now;
        self.network.heal(core);
        self.elections.note_healing();
        // What clients waited for in vain says nothing about the healed core. Their patience would exceed its bound.
        self.clients.iter_mut().for_each(|client| client.vain = 0);
        self.note_digests();
        self.end_waits(core);
        for node in 0..self.nodes.len() {
            if core >> node & 1 == 1 {
                self.heal_node(node)?;
            } else {
                self.abandon(node, core);
            }
        }
        match late_voter {
            Some(node) => self.need_late_voter(core, node),
            None => self.rot_follower(core),
        }
    }

    /// Some runs have one last damage: a follower of the core loses one of its last writes and restarts, and its leader stays. No
    /// later election makes up for a leader that does not notice.
    fn rot_follower(&mut self, core: u16) -> Result<(), Failure> {
        let (stream, timeout) = (self.fault_stream, self.setup.settings.election_timeout);
        let (is_drawn, number) = {
            let mut d = Draw::new(&mut self.choices, stream);
            (d.below(4) == 3, d.below(1 << 32))
        };
        let leader = self.leader();
        let is_whole = |node: usize| core >> node & 1 == 1 && !self.nodes[node].damaged;
        let follower = nodes_of(self.members_of(core)).find(|node| is_whole(*node) && Some(*node) != leader);
        // The others must be able to elect a leader, should this one step down.
        let is_spared = self.can_elect_with(|node| {
            if is_whole(node) && Some(node) != follower {
                VoteDecision::Granted
            } else {
                VoteDecision::Refused
            }
        });
        let has_rot = self.setup.faults.iter().any(|fault| matches!(fault.what, FaultKind::Rot(..)));
        match follower.filter(|_| is_drawn && is_spared && leader.is_some() && has_rot) {
            Some(node) => {
                self.struck = self.struck.max(self.now + timeout);
                self.rot(Target::Nodes(1 << node), OF_LAST_WRITES | number << 8, timeout / 8)
            }
            None => Ok(()),
        }
    }

    /// Draws the core: a quorum of undamaged nodes, perhaps more of them, and perhaps some nodes under repair. In a cluster with
    /// an even number of nodes, one node of the quorum may be under repair, since its vote counts.
    fn draw_core(&mut self, late_voter: Option<usize>) -> u16 {
        if self.setup.has_changes() || !self.can_elect_among(u16::MAX) {
            return self.draw_core_of_changes(late_voter);
        }
        let stream = self.fault_stream;
        let (mut whole, mut damaged): (Vec<usize>, Vec<usize>) =
            (0..self.nodes.len()).partition(|node| !self.nodes[*node].damaged);
        let quorum = self.nodes.len() / 2 + 1;
        let is_one_spared = self.nodes.len().is_multiple_of(2) && !damaged.is_empty();
        let least = (quorum - usize::from(is_one_spared)).min(whole.len());
        let size = self.choices.between(stream, least as u64, whole.len() as u64);
        let mut core = 0u16;
        for _ in 0..size {
            let place = self.choices.below(stream, whole.len() as u64) as usize;
            core |= 1 << whole.swap_remove(place);
        }
        if (core.count_ones() as usize) < quorum {
            let place = self.choices.below(stream, damaged.len() as u64) as usize;
            core |= 1 << damaged.swap_remove(place);
        }
        for node in damaged {
            if self.choices.below(stream, 2) == 1 {
                core |= 1 << node;
            }
        }
        if (core.count_ones() as usize) < self.nodes.len() {
            self.counts.add(Effect::CoreSmallerThanCluster);
        }
        core
    }

    /// Draws the core of a cluster whose members change: nodes in any order, until they elect a leader under each configuration
    /// that may still decide something; and perhaps some more nodes, members or not. A voter that does not know it yet comes first, and
    /// then no node is added that is not needed.
    fn draw_core_of_changes(&mut self, late_voter: Option<usize>) -> u16 {
        let stream = self.fault_stream;
        let mut left: Vec<usize> = (0..self.nodes.len()).filter(|node| Some(*node) != late_voter).collect();
        let mut core = late_voter.map_or(0u16, |node| 1 << node);
        while !left.is_empty() {
            let place = self.choices.below(stream, left.len() as u64) as usize;
            let node = left.swap_remove(place);
            let is_enough = self.can_elect_with(|node| {
                if core >> node & 1 == 1 { self.vote_of_disk(node) } else { VoteDecision::Refused }
            });
            if !is_enough || (late_voter.is_none() && self.choices.below(stream, 2) == 1) {
                core |= 1 << node;
            }
        }
        if (core.count_ones() as usize) < self.nodes.len() {
            self.counts.add(Effect::CoreSmallerThanCluster);
        }
        core
    }

    fn heal_node(&mut self, node: usize) -> Result<(), Failure> {
        self.nodes[node].condition = Condition::default();
        self.tell_room(node);
        self.leave_behind(node);
        if self.nodes[node].clock.recover(self.now) {
            self.excuse_office(node);
        }
        let generation = self.nodes[node].generation;
        if self.nodes[node].is_down() {
            self.plan(self.now, Event::Start { node: node as u8, generation });
        }
        let config = self.config(node).raft;
        self.reconfigure(node, config)?;
        self.wake(node);
        // Messages that a pause put off still arrive late.
        self.drain(node)
    }

    /// Some nodes of the healed core still have a full disk for a while. Some have a clock that was just corrected: it had been
    /// ahead, perhaps for days.
    fn leave_behind(&mut self, node: usize) {
        let (stream, timeout) = (self.fault_stream, self.setup.settings.election_timeout);
        let mut d = Draw::new(&mut self.choices, stream);
        let (full, back) = (d.below(4) == 3, d.below(8) == 7);
        let (full_timeouts, by) = (d.between(1, FULL_TIMEOUTS_MAX), d.log_uniform(timeout, BACK_MAX));
        if full && self.setup.leftovers {
            let full_until = self.now + full_timeouts * timeout;
            self.nodes[node].fill_disk(full_until, 0);
            self.struck = self.struck.max(full_until);
        }
        if back && self.setup.leftovers {
            self.set_back(node, by);
        }
    }

    /// Ends the waiting time of disk operations that a pause, a stall or a slow disk put off, perhaps for long.
    fn end_waits(&mut self, core: u16) {
        let now = self.now;
        let queue = std::mem::take(&mut self.queue).into_iter();
        let sooner = |Reverse(mut planned): Reverse<Planned>| {
            if planned.event.disk().is_some_and(|node| core >> node & 1 == 1) {
                planned.at = now;
            }
            Reverse(planned)
        };
        self.queue = queue.map(sooner).collect();
    }

    /// A node outside of the core keeps its faults, or gets worse ones.
    fn abandon(&mut self, node: usize, core: u16) {
        self.note_outside(node);
        let others: Vec<usize> = nodes_of(core).collect();
        let stream = self.fault_stream;
        let (deaf, mute) = match self.choices.below(stream, 4) {
            0 => (true, true),
            1 => (true, false),
            2 => (false, true),
            _ => {
                self.nodes[node].condition.abandoned = true;
                (true, true)
            }
        };
        for other in others {
            if deaf {
                self.network.sever(other, node);
            }
            if mute {
                self.network.sever(node, other);
            }
        }
    }
}

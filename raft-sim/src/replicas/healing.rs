//! The healing after the chaos: a quorum is chosen and healed, and the faults of all other nodes become permanent.

use raft_core::message::VoteDecision;

use super::Host;
use super::rot::OF_LAST_WRITES;
use crate::choices::Draw;
use crate::cluster::phase::{Phase, Stage};
use crate::counts::Effect;
use crate::env::{Condition, Event, Period};
use crate::failure::Breach;
use crate::rules::fact::Fact;
use crate::schedule::{FaultKind, Target, nodes_of};

/// The longest time for which a disk of the healed core has no room, in election timeouts.
const FULL_TIMEOUTS_MAX: u64 = 10;

/// The healing sets a clock back by at most this many microseconds: two weeks, and never below zero.
const BACK_MAX: u64 = 1 << 40;

impl Host<'_, '_> {
    /// Ends the chaos.
    ///
    /// # Errors
    /// An oracle or a check failed.
    pub(crate) fn heal(&mut self) -> Result<(), Breach> {
        self.check(Fact::ChaosEnded)?;
        let late_voter = self.late_voter();
        let core = self.draw_core(late_voter);
        self.env.record_healing(core);
        let stage = Stage::Resting { deadline: self.scene().bound() };
        self.cluster.phase = Phase::Closing { core, stage, since: self.env.now, converged: None };
        (self.env.period, self.env.struck) = (Period::Healed, self.env.now);
        self.env.network.heal(core);
        self.note(Fact::Healed);
        // What clients waited for in vain says nothing about the healed core. Their patience would exceed its bound.
        self.clients.forget_waits();
        self.env.end_waits(core);
        for node in 0..self.cluster.nodes.len() {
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
    fn rot_follower(&mut self, core: u16) -> Result<(), Breach> {
        let (stream, timeout) = (self.env.fault_stream, self.env.setup.settings.election_timeout);
        let (is_drawn, number) = {
            let mut d = Draw::new(&mut self.env.choices, stream);
            (d.below(4) == 3, d.below(1 << 32))
        };
        let leader = self.cluster.leader();
        let is_whole = |node: usize| core >> node & 1 == 1 && !self.cluster.nodes[node].damaged;
        let follower =
            nodes_of(self.cluster.members_of(core)).find(|node| is_whole(*node) && Some(*node) != leader);
        // The others must be able to elect a leader, should this one step down.
        let is_spared = self.scene().can_elect_with(|node| {
            if is_whole(node) && Some(node) != follower {
                VoteDecision::Granted
            } else {
                VoteDecision::Refused
            }
        });
        let has_rot = self.env.setup.faults.iter().any(|fault| matches!(fault.what, FaultKind::Rot(..)));
        match follower.filter(|_| is_drawn && is_spared && leader.is_some() && has_rot) {
            Some(node) => {
                self.env.struck = self.env.struck.max(self.env.now + timeout);
                self.rot(Target::Nodes(1 << node), OF_LAST_WRITES | number << 8, timeout / 8)
            }
            None => Ok(()),
        }
    }

    /// Draws the core: a quorum of undamaged nodes, perhaps more of them, and perhaps some nodes under repair. In a cluster with
    /// an even number of nodes, one node of the quorum may be under repair, since its vote counts.
    fn draw_core(&mut self, late_voter: Option<usize>) -> u16 {
        if self.env.setup.has_changes() || !self.scene().can_elect_among(u16::MAX) {
            return self.draw_core_of_changes(late_voter);
        }
        let stream = self.env.fault_stream;
        let (mut whole, mut damaged): (Vec<usize>, Vec<usize>) =
            (0..self.cluster.nodes.len()).partition(|node| !self.cluster.nodes[*node].damaged);
        let quorum = self.cluster.nodes.len() / 2 + 1;
        let is_one_spared = self.cluster.nodes.len().is_multiple_of(2) && !damaged.is_empty();
        let least = (quorum - usize::from(is_one_spared)).min(whole.len());
        let size = self.env.choices.between(stream, least as u64, whole.len() as u64);
        let mut core = 0u16;
        for _ in 0..size {
            let place = self.env.choices.below(stream, whole.len() as u64) as usize;
            core |= 1 << whole.swap_remove(place);
        }
        if (core.count_ones() as usize) < quorum {
            let place = self.env.choices.below(stream, damaged.len() as u64) as usize;
            core |= 1 << damaged.swap_remove(place);
        }
        for node in damaged {
            if self.env.choices.below(stream, 2) == 1 {
                core |= 1 << node;
            }
        }
        if (core.count_ones() as usize) < self.cluster.nodes.len() {
            self.env.counts.add(Effect::CoreSmallerThanCluster);
        }
        core
    }

    /// Draws the core of a cluster whose members change: nodes in any order, until they elect a leader under each configuration
    /// that may still decide something; and perhaps some more nodes, members or not. A voter that does not know it yet comes first, and
    /// then no node is added that is not needed.
    fn draw_core_of_changes(&mut self, late_voter: Option<usize>) -> u16 {
        let stream = self.env.fault_stream;
        let mut left: Vec<usize> =
            (0..self.cluster.nodes.len()).filter(|node| Some(*node) != late_voter).collect();
        let mut core = late_voter.map_or(0u16, |node| 1 << node);
        while !left.is_empty() {
            let place = self.env.choices.below(stream, left.len() as u64) as usize;
            let node = left.swap_remove(place);
            let is_enough = self.scene().can_elect_with(|node| {
                if core >> node & 1 == 1 { self.scene().vote_of_disk(node) } else { VoteDecision::Refused }
            });
            if !is_enough || (late_voter.is_none() && self.env.choices.below(stream, 2) == 1) {
                core |= 1 << node;
            }
        }
        if (core.count_ones() as usize) < self.cluster.nodes.len() {
            self.env.counts.add(Effect::CoreSmallerThanCluster);
        }
        core
    }

    fn heal_node(&mut self, node: usize) -> Result<(), Breach> {
        self.env.machines[node].condition = Condition::default();
        self.tell_room(node);
        self.leave_behind(node);
        if self.env.machines[node].clock.recover(self.env.now) {
            self.excuse_office(node);
        }
        let generation = self.env.machines[node].generation;
        if self.cluster.nodes[node].is_down() {
            self.env.plan(self.env.now, Event::Start { node: node as u8, generation });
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
        let (stream, timeout) = (self.env.fault_stream, self.env.setup.settings.election_timeout);
        let mut d = Draw::new(&mut self.env.choices, stream);
        let (full, back) = (d.below(4) == 3, d.below(8) == 7);
        let (full_timeouts, by) = (d.between(1, FULL_TIMEOUTS_MAX), d.log_uniform(timeout, BACK_MAX));
        if full && self.env.setup.leftovers {
            let full_until = self.env.now + full_timeouts * timeout;
            self.env.machines[node].fill_disk(full_until, 0);
            self.env.struck = self.env.struck.max(full_until);
        }
        if back && self.env.setup.leftovers {
            self.set_back(node, by);
        }
    }

    /// A node outside of the core keeps its faults, or gets worse ones.
    fn abandon(&mut self, node: usize, core: u16) {
        self.note(Fact::Outside { node });
        let others: Vec<usize> = nodes_of(core).collect();
        let stream = self.env.fault_stream;
        let (deaf, mute) = match self.env.choices.below(stream, 4) {
            0 => (true, true),
            1 => (true, false),
            2 => (false, true),
            _ => {
                self.env.machines[node].condition.abandoned = true;
                (true, true)
            }
        };
        for other in others {
            if deaf {
                self.env.network.sever(other, node);
            }
            if mute {
                self.env.network.sever(node, other);
            }
        }
    }
}

//! Faults that are aimed at the leader. A schedule that does not see the run would hardly ever arrange them.

use raft_core::message::Message;

use super::Host;
use super::faults::TAIL;
use super::rot::OF_LAST_WRITES;
use crate::choices::PPM;
use crate::counts::Effect;
use crate::env::Event;
use crate::failure::Breach;
use crate::schedule::{Shape, Target, kinds};

/// A leader whose old answers are to be delivered again.
#[derive(Clone, Copy, Debug)]
pub(super) struct Again {
    fault: u32,
    node: usize,
    /// The generation of the process that received the answers.
    generation: u32,
    step: Step,
    /// The step ends at this time at the latest.
    until: u64,
    /// The longest duration of a step.
    span: u64,
}

/// How often during a step the simulator checks whether the next step may begin.
const LOOKS: u64 = 32;
/// The kinds of message that carry entries or pieces of snapshots.
const ENTRIES: u32 = 1 << kinds::APPEND | 1 << kinds::CHUNK;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// The old leader is cut off with a tail.
    Deposed,
    /// The old leader catches up with its successor.
    Following,
    /// The successor is cut off, and only the old leader may request votes.
    Campaigning,
}

impl Host<'_, '_> {
    /// The leader is cut off, and its clock goes so many times slower: it stays leader in its own view.
    pub(super) fn slow_leader(&mut self, number: u32, factor: u32, until: u64) {
        let Some(leader) = self.cluster.leader().filter(|_| self.faults.slow_clock.is_none()) else {
            return;
        };
        self.env.counts.add(Effect::SlowClocks);
        self.faults.slow_clock = Some((number, leader));
        let ppm = PPM / u64::from(factor.max(1));
        self.env.machines[leader].clock.slow_down(self.env.now, ppm as u32);
        self.excuse_office(leader);
        self.env.network.cut(number, Shape::Leader, self.env.apart(&[leader]), u32::MAX);
        self.env.plan(until, Event::FaultEnds { fault: number });
    }

    /// The clock that a fault slowed down runs at its own rate again.
    pub(super) fn end_slow_clock(&mut self, fault: u32) -> Result<(), Breach> {
        let Some((_, node)) = self.faults.slow_clock.filter(|(of, _)| *of == fault) else { return Ok(()) };
        self.faults.slow_clock = None;
        if self.scene().is_managed() {
            // The node may still take itself for the leader.
            self.confirm_members(fault, node)?;
        }
        self.env.machines[node].clock.recover(self.env.now);
        self.excuse_office(node);
        // Ticks that were planned by the slow clock are late now.
        self.drain(node)
    }

    /// The node that shares the tail of a leader that is cut off.
    fn partner(&self, node: usize) -> usize {
        (node + 1) % self.cluster.nodes.len()
    }

    /// Cuts the leader off with a tail. One other node has the tail too, if both together are no majority.
    pub(super) fn begin_old_answers(&mut self, fault: u32, span: u64) -> Result<(), Breach> {
        let Some(node) = self.cluster.leader().filter(|_| self.faults.old_answers.is_none()) else {
            return Ok(());
        };
        let partner = self.partner(node);
        let side = if self.cluster.nodes.len() > 3 { vec![node, partner] } else { vec![node] };
        self.env.network.cut(fault, Shape::Leader, self.env.apart(&side), u32::MAX);
        let generation = self.env.machines[node].generation;
        let until = self.env.now + span;
        self.faults.old_answers = Some(Again { fault, node, generation, step: Step::Deposed, until, span });
        self.env.plan(self.env.now + span / LOOKS, Event::FaultGoesOn { fault });
        self.env.struck = self.env.struck.max(self.env.now + 3 * span);
        self.grow_tail(node, TAIL)
    }

    /// Takes the next step as soon as the present one has served its purpose. If the step lasted longer, the others would write
    /// more. The old tail would then be the shorter log, and old answers about it could do no harm.
    pub(super) fn old_answers_go_on(&mut self, fault: u32) -> Result<(), Breach> {
        let Some(again) = self.faults.old_answers.filter(|again| again.fault == fault) else {
            return Ok(());
        };
        if self.env.is_closing() {
            return Ok(());
        }
        let is_same = self.env.machines[again.node].generation == again.generation;
        let is_done = match again.step {
            Step::Deposed => self.cluster.leader().is_some_and(|leader| leader != again.node),
            Step::Following => self.is_level(again.node),
            Step::Campaigning => false,
        };
        if is_same && !is_done && self.env.now < again.until {
            self.env.plan(self.env.now + again.span / LOOKS, Event::FaultGoesOn { fault });
            return Ok(());
        }
        self.env.network.mend(fault);
        let next = match again.step {
            Step::Deposed if is_same => {
                self.env.network.age(again.node);
                Step::Following
            }
            Step::Following if is_same => {
                self.let_campaign(fault, again.node);
                Step::Campaigning
            }
            Step::Deposed | Step::Following | Step::Campaigning => {
                self.env.network.forget(again.node);
                self.faults.old_answers = None;
                return Ok(());
            }
        };
        self.faults.old_answers = Some(Again { step: next, until: self.env.now + again.span, ..again });
        self.env.plan(self.env.now + again.span / LOOKS, Event::FaultGoesOn { fault });
        Ok(())
    }

    /// Whether a node follows the leader, and no other follower has a newer log. Such a node can be elected next.
    fn is_level(&self, node: usize) -> bool {
        let Some(leader) = self.cluster.leader().filter(|leader| *leader != node) else { return false };
        let (Some(own), Some(of_leader)) = (self.scene().view(node), self.scene().view(leader)) else {
            return false;
        };
        let mut others = (0..self.cluster.nodes.len())
            .filter(|other| *other != leader)
            .filter_map(|other| self.scene().view(other));
        own.term == of_leader.term && others.all(|other| other.last <= own.last)
    }

    /// Cuts the leader off. Of the other nodes, only this one may request votes.
    fn let_campaign(&mut self, fault: u32, node: usize) {
        let (nodes, partner) = (self.cluster.nodes.len(), self.partner(node));
        let all = (1u16 << nodes) - 1;
        if let Some(successor) = self.cluster.leader().filter(|leader| *leader != node) {
            let mut cut = self.env.apart(&[successor]);
            // If the other nodes are a majority without the partner, the partner receives nothing new. Only its old answers reach
            // the node then.
            if nodes > 4 {
                cut[node] |= 1 << partner;
            }
            self.env.network.cut(fault, Shape::Leader, cut, u32::MAX);
            // Half of the time, new entries reach so few nodes that one more would be a majority. A leader that counts an old
            // answer then commits entries without a majority.
            if nodes > 4 && self.env.choices.below(self.env.fault_stream, 2) == 1 {
                let others = (0..nodes).filter(|other| ![node, partner, successor].contains(other));
                let mut cut = vec![0; nodes];
                cut[node] = others.skip(nodes / 2 - 1).fold(0, |mask, other| mask | 1 << other);
                self.env.network.cut(fault, Shape::Kinds, cut, ENTRIES);
            }
        }
        let requests = 1 << kinds::PRE_VOTE | 1 << kinds::REQUEST_VOTE;
        let mute = |other: usize| if other == node { 0 } else { all & !(1 << other) };
        self.env.network.cut(fault, Shape::Kinds, (0..nodes).map(mute).collect(), requests);
    }

    /// From now on each leader has a tail of its own: see [`FaultKind::Tails`].
    ///
    /// [`FaultKind::Tails`]: crate::schedule::FaultKind::Tails
    pub(super) fn begin_tails(&mut self, fault: u32, until: u64) -> Result<(), Breach> {
        if self.faults.tails.is_some() {
            return Ok(());
        }
        self.faults.tails = Some(fault);
        self.env.plan(until, Event::FaultEnds { fault });
        let all = self.env.all();
        let cut = (0..self.cluster.nodes.len()).map(|node| all & !(1 << node)).collect();
        self.env.network.cut(fault, Shape::Kinds, cut, ENTRIES);
        let Some(leader) = self.cluster.leader() else { return Ok(()) };
        self.add_tail(leader);
        self.drain(leader)
    }

    /// A node was elected. While each leader gets a tail of its own, this node gets its tail now, and the others receive nothing
    /// from it until the next leader is elected. The messages of the previous leader arrive again.
    pub(super) fn add_tail(&mut self, node: usize) {
        let Some(fault) = self.faults.tails.filter(|_| !self.env.is_closing()) else { return };
        let all = self.env.all();
        let mut cut = vec![0; self.cluster.nodes.len()];
        cut[node] = all & !(1 << node);
        self.env.network.mend_shape(fault, Shape::Unheard);
        self.env.network.cut(fault, Shape::Unheard, cut, u32::MAX);
        let entries = 1 + self.env.choices.below(self.env.fault_stream, TAIL);
        self.ask_for_entries(node, entries);
    }

    pub(super) fn end_tails(&mut self, fault: u32) {
        self.faults.tails = self.faults.tails.filter(|of| *of != fault);
    }

    /// Whether a leader's read must wait longer. While each leader gets a tail of its own, a read that a leader requested ends
    /// only when this node leads again, in a later term.
    pub(super) fn awaits_office(&self, node: usize, read: u32) -> bool {
        let Some(running) = self.cluster.nodes[node]
            .running()
            .filter(|_| self.faults.tails.is_some() && !self.env.is_closing())
        else {
            return false;
        };
        let asked = running.reads.get(&read).and_then(|(term, _)| *term);
        asked.is_some_and(|asked| !running.leads || running.replica.raft().term() == asked)
    }

    /// A node sends a question whose number it has used before. The old answers arrive before the new ones:
    /// - to a heartbeat, if the node led before in the same process: a leader that counts them confirms its reads without a
    ///   majority;
    /// - to a read, if the node restarted: a follower that takes them may answer from an old state.
    pub(super) fn answer_question_again(&mut self, node: usize, message: &Message) {
        if self.env.is_closing() {
            return;
        }
        let mut packets = Vec::new();
        if let Message::Heartbeat(heartbeat) | Message::Quiesce(heartbeat) = message {
            let again =
                self.faults.old_answers.filter(|again| again.node == node && again.step != Step::Deposed);
            if again.is_some_and(|again| again.generation == self.env.machines[node].generation) {
                self.env.network.round_again(node, heartbeat.round.0, &mut |packet| packets.push(packet));
            }
        } else if let Message::ReadIndex(_) = message {
            self.env.network.earlier_boot_again(node, &mut |packet| packets.push(packet));
        }
        for packet in packets {
            self.env.plan(self.env.now + 1, Event::Deliver { packet });
        }
    }

    /// A node leads or campaigns. If it led before in the same process, it receives the answers of that time again.
    pub(super) fn answer_again(&mut self, node: usize, leads: bool) {
        let Some(again) = self.faults.old_answers.filter(|again| again.node == node) else { return };
        if self.env.is_closing()
            || again.step == Step::Deposed
            || self.env.machines[node].generation != again.generation
        {
            return;
        }
        let mut packets = Vec::new();
        self.env.network.answer_again(node, !leads, &mut |packet| packets.push(packet));
        // Votes must arrive before the campaign is over.
        let timeout = self.env.setup.settings.election_timeout;
        let spread = if leads { timeout / 2 } else { self.env.setup.network.latency };
        for packet in packets {
            let at = self.env.now + 1 + self.env.choices.below(self.env.fault_stream, spread + 1);
            self.env.plan(at, Event::Deliver { packet });
        }
    }

    /// A node is cut off while the others write: see [`FaultKind::Forgotten`].
    ///
    /// [`FaultKind::Forgotten`]: crate::schedule::FaultKind::Forgotten
    pub(super) fn begin_forgetting(&mut self, fault: u32, span: u64) {
        let Some(leader) = self.cluster.leader().filter(|_| self.faults.forgotten.is_none()) else { return };
        let lagging = self.partner(leader);
        self.faults.forgotten = Some((fault, lagging));
        self.env.network.cut(fault, Shape::Isolate, self.env.apart(&[lagging]), u32::MAX);
        self.env.plan(self.env.now + span / 4, Event::FaultGoesOn { fault });
        self.env.plan(self.env.now + 2 * span, Event::FaultEnds { fault });
        self.env.struck = self.env.struck.max(self.env.now + 2 * span);
    }

    /// Half of the disks decay, and the lagging node reaches only the nodes with these disks.
    pub(super) fn forget(&mut self, fault: u32) -> Result<(), Breach> {
        let Some((_, lagging)) = self.faults.forgotten.filter(|(of, _)| *of == fault) else { return Ok(()) };
        self.faults.forgotten = None;
        if self.env.is_closing() {
            return Ok(());
        }
        self.env.network.mend(fault);
        let leader = self.cluster.leader();
        let others = (0..self.cluster.nodes.len()).filter(|node| *node != lagging && Some(*node) != leader);
        let forgetting: Vec<usize> = others.take(self.cluster.nodes.len() / 2).collect();
        let mask = forgetting.iter().fold(0, |mask, node| mask | 1 << node);
        let pick = OF_LAST_WRITES | self.env.choices.below(self.env.fault_stream, 1 << 32) << 24;
        self.rot(Target::Nodes(mask), pick, self.env.setup.settings.election_timeout / 8)?;
        let side = [forgetting, vec![lagging]].concat();
        self.env.network.cut(fault, Shape::Halves, self.env.apart(&side), u32::MAX);
        Ok(())
    }

    /// A node has taken a snapshot. Where links deliver old datagrams, the pieces of the last snapshot that was sent to it arrive
    /// again now.
    pub(super) fn send_old_snapshot(&mut self, node: usize) {
        if self.env.is_closing() {
            return;
        }
        let mut packets = Vec::new();
        self.env.network.snapshot_again(node, &mut |packet| packets.push(packet));
        for (after, packet) in (1..).zip(packets) {
            self.env.plan(self.env.now + after, Event::Deliver { packet });
        }
    }
}

//! Starts the faults of the schedule.

use raft_core::FeatureLevel;

use super::clients::NOBODY;
use super::lifecycle::Crash;
use super::{Event, World};
use crate::counts::Effect;
use crate::failure::Failure;
use crate::machine::Machine;
use crate::node::{Condition, Running};
use crate::schedule::{FaultKind, Shape, Target, nodes_of};
use crate::workload::Workload;

/// The longest tail of a leader that is cut off, in entries.
pub(super) const TAIL: u64 = 40;
/// How often the other nodes take snapshots while a leader is overtaken.
const COMPACTIONS: u64 = 40;

impl<S: Machine, W: Workload<S>> World<S, W> {
    /// A fault of the schedule strikes, unless the run is closing.
    pub(super) fn fault_begins(&mut self, number: u32) -> Result<(), Failure> {
        if self.is_closing() {
            return Ok(());
        }
        let fault = self.setup.faults[number as usize].clone();
        let until = self.now + fault.duration;
        self.struck = self.struck.max(until);
        let down = Some(fault.duration);
        self.record_fault(&fault);
        let pauses = self.pauses();
        match fault.what {
            FaultKind::Kill(target) => self.crash_all(target, Crash::Kill { down })?,
            FaultKind::PowerLoss(target) => self.crash_all(target, Crash::PowerLoss { down })?,
            FaultKind::KillThenPowerLoss(target) => {
                for node in self.targets(target) {
                    self.crash(node, Crash::Kill { down })?;
                    self.plan(self.now + fault.duration / 2, Event::PowerLoss { node: node as u8 });
                }
            }
            FaultKind::ClusterPowerLoss => {
                self.counts.add(Effect::ClusterPowerLoss);
                self.crash_all(Target::Nodes(u16::MAX), Crash::PowerLoss { down })?;
            }
            FaultKind::Pause(target) => self.each(target, |condition| condition.paused_until = until),
            FaultKind::Slow(target, factor) => {
                self.counts.add(Effect::SlowNodes);
                self.each(target, |condition| {
                    (condition.slow_until, condition.slow_factor) = (until, factor);
                });
            }
            FaultKind::ClockJump(target, by) => {
                for node in self.targets(target) {
                    self.counts.add(Effect::ClockJumps);
                    self.nodes[node].clock.jump(by);
                    self.excuse_office(node);
                    // Ticks that were planned by the old clock are late now.
                    self.drain(node)?;
                }
            }
            FaultKind::ClockBack(target, by) => {
                for node in self.targets(target) {
                    self.set_back(node, by);
                }
            }
            FaultKind::DiskStall(target) => self.each(target, |condition| condition.stalled_until = until),
            FaultKind::SyncError(target) => self.each(target, |condition| condition.sync_error = true),
            FaultKind::WriteError(target) => self.each(target, |condition| condition.write_error = true),
            FaultKind::DiskFull(target) => {
                for node in self.targets(target) {
                    let spare = self.choices.below(self.fault_stream, 2) * self.setup.settings.segment_bytes;
                    self.nodes[node].fill_disk(until, spare);
                }
            }
            FaultKind::DiskLow(target) => {
                for node in self.targets(target) {
                    self.nodes[node].condition.low_until = until;
                    self.tell_room(node);
                }
                self.plan(until, Event::FaultEnds { fault: number });
            }
            FaultKind::StateDamage(target) => {
                for node in self.targets(target) {
                    self.damage_state(node, fault.duration)?;
                }
            }
            FaultKind::ReadErrors(target, ppm) => self.begin_read_errors(target, ppm, fault.duration)?,
            FaultKind::Rot(target, pick) => self.rot(target, pick, fault.duration)?,
            FaultKind::RotUnnoticed(target, pick) => self.rot_unnoticed(target, pick),
            FaultKind::SetBack(target) => self.copy_disks(number, target, until),
            FaultKind::Snapshot(target) => {
                for node in self.targets(target) {
                    self.ask_for_snapshot(node)?;
                }
            }
            FaultKind::Overtake => self.overtake(number, fault.duration)?,
            FaultKind::StaleLeader(how) => self.deceive(number, how, fault.duration)?,
            FaultKind::OldAnswers => self.begin_old_answers(number, fault.duration)?,
            FaultKind::Tails => self.begin_tails(number, until)?,
            FaultKind::Forgotten => self.begin_forgetting(number, fault.duration),
            FaultKind::Change(change) => self.order_change(number, change, until)?,
            FaultKind::CutOffChange(change) => self.cut_off_change(number, change, until)?,
            FaultKind::Retire(node) => self.retire(number, node, until)?,
            FaultKind::CancelChange => self.cancel_changes()?,
            FaultKind::Transfer(to) => self.order_leader(number, to, until)?,
            FaultKind::StepDown => self.order_step_down(number, until)?,
            FaultKind::LeaderGone => self.report_leader_gone(fault.duration)?,
            FaultKind::LowerBounds(target, by) => self.lower_bounds(target, by.max(1))?,
            FaultKind::Diverge(target, difference) => self.diverge(target, difference),
            FaultKind::Upgrade => self.order_version(number, FeatureLevel::LATEST, until)?,
            FaultKind::Downgrade => self.order_version(number, FeatureLevel::default(), until)?,
            FaultKind::Wipe(target) => {
                if self.wipe(target, fault.duration)? {
                    self.order_renewal(number, until)?;
                }
            }
            FaultKind::Partition { shape, cut, messages } => {
                self.network.cut(number, shape, self.cut_of(shape, cut), messages);
                self.plan(until, Event::FaultEnds { fault: number });
            }
            FaultKind::Losses(ppm) => {
                self.network.set_loss(ppm);
                self.plan(until, Event::FaultEnds { fault: number });
            }
            FaultKind::Hold { from, messages } => self.network.hold(self.now, from, messages, until),
            FaultKind::Clog { from, to } => {
                let nodes = self.nodes.len();
                if usize::from(from) < nodes && usize::from(to) < nodes {
                    self.network.clog(from.into(), to.into(), until);
                }
            }
        }
        self.record_pauses(&pauses);
        Ok(())
    }

    /// The nodes that a target means now.
    pub(super) fn targets(&self, target: Target) -> Vec<usize> {
        match target {
            Target::Nodes(mask) => nodes_of(mask).filter(|node| *node < self.nodes.len()).collect(),
            Target::Leader => vec![self.leader().unwrap_or(self.now as usize % self.nodes.len())],
        }
    }

    /// The leader, or the leader of the highest term if there are several.
    pub(super) fn leader(&self) -> Option<usize> {
        let term = |node: usize| {
            let running = self.nodes[node].running().filter(|running| running.leads)?;
            Some(running.replica.raft().term())
        };
        (0..self.nodes.len()).filter(|node| term(*node).is_some()).max_by_key(|node| term(*node))
    }

    fn crash_all(&mut self, target: Target, crash: Crash) -> Result<(), Failure> {
        for node in self.targets(target) {
            self.crash(node, crash)?;
        }
        Ok(())
    }

    fn each(&mut self, target: Target, change: impl Fn(&mut Condition)) {
        for node in self.targets(target) {
            change(&mut self.nodes[node].condition);
        }
    }

    /// Reads fail for a while. Half of the nodes restart at once, because a start reads everything and a running process reads
    /// hardly anything.
    fn begin_read_errors(&mut self, target: Target, ppm: u32, duration: u64) -> Result<(), Failure> {
        let until = self.now + duration;
        for node in self.targets(target) {
            let condition = &mut self.nodes[node].condition;
            (condition.unread_until, condition.unread_ppm) = (until, ppm);
            if self.choices.below(self.fault_stream, 2) == 1 {
                self.crash(node, Crash::Kill { down: Some(duration / 8) })?;
            }
        }
        Ok(())
    }

    /// The cut of a partition. A partition of the leader cuts off the present leader.
    fn cut_of(&self, shape: Shape, cut: Vec<u16>) -> Vec<u16> {
        if !matches!(shape, Shape::Leader | Shape::Overtake) || !cut.is_empty() {
            return cut;
        }
        let leader = self.targets(Target::Leader)[0];
        let all = (1u16 << self.nodes.len()) - 1;
        let alone = 1u16 << leader;
        (0..self.nodes.len()).map(|node| if node == leader { all & !alone } else { alone }).collect()
    }

    /// Cuts the leader off with a tail. The others compact until only a snapshot can bring the leader up to date.
    fn overtake(&mut self, number: u32, duration: u64) -> Result<(), Failure> {
        let cut = self.cut_of(Shape::Overtake, Vec::new());
        let alone = (0..cut.len()).find(|node| cut[*node].count_ones() > 1);
        self.network.cut(number, Shape::Overtake, cut, u32::MAX);
        if let Some(alone) = alone {
            let (until, disk) = (self.now + 2 * duration, self.choices.below(self.fault_stream, 5));
            let one = &mut self.nodes[alone];
            if disk > 2 {
                // The leader's disk stalls too, so that the tail is not written yet when the snapshot arrives.
                one.condition.stalled_until = until;
            } else if disk > 0 {
                // The disk has no room for the snapshot.
                one.fill_disk(until, 0);
            }
            if disk > 0 {
                self.struck = self.struck.max(until);
            }
            self.grow_tail(alone, TAIL)?;
        }
        for step in 1..=COMPACTIONS {
            let at = self.now + duration * step / (COMPACTIONS + 1);
            self.plan(at, Event::Compact { fault: number });
        }
        self.plan(self.now + duration, Event::FaultEnds { fault: number });
        Ok(())
    }

    /// Appends entries that will not be committed, if the node leads.
    pub(super) fn grow_tail(&mut self, node: usize, entries: u64) -> Result<(), Failure> {
        self.ask_for_entries(node, entries);
        self.drain(node)
    }

    /// Requests this many sessions from a leader, for clients that do not wait for the answers.
    pub(super) fn ask_for_entries(&mut self, node: usize, entries: u64) {
        if self.now < self.nodes[node].condition.paused_until {
            return;
        }
        let now = self.nodes[node].clock.at(self.now);
        if let Some(running) = self.nodes[node].running_mut().filter(|running| running.leads) {
            for _ in 0..entries {
                let ticket = running.replica.open_session(now);
                running.tickets.insert(ticket, (NOBODY, 0));
            }
        }
    }

    /// The nodes that a cut-off leader does not reach take snapshots. The cut ends as soon as the entries that the leader lacks
    /// are only in a snapshot. Later, the leader's tail would be the shorter log.
    pub(super) fn compact(&mut self, fault: u32) -> Result<(), Failure> {
        let others: Vec<usize> =
            (0..self.nodes.len()).filter(|node| self.network.is_one_of_many(fault, *node)).collect();
        if self.is_closing() || others.is_empty() {
            return Ok(());
        }
        for node in &others {
            self.ask_for_snapshot(*node)?;
        }
        let view = |node: usize| self.view(node);
        let alone = (0..self.nodes.len()).find(|node| !others.contains(node)).and_then(view);
        let leader = self.leader().filter(|leader| others.contains(leader)).and_then(view);
        if let (Some(alone), Some(leader)) = (alone, leader)
            && leader.first > alone.commit.next()
        {
            self.network.mend(fault);
        }
        Ok(())
    }

    /// A host requests a snapshot, whatever the snapshot policy is.
    pub(super) fn ask_for_snapshot(&mut self, node: usize) -> Result<(), Failure> {
        let is_writing = |running: &Running<S>| running.writing.is_some();
        if self.nodes[node].running().is_none_or(is_writing)
            || self.now < self.nodes[node].condition.paused_until
        {
            return Ok(());
        }
        if let Some(running) = self.nodes[node].running_mut() {
            running.replica.take_snapshot();
            (running.too_long, running.put_off) = (None, None);
        }
        self.drain(node)?;
        if self.nodes[node].running().is_some_and(is_writing) {
            self.counts.add(Effect::SnapshotsAsked);
        }
        Ok(())
    }
}

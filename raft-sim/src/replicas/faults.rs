//! Starts the faults of the schedule that only a replica can have.

use raft_core::FeatureLevel;

use super::Host;
use super::requests::NOBODY;
use crate::cluster::node::Running;
use crate::counts::Effect;
use crate::env::{Crash, Event};
use crate::failure::Breach;
use crate::rules::fact::Fact;
use crate::schedule::{Deception, Fault, FaultKind, Shape, Target};

/// The longest tail of a leader that is cut off, in entries.
pub(super) const TAIL: u64 = 40;
/// How often the other nodes take snapshots while a leader is overtaken.
const COMPACTIONS: u64 = 40;

impl Host<'_, '_> {
    /// A fault of the schedule strikes that needs more than the environment.
    pub(super) fn strike(&mut self, number: u32, fault: &Fault) -> Result<(), Breach> {
        let until = self.env.now + fault.duration;
        #[allow(
            clippy::wildcard_enum_match_arm,
            reason = "the others strike any subject: see `crate::faults`"
        )]
        match fault.what {
            FaultKind::ClockBack(target, by) => {
                for node in self.targets(target) {
                    self.set_back(node, by);
                }
            }
            FaultKind::DiskLow(target) => {
                for node in self.targets(target) {
                    self.env.machines[node].condition.low_until = until;
                    self.tell_room(node);
                }
                self.env.plan(until, Event::FaultEnds { fault: number });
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
            FaultKind::StaleLeader(Deception::SlowClock(factor)) => self.slow_leader(number, factor, until),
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
            _ => {}
        }
        Ok(())
    }

    /// The nodes that a target means now.
    pub(super) fn targets(&self, target: Target) -> Vec<usize> {
        crate::faults::targets(self.env, self.cluster.leader(), target)
    }

    /// Reads fail for a while. Half of the nodes restart at once, because a start reads everything and a running process reads
    /// hardly anything.
    fn begin_read_errors(&mut self, target: Target, ppm: u32, duration: u64) -> Result<(), Breach> {
        let until = self.env.now + duration;
        for node in self.targets(target) {
            let condition = &mut self.env.machines[node].condition;
            (condition.unread_until, condition.unread_ppm) = (until, ppm);
            if self.env.choices.below(self.env.fault_stream, 2) == 1 {
                self.crash(node, Crash::Kill { down: Some(duration / 8) })?;
            }
        }
        Ok(())
    }

    /// Cuts the leader off with a tail. The others compact until only a snapshot can bring the leader up to date.
    fn overtake(&mut self, number: u32, duration: u64) -> Result<(), Breach> {
        let cut = self.env.apart(&self.targets(Target::Leader));
        let alone = (0..cut.len()).find(|node| cut[*node].count_ones() > 1);
        self.env.network.cut(number, Shape::Overtake, cut, u32::MAX);
        if let Some(alone) = alone {
            let (until, disk) =
                (self.env.now + 2 * duration, self.env.choices.below(self.env.fault_stream, 5));
            let one = &mut self.env.machines[alone];
            if disk > 2 {
                // The leader's disk stalls too, so that the tail is not written yet when the snapshot arrives.
                one.condition.stalled_until = until;
            } else if disk > 0 {
                // The disk has no room for the snapshot.
                one.fill_disk(until, 0);
            }
            if disk > 0 {
                self.env.struck = self.env.struck.max(until);
            }
            self.grow_tail(alone, TAIL)?;
        }
        for step in 1..=COMPACTIONS {
            let at = self.env.now + duration * step / (COMPACTIONS + 1);
            self.env.plan(at, Event::Compact { fault: number });
        }
        self.env.plan(self.env.now + duration, Event::FaultEnds { fault: number });
        Ok(())
    }

    /// Appends entries that will not be committed, if the node leads.
    pub(super) fn grow_tail(&mut self, node: usize, entries: u64) -> Result<(), Breach> {
        self.ask_for_entries(node, entries);
        self.drain(node)
    }

    /// Requests this many sessions from a leader, for clients that do not wait for the answers.
    pub(super) fn ask_for_entries(&mut self, node: usize, entries: u64) {
        if self.env.now < self.env.machines[node].condition.paused_until {
            return;
        }
        let now = self.scene().reading(node);
        if let Some(running) = self.cluster.nodes[node].running_mut().filter(|running| running.leads) {
            for _ in 0..entries {
                let ticket = running.replica.open_session(now);
                running.tickets.insert(ticket, (NOBODY, 0));
            }
        }
    }

    /// The nodes that a cut-off leader does not reach take snapshots. The cut ends as soon as the entries that the leader lacks
    /// are only in a snapshot. Later, the leader's tail would be the shorter log.
    pub(super) fn compact(&mut self, fault: u32) -> Result<(), Breach> {
        let others: Vec<usize> = (0..self.cluster.nodes.len())
            .filter(|node| self.env.network.is_one_of_many(fault, *node))
            .collect();
        if self.env.is_closing() || others.is_empty() {
            return Ok(());
        }
        for node in &others {
            self.ask_for_snapshot(*node)?;
        }
        let view = |node: usize| self.scene().view(node);
        let alone = (0..self.cluster.nodes.len()).find(|node| !others.contains(node)).and_then(view);
        let leader = self.cluster.leader().filter(|leader| others.contains(leader)).and_then(view);
        if let (Some(alone), Some(leader)) = (alone, leader)
            && leader.first > alone.commit.next()
        {
            self.env.network.mend(fault);
        }
        Ok(())
    }

    /// A host requests a snapshot, whatever the snapshot policy is.
    pub(super) fn ask_for_snapshot(&mut self, node: usize) -> Result<(), Breach> {
        let is_writing = |running: &Running<'_>| running.writing.is_some();
        if self.cluster.nodes[node].running().is_none_or(is_writing)
            || self.env.now < self.env.machines[node].condition.paused_until
        {
            return Ok(());
        }
        if let Some(running) = self.cluster.nodes[node].running_mut() {
            running.replica.take_snapshot();
            running.put_off = None;
        }
        self.note(Fact::SnapshotAsked { node });
        self.drain(node)?;
        if self.cluster.nodes[node].running().is_some_and(is_writing) {
            self.env.counts.add(Effect::SnapshotsAsked);
        }
        Ok(())
    }
}

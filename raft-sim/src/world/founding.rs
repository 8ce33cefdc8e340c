//! The cluster is founded anew in the middle of the chaos, from whatever one disk has: it may lag, have entries that were never committed,
//! or be damaged. All other servers get empty disks, the operator makes the voters among them members again, and the chaos goes on. Clients
//! keep their sessions. `lost_quorum.rs` has the members that come back from the dead.

use raft_core::journal::{FoundedAnew, OnDamage, Recovery, found_anew};

use super::lifecycle::Crash;
use super::operator::Operator;
use super::roll::Roll;
use super::waste::Waste;
use super::{Event, World};
use crate::counts::{Effect, Tally};
use crate::disk_ops::{SNAPSHOTS, perform};
use crate::exemptions::Exemption;
use crate::failure::{Failure, FailureKind};
use crate::machine::Machine;
use crate::schedule::Change;
use crate::workload::Workload;

/// The number of the order for the voters of the new epoch, less the number of epochs. The faults of a schedule have lower ones.
const ORDERS: u32 = u32::MAX - 3;

impl<S: Machine, W: Workload<S>> World<S, W> {
    /// Founds the cluster anew on the disk of a node that is down. None if the disk is of no use for that.
    pub(super) fn found_on(&mut self, node: usize, lacks_snapshots: bool) -> Option<FoundedAnew> {
        let mut disk = self.nodes[node].disk.clone();
        let lost =
            self.nodes[node].disk.names().filter(|name| lacks_snapshots && name.starts_with(SNAPSHOTS));
        lost.for_each(|name| _ = disk.lose(name));
        let recovery = Recovery::start(self.setup.settings.journal(), &disk, OnDamage::Abstain).ok()?;
        let mut perform_all = |ops: &[_]| {
            ops.iter().try_for_each(|op| perform(&mut disk, op)).expect("a healthy disk takes it");
        };
        perform_all(recovery.ops());
        let (journal, restored) = recovery.finish();
        let anew = found_anew(journal, &restored, self.choices.below(self.fault_stream, 1 << 32)).ok()?;
        perform_all(&anew.ops);
        self.nodes[node].disk = disk;
        self.epochs.push(anew.epoch);
        self.counts.add(Effect::FoundedAnew);
        self.trace(Some(node), "founded anew", || format!("epoch {}", anew.epoch.0));
        Some(anew)
    }

    /// All disks but that of this node are lost.
    pub(super) fn found_in_chaos(&mut self, left: usize) -> Result<(), Failure> {
        if !self.setup.has_changes() {
            return Ok(()); // It has no operator.
        }
        self.crash(left, Crash::Kill { down: None })?;
        let lacks_snapshots = self.choices.below(self.fault_stream, 3) == 2;
        let Some(anew) = self.found_on(left, lacks_snapshots) else { return Ok(()) };
        self.counts.tally(Tally::FoundedInChaos);
        for node in (0..self.nodes.len()).filter(|node| *node != left) {
            self.crash(node, Crash::Kill { down: None })?;
            self.replace_disk(node);
        }
        let (_, restored) = self.recovery_of(&self.nodes[left].disk, left)?.finish();
        if restored.knowledge().commit >= restored.last().index {
            let what =
                format!("n{} takes the first entry of its epoch as committed before an election", left + 1);
            return Err(Failure::new(FailureKind::Invariant, "commit-quorum", what));
        }
        if !self.oracles.begin_epoch(left, &restored) {
            self.counts.tally(Tally::FoundedWithLoss);
            self.cut_history(Exemption::WritesLost)?;
        }
        self.outcomes.begin_epoch();
        self.nodes[left].forget_damage();
        self.roll = Roll::founded(restored.last().index, restored.configuration(), &self.members);
        (self.operator, self.waste) = (Operator::default(), Waste::default());
        self.copies.clear();
        self.nodes.iter_mut().for_each(|node| node.headway = super::headway::Headway::default());
        let generation = self.nodes[left].generation;
        self.plan(self.now + 1, Event::Start { node: left as u8, generation });
        let voters =
            anew.before.voters.iter().fold(1 << left, |voters, voter| voters | 1u16 << (voter.id.0 - 1));
        self.order_change(
            ORDERS - self.epochs.len() as u32,
            Change::To { voters, learners: 0 },
            self.setup.horizon,
        )
    }
}

//! The cluster is founded anew in the middle of the chaos, from whatever one disk has: it may lag, have entries that were never committed,
//! or be damaged. All other servers get empty disks, the operator makes the voters among them members again, and the chaos goes on. Clients
//! keep their sessions. `lost_quorum.rs` has the members that come back from the dead.

use raft_core::journal::{FoundedAnew, OnDamage, Recovery, found_anew};

use super::Host;
use super::operator::Operator;
use crate::cluster::changes::OpenChanges;
use crate::cluster::roll::Roll;
use crate::counts::{Effect, Tally};
use crate::disk_ops::{SNAPSHOTS, perform};
use crate::env::{Crash, Event};
use crate::exemptions::Exemption;
use crate::failure::{Breach, FailureKind};
use crate::rules::fact::Fact;
use crate::schedule::Change;

/// The number of the order for the voters of the new epoch, less the number of epochs. The faults of a schedule have lower ones.
const ORDERS: u32 = u32::MAX - 3;

impl Host<'_, '_> {
    /// Founds the cluster anew on the disk of a node that is down. None if the disk is of no use for that.
    pub(super) fn found_on(&mut self, node: usize, lacks_snapshots: bool) -> Option<FoundedAnew> {
        let mut disk = self.env.machines[node].disk.clone();
        let lost = self.env.machines[node]
            .disk
            .names()
            .filter(|name| lacks_snapshots && name.starts_with(SNAPSHOTS));
        lost.for_each(|name| _ = disk.lose(name));
        let recovery = Recovery::start(self.env.setup.settings.journal(), &disk, OnDamage::Abstain).ok()?;
        let mut perform_all = |ops: &[_]| {
            ops.iter().try_for_each(|op| perform(&mut disk, op)).expect("a healthy disk takes it");
        };
        perform_all(recovery.ops());
        let (journal, restored) = recovery.finish();
        let anew =
            found_anew(journal, &restored, self.env.choices.below(self.env.fault_stream, 1 << 32)).ok()?;
        perform_all(&anew.ops);
        self.env.machines[node].disk = disk;
        self.cluster.epochs.push(anew.epoch);
        self.env.counts.add(Effect::FoundedAnew);
        self.env.trace(Some(node), "founded anew", || format!("epoch {}", anew.epoch.0));
        Some(anew)
    }

    /// All disks but that of this node are lost.
    pub(super) fn found_in_chaos(&mut self, left: usize) -> Result<(), Breach> {
        if !self.env.setup.has_changes() {
            return Ok(()); // It has no operator.
        }
        self.crash(left, Crash::Kill { down: None })?;
        let lacks_snapshots = self.env.choices.below(self.env.fault_stream, 3) == 2;
        let Some(anew) = self.found_on(left, lacks_snapshots) else { return Ok(()) };
        self.env.counts.tally(Tally::FoundedInChaos);
        for node in (0..self.cluster.nodes.len()).filter(|node| *node != left) {
            self.crash(node, Crash::Kill { down: None })?;
            self.replace_disk(node);
        }
        let (_, restored) = self.recovery_of(&self.env.machines[left].disk, left)?.finish();
        if restored.knowledge().commit >= restored.last().index {
            let what =
                format!("n{} takes the first entry of its epoch as committed before an election", left + 1);
            return Err(Breach::new(FailureKind::Invariant, "commit-quorum", what).at(left));
        }
        if !self.cluster.oracles.begin_epoch(left, &restored) {
            self.env.counts.tally(Tally::FoundedWithLoss);
            self.cut_history(Exemption::WritesLost)?;
        }
        self.note(Fact::Founded);
        self.cluster.nodes[left].forget_damage();
        self.cluster.roll =
            Roll::founded(restored.last().index, restored.configuration(), &self.cluster.members);
        (self.faults.operator, self.cluster.changes) = (Operator::default(), OpenChanges::default());
        self.faults.copies.clear();
        let generation = self.env.machines[left].generation;
        self.env.plan(self.env.now + 1, Event::Start { node: left as u8, generation });
        let voters =
            anew.before.voters.iter().fold(1 << left, |voters, voter| voters | 1u16 << (voter.id.0 - 1));
        self.order_change(
            ORDERS - self.cluster.epochs.len() as u32,
            Change::To { voters, learners: 0 },
            self.env.setup.horizon,
        )
    }
}

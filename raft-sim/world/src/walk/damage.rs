//! The steps that harm a process or take data from a node.
//!
//! One node at a time has lost data, and only in ways that it can notice. The core promises to survive all of that, unless the node is
//! the only voter.
//!
//! A disk is rolled back only if its node has not led since the copy, the members are the same, and no other process has ended. The node's
//! old messages never arrive.

use raft_core::journal::{OnDamage, Recovery};
use raft_core::replica::store::StoreError;
use raft_core::{Configuration, Incarnation, Member};

use super::host::{Cluster, Machine};
use super::ledger::{Ledger, Store};
use super::rules::{End, Loss, Verdict};
use crate::dice::Dice;
use crate::disk::{SECTOR, VirtualDisk};
use crate::disk_ops::{SEGMENTS, SNAPSHOTS};
use crate::steps::Move;
use crate::store::{Disk, Fuse};

impl Cluster<'_> {
    pub(super) fn harm_process(&mut self, what: Move, node: usize) -> Verdict {
        // Damage is reported at the moment at which it happens. A read that the node has admitted earlier must not see it.
        if what == Move::DamageState && self.has_calls(node) {
            self.poll(node)?;
        }
        let now = self.reading(node);
        let Machine { process: Some(process), store_disk, .. } = &mut self.nodes[node] else { return Ok(()) };
        let (replica, d) = (process.node.replica_mut(), &mut self.world.dice);
        if what == Move::FailStore && self.application.as_ref().is_some_and(|it| it.has_store()) {
            store_disk.arm(Fuse::draw(5, d));
            self.world.log.fault(node, "failing store");
        } else if what == Move::DamageState {
            // The host has found the state damaged that the replica knows of.
            let is_requested = replica.request_snapshot(now).is_ok();
            let ledger = Ledger::of(&mut process.applier).filter(|_| is_requested && !process.has_restored);
            ledger.into_iter().for_each(|ledger| ledger.is_damaged = true);
            process.was_damaged |= is_requested;
            if is_requested {
                self.world.log.fault(node, "damaged state");
            }
        } else if let (Move::FailStore, Some(store)) = (what, Store::of(&mut process.applier)) {
            store.calls_left.set(store.calls_left.get().min(d.below(8)));
            self.world.log.fault(node, "failing store");
        } else {
            self.rules.failed(node);
            if what == Move::FailDisk {
                replica.handle_disk_failed(now);
                self.world.log.fault(node, "disk failure");
            } else {
                replica.handle_applier_failed(now, StoreError::new("it has panicked"));
                self.world.log.fault(node, "panic of the state machine");
            }
        }
        self.poll_soon(node)
    }

    pub(super) fn rot(&mut self, node: usize) {
        if self.rules.can_spare(self.nodes[node].member) {
            self.corrupt_file(node);
        }
    }

    /// The same, whether or not the cluster can spare the node.
    pub(super) fn corrupt_file(&mut self, node: usize) {
        if let Some(harm) = rot(&mut self.nodes[node].disk, &mut self.world.dice) {
            self.lose(node, Loss::Rot);
            self.world.log.note(node, &|| harm.clone());
        }
    }

    /// A copy of a disk rots twice, and is read after each time.
    pub(super) fn drill(&mut self, node: usize) -> Verdict {
        if !self.is_audited() {
            return Ok(());
        }
        let mut disk = self.nodes[node].disk.clone();
        for _ in 0..2 {
            if let Some(harm) = rot(&mut disk, &mut self.world.dice)
                && let Ok(recovery) = Recovery::start(self.settings.journal.clone(), &disk, OnDamage::Abstain)
            {
                self.world.log.counts.hit("damaged copies read in walks");
                self.rules.check_damaged(node, &recovery.finish().1, &harm)?;
            }
        }
        Ok(())
    }

    pub(super) fn lose_store(&mut self, node: usize) -> Verdict {
        let has_store =
            self.settings.store.is_some() || self.application.as_ref().is_some_and(|it| it.has_store());
        if has_store && self.rules.can_spare(self.nodes[node].member) {
            self.crash(node)?;
            (self.nodes[node].store, self.nodes[node].store_disk) =
                (self.settings.store.clone(), Disk::default());
            self.lose(node, Loss::Store);
        }
        Ok(())
    }

    /// A server that is no member gets a new disk.
    pub(super) fn wipe(&mut self, node: usize) -> Verdict {
        let Member { id, incarnation } = self.nodes[node].member;
        if self.rules.is_outside(self.nodes[node].member) {
            self.crash(node)?;
            let member = Member { id, incarnation: Incarnation(incarnation.0 + 1) };
            self.nodes[node] = Machine::new(member, &Configuration::default(), &self.settings);
            self.note_wiped(node);
        }
        Ok(())
    }

    pub(super) fn note_wiped(&mut self, node: usize) {
        self.rules.wiped(node);
        self.world.log.fault(node, "empty disk");
        self.oracles.tell(|oracles| oracles.replaced(node, self.nodes[node].member));
    }

    /// The operator moves a node to another disk. The node cannot tell how old the copies of its files are, so it counts as a loss.
    pub(super) fn copy_files(&mut self, node: usize) -> Verdict {
        if self.rules.can_spare(self.nodes[node].member) {
            self.crash(node)?;
            self.nodes[node].has_copied_files = true;
            self.lose(node, Loss::CopiedFiles);
        }
        Ok(())
    }

    pub(super) fn copy_disk(&mut self, node: usize) {
        let Machine { process: Some(process), disk, copy, .. } = &mut self.nodes[node] else { return };
        // The answers to a rollback check come in time only if no link needs a timer to notice the restart.
        if self.rules.is_whole() && !self.settings.has_wires && (copy.is_none() || self.world.dice.one_in(2))
        {
            let store = Store::of(&mut process.applier).map(|it| it.after_crash(false));
            *copy = Some(Box::new((disk.clone(), store)));
            self.rules.copied(node, process.node.replica().raft());
        }
    }

    /// The disk is replaced by its copy, with or without the store. The assumptions of the rollback check hold: all who have heard a
    /// promise remember it, and answer in time.
    pub(super) fn roll_back(&mut self, node: usize) -> Verdict {
        let is_noticed = self.rules.would_notice_rollback(self.nodes[node].member);
        let are_up =
            (0..self.nodes.len()).all(|it| self.replica(it).is_some_and(|it| it.stopped().is_none()));
        self.nodes[node].copy.take_if(|_| !(is_noticed && are_up));
        self.restore_copy(node)
    }

    pub(super) fn restore_copy(&mut self, node: usize) -> Verdict {
        if !self.replace_by_copy(node)? {
            return Ok(());
        }
        self.without_latency(Self::end_faults)?;
        self.replica(node).map_or(Ok(()), |replica| self.rules.check_promises(node, replica.raft()))?;
        self.rules.recalled(node);
        self.world.inputs.end_calm();
        Ok(())
    }

    /// Returns whether the machine has a copy. Its next process has not started yet.
    pub(super) fn replace_by_copy(&mut self, node: usize) -> Result<bool, End> {
        let Some(copy) = self.nodes[node].copy.take() else { return Ok(false) };
        self.crash(node)?;
        // The next process may take the same boot number. A transport has sessions, which end with a process.
        // No message that the old member has sent arrives, and none that was sent to it.
        let old = self.nodes[node].member;
        self.world.inputs.forget(|input| input.envelope().is_some_and(|it| it.from == old || it.to == old));
        self.nodes[node].disk = copy.0;
        if self.world.dice.one_in(2) {
            self.nodes[node].store = copy.1;
        }
        self.lose(node, Loss::Rollback);
        Ok(true)
    }

    pub(super) fn lose(&mut self, node: usize, loss: Loss) {
        let name = match loss {
            Loss::Rot => "corrupt file",
            Loss::Store => "lost store",
            Loss::Rollback => "rollback",
            Loss::Clone => "cloned disk",
            Loss::CopiedFiles => "copied files",
        };
        self.world.log.fault(node, name);
        self.rules.lost(node, loss);
        match loss {
            Loss::Rot => self.oracles.tell(|oracles| oracles.rotted(node)),
            Loss::Store | Loss::CopiedFiles => {}
            Loss::Rollback | Loss::Clone => self.oracles.0 = None,
        }
        self.world.log.counts.hit("losses of data in walks");
    }
}

/// A bit of the log or of a snapshot flips, or a file is lost that a later one follows. Returns that in words.
pub(super) fn rot(disk: &mut VirtualDisk, d: &mut Dice) -> Option<String> {
    let names: Vec<&str> =
        disk.durable_names().filter(|it| it.starts_with(SEGMENTS) || it.starts_with(SNAPSHOTS)).collect();
    let place = d.place(names.len());
    let name = names.get(place)?.to_string();
    if names.get(place + 1).is_some_and(|later| later.starts_with(SEGMENTS)) && d.one_in(2) {
        return disk.lose(&name).then(|| format!("loses {name}"));
    }
    let at = d.place(disk.durable(&name)?.iter().rposition(|byte| *byte != 0).unwrap_or_default());
    disk.rot(&name, (at / SECTOR) as u64, &mut |it| it[at % SECTOR] ^= 1)
        .then(|| format!("has a wrong byte {at} in {name}"))
}

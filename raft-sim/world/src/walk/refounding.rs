//! The cluster is lost in the middle of a walk, and the operator begins a new one from a backup or from the disk of one node.
//!
//! That disk may lag, have entries that were never committed, or be damaged, and attempts may end in a crash. The new cluster must keep
//! all that was intact, use no index again, and have no session of the old one. Then the walk goes on in it, with empty disks at the other nodes.

mod mishaps;
mod ways;

use std::time::Duration;

use raft_core::journal::{OnDamage, Recovery, Unfinished};
use raft_core::replica::store::Misfit;
use raft_core::replica::{BootstrapError, Plain, StateMachine, Time, replay_directory};
use raft_core::{Configuration, Index, LogId, RestoreError, Restored};

use self::mishaps::{decay, lose_header, lose_power, spoiled};
use self::ways::{Survivor, WayBack};
use super::drills::epoch_of;
use super::host::{Cluster, Machine};
use super::inputs::{Aimed, Input};
use super::ledger::{Balance, Ledger};
use super::rules::{End, Rules, Verdict, broken};
use crate::disk::VirtualDisk;
use crate::disk_ops::{SNAPSHOTS, perform};
use crate::machine::{Written, notes};

/// At most this many attempts end in a crash.
const CRASHES_MAX: u64 = 3;
/// A crash comes within this many operations of the disk, or this many calls of the store.
const FUSES: [u64; 2] = [80, 16];
const NO_FUSES: [u64; 2] = [u64::MAX; 2];
/// What the operator's clock shows, since 1970.
const TIME_OF_DAY: Duration = Duration::from_micros(1_800_000_000_654_321);
/// Each new log begins here or later, and no old one reaches this far.
const AHEAD_LEAST: Index = Index(1 << 32);

/// A forced bootstrap that draws nothing.
const FROM_DISK: WayBack<'_> = WayBack::Disk { ahead: AHEAD_LEAST, lost_time: Duration::ZERO, random: 0 };

impl Cluster<'_> {
    /// A walk loses its cluster once at most.
    pub(super) fn refound(&mut self, node: usize) -> Verdict {
        if self.rules.committed() >= AHEAD_LEAST {
            return Ok(());
        }
        if self.world.dice.one_in(4) { self.restore_backup(node) } else { self.force_bootstrap(node) }
    }

    fn restore_backup(&mut self, node: usize) -> Verdict {
        let now = self.reading(node);
        let Some(process) = self.nodes[node].process.as_mut().filter(|it| !it.node.replica().is_damaged())
        else {
            return Ok(());
        };
        // A clock that shows 1970, or a time in 500 years, is plainly wrong.
        let [taken_at, restored_at] =
            [(); 2].map(|()| TIME_OF_DAY * self.world.dice.pick(&[1, 1, 1, 1, 1, 1, 0, 10]));
        let (mut backup, mut state) = (Written(Vec::new()), Written(Vec::new()));
        if let Err(error) =
            process.applier.inspected().backup().and_then(|it| it.write(taken_at, &mut backup))
        {
            process.node.replica_mut().handle_applier_failed(now, error);
            return self.poll_soon(node);
        }
        let Some(ledger) = Ledger::of(&mut process.applier).cloned() else { return Ok(()) };
        let term = process.node.replica().raft().term();
        let member = self.nodes[node].member;
        let founding =
            Configuration { feature_level: self.rules.level, ..Configuration::of_voters([member]) };
        let Machine { mut disk, store, .. } = Machine::new(member, &founding, &self.settings);
        Unfinished::Restore
            .begin()
            .iter()
            .try_for_each(|op| perform(&mut disk, op))
            .expect("a new disk takes it");
        let mut survivor = Survivor { disk, store, kept: None };
        for _ in 0..self.world.dice.below(4) {
            let way = WayBack::Backup { bytes: &spoiled(&backup.0, &mut self.world.dice), now: TIME_OF_DAY };
            self.mislead(node, &mut survivor, way, "a damaged backup")?;
        }
        let mut lost_time = Duration::from_secs(self.world.dice.below(3));
        let mut way = WayBack::Backup { bytes: &backup.0, now: restored_at + lost_time };
        lost_time *= u32::from([taken_at, restored_at] == [TIME_OF_DAY; 2]);
        if self.world.dice.one_in(4) {
            Plain::<Ledger>::write(&ledger, &mut state);
            (survivor.store, lost_time) = (self.settings.store.clone(), Duration::ZERO);
            way = WayBack::State { bytes: &state.0, last: LogId { term, index: Index(1 << 40) } };
        }
        if let Err(error) = self.insist_on(node, &mut survivor, way)? {
            return broken("restore", node, &format!("can't restore its backup: {error}"));
        }
        self.world.log.counts.hit("drills that restored a backup");
        self.begin_cluster(node, survivor, Some((ledger.balance(), ledger.time)), lost_time, AHEAD_LEAST)
    }

    fn force_bootstrap(&mut self, node: usize) -> Verdict {
        self.crash(node)?;
        let Machine { disk, store, .. } = &self.nodes[node];
        let mut survivor = Survivor { disk: disk.clone(), store: store.clone(), kept: None };
        lose_power(&mut survivor.disk, &mut self.world.dice);
        let before = self.read(&survivor.disk).ok();
        let has_all_batches = self.world.dice.one_in(6);
        let damaged =
            if has_all_batches { lose_header } else { decay }(&mut survivor.disk, &mut self.world.dice);
        let after = self.read(&survivor.disk).ok();
        let stored = survivor.store.as_ref().map_or(Index(0), |store| store.stored.index());
        let snapshot = before.as_ref().and_then(Restored::snapshot).filter(|snapshot| snapshot.length > 0);
        let covered = snapshot.filter(|_| !damaged.iter().any(|file| file.starts_with(SNAPSHOTS)));
        // A log that a store contradicts is of no use.
        let may_misfit = survivor.store.is_some() && !self.rules.is_whole();
        let logged = if has_all_batches { &before } else { &after }.as_ref().filter(|_| !may_misfit);
        let logged = logged.map(|log| (log.last().term, not_replaced(log, before.as_ref())));
        let is_member =
            after.as_ref().is_some_and(|after| after.configuration().names(after.identity().member));

        if !damaged.is_empty() {
            self.try_start_first(node, &survivor)?;
        }
        self.try_wrong_store(node, &survivor)?;
        let mut ahead =
            Index(self.world.dice.pick(&[AHEAD_LEAST.0, 1 << 52, 1 << 61, u64::MAX / 2, u64::MAX]));
        let (random, lost_time) =
            (self.world.dice.below(1 << 32), Duration::from_secs(self.world.dice.below(3)));
        let mut result = self.insist_on(node, &mut survivor, WayBack::Disk { ahead, lost_time, random })?;
        // The operator follows the advice in the error.
        if let Err(BootstrapError::Index { most, .. }) = result {
            ahead = most;
            result = self.insist_on(node, &mut survivor, WayBack::Disk { ahead, lost_time, random })?;
        }
        match result {
            Ok(()) => {}
            Err(BootstrapError::Directory(RestoreError::NoMember)) if !is_member => return Ok(()),
            Err(BootstrapError::Misfit(Misfit::Behind { .. })) if may_misfit => return Ok(()),
            Err(error) => return broken("restore", node, &format!("can't force a bootstrap: {error}")),
        }
        let (last, has_warned) = survivor.kept.unwrap_or_default();
        if !has_warned && after.as_ref().is_none_or(|it| it.hard_state().abstaining) {
            return broken("restore", node, "does not warn that its damaged disk may lack writes");
        }
        // A snapshot of a later term may have arrived, and replaces a longer log.
        let is_committed = self.rules.is_committed(last);
        let logged = logged.filter(|(term, _)| !is_committed || last.term <= *term).map(|(_, end)| end);
        let intact = covered.map(|snapshot| snapshot.last.index).max(logged).unwrap_or_default().max(stored);
        if last.index < intact {
            let what = format!("keeps its log through {last}, although {intact} is intact");
            return broken("restore", node, &what);
        }
        self.world.log.counts.hit("drills that forced a bootstrap from a copy of a disk");
        let is_salvaged = last.index > after.map_or(Index(0), |it| it.last().index);
        self.world.log.counts.sometimes("drills that kept more than a start would find", is_salvaged);
        let due = self.rules.requests.state_at(last.index).filter(|_| is_committed);
        self.begin_cluster(node, survivor, due, lost_time, ahead)
    }

    /// A supervisor may start a damaged member before anybody knows that it is the last one. That must cost no committed entry.
    fn try_start_first(&self, node: usize, survivor: &Survivor) -> Verdict {
        let Ok(start) = Recovery::start(self.settings.journal.clone(), &survivor.disk, OnDamage::Abstain)
        else {
            return Ok(());
        };
        // Any start drops a snapshot that has arrived and is not installed yet. The member has never acknowledged it.
        if start.report().damaged_at.is_none() && start.report().orphans > 0 {
            return Ok(());
        }
        let mut started = survivor.clone();
        start.ops().iter().for_each(|op| _ = perform(&mut started.disk, op));
        let [direct, later] = [survivor.clone(), started].map(|mut copy| {
            copy.attempt(FROM_DISK, &self.settings, NO_FUSES).ok().and(copy.kept).unwrap_or_default().0
        });
        if later.index < direct.index && self.rules.is_committed(direct) {
            let what = format!("keeps its log through {later} after a start, and through {direct} without");
            return broken("restore", node, &what);
        }
        Ok(())
    }

    /// The operator takes the store of the next node for that of this one, or a store whose notes are damaged, or none.
    fn try_wrong_store(&mut self, node: usize, survivor: &Survivor) -> Verdict {
        let other = self.nodes[(node + 1) % self.nodes.len()].store.clone();
        let is_checkpoint =
            |it: Restored| !it.hard_state().abstaining && it.snapshot().is_some_and(|it| it.length == 0);
        let (store, what) = match (self.world.dice.below(3), survivor.store.clone()) {
            (0, Some(mut own)) => {
                own.stored = notes::spoiled(&own.stored, self.world.dice.roll());
                (Some(own), "a store whose notes are damaged")
            }
            (1, _) if self.read(&survivor.disk).is_ok_and(is_checkpoint) => {
                (None, "a checkpoint without its store")
            }
            _ if other.as_ref().is_some_and(|it| it.stored.index() > Index(0)) => {
                (other, "the store of another member")
            }
            _ => return Ok(()),
        };
        self.mislead(node, &mut Survivor { store, ..survivor.clone() }, FROM_DISK, what)
    }

    /// The attempt must be refused with a reason, and must not leave a directory that looks like a new cluster.
    fn mislead(&mut self, node: usize, survivor: &mut Survivor, way: WayBack<'_>, with: &str) -> Verdict {
        self.world.log.counts.hit("restores from a damaged backup or a wrong store");
        let could_start = self.read(&survivor.disk).is_ok();
        let is_refused =
            survivor.attempt(way, &self.settings, NO_FUSES).is_err_and(|error| !error.to_string().is_empty());
        if is_refused && !self.read(&survivor.disk).is_ok_and(|it| !could_start || is_done(&it)) {
            return Ok(());
        }
        broken("restore", node, &format!("does not refuse to begin a cluster with {with}"))
    }

    /// Repeats an attempt until no crash ends it. No process may start from a disk on which it is half done.
    fn insist_on(
        &mut self,
        node: usize,
        survivor: &mut Survivor,
        way: WayBack<'_>,
    ) -> Result<Result<(), BootstrapError>, End> {
        let stored = |survivor: &Survivor| survivor.store.as_ref().map(|store| store.stored.clone());
        let (before, is_new) =
            (stored(survivor), matches!(way, WayBack::Backup { .. } | WayBack::State { .. }));
        for _ in 0..self.world.dice.below(CRASHES_MAX + 1) {
            if survivor.attempt(way, &self.settings, FUSES.map(|most| self.world.dice.below(most))).is_ok() {
                return Ok(Ok(()));
            }
            self.world.log.counts.hit("attempts of drills that a crash ended");
            lose_power(&mut survivor.disk, &mut self.world.dice);
            match self.read(&survivor.disk) {
                Ok(found) if is_done(&found) => return Ok(Ok(())),
                Ok(_) if is_new || stored(survivor) != before => {
                    broken("restore", node, "could start from a restore that is half done")?
                }
                Ok(_) | Err(_) => {}
            }
        }
        Ok(survivor.attempt(way, &self.settings, NO_FUSES))
    }

    /// The survivor replaces the cluster. If the state that it must have is known, `due` is that state before the lost time.
    fn begin_cluster(
        &mut self,
        node: usize,
        Survivor { mut disk, store, kept }: Survivor,
        due: Option<(Balance, Option<Time>)>,
        lost_time: Duration,
        ahead: Index,
    ) -> Verdict {
        disk.power_loss(&mut || false);
        let in_memory =
            || replay_directory(&disk, Plain(self.settings.ledger.clone()), &self.settings.replica).ok();
        let ledger = store
            .as_ref()
            .filter(|it| it.stored.index() > Index(0))
            .map(|it| it.ledger.clone())
            .or_else(|| Some(in_memory()?.state.0));
        let found = self.read(&disk).ok().filter(|found| found.base().index >= ahead);
        let Some((found, ledger)) = found.zip(ledger) else {
            return broken("restore", node, &format!("has no new log after {ahead}"));
        };
        // An attempt that is repeated may add the lost time again.
        let is_due = |(balance, time): (Balance, Option<Time>)| {
            let times = time.map(|time| time + lost_time)
                ..=time.map(|time| time + lost_time * (CRASHES_MAX as u32 + 1));
            balance == ledger.balance() && times.contains(&ledger.time)
        };
        if !due.is_none_or(is_due) {
            return broken("restore", node, "begins a cluster with another state or time than it had");
        }
        self.world.log.note(node, &|| format!("begins a new cluster after {}", found.base()));
        self.world.log.now = self.world.log.now.max(ledger.time.unwrap_or_default().as_micros());
        (self.settings.epoch, self.oracles.0, self.world.inputs) =
            (epoch_of(&found).unwrap_or_default(), None, self.settings.inputs());
        (self.aimed, self.forgery) = (Aimed::default(), None);
        self.world.inputs.set_time(self.world.log.now);
        // After damage, the survivor's disk may fall back on a configuration of the old cluster, whose level may be higher.
        let level = self.rules.level.max(found.configuration().feature_level);
        self.world.log.served += self.rules.requests.served();
        self.rules = Rules::new((found.base(), found.configuration().clone()), &ledger, &self.settings);
        self.rules.level = level;
        let lost = (node + 1) % self.nodes.len();
        let lost_disk = self.nodes[lost].disk.clone();
        for (place, one) in self.nodes.iter_mut().enumerate() {
            one.member.incarnation.0 += u64::from(place != node);
            *one = Machine::new(one.member, &Configuration::default(), &self.settings);
            self.world.add(place, Input::Start);
            self.world.log.trace.forget(place);
        }
        (self.nodes[node].disk, self.nodes[node].store) = (disk, store);
        self.end_faults()?;
        self.settle(node)?;
        if self.nodes[node].process.as_ref().is_some_and(|it| it.applier.session_count() > 0) {
            return broken("restore", node, "keeps sessions of the lost cluster");
        }
        self.come_to_rest(node)?;
        if self.world.dice.one_in(2) {
            self.join_all()?;
        }
        // A cluster from a backup is another one, and knows no earlier members.
        if kept.is_some() { self.check_epoch_ends(lost, &lost_disk) } else { Ok(()) }
    }

    /// What an ordinary start would find.
    fn read(&self, disk: &VirtualDisk) -> Result<Restored, RestoreError> {
        Recovery::start(self.settings.journal.clone(), disk, OnDamage::Abstain)
            .map(|recovery| recovery.finish().1)
    }
}

fn is_done(found: &Restored) -> bool {
    found.base().index >= AHEAD_LEAST
}

/// How far a log that may be cut is worth keeping. A cut brings entries back that later batches had replaced.
fn not_replaced(cut: &Restored, uncut: Option<&Restored>) -> Index {
    let last = cut.last();
    let holds = |uncut: &Restored| {
        let start = uncut.term_starts().iter().rfind(|start| start.index <= last.index);
        !uncut.hard_state().abstaining && start.is_some_and(|start| start.term == last.term)
    };
    if uncut.is_some_and(holds) { last.index } else { cut.knowledge().commit.min(last.index) }
}

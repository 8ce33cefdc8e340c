//! Damage drills: any damage strikes any file in a copy of a disk, and a node starts from it, with crashes in its recovery.
//!
//! The cluster bears little damage, and needs many events to repair it. A copy bears any, and costs only its recoveries. Some drills take a
//! directory of an early layout instead, whose recovery is a migration.

mod early;
mod harm;

use raft_core::journal::read::{HARD_STATE_FILES, contents, dump, durable_log};
use raft_core::journal::{DiskOp, JournalConfig, OnDamage, Recovery, View, found_anew};
use raft_core::{RestoreError, Restored};
use raft_sim_oracles::failure::Breach;

use self::harm::{Harm, used_sectors};
use super::storms::DRILL;
use super::{Cue, Fact, Host};
use crate::choices::Draw;
use crate::counts::{Counts, Tally};
use crate::disk::{SECTOR, VirtualDisk};
use crate::disk_ops::{SEGMENTS, SNAPSHOTS, Unreadable, perform};
use crate::env::{Env, Event};
use crate::replicas::host::{Founded, Inspected, Reread};

/// One drill in so many migrates.
const MIGRATIONS: u64 = 6;
/// One in so many of the others begins with a [restore drill](super::restore_drills), which so meets rare states too.
const RESTORES: u64 = 4;
/// A larger disk takes longer to read, and has nothing else.
const BYTES_MAX: u64 = 256 << 10;
/// A read that fails is among the first so many of a recovery.
const READS_MAX: u64 = 24;

#[inline(always)]
pub(super) fn handle(host: &mut Host<'_, '_>, cue: Cue<'_>) -> Result<(), Breach> {
    if let Cue::Due(Event::Aimed { node, what: DRILL }) = cue { drill(host, node.into()) } else { Ok(()) }
}

#[cold]
pub(super) fn drill(host: &mut Host<'_, '_>, node: usize) -> Result<(), Breach> {
    let env = &mut *host.env;
    if env.choices.below(env.drill_stream, MIGRATIONS) == MIGRATIONS - 1 {
        return migrate(host, node);
    }
    if env.machines[node].disk.used() > BYTES_MAX {
        return Ok(());
    }
    if env.choices.below(env.drill_stream, RESTORES) == RESTORES - 1 {
        super::restore_drills::drill(host, node)?;
    }
    let one = host.cluster().nodes[node].running();
    let has_snapshot_job =
        one.is_some_and(|it| it.writing.is_some() || it.receiving.is_some() || !it.incoming.is_empty());
    (0..if has_snapshot_job { 4 } else { 1 }).try_for_each(|_| drill_unsettled(host, node))?;
    drill_settled(host, node)
}

/// Damage strikes a directory that is in the middle of its work. It may pass for a torn write, so only two starts after it are compared.
fn drill_unsettled(host: &mut Host<'_, '_>, node: usize) -> Result<(), Breach> {
    let mut copy = Spare::of(host.env, node);
    copy.fail_syncs();
    copy.damage(|file| file.starts_with(SEGMENTS) || file.starts_with(SNAPSHOTS));
    let Ok((before, _)) = copy.start(OnDamage::Abstain) else { return Ok(()) };
    // As after a crash, a copy may have been whole in the cache alone.
    let drill = &Reread::new(before, copy.start_again().map(|(after, _)| (after, 0)), &copy.steps);
    host.tell(Fact::Reread { node, drill })
}

/// After a start the hard state vouches for the whole log, so no damage can pass for a torn write.
fn drill_settled(host: &mut Host<'_, '_>, node: usize) -> Result<(), Breach> {
    let machines = &host.env.machines;
    let other = (machines.len() > 1).then(|| machines[(node + 1) % machines.len()].disk.clone());
    let mut copy = Spare::of(host.env, node);
    copy.lose_power();
    let hole = copy.make_hole();
    let is_founder = copy.d.below(5) == 4 && copy.found_anew().is_some();
    copy.steps.extend(is_founder.then(|| "a forced bootstrap".to_owned()));
    let Ok((before, _)) = copy.start(OnDamage::Refuse) else { return Ok(()) };
    copy.overwritten = host.faults.overwrites.place(node, &copy.disk);
    let Harm { may_refuse, may_abstain } = copy.harm(other.as_ref());
    let (inspected, damaged) = (copy.inspect(), copy.disk.clone());
    let founded = (copy.d.below(4) == 3).then(|| copy.found_anew()).flatten();
    copy.disk = damaged;
    let plain = Reread::new(before, copy.start_with_crashes(may_abstain), &copy.steps);
    let drill =
        &Reread { hole, inspected, founded, may_refuse, may_abstain, is_of_cluster: !is_founder, ..plain };
    host.tell(Fact::Reread { node, drill })
}

fn migrate(host: &mut Host<'_, '_>, node: usize) -> Result<(), Breach> {
    let mut d = Draw::new(&mut host.env.choices, host.env.drill_stream);
    let (disk, last, covered) = early::directory(&mut d);
    let batch_bytes_max = d.log_uniform(64, 4_096);
    let config = JournalConfig { segment_bytes: 4_096, batch_bytes_max, ..JournalConfig::default() };
    let found = Recovery::start(config.clone(), &disk, OnDamage::Refuse).map(|recovery| recovery.finish().1);
    let translated = early::translate(disk.clone(), &config);
    let steps = vec![format!("an early layout with a log through {last}")];
    let mut copy =
        Spare { disk, config, d, counts: &mut host.env.counts, steps, newest_record: 0, overwritten: None };
    let may_abstain = copy.d.below(4) == 3;
    let may_refuse =
        may_abstain && if copy.d.below(16) == 15 { copy.ruin_hard_state() } else { copy.damage(|_| true) };
    let (after, steps) = (copy.start_with_crashes(may_abstain), copy.steps);
    for (command_bytes, found) in [(early::COMMAND_BYTES, &found), (1, &translated)] {
        host.tell(Fact::ReadEarly { node, last, covered, command_bytes, found })?;
    }
    let Ok(before) = found else { return Ok(()) };
    let drill =
        &Reread { may_refuse, may_abstain, is_of_cluster: false, ..Reread::new(before, after, &steps) };
    host.tell(Fact::Reread { node, drill })
}

/// A machine beside the cluster.
struct Spare<'a> {
    disk: VirtualDisk,
    config: JournalConfig,
    d: Draw<'a>,
    counts: &'a mut Counts,
    /// The sector of the hard state that was written last.
    newest_record: u64,
    /// Where its log was last [overwritten](super::overwrites).
    overwritten: Option<(String, u64)>,
    /// What was done to it, in words.
    steps: Vec<String>,
}

impl Spare<'_> {
    fn of(env: &mut Env, node: usize) -> Spare<'_> {
        let (disk, config) = (env.machines[node].disk.clone(), env.setup.settings.journal());
        let d = Draw::new(&mut env.choices, env.drill_stream);
        Spare {
            disk,
            config,
            d,
            counts: &mut env.counts,
            steps: Vec::new(),
            newest_record: 0,
            overwritten: None,
        }
    }

    fn lose_power(&mut self) {
        self.disk.power_loss(&mut || self.d.below(2) == 1);
    }

    /// In a further copy, a sector near the end of the log reads as zeros. Returns how many batches are lost without a report.
    fn make_hole(&mut self) -> Option<u64> {
        let last_batch = |disk: &VirtualDisk| {
            contents(&view(disk)).ok().filter(|found| found.damage.is_none()).map(|found| found.last_batch)
        };
        let file = self.disk.names().filter(|name| name.starts_with(SEGMENTS)).last()?;
        let used = used_sectors(self.disk.read(file)?);
        // The other copy of the header may be missing yet.
        let sector = Some(used - self.d.log_uniform(1, used)).filter(|sector| *sector >= 2)?;
        let mut holed = self.disk.clone();
        holed.rot(file, sector, &mut |bytes| bytes.fill(0));
        let left = last_batch(&holed)?;
        last_batch(&self.disk)?.checked_sub(left)
    }

    /// Now and then the operator looks at the damage first.
    fn inspect(&mut self) -> Option<Inspected> {
        (self.d.below(8) == 7).then(|| Inspected {
            dump: dump(&view(&self.disk)),
            log: durable_log(&view(&self.disk)).map(|log| log.last().copied()),
            start: Recovery::start(self.config.clone(), &self.disk, OnDamage::Refuse)
                .map(|it| it.finish().1.last()),
        })
    }

    /// The copy founds a cluster.
    fn found_anew(&mut self) -> Option<Founded> {
        let recovery = Recovery::start(self.config.clone(), &self.disk, OnDamage::Abstain).ok()?;
        let (repairs, (journal, restored)) = (recovery.ops().to_vec(), recovery.finish());
        let anew = found_anew(journal, &restored, 0).ok()?;
        self.perform(&repairs);
        self.perform(&anew.ops);
        self.lose_power();
        let found = self.start(OnDamage::Refuse).map(|(found, _)| found);
        Some(Founded { kept: restored.last(), report: anew.to_string(), found })
    }

    /// A whole recovery.
    fn start(&mut self, on_damage: OnDamage) -> Result<(Restored, u64), RestoreError> {
        let recovery = Recovery::start(self.config.clone(), &self.disk, on_damage)?;
        self.perform(recovery.ops());
        Ok(findings(recovery))
    }

    fn perform(&mut self, ops: &[DiskOp]) {
        for op in ops {
            perform(&mut self.disk, op).expect("a recovery asks for valid operations");
            if let DiskOp::Write { file, offset, .. } = op
                && file == HARD_STATE_FILES[0]
            {
                self.newest_record = offset / SECTOR as u64;
            }
        }
    }

    /// A read of a recovery may fail. Then its process is started again, unless it goes on without that read.
    fn plan_recovery(&mut self, on_damage: OnDamage) -> Result<Recovery, RestoreError> {
        let reads = if self.d.below(3) == 2 { self.d.below(READS_MAX) } else { u64::MAX };
        let files = Unreadable::after(&self.disk, reads).once();
        let recovery = Recovery::start(self.config.clone(), &files, on_damage);
        if !files.has_failed() {
            return recovery;
        }
        self.counts.tally(Tally::ReadErrorsInDrills);
        self.steps.push(format!("an error after {reads} reads"));
        match recovery {
            Err(RestoreError::Unreadable { .. }) => {
                Recovery::start(self.config.clone(), &self.disk, on_damage)
            }
            recovery => recovery,
        }
    }

    /// Up to two recoveries end early, and one ends well. Returns what the start after that finds.
    fn start_with_crashes(&mut self, may_abstain: bool) -> Result<(Restored, u64), RestoreError> {
        let on_damage = if may_abstain { OnDamage::Abstain } else { OnDamage::Refuse };
        let crashes = self.d.below(3);
        for _ in 0..crashes {
            let recovery = self.plan_recovery(on_damage)?;
            let (done, rest) = recovery.ops().split_at(self.d.below(recovery.ops().len() as u64) as usize);
            self.perform(done);
            let end = match (self.d.below(3), &rest[0]) {
                (0, _) => "a kill",
                (1, DiskOp::Sync { file }) => {
                    self.disk.fail_sync(file, &mut || self.d.below(2) == 1).expect("the file exists");
                    "a failed sync"
                }
                _ => {
                    self.lose_power();
                    "a power loss"
                }
            };
            self.steps.push(format!("{end} after {} operations of a recovery", done.len()));
        }
        let recovery = self.plan_recovery(on_damage)?;
        self.perform(recovery.ops());
        // After a crash, a copy that was repaired in the cache alone looks whole.
        self.start_again().map(|(restored, repaired)| (restored, if crashes > 0 { 0 } else { repaired }))
    }

    /// The power fails after a recovery.
    fn start_again(&mut self) -> Result<(Restored, u64), RestoreError> {
        self.steps.push("a whole recovery and a power loss".to_owned());
        self.lose_power();
        Recovery::start(self.config.clone(), &self.disk, OnDamage::Refuse).map(findings)
    }
}

/// What a recovery finds, and how many copies it repairs.
fn findings(recovery: Recovery) -> (Restored, u64) {
    let repaired = recovery.report().copies_repaired + recovery.report().hard_state_copies_damaged;
    (recovery.finish().1, repaired)
}

fn view(disk: &VirtualDisk) -> View<'_> {
    disk.names().filter_map(|name| Some((name, disk.read(name)?))).collect()
}

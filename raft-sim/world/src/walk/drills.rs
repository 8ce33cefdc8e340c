//! Damage drills: a copy of a disk gets any damage in any file, and a node starts from it, with crashes during its recovery.
//!
//! The cluster survives only a little damage, and needs many inputs to repair it. A copy can take any damage, and costs only its
//! recoveries. Some drills take a directory in the layout of the first release instead, whose recovery is a migration.

mod early;
mod harm;
mod verdicts;

use raft_core::journal::read::{HARD_STATE_FILES, contents};
use raft_core::journal::{DiskOp, JournalConfig, OnDamage, Recovery, View, found_anew};
use raft_core::{RestoreError, Restored};

use self::harm::{Harm, used_sectors};
use self::verdicts::Start;
pub(super) use self::verdicts::epoch_of;
use super::host::Cluster;
use super::rules::{End, Rules, Verdict, broken};
use crate::counts::Counts;
use crate::dice::Dice;
use crate::disk::{SECTOR, VirtualDisk};
use crate::disk_ops::{SEGMENTS, SNAPSHOTS, Unreadable, perform};

/// A drill interrupts one in this many jobs that only write to existing files, and one in this many of the rarer jobs.
const ODDS: (u64, u64) = (256, 48);
/// One drill in this many is a migration.
const MIGRATIONS: u64 = 8;
/// One drill in this many first fills the ring of hard states, which takes dozens of starts.
const WRAP_ODDS: u64 = 128;
/// A larger disk takes longer to read, and shows nothing new.
const BYTES_MAX: u64 = 256 << 10;
/// A read that fails is among this many first reads of a recovery.
const READS_MAX: u64 = 24;

impl Cluster<'_> {
    /// A node is about to perform a job. Sometimes a copy of its disk gets a part of the job, and then a drill.
    pub(super) fn drill_within(&mut self, node: usize, job: &[DiskOp]) -> Verdict {
        // The drill has its own random numbers, so that it does not change the walk.
        let mut d = Dice(!self.world.dice.0 ^ self.world.log.inputs).split();
        let is_of_snapshot =
            job.iter().any(|op| matches!(op, DiskOp::Sync { file } if file.starts_with(SNAPSHOTS)));
        let is_rare = is_of_snapshot
            || job.iter().any(|op| matches!(op, DiskOp::Create { .. } | DiskOp::Remove { .. }));
        if !self.is_audited()
            || !d.one_in(if is_rare { ODDS.1 } else { ODDS.0 })
            || self.nodes[node].disk.used() > BYTES_MAX
        {
            return Ok(());
        }
        let mut disk = self.nodes[node].disk.clone();
        // A file that rot has taken can't be removed.
        job[..d.place(job.len() + 1)].iter().for_each(|op| _ = perform(&mut disk, op));
        let (config, counts, rules) =
            (self.settings.journal.clone(), &mut self.world.log.counts, &self.rules);
        let mut spare =
            Spare { node, disk: disk.clone(), config, d, counts, rules, steps: Vec::new(), newest_record: 0 };
        if spare.d.one_in(MIGRATIONS) {
            return spare.migrate();
        }
        for _ in 0..if is_of_snapshot { 3 } else { 1 } {
            spare.drill_unsettled()?;
            (spare.disk, spare.steps) = (disk.clone(), Vec::new());
        }
        spare.drill_settled(&self.nodes[(node + 1) % self.nodes.len()].disk)
    }
}

/// A machine beside the cluster, with a copy of a node's disk.
struct Spare<'a> {
    node: usize,
    disk: VirtualDisk,
    config: JournalConfig,
    d: Dice,
    counts: &'a mut Counts,
    rules: &'a Rules,
    /// The sector of the hard state that was written last.
    newest_record: u64,
    /// What was done to the copy, in words.
    steps: Vec<String>,
}

impl Spare<'_> {
    /// Damages a directory in the middle of its work. Such damage may look like a torn write, so only the two starts after it are compared.
    fn drill_unsettled(&mut self) -> Verdict {
        self.fail_syncs();
        self.damage(|file| file.starts_with(SEGMENTS) || file.starts_with(SNAPSHOTS));
        let Ok((before, _)) = self.start(OnDamage::Abstain) else { return Ok(()) };
        let after = self.start_again();
        self.check_commit(&after)?;
        self.compare(&before, &after, Harm::default())
    }

    /// After a start, the hard state vouches for the whole log, so no damage can look like a torn write.
    fn drill_settled(&mut self, other: &VirtualDisk) -> Verdict {
        self.lose_power();
        // Only the last batch may be torn, because each batch shows that the batches before it were synced.
        let lost = self.make_hole().filter(|batches| *batches > 1);
        self.check(lost.map(|lost| {
            format!("takes a sector of zeros for the end of its log, and loses {lost} batches")
        }))?;
        if self.d.one_in(4) {
            self.lose_last_segment()?;
        }
        let is_founder = self.d.one_in(5) && self.found_anew()?;
        let Ok((before, _)) = self.start(OnDamage::Refuse) else { return Ok(()) };
        if self.d.one_in(WRAP_ODDS) {
            return self.drill_wrapped(before);
        }
        let harm = self.harm(other);
        if self.d.one_in(8) {
            self.check(verdicts::of_tools(&self.disk, &self.config))?;
        }
        if self.d.one_in(4) {
            let (damaged, steps) = (self.disk.clone(), self.steps.clone());
            self.found_anew()?;
            (self.disk, self.steps) = (damaged, steps);
        }
        let after = self.start_with_crashes(harm.may_abstain);
        if !is_founder {
            self.check_commit(&after)?;
        }
        self.compare(&before, &after, harm)
    }

    /// The records of the hard state form a ring, and few walks write enough of them to reach its end. Each start writes one.
    fn drill_wrapped(&mut self, mut before: Restored) -> Verdict {
        let slots = self.disk.read(HARD_STATE_FILES[0]).map_or(0, <[u8]>::len) / SECTOR;
        for _ in 0..slots {
            if self.newest_record == 0 {
                break;
            }
            let Ok((later, _)) = self.start(OnDamage::Refuse) else { return Ok(()) };
            before = later;
        }
        self.steps.push("starts until the ring of hard states wraps around".to_owned());
        let harm = Harm { may_refuse: self.ruin_hard_state(), may_abstain: true };
        // A further start would hide that this one uses a boot number again.
        let after = self.start(OnDamage::Abstain);
        self.compare(&before, &after, harm)
    }

    fn migrate(&mut self) -> Verdict {
        let (disk, last, covered) = early::directory(&mut self.d);
        let batch_bytes_max = 64 * self.d.octaves(6);
        self.config = JournalConfig { segment_bytes: 4_096, batch_bytes_max, ..JournalConfig::default() };
        let found = Recovery::start(self.config.clone(), &disk, OnDamage::Refuse).map(|it| it.finish().1);
        let translated = early::translate(disk.clone(), &self.config, &mut self.d);
        self.disk = disk;
        self.steps.push(format!("an early layout with a log through {last}"));
        self.counts.hit("migrations of an early directory");
        self.check(verdicts::of_early((last, covered), early::COMMAND_BYTES, &found))?;
        self.check(verdicts::of_early((last, covered), 1, &translated))?;
        let may_abstain = self.d.one_in(4);
        let may_refuse =
            may_abstain && if self.d.one_in(16) { self.ruin_hard_state() } else { self.damage(|_| true) };
        let after = self.start_with_crashes(may_abstain);
        found.map_or(Ok(()), |before| self.compare(&before, &after, Harm { may_refuse, may_abstain }))
    }

    fn check(&self, mistake: Option<String>) -> Verdict {
        let Some(mistake) = mistake else { return Ok(()) };
        let what = format!("{mistake}, on a copy of its disk after {}", self.steps.join(", "));
        broken("damaged-start", self.node, &what)
    }

    fn compare(&mut self, before: &Restored, after: &Start, harm: Harm) -> Verdict {
        self.counts.hit("starts from a damaged copy of a disk");
        self.check(verdicts::of_start(before, after, harm))
    }

    fn check_commit(&self, after: &Start) -> Verdict {
        let Ok((after, _)) = after else { return Ok(()) };
        self.rules.check_damaged(self.node, after, &format!("suffers {}", self.steps.join(", ")))
    }

    fn lose_power(&mut self) {
        self.steps.push("a power loss".to_owned());
        self.disk.power_loss(&mut || self.d.one_in(2));
    }

    /// In a further copy, a sector near the end of the log reads as zeros. Returns how many batches are lost without a report.
    fn make_hole(&mut self) -> Option<u64> {
        let last_batch = |disk: &VirtualDisk| {
            contents(&view(disk)).ok().filter(|found| found.damage.is_none()).map(|found| found.last_batch)
        };
        let file = self.disk.names().filter(|name| name.starts_with(SEGMENTS)).last()?;
        // The other copy of the header may not be written yet.
        let sector = used_sectors(self.disk.read(file)?)
            .checked_sub(self.d.octaves(4))
            .filter(|sector| *sector >= 2)?;
        let mut holed = self.disk.clone();
        holed.rot(file, sector, &mut |bytes| bytes.fill(0));
        let left = last_batch(&holed)?;
        last_batch(&self.disk)?.checked_sub(left)
    }

    /// In a further copy, the last segment is lost before a start has vouched for its batches. Interrupted starts must not hide that.
    fn lose_last_segment(&mut self) -> Verdict {
        let Some(file) = self.disk.names().filter(|name| name.starts_with(SEGMENTS)).last() else {
            return Ok(());
        };
        let (file, intact, steps) = (file.to_owned(), self.disk.clone(), self.steps.clone());
        self.disk.lose(&file);
        self.steps.push(format!("the loss of {file}"));
        let first = Recovery::start(self.config.clone(), &self.disk, OnDamage::Abstain);
        if let Some(first) = first.ok().filter(|it| it.report().damaged_at.is_some()) {
            let unsynced = first.ops().iter().take_while(|op| !matches!(op, DiskOp::Sync { .. })).count();
            self.perform(&first.ops()[..unsynced]);
            self.steps.push("a kill before the first sync of a recovery".to_owned());
            let forgets = self.start_with_crashes(true).is_ok_and(|(it, _)| !it.hard_state().abstaining);
            self.check(forgets.then(|| "does not abstain, although its log is damaged".to_owned()))?;
        }
        (self.disk, self.steps) = (intact, steps);
        Ok(())
    }

    /// The copy becomes the only voter of a new cluster. Returns whether that was possible.
    fn found_anew(&mut self) -> Result<bool, End> {
        let Ok(recovery) = Recovery::start(self.config.clone(), &self.disk, OnDamage::Abstain) else {
            return Ok(false);
        };
        let (repairs, (journal, restored)) = (recovery.ops().to_vec(), recovery.finish());
        let Ok(anew) = found_anew(journal, &restored, 0) else { return Ok(false) };
        self.steps.push("a forced bootstrap".to_owned());
        self.perform(&repairs);
        self.perform(&anew.ops);
        self.lose_power();
        let found = self.start(OnDamage::Refuse);
        self.check(verdicts::of_founding(restored.last(), &anew.to_string(), &found)).map(|()| true)
    }

    /// A complete recovery.
    fn start(&mut self, on_damage: OnDamage) -> Start {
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
        let reads = if self.d.one_in(3) { self.d.below(READS_MAX) } else { u64::MAX };
        let files = Unreadable::after(&self.disk, reads).once();
        let recovery = Recovery::start(self.config.clone(), &files, on_damage);
        if !files.has_failed() {
            return recovery;
        }
        self.counts.hit("failed reads in a start from a copy of a disk");
        self.steps.push(format!("an error after {reads} reads"));
        match recovery {
            Err(RestoreError::Unreadable { .. }) => {
                Recovery::start(self.config.clone(), &self.disk, on_damage)
            }
            recovery => recovery,
        }
    }

    /// Up to two recoveries end early, and one completes. Returns what the start after that finds.
    fn start_with_crashes(&mut self, may_abstain: bool) -> Start {
        let on_damage = if may_abstain { OnDamage::Abstain } else { OnDamage::Refuse };
        for _ in 0..self.d.below(3) {
            let recovery = self.plan_recovery(on_damage)?;
            let (done, rest) = recovery.ops().split_at(self.d.place(recovery.ops().len()));
            self.perform(done);
            self.steps.push(format!("{} operations of a recovery", done.len()));
            match (self.d.below(3), &rest[0]) {
                (0, _) => self.steps.push("a kill".to_owned()),
                (1, DiskOp::Sync { file }) => {
                    self.disk.fail_sync(file, &mut || self.d.one_in(2)).expect("the file exists");
                    self.steps.push("a failed sync".to_owned());
                }
                _ => self.lose_power(),
            }
        }
        let recovery = self.plan_recovery(on_damage)?;
        self.perform(recovery.ops());
        self.start_again()
    }

    /// The power fails after a recovery.
    fn start_again(&mut self) -> Start {
        self.steps.push("a complete recovery".to_owned());
        self.lose_power();
        Recovery::start(self.config.clone(), &self.disk, OnDamage::Refuse).map(findings)
    }
}

fn findings(recovery: Recovery) -> (Restored, u64) {
    let repaired = recovery.report().copies_repaired + recovery.report().hard_state_copies_damaged;
    (recovery.finish().1, repaired)
}

fn view(disk: &VirtualDisk) -> View<'_> {
    disk.names().filter_map(|name| Some((name, disk.read(name)?))).collect()
}

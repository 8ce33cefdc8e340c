//! Damage drills: any damage strikes any file in a copy of a disk, and a node starts from it, with crashes in its recovery.
//!
//! The cluster bears little damage, and needs many events to repair it. A copy bears any, and costs only its recoveries. Some drills take a
//! directory of an early layout instead, whose recovery is a migration.

mod early;

use raft_core::journal::read::{HARD_STATE_FILES, contents, dump, durable_log};
use raft_core::journal::{DiskOp, JournalConfig, OnDamage, Recovery, View, found_anew};
use raft_core::{LogId, RestoreError, Restored};
use raft_sim_oracles::failure::Breach;

use super::storms::DRILL;
use super::{Cue, Fact, Host};
use crate::choices::Draw;
use crate::disk::{SECTOR, VirtualDisk};
use crate::disk_ops::{SEGMENTS, SNAPSHOTS, perform};
use crate::env::Event;
use crate::replicas::host::{Inspected, Reread};

/// One drill in so many migrates.
const MIGRATIONS: u64 = 6;
/// A larger disk takes longer to read, and has nothing else.
const BYTES_MAX: u64 = 256 << 10;

#[inline(always)]
pub(super) fn handle(host: &mut Host<'_, '_>, cue: Cue<'_>) -> Result<(), Breach> {
    if let Cue::Due(Event::Aimed { node, what: DRILL }) = cue { drill(host, node.into()) } else { Ok(()) }
}

#[cold]
fn drill(host: &mut Host<'_, '_>, node: usize) -> Result<(), Breach> {
    let env = &mut *host.env;
    if env.choices.below(env.drill_stream, MIGRATIONS) == MIGRATIONS - 1 {
        return migrate(host, node);
    }
    if env.machines[node].disk.used() > BYTES_MAX {
        return Ok(());
    }
    let (disk, config) = (env.machines[node].disk.clone(), env.setup.settings.journal());
    let mut copy =
        Spare { disk, config, d: Draw::new(&mut env.choices, env.drill_stream), steps: Vec::new() };
    copy.lose_power();
    let hole = copy.make_hole();
    // After a start the hard state vouches for the whole log, so no damage can pass for a torn write.
    let Ok((before, _)) = copy.start(OnDamage::Refuse) else { return Ok(()) };
    let other = &env.machines[(node + 1) % env.machines.len()].disk;
    let is_ruin =
        if env.machines.len() > 1 && copy.d.below(12) == 11 { copy.mix_with(other) } else { copy.damage() };
    let inspected = copy.inspect();
    let founded = copy.found_anew();
    let after = copy.start_with_crashes();
    let steps = copy.steps.join(", ");
    host.tell(Fact::Reread {
        node,
        drill: &Reread { hole, inspected, founded, before, after, is_ruin, is_whole: false, steps },
    })
}

fn migrate(host: &mut Host<'_, '_>, node: usize) -> Result<(), Breach> {
    let mut d = Draw::new(&mut host.env.choices, host.env.drill_stream);
    let (disk, last, covered) = early::directory(&mut d);
    let batch_bytes_max = d.log_uniform(64, 4_096);
    let config = JournalConfig { segment_bytes: 4_096, batch_bytes_max, ..JournalConfig::default() };
    let found = Recovery::start(config.clone(), &disk, OnDamage::Refuse).map(|recovery| recovery.finish().1);
    let mut copy =
        Spare { disk, config, d, steps: vec![format!("an early layout with a log through {last}")] };
    let is_whole = copy.d.below(4) < 3;
    let is_ruin = !is_whole && copy.damage();
    let (after, steps) = (copy.start_with_crashes(), copy.steps.join(", "));
    host.tell(Fact::ReadEarly { node, last, covered, found: &found })?;
    let Ok(before) = found else { return Ok(()) };
    host.tell(Fact::Reread {
        node,
        drill: &Reread {
            hole: None,
            inspected: None,
            founded: None,
            before,
            after,
            is_ruin,
            is_whole,
            steps,
        },
    })
}

/// A machine beside the cluster.
struct Spare<'a> {
    disk: VirtualDisk,
    config: JournalConfig,
    d: Draw<'a>,
    /// What was done to it, in words.
    steps: Vec<String>,
}

impl Spare<'_> {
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

    /// The operator copies a file of another member into the directory. A start may refuse that.
    fn mix_with(&mut self, other: &VirtualDisk) -> bool {
        let file = other.names().nth(self.d.below(other.names().count() as u64) as usize).unwrap_or_default();
        let bytes = other.read(file).filter(|bytes| (1..=BYTES_MAX).contains(&(bytes.len() as u64)));
        let Some(bytes) = bytes else { return false };
        self.steps.push(format!("a copy of {file} from another member"));
        self.perform(&[
            DiskOp::Create { file: file.to_owned(), bytes: bytes.len() as u64 },
            DiskOp::Write { file: file.to_owned(), offset: 0, bytes: bytes.to_vec() },
            DiskOp::Sync { file: file.to_owned() },
            DiskOp::SyncDirectory,
        ]);
        true
    }

    /// Now and then a further copy founds a cluster. Returns the end of the log that it keeps, and what its first start finds.
    fn found_anew(&mut self) -> Option<(LogId, Result<Restored, RestoreError>)> {
        let random = self.d.below(4).checked_sub(3)?;
        let recovery = Recovery::start(self.config.clone(), &self.disk, OnDamage::Abstain).ok()?;
        let (repairs, (journal, restored)) = (recovery.ops().to_vec(), recovery.finish());
        let (anew, damaged) = (found_anew(journal, &restored, random).ok()?, self.disk.clone());
        self.perform(&repairs);
        self.perform(&anew.ops);
        self.lose_power();
        let found = self.start(OnDamage::Refuse).map(|(found, _)| found);
        self.disk = damaged;
        Some((restored.last(), found))
    }

    /// What a whole recovery finds, and how many copies it repairs.
    fn start(&mut self, on_damage: OnDamage) -> Result<(Restored, u64), RestoreError> {
        let recovery = Recovery::start(self.config.clone(), &self.disk, on_damage)?;
        self.perform(recovery.ops());
        let repaired = recovery.report().copies_repaired + recovery.report().hard_state_copies_damaged;
        Ok((recovery.finish().1, repaired))
    }

    fn perform(&mut self, ops: &[DiskOp]) {
        ops.iter()
            .try_for_each(|op| perform(&mut self.disk, op))
            .expect("a recovery asks for valid operations");
    }

    /// Up to two recoveries end early, and one ends well. Returns what the start after that finds.
    fn start_with_crashes(&mut self) -> Result<(Restored, u64), RestoreError> {
        let crashes = self.d.below(3);
        for _ in 0..crashes {
            let recovery = Recovery::start(self.config.clone(), &self.disk, OnDamage::Abstain)?;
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
        self.start(OnDamage::Abstain)?;
        self.steps.push("a whole recovery and a power loss".to_owned());
        self.lose_power();
        // After a crash, a copy that was repaired in the cache alone looks whole.
        self.start(OnDamage::Refuse)
            .map(|(restored, repaired)| (restored, if crashes > 0 { 0 } else { repaired }))
    }

    /// Damages one or two places. Returns whether that may have taken all copies of something that no peer has.
    fn damage(&mut self) -> bool {
        if self.d.below(32) == 31 {
            HARD_STATE_FILES.iter().for_each(|file| _ = self.disk.cut_short(file, 0));
            self.steps.push("the loss of all records of the hard state".to_owned());
            return true;
        }
        let spared = HARD_STATE_FILES[self.d.below(2) as usize];
        let (mut is_ruin, mut last) = (false, String::new());
        for _ in 0..self.d.between(1, 2) {
            let (disk, d) = (&mut self.disk, &mut self.d);
            let has_bytes = |name: &&str| disk.read(name).is_some_and(|bytes| !bytes.is_empty());
            let names: Vec<&str> = disk.names().filter(has_bytes).filter(|name| *name != spared).collect();
            let file = names[d.below(names.len() as u64) as usize].to_owned();
            let bytes = disk.read(&file).unwrap_or_default();
            let used = used_sectors(bytes);
            // Headers and ends have code of their own.
            let sector = [d.below(used), d.below(used.min(3)), used - 1][d.below(3) as usize];
            let other = bytes[d.below(used) as usize * SECTOR..][..SECTOR].to_vec();
            let (kind, bit) = (d.below(6), d.log_uniform(1, 8 * SECTOR as u64) as usize - 1);
            let (what, _) = match kind {
                0 => {
                    ("a flipped bit", disk.rot(&file, sector, &mut |bytes| bytes[bit / 8] ^= 1 << (bit % 8)))
                }
                1 => ("zeros", disk.rot(&file, sector, &mut |bytes| bytes.fill(0))),
                2 => ("ones", disk.rot(&file, sector, &mut |bytes| bytes.fill(0xff))),
                3 => ("another sector", disk.rot(&file, sector, &mut |bytes| bytes.copy_from_slice(&other))),
                4 => ("a cut", disk.cut_short(&file, sector)),
                _ => ("the loss of the file", disk.lose(&file)),
            };
            let has_spare = file.starts_with(SEGMENTS)
                || file.starts_with(SNAPSHOTS)
                || HARD_STATE_FILES.contains(&&*file);
            is_ruin |= !has_spare && (kind >= 4 || file == last);
            self.steps.push(format!("{what} at sector {sector} of {file}"));
            last = file;
        }
        is_ruin
    }
}

fn view(disk: &VirtualDisk) -> View<'_> {
    disk.names().filter_map(|name| Some((name, disk.read(name)?))).collect()
}

/// The sectors of a file before the zeros at its end; one at least.
fn used_sectors(bytes: &[u8]) -> u64 {
    1 + bytes.chunks(SECTOR).rposition(|sector| *sector != [0; SECTOR]).unwrap_or(0) as u64
}

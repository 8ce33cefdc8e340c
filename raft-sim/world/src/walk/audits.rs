//! A crash hardly ever comes at the moment at which a disk lacks something. So a copy of the disk loses its power at such moments, and the
//! rules get what a start would find.
//!
//! An audit compares the content of the last entry only, and one needed segment hides any needless ones. The core's own recovery decides
//! which segments a start needs.

use raft_core::journal::{DiskOp, OnDamage, Recovery};
use raft_core::{Entry, RestoreError, Restored};

use super::host::Cluster;
use super::rules::{Verdict, broken, limits};
use crate::dice::Dice;
use crate::disk::{SECTOR, VirtualDisk};
use crate::disk_ops::{SEGMENTS, SNAPSHOTS, Unreadable, perform};

/// The sectors of a segment before its batches: see `docs/reference/formats.md`.
const HEADERS: u64 = 2;

/// The head and the checksums of a snapshot of a walk take fewer bytes.
const SNAPSHOT_OVERHEAD: u64 = 5 << 10;
const SNAPSHOT_BLOCK: usize = 4 << 10;
/// The maximum number of progress marks that a snapshot transfer writes. A restart loses the bytes after the last mark.
const SNAPSHOT_MARKS: u64 = 64;
/// Of so many batches that create or remove a file, one is cut short on a copy.
const DOUBLE_CRASH_ODDS: u64 = 24;
/// One start in so many is repeated on its repaired disk.
const SECOND_START_ODDS: u64 = 4;

/// What is looked up when a disk is next at rest.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Audit {
    Nothing,
    /// It has all that its process has.
    Whole,
    /// The same, and no loss at the end of its log passes for a torn write.
    ToSeal,
    /// The same, unless more entries follow: a batch that may be the seal has begun.
    Sealed,
}

impl Audit {
    /// A batch begins.
    pub(super) fn note(&mut self, batch: &[DiskOp]) {
        let has_log =
            batch.iter().any(|op| matches!(op, DiskOp::Write { file, .. } if file.starts_with(SEGMENTS)));
        // A file that is removed may have had the last copy of something.
        let removes =
            batch.iter().any(|op| matches!(op, DiskOp::Remove { file } if file.starts_with(SEGMENTS)));
        *self = match *self {
            Audit::Nothing if removes => Audit::Whole,
            Audit::ToSeal if !has_log => Audit::Sealed,
            Audit::Sealed if has_log => Audit::Whole,
            same @ (Audit::Nothing | Audit::Whole | Audit::ToSeal | Audit::Sealed) => same,
        };
    }
}

impl Cluster<'_> {
    pub(super) fn after_power_loss(&mut self, mut disk: VirtualDisk) -> Result<Restored, RestoreError> {
        self.world.log.counts.hit("disks audited in walks");
        disk.power_loss(&mut || false);
        Recovery::start(self.settings.journal.clone(), &disk, OnDamage::Refuse).map(|it| it.finish().1)
    }

    /// On a copy, the process is killed within this batch, and the power fails within the next start. That start has read what was
    /// never synced.
    pub(super) fn audit_double_crash(&mut self, node: usize, batch: &[DiskOp]) -> Verdict {
        let d = &mut Dice(!self.world.dice.0);
        if !changes_names(batch) || !d.one_in(DOUBLE_CRASH_ODDS) || !self.can_afford_check() {
            return Ok(());
        }
        // A file that rot has taken can't be removed.
        let mut begin = |disk: &mut VirtualDisk, ops: &[DiskOp]| {
            ops[..d.place(ops.len())].iter().for_each(|op| _ = perform(disk, op))
        };
        let mut disk = self.nodes[node].disk.clone();
        begin(&mut disk, batch);
        match Recovery::start(self.settings.journal.clone(), &disk, OnDamage::Refuse) {
            Ok(recovery) => begin(&mut disk, recovery.ops()),
            Err(error) => return self.rules.check_disk(node, &Err(error), false),
        }
        disk.power_loss(&mut || d.one_in(2));
        self.world
            .log
            .note(node, &|| "has a copy of its disk crash in this batch, and again in its start".to_owned());
        let found = self.after_power_loss(disk);
        self.rules.check_disk(node, &found, false)
    }

    /// On a copy, the process is killed after each operation of a batch that creates or removes files, and the power fails before each
    /// sync. Most such batches are alike, so a walk tries each sequence of operations once. The removal of several segments is always
    /// tried, because their order matters.
    pub(super) fn audit_crash_points(&mut self, node: usize, batch: &[DiskOp]) -> Verdict {
        let is_removal = |op: &&DiskOp| matches!(op, DiskOp::Remove { file } if file.starts_with(SEGMENTS));
        let kind = (self.settings.tries_crash_points && changes_names(batch)).then(|| kind_of(batch));
        let new_kind = kind.filter(|kind| !self.audited_batches.contains(kind));
        if (new_kind.is_none() && batch.iter().filter(is_removal).count() < 2) || !self.can_afford_check() {
            return Ok(());
        }
        self.audited_batches.extend(new_kind);
        let (mut disk, d) = (self.nodes[node].disk.clone(), &mut Dice(!self.world.dice.0));
        for (number, op) in (1..).zip(batch) {
            let is_sync = matches!(op, DiskOp::Sync { .. } | DiskOp::SyncDirectory);
            let mut torn = (is_sync && new_kind.is_some()).then(|| disk.clone());
            torn.iter_mut().for_each(|torn| _ = torn.power_loss(&mut || d.one_in(2)));
            let is_tried = perform(&mut disk, op).is_ok() && (new_kind.is_some() || is_removal(&op));
            if is_tried {
                self.world.log.counts.hit("crash points tried on copies of disks in walks");
                let found = Recovery::start(
                    self.settings.journal.clone(),
                    torn.as_ref().unwrap_or(&disk),
                    OnDamage::Refuse,
                );
                self.rules.check_disk(node, &found.map(|it| it.finish().1), false).inspect_err(|_| {
                    self.world.log.note(node, &|| {
                        format!("has a copy of its disk crash at operation {number} of this batch")
                    });
                })?;
            }
        }
        Ok(())
    }

    /// A start has repaired its disk. If the process ended now, the next start would have to find the same promises.
    pub(super) fn audit_recovery(&self, node: usize, first: &Restored) -> Verdict {
        if !self.is_audited() || !Dice(!self.world.dice.0).one_in(SECOND_START_ODDS) {
            return Ok(());
        }
        let promises = |it: &Restored| (it.hard_state(), it.last(), it.lease_grant());
        let second =
            Recovery::start(self.settings.journal.clone(), &self.nodes[node].disk, OnDamage::Abstain);
        if second.is_ok_and(|it| promises(&it.finish().1) == promises(first)) {
            return Ok(());
        }
        broken("stored-log", node, "would find another hard state, log or lease grant at a second start")
    }

    /// A batch is performed. If it has replaced a snapshot, a start must miss the segments before the last one.
    pub(super) fn audit_compaction(&mut self, node: usize, batch: &[DiskOp]) -> Verdict {
        let replaces = |op: &DiskOp| matches!(op, DiskOp::Remove { file } if file.starts_with(SNAPSHOTS));
        if !self.is_audited() || !batch.iter().any(replaces) {
            return Ok(());
        }
        let disk = &self.nodes[node].disk;
        let segments = || disk.names().filter(|name| name.starts_with(SEGMENTS));
        let older @ 1.. = segments().count().saturating_sub(1) else { return Ok(()) };
        let mut copy = disk.clone();
        segments().take(older).for_each(|name| _ = copy.lose(name));
        if self.after_power_loss(copy).is_ok() {
            return broken("disk-use", node, &format!("keeps {older} segments that no start needs"));
        }
        Ok(())
    }

    /// A job has stored pieces of a snapshot. If they are from its middle, a start must go on where the job began, or later.
    pub(super) fn audit_transfer(&mut self, node: usize, job: &[DiskOp]) -> Verdict {
        let is_in_middle = |op: &DiskOp| match op {
            DiskOp::Write { offset, bytes, .. } => offset + bytes.len() as u64 <= self.settings.ballast,
            DiskOp::Sync { .. } | DiskOp::SyncDirectory => true,
            DiskOp::Create { .. } | DiskOp::Remove { .. } => false,
        };
        let Some(DiskOp::Write { offset: offset @ SNAPSHOT_OVERHEAD.., .. }) =
            job.first().filter(|_| self.is_audited() && job.iter().all(is_in_middle))
        else {
            return Ok(());
        };
        let mut disk = self.nodes[node].disk.clone();
        disk.power_loss(&mut || false);
        self.world.log.counts.hit("half-received snapshots audited in walks");
        let directory = Unreadable::after(&disk, u64::MAX).with_room(u64::MAX);
        match Recovery::start(self.settings.journal.clone(), &directory, OnDamage::Refuse) {
            Ok(recovery) => {
                let kept = recovery.resumed().map_or(0, |(_, bytes)| bytes);
                let lag = SNAPSHOT_OVERHEAD + (self.settings.ballast + SNAPSHOT_OVERHEAD) / SNAPSHOT_MARKS;
                self.rules.check_resumed(node, &recovery.finish().1, kept, offset.saturating_sub(lag))
            }
            Err(error) => self.rules.check_disk(node, &Err(error), false),
        }
    }

    /// On a copy, the sync of this part of a snapshot fails. Its bytes stay readable, and a start must not go on after them.
    pub(super) fn audit_failed_sync(&mut self, node: usize, job: &[DiskOp]) -> Verdict {
        let Some((DiskOp::Sync { file }, writes)) =
            job.split_last().filter(|_| self.settings.ballast > SNAPSHOT_OVERHEAD)
        else {
            return Ok(());
        };
        let (mut disk, mut d) = (self.nodes[node].disk.clone(), Dice(!self.world.dice.0));
        writes.iter().for_each(|op| _ = perform(&mut disk, op));
        _ = disk.fail_sync(file, &mut || d.one_in(2));
        let directory = Unreadable::after(&disk, u64::MAX).with_room(u64::MAX);
        let recovery = Recovery::start(self.settings.journal.clone(), &directory, OnDamage::Refuse);
        let kept = recovery.ok().and_then(|recovery| Some(recovery.resumed()?.1 as usize)).unwrap_or(0);
        let kept = |bytes: Option<&[u8]>| {
            Some(bytes?.get(SNAPSHOT_OVERHEAD as usize..kept + SNAPSHOT_BLOCK)?.to_vec())
        };
        if kept(disk.read(file)) == kept(disk.durable(file)) {
            return Ok(());
        }
        broken("snapshot", node, "would keep a part of a snapshot whose sync has failed")
    }

    /// The replica has no action left.
    pub(super) fn audit(&mut self, node: usize) -> Verdict {
        let process = self.nodes[node].process.as_mut().filter(|it| it.node.replica().is_disk_idle());
        let audit = process.map_or(Audit::Nothing, |it| std::mem::replace(&mut it.audit, Audit::Nothing));
        if audit == Audit::Nothing || !self.can_afford_check() {
            return Ok(());
        }
        let mut disk = self.nodes[node].disk.clone();
        let found = self.after_power_loss(disk.clone());
        self.rules.check_disk(node, &found, false)?;
        let (Ok(found), Some(process)) = (found, &self.nodes[node].process) else { return Ok(()) };
        self.rules.check_at_rest(node, &found, process.node.replica().raft())?;
        if !self.rules.has_lost_data(node) {
            limits::check_segment_room(node, process.node.replica().disk_use(), &disk)?;
        }
        if found.entries().iter().map(Entry::size).sum::<u64>() > self.settings.journal.recovered_bytes_max {
            return broken("memory", node, "would start with more entries than `recovered_bytes_max`");
        }
        if audit == Audit::Sealed {
            self.oracles.ask(node, |oracles| oracles.sealed(node, &disk))?;
        }
        // Dice of its own, so that an audit does not change the walk.
        if audit != Audit::Whole
            && let Some(sectors) = zero_end(&mut disk, &mut Dice(!self.world.dice.0))
            && self.after_power_loss(disk).is_ok_and(|left| left.last() != found.last())
        {
            let what = format!("does not notice that its sealed log lacks its last {sectors} sectors");
            return broken("damaged-start", node, &what);
        }
        Ok(())
    }
}

fn changes_names(batch: &[DiskOp]) -> bool {
    batch.iter().any(|op| matches!(op, DiskOp::Create { .. } | DiskOp::Remove { .. }))
}

/// A hash of the operations of a batch, and of the kinds of their files.
fn kind_of(batch: &[DiskOp]) -> u64 {
    batch.iter().fold(0, |hash, op| {
        let (operation, file) = match op {
            DiskOp::Create { file, .. } => (1, &**file),
            DiskOp::Write { file, .. } => (2, &**file),
            DiskOp::Sync { file } => (3, &**file),
            DiskOp::Remove { file } => (4, &**file),
            DiskOp::SyncDirectory => (5, ""),
        };
        let kind_of_file =
            [SEGMENTS, SNAPSHOTS].iter().position(|prefix| file.starts_with(prefix)).unwrap_or(2);
        Dice(hash ^ (operation << 2 | kind_of_file as u64)).roll()
    })
}

/// The last sectors of the log read as zeros. Returns how many.
fn zero_end(disk: &mut VirtualDisk, d: &mut Dice) -> Option<u64> {
    let name = disk.durable_names().filter(|name| name.starts_with(SEGMENTS)).last()?.to_owned();
    let used = disk.durable(&name)?.chunks(SECTOR).rposition(|sector| *sector != [0; SECTOR])? as u64 + 1;
    let lost = d.octaves(3).min(used.saturating_sub(HEADERS));
    (used - lost..used).for_each(|sector| _ = disk.rot(&name, sector, &mut |bytes| bytes.fill(0)));
    (lost > 0).then_some(lost)
}

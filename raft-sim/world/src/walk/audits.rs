//! A crash hardly ever comes at the moment at which a disk lacks something. So a copy of the disk loses its power at such moments, and the
//! rules get what a start would find.

use raft_core::journal::{DiskOp, OnDamage, Recovery};
use raft_core::{RestoreError, Restored};

use super::host::Cluster;
use super::rules::{Verdict, broken};
use crate::dice::Dice;
use crate::disk::{SECTOR, VirtualDisk};
use crate::disk_ops::SEGMENTS;

/// The sectors of a segment before its batches: see `docs/formats.md`.
const HEADERS: u64 = 2;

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
        self.log.figures.audits += 1;
        disk.power_loss(&mut || false);
        Recovery::start(self.settings.journal.clone(), &disk, OnDamage::Refuse).map(|it| it.finish().1)
    }

    /// The replica has no action left.
    pub(super) fn audit(&mut self, node: usize) -> Verdict {
        let process = self.nodes[node].process.as_mut().filter(|it| it.replica.is_disk_idle());
        let audit = process.map_or(Audit::Nothing, |it| std::mem::replace(&mut it.audit, Audit::Nothing));
        if audit == Audit::Nothing {
            return Ok(());
        }
        let mut disk = self.nodes[node].disk.clone();
        let found = self.after_power_loss(disk.clone());
        self.rules.check_disk(node, &found, false)?;
        let (Ok(found), Some(process)) = (found, &self.nodes[node].process) else { return Ok(()) };
        self.rules.check_at_rest(node, &found, process.replica.raft())?;
        // Dice of its own, so that an audit does not change the walk.
        if audit != Audit::Whole
            && let Some(sectors) = zero_end(&mut disk, &mut Dice(!self.dice.0))
            && self.after_power_loss(disk).is_ok_and(|left| left.last() != found.last())
        {
            return broken(
                "damaged-start",
                node,
                format_args!("does not notice that its sealed log lacks its last {sectors} sectors"),
            );
        }
        Ok(())
    }
}

/// The last sectors of the log read as zeros. Returns how many.
fn zero_end(disk: &mut VirtualDisk, d: &mut Dice) -> Option<u64> {
    let name = disk.durable_names().filter(|name| name.starts_with(SEGMENTS)).last()?.to_owned();
    let used = disk.durable(&name)?.chunks(SECTOR).rposition(|sector| *sector != [0; SECTOR])? as u64 + 1;
    let lost = d.octaves(3).min(used.saturating_sub(HEADERS));
    (used - lost..used).for_each(|sector| _ = disk.rot(&name, sector, &mut |bytes| bytes.fill(0)));
    (lost > 0).then_some(lost)
}

//! What only some disks do: operations on the directory fail, a power loss leaves half a sector, and the files decay that no peer can repair.

use raft_core::journal::read::HARD_STATE_FILES;
use raft_core::journal::{DiskOp, OnDamage, Recovery};

use super::Host;
use crate::counts::{Effect, Tally};
use crate::disk::SECTOR;
use crate::failure::{Breach, FailureKind};

/// One of so many operations on a directory fails.
const FAILS: u64 = 256;

impl Host<'_, '_> {
    fn is_flaky(&self) -> bool {
        self.env.deployment.has_flaky_disks && !self.env.is_closing()
    }

    /// Whether a creation, a removal or a sync of the directory fails, and has no effect.
    pub(super) fn fails_in_directory(&mut self, node: usize, op: &DiskOp) -> bool {
        let is_of_directory = !matches!(op, DiskOp::Write { .. } | DiskOp::Sync { .. });
        let stream = self.env.machines[node].disk_stream;
        let fails = is_of_directory && self.is_flaky() && self.env.choices.below(stream, FAILS) == FAILS - 1;
        self.env.counts.tally_many(Tally::DirectoryErrors, fails.into());
        fails
    }

    /// The power fails. Perhaps only a part of one sector reaches the medium. A recovery may take that for damage.
    pub(super) fn tear_sector(&mut self, node: usize) {
        if !self.is_flaky() || !self.may_rot(node) {
            return;
        }
        let (stream, disk) = (self.env.machines[node].disk_stream, &mut self.env.machines[node].disk);
        // `ruin` has two damaged copies of the hard state.
        let is_written =
            |name: &&str| disk.unsynced_bytes(name) > 0 && *name != HARD_STATE_FILES[(node + 1) % 2];
        let Some(file) = disk.names().find(is_written).map(str::to_owned) else { return };
        if disk.tear(&file, self.env.choices.below(stream, SECTOR as u64) as usize) {
            self.env.counts.tally(Tally::TornSectors);
            self.cluster.nodes[node].rot_unread = true;
            self.rotted(node, Effect::Rot, "half a sector");
        }
    }

    /// Why the operator replaces the disk of a node that is down: its identity has decayed, or both copies of its hard state. The node
    /// might have voted, so it must refuse to start.
    pub(super) fn ruin(&mut self, node: usize) -> Result<(), Breach> {
        if !self.is_flaky() {
            return Ok(());
        }
        let (stream, mut disk) = (self.env.fault_stream, self.env.machines[node].disk.clone());
        let files: &[&str] =
            if self.env.choices.below(stream, 2) == 1 { &HARD_STATE_FILES } else { &["identity"] };
        let (place, mut is_struck) = (self.env.choices.below(stream, 16) as usize, false);
        disk.power_loss(&mut || true);
        for file in files {
            for sector in 0..disk.read(file).map_or(0, |bytes| bytes.len() / SECTOR) {
                is_struck |= disk.rot(file, sector as u64, &mut |bytes| bytes[place] ^= 0x10);
            }
        }
        self.env.counts.tally_many(Tally::RuinedDisks, is_struck.into());
        if !is_struck || Recovery::start(self.env.setup.settings.journal(), &disk, OnDamage::Abstain).is_err()
        {
            return Ok(());
        }
        let what = format!("n{} starts, and each sector of {} is damaged", node + 1, files.join(" and "));
        Err(Breach::new(FailureKind::Invariant, "ruined-disk", what).at(node))
    }
}

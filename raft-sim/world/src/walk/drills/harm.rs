//! What a drill does to its copy of a disk.

use raft_core::journal::DiskOp;
use raft_core::journal::read::HARD_STATE_FILES;
use xxhash_rust::xxh3::xxh3_64;

use super::{BYTES_MAX, Spare};
use crate::disk::{SECTOR, VirtualDisk};
use crate::disk_ops::{SEGMENTS, SNAPSHOTS};

/// Where a header has the last byte of its version, and its checksum: see `docs/reference/formats.md`.
const VERSION_AT: usize = 11;
const CHECKSUM_AT: usize = SECTOR - 8;

/// What a start may make of a disk.
#[derive(Clone, Copy, Default)]
pub(super) struct Harm {
    /// The damage may have taken all copies of something that no peer has, or a file is not for this member or version.
    pub(super) may_refuse: bool,
    /// There was damage. Without any, a start that may refuse must do so.
    pub(super) may_abstain: bool,
}

impl Spare<'_> {
    /// Does any harm, or none. `other` is the disk of another member.
    pub(super) fn harm(&mut self, other: &VirtualDisk) -> Harm {
        let (may_refuse, may_abstain) = match self.d.below(24) {
            15 => (self.split_hard_state(), true),
            16..18 => (false, false),
            18 => (self.raise_version(), false),
            19..22 => (self.ruin_hard_state(), true),
            22.. => (self.mix_with(other), true),
            _ => (self.damage(|_| true), true),
        };
        Harm { may_refuse, may_abstain }
    }

    /// The process ends since a sync of a snapshot fails. What it wrote can be read until the power fails.
    pub(super) fn fail_syncs(&mut self) {
        for file in self.disk.names().map(str::to_owned).collect::<Vec<_>>() {
            let mut is_written = || !file.starts_with(SNAPSHOTS) || self.d.below(2) == 0;
            self.disk.fail_sync(&file, &mut is_written).expect("the file exists");
        }
        self.steps.push("a failed sync of any snapshot under way".to_owned());
    }

    /// A later release has written a file. Returns whether that file has a header of one sector.
    fn raise_version(&mut self) -> bool {
        let place = self.d.place(self.disk.names().count());
        let (file, mut is_raised) = (self.disk.names().nth(place).unwrap_or_default().to_owned(), false);
        for copy in 0..2 {
            self.disk.rot(&file, copy, &mut |bytes| {
                let (body, checksum) = bytes.split_at_mut(CHECKSUM_AT);
                if *checksum == xxh3_64(body).to_le_bytes() {
                    (body[VERSION_AT], is_raised) = (1, true);
                    checksum.copy_from_slice(&xxh3_64(body).to_le_bytes());
                }
            });
        }
        self.counts.sometimes("files of a later version in a copy of a disk", is_raised);
        self.steps.extend(is_raised.then(|| format!("a later version of {file}")));
        is_raised
    }

    /// Both copies of the hard state lose the same: their newest record, any record, their ends, or all.
    pub(super) fn ruin_hard_state(&mut self) -> bool {
        let (kind, any) = (self.d.below(8), self.d.below(self.newest_record + 3));
        let sector = [self.newest_record, self.newest_record, any, 0][kind as usize / 2];
        for file in HARD_STATE_FILES {
            match kind {
                5.. => self.disk.cut_short(file, sector),
                _ => self.disk.rot(file, sector, &mut |bytes| bytes[SECTOR / 2] ^= 1),
            };
        }
        self.counts.hit("copies of a disk with damage in both hard states");
        let what = if kind >= 5 { "a cut" } else { "a flipped bit" };
        self.steps.push(format!("{what} at sector {sector} of both copies of the hard state"));
        true
    }

    /// One copy of the hard state loses its end, and the other its newest record. Together they lack nothing, so a start may not refuse.
    fn split_hard_state(&mut self) -> bool {
        let first = self.d.place(2);
        let (short, flipped, sector) =
            (HARD_STATE_FILES[first], HARD_STATE_FILES[1 - first], self.newest_record);
        self.disk.cut_short(short, sector + 1);
        self.disk.rot(flipped, sector, &mut |bytes| bytes[SECTOR / 2] ^= 1);
        self.steps.push(format!(
            "a cut after sector {sector} of {short}, and a flipped bit in that sector of {flipped}"
        ));
        false
    }

    /// The operator copies a file of another member into the directory. A start may refuse that.
    fn mix_with(&mut self, other: &VirtualDisk) -> bool {
        let file = other.names().nth(self.d.place(other.names().count())).unwrap_or_default();
        let bytes = other.read(file).filter(|bytes| (1..=BYTES_MAX).contains(&(bytes.len() as u64)));
        let Some(bytes) = bytes else { return false };
        self.counts.hit("files of another member in a copy of a disk");
        self.steps.push(format!("a copy of {file} from another member"));
        self.perform(&[
            DiskOp::Create { file: file.to_owned(), bytes: bytes.len() as u64 },
            DiskOp::Write { file: file.to_owned(), offset: 0, bytes: bytes.to_vec() },
            DiskOp::Sync { file: file.to_owned() },
            DiskOp::SyncDirectory,
        ]);
        true
    }

    /// Damages one or two places. Returns whether that may have taken all copies of something that no peer has.
    pub(super) fn damage(&mut self, is_target: fn(&str) -> bool) -> bool {
        let spared = self.d.pick(&HARD_STATE_FILES);
        let (mut is_ruin, mut last) = (false, String::new());
        for _ in 0..1 + self.d.below(2) {
            let (disk, d) = (&mut self.disk, &mut self.d);
            let has_bytes = |name: &&str| disk.read(name).is_some_and(|bytes| !bytes.is_empty());
            let names: Vec<&str> =
                disk.names().filter(has_bytes).filter(|name| *name != spared && is_target(name)).collect();
            let Some(file) = names.get(d.place(names.len())).map(|it| it.to_string()) else {
                break;
            };
            let bytes = disk.read(&file).unwrap_or_default();
            let used = used_sectors(bytes);
            // Headers and ends have code of their own.
            let sector = [d.below(used), d.below(used.min(3)), used - 1][d.below(3) as usize];
            let other = bytes[d.below(used) as usize * SECTOR..][..SECTOR].to_vec();
            let (kind, bit) = (d.below(6), d.octaves((8 * SECTOR).ilog2().into()) as usize - 1);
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

/// The sectors of a file before the zeros at its end; one at least.
pub(super) fn used_sectors(bytes: &[u8]) -> u64 {
    1 + bytes.chunks(SECTOR).rposition(|sector| *sector != [0; SECTOR]).unwrap_or(0) as u64
}

//! What happens to a backup, or to the last disk of a cluster, before the operator needs it.

use crate::dice::Dice;
use crate::disk::{SECTOR, VirtualDisk};
use crate::disk_ops::{SEGMENTS, SNAPSHOTS};

/// A backup with a flipped bit, without its end, or with more after it.
pub(super) fn spoiled(backup: &[u8], d: &mut Dice) -> Vec<u8> {
    let (mut bytes, far) =
        (backup.to_vec(), backup.len().min(d.octaves(u64::from(backup.len().ilog2()) + 1) as usize));
    let place = if d.below(2) == 0 { far - 1 } else { backup.len() - far };
    match d.below(5) {
        0 | 1 => bytes[place] ^= 1 << d.below(8),
        2 | 3 => bytes.truncate(place),
        _ => bytes.extend_from_slice(&backup[..far]),
    }
    bytes
}

pub(super) fn lose_power(disk: &mut VirtualDisk, d: &mut Dice) {
    let mut luck = [0, u64::MAX, d.below(1 << 62)][d.below(3) as usize];
    disk.power_loss(&mut || {
        luck = luck.rotate_left(1);
        luck & 1 == 1
    });
}

/// Both copies of the header of a segment read as zeros, and all its batches are whole. Returns its file.
pub(super) fn lose_header(disk: &mut VirtualDisk, d: &mut Dice) -> Vec<String> {
    let files: Vec<&str> = disk.names().filter(|name| name.starts_with(SEGMENTS)).collect();
    let Some(file) = files.get(d.place(files.len())).map(|it| it.to_string()) else {
        return Vec::new();
    };
    (0..2).for_each(|sector| _ = disk.rot(&file, sector, &mut |bytes| bytes.fill(0)));
    vec![file]
}

/// Damages up to two places of the log, its snapshots and the hard state. Returns their files.
pub(super) fn decay(disk: &mut VirtualDisk, d: &mut Dice) -> Vec<String> {
    let mut damaged = Vec::new();
    for _ in 0..d.below(3) {
        let prefix = [SEGMENTS, SEGMENTS, SEGMENTS, SNAPSHOTS, "hard-state-"][d.below(5) as usize];
        let mut files: Vec<String> =
            disk.names().filter(|name| name.starts_with(prefix)).map(str::to_owned).collect();
        // One hard-state file is as good as both.
        if prefix != "hard-state-" && !files.is_empty() {
            files = vec![files.swap_remove(d.place(files.len()))];
        }
        for file in files {
            let sectors = disk.read(&file).unwrap_or_default().chunks(SECTOR);
            let written = sectors.take_while(|sector| *sector != [0; SECTOR]);
            let sector = d.below(written.count() as u64 + 1);
            if prefix == "hard-state-" || d.below(8) == 0 {
                disk.lose(&file);
            } else {
                disk.rot(&file, sector, &mut |bytes| bytes[SECTOR / 4] ^= 1);
            }
            damaged.push(file);
        }
    }
    damaged
}

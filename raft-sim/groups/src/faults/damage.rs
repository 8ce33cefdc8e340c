//! Changes bytes that were durable.

use std::ops::Range;

use raft_core::Index;
use raft_sim_world::dice::Dice;
use raft_sim_world::disk::SECTOR;
use raft_sim_world::trace::What;

use crate::cluster::{Cluster, UNREADABLE};

const BLOCK_SECTORS: usize = 8;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Damage {
    Bit,
    Zeros,
    Misplaced,
    Lost,
    Short,
    Unreadable,
}

pub(super) fn strike(cluster: &mut Cluster<'_>, node: usize, is_unreadable: bool) {
    use Damage::{Bit, Lost, Misplaced, Short, Zeros};
    let (machine, dice) = (&cluster.machines[node], &mut cluster.env.world.dice);
    let kind = dice.pick(&["log-", "log-", "log-", "log-", "group-", "table-"]);
    let files: Vec<&str> = machine.disk.files.names().filter(|file| file.starts_with(kind)).collect();
    // The end of the log has the most ways to go wrong.
    let is_at_end = dice.one_in(2);
    let medium = &cluster.judge.disks[node].medium;
    let any = |dice: &mut Dice| files.iter().rev().nth(dice.place(files.len())).map(|file| file.to_string());
    let Some(file) = (if is_at_end && kind == "log-" { medium.last_file() } else { any(dice) }) else {
        return;
    };
    let Some(last) = medium.last_written(&file, machine.disk.files.read(&file).unwrap_or_default()) else {
        return;
    };
    let first = last - dice.place(if is_at_end { last.min(2 * BLOCK_SECTORS) } else { last } + 1);
    let sectors = first..(first + dice.pick(&[1, 1, 2, 4, BLOCK_SECTORS])).min(last + 1);
    let damage = if is_unreadable {
        Damage::Unreadable
    } else {
        dice.pick(&[Bit, Bit, Bit, Bit, Zeros, Misplaced, Lost, Short])
    };
    let is_at_rest = machine.process.is_none();
    if kind == "table-" && is_at_rest && dice.one_in(6) {
        ['a', 'b'].into_iter().for_each(|copy| {
            change(cluster, node, &format!("{}{copy}", &file[..file.len() - 1]), Bit, sectors.clone())
        });
    } else {
        change(cluster, node, &file, damage, sectors);
    }
}

/// Damages an entry that has replaced another one, if there is any. A recovery may then find the other one.
pub(crate) fn uncover(cluster: &mut Cluster<'_>) {
    let disks = cluster.judge.disks.iter().enumerate();
    let places: Vec<_> = disks
        .flat_map(|(node, disk)| disk.medium.replacements().into_iter().map(move |place| (node, place)))
        .collect();
    if let Some((node, (file, sector))) = places.get(cluster.env.world.dice.place(places.len())) {
        cluster.env.count("fault: damage to an entry that has replaced another");
        change(cluster, *node, file, Damage::Bit, *sector..sector + 1);
    }
}

/// Damages the entry of a group at this index, unless a snapshot covers it.
pub(crate) fn damage_entry(cluster: &mut Cluster<'_>, node: usize, group: usize, index: Index) {
    if let Some((file, sector)) = cluster.judge.disks[node].medium.place_of(group, index) {
        cluster.env.count("fault: damage to an entry that only a store covers");
        change(cluster, node, &file, Damage::Bit, sector..sector + 1);
    }
}

/// Damages the last two sectors that the log has written, and a block after them.
pub(crate) fn damage_end_of_log(cluster: &mut Cluster<'_>, node: usize) {
    let medium = &cluster.judge.disks[node].medium;
    let Some(file) = medium.last_file() else { return };
    let bytes = cluster.machines[node].disk.files.read(&file).unwrap_or_default();
    let (count, end) = (bytes.len() / SECTOR, medium.last_written(&file, bytes).map_or(0, |last| last + 1));
    let damage = cluster.env.world.dice.pick(&[Damage::Bit, Damage::Unreadable]);
    change(cluster, node, &file, damage, end.saturating_sub(2)..count.min(end + BLOCK_SECTORS));
}

fn change(cluster: &mut Cluster<'_>, node: usize, file: &str, damage: Damage, sectors: Range<usize>) {
    let (machine, env) = (&mut cluster.machines[node], &mut cluster.env);
    let files = &mut machine.disk.files;
    let Some(before) = files.read(file).map(<[u8]>::to_vec) else { return };
    let mut rot = |change: &mut dyn FnMut(&mut [u8])| {
        sectors.clone().for_each(|sector| _ = files.rot(file, sector as u64, change))
    };
    let what = match damage {
        Damage::Bit => {
            rot(&mut |bytes| bytes[env.world.dice.place(SECTOR)] ^= 1 << env.world.dice.below(8));
            "fault: a bit flips"
        }
        Damage::Zeros => {
            rot(&mut |bytes| bytes.fill(0));
            "fault: a sector is zeroed"
        }
        Damage::Misplaced => {
            rot(&mut |bytes| bytes.copy_from_slice(&before[..SECTOR]));
            "fault: a sector has the bytes of another"
        }
        Damage::Unreadable => {
            rot(&mut |bytes| bytes.fill(UNREADABLE[0]));
            "fault: a sector is unreadable"
        }
        Damage::Lost => {
            machine.disk.has_lost_file |= files.lose(file);
            "fault: a file is lost"
        }
        Damage::Short => {
            machine.disk.has_lost_file |= files.cut_short(file, sectors.start as u64);
            "fault: a file is cut short"
        }
    };
    if files.read(file) != Some(&before) {
        env.count(what);
        env.count(if machine.process.is_some() {
            "fault: damage under a running node"
        } else {
            "fault: damage at rest"
        });
        env.record(None, node, || What::Note { about: what, detail: format!("{file}, sectors {sectors:?}") });
        cluster.judge.damaged(env, node, file, &before, files.read(file), true);
    }
}

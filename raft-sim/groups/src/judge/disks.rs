//! The rules about what is durable: at each batch, at each start, and after damage.

use std::collections::{BTreeMap, BTreeSet};

use raft_core::Member;
use raft_core::journal::View;
use raft_core::journal::read::{snapshot, snapshot_name};
use raft_core::shared::SharedStart;
use raft_sim_world::disk::{SECTOR, VirtualDisk};
use raft_sim_world::trace::{DiskAction, What};

use super::excuses::{SILENT_LOSS, UNNOTICED_ROLLBACK};
use super::{Judge, Phase};
use crate::env::Env;
use crate::medium::{Harm, Medium, Row};

#[derive(Clone, Default)]
pub(crate) struct DiskRecord {
    pub(crate) medium: Medium,
    /// The replicas that were removed.
    pub(super) gone: BTreeSet<Member>,
    /// The copies of the table that damage has hit since the last recovery.
    pub(crate) hit_tables: [bool; 2],
    /// One of them has lost a sector, and looks as if that was never written.
    has_blank_table: bool,
    /// All files that damage has changed.
    pub(super) damaged: BTreeSet<String>,
    /// By file and sector: the bytes before any damage since the last recovery. Two faults together may take more than each alone.
    originals: BTreeMap<String, BTreeMap<usize, Vec<u8>>>,
    /// The file that the batch under way recycles. The medium learns of its new lap only when that batch has ended.
    recycled: Option<String>,
    /// When the tail has lost heads of which nobody knows the groups. Until the next recovery, new replicas are among them.
    pub(super) all_hit: Option<u64>,
    /// The replicas that the last recovery has found, unless a rollback was found since.
    trusted: BTreeSet<Member>,
    recovered: u64,
    /// When a batch has last ended.
    pub(crate) wrote: u64,
}

impl Judge {
    /// A batch begins a segment in the file of an earlier one. Damage that nobody has noticed there is now damage after the end of the log.
    pub(crate) fn recycles(&mut self, env: &mut Env, node: usize, file: &str) {
        env.count("seen: a file of the log is recycled");
        let disk = &mut self.disks[node];
        disk.recycled = Some(file.into());
        disk.originals.remove(file);
        if disk.damaged.contains(file) {
            self.note_harm(env, node, &Harm { hits_all: true, ..Harm::default() }, true);
        }
    }

    /// A batch has ended. Its table counts before its segment.
    pub(crate) fn batch_done(&mut self, env: &mut Env, node: usize, disk: &VirtualDisk, has_table: bool) {
        (self.disks[node].wrote, self.disks[node].recycled) = (env.now(), None);
        if has_table {
            for slot in self.disks[node].medium.follow_table(disk) {
                self.check_snapshot(env, node, slot, disk);
                self.synced(env, node, slot);
            }
        }
        for slot in self.disks[node].medium.follow_log(disk) {
            self.synced(env, node, slot);
        }
    }

    fn synced(&mut self, env: &mut Env, node: usize, slot: u64) {
        let DiskRecord { medium, gone, .. } = &mut self.disks[node];
        let row = &medium.rows[&slot];
        let group = &mut self.groups[row.group];
        // Until a restore has ended, its row says that it is being removed.
        gone.extend((row.is_removed && !group.is_void).then_some(row.identity.member));
        let Some(seat) = group.seats[node].as_mut().filter(|seat| seat.member == row.identity.member) else {
            return;
        };
        let (action, file) = (DiskAction::Sync, "the shared log");
        env.record(row.group, node, || What::Disk { action, file: file.into(), bytes: 0, failed: false });
        if seat.phase == Phase::Running {
            if seat.abstains && !row.state.abstaining {
                env.count("seen: a replica is repaired");
            }
            group.ask(env, node, |oracles| medium.show(slot, |medium| oracles.shared_synced(node, medium)));
        }
        self.check_abstention(env, node, slot);
    }

    fn check_abstention(&mut self, env: &mut Env, node: usize, slot: u64) {
        let disk = &self.disks[node];
        let Row { group, state, .. } = disk.medium.rows[&slot];
        let Some(seat) = &mut self.groups[group].seats[node] else { return };
        let may =
            std::mem::replace(&mut seat.abstains, state.abstaining) || seat.hit.is_some() || seat.is_suspect;
        seat.is_copy = state.copied;
        seat.must_abstain &= !state.abstaining;
        seat.unaware.take_if(|unaware| unaware.is_told && state.abstaining);
        self.groups[group].demand(env, may || !state.abstaining, "only-the-hit", node, || {
            "abstains, although no fault has damaged its data".into()
        });
    }

    /// A row names only a snapshot that is durable.
    fn check_snapshot(&mut self, env: &mut Env, node: usize, slot: u64, disk: &VirtualDisk) {
        let row = &self.disks[node].medium.rows[&slot];
        let group = &mut self.groups[row.group];
        let is_intact = group.seat_of(row.identity.member).is_some_and(|seat| seat.hit.is_none());
        let Some((serial, named)) = row.snapshot.as_ref().filter(|_| is_intact) else { return };
        let name = snapshot_name(*serial);
        let bytes = disk.durable(&format!("group-{slot:020}-{name}"));
        let view: View<'_> = bytes.map(|bytes| (&*name, bytes)).into_iter().collect();
        let is_durable = snapshot(&view, row.identity, *serial).is_ok_and(|found| found == *named);
        group.demand(env, is_durable, "snapshot", node, || {
            format!("relies on a snapshot at {} that is not durable", named.last)
        });
    }

    /// A recovery has ended.
    pub(crate) fn recovered(&mut self, env: &mut Env, node: usize, disk: &VirtualDisk) {
        let (record, medium) = (&self.disks[node], Medium::read(disk));
        if record.hit_tables == [true; 2] && (record.has_blank_table || medium.rows.is_empty()) {
            env.note(None, node, "fault: both tables may have lost their end without a trace");
            // The files are still the same ones, with the same damage.
            let (medium, damaged) = (medium.clone(), record.damaged.clone());
            self.replaced(env, node, Some(DiskRecord { medium, damaged, ..DiskRecord::default() }), false);
        }
        self.find_silent_losses(node, &medium);
        let record = &mut self.disks[node];
        (record.has_blank_table, record.all_hit, record.originals, record.recycled) = Default::default();
        (record.medium, record.recovered, record.hit_tables) = (medium, env.now(), [false; 2]);
        record.trusted = record.medium.rows.values().map(|row| row.identity.member).collect();
        let has_returned = |row: &&Row| !row.is_removed && record.gone.contains(&row.identity.member);
        if let Some(row) = record.medium.rows.values().find(has_returned) {
            env.breach("removed", row.group, node, "has its replica again, which was removed");
        }
        let mut kept = Vec::new();
        for group in &mut self.groups {
            let Some(seat) = &mut group.seats[node] else { continue };
            let row = record.medium.find(seat.member);
            if let Some((slot, _)) = row.filter(|(_, row)| !row.is_removed) {
                (seat.phase, seat.must_abstain) = (Phase::Waiting, false);
                kept.push(slot);
            } else if (seat.is_durable && seat.phase != Phase::Removing) || (row.is_none() && seat.has_store)
            {
                let what = "has lost a replica that nobody removed, or whose store still exists";
                env.breach("removed", group.number, node, what);
            } else if row.is_none() {
                group.seats[node] = None;
            }
        }
        kept.into_iter().for_each(|slot| self.check_abstention(env, node, slot));
    }

    /// Damage that looks like a crash is a loss only if a recovery has dropped the head, and its replica does not abstain.
    fn find_silent_losses(&mut self, node: usize, found: &Medium) {
        for group in &mut self.groups {
            if let Some(seat) = &mut group.seats[node]
                && std::mem::take(&mut seat.may_lose_head)
                && let [Some((_, old)), Some((_, new))] =
                    [&self.disks[node].medium, found].map(|it| it.find(seat.member))
                && old.last != new.last
                && !new.state.abstaining
            {
                seat.is_suspect = true;
                group.lose_promise(node, new, old.last, SILENT_LOSS);
                group.oracles.set_back(node);
            }
        }
    }

    pub(super) fn started(&mut self, env: &mut Env, node: usize, start: &SharedStart) {
        let (group, disk) = (&mut self.groups[self.numbers[&start.identity.cluster]], &self.disks[node]);
        let seat = group.seats[node].as_mut().filter(|seat| seat.member == start.identity.member);
        let (Some(seat), Some((slot, row))) = (seat, disk.medium.find(start.identity.member)) else {
            return env.breach("removed", group.number, node, "starts a replica without a durable row");
        };
        let (is_hit, opened_at) = (seat.hit.is_some(), seat.opened_at);
        (seat.phase, seat.is_durable) = (Phase::Running, true);
        seat.hit.take_if(|hit| *hit < disk.recovered);
        group.ask(env, node, |oracles| {
            disk.medium.show(slot, |medium| oracles.shared_started(node, start, medium, is_hit))
        });
        group.oracles.has_state(node, opened_at);
        group.demand(env, opened_at <= row.last.index || row.state.abstaining, "set-back", node, || {
            "has a store that is ahead of its log, and its disk does not say that it abstains".into()
        });
    }

    /// A fault has changed the bytes of a file.
    pub(crate) fn damaged(
        &mut self,
        env: &mut Env,
        node: usize,
        file: &str,
        before: &[u8],
        after: Option<&[u8]>,
        was_synced: bool,
    ) {
        let disk = &mut self.disks[node];
        disk.hit_tables[usize::from(file.ends_with('b'))] |= file.starts_with("table-");
        let mut sectors = before.chunks(SECTOR).zip(after.unwrap_or_default().chunks(SECTOR));
        disk.has_blank_table |= was_synced
            && file.starts_with("table-")
            && sectors.any(|(old, new)| old != new && new == [0; SECTOR]);
        let (originals, mut whole) = (disk.originals.entry(file.into()).or_default(), before.to_vec());
        for (number, sector) in whole.chunks_mut(SECTOR).enumerate() {
            if let Some(original) = originals.get(&number) {
                sector.copy_from_slice(original);
            } else if after.and_then(|after| after.chunks(SECTOR).nth(number)) != Some(sector) {
                originals.insert(number, sector.to_vec());
            }
        }
        disk.damaged.insert(file.into());
        let mut harm = disk.medium.harm(file, &whole, after);
        harm.hits_all |= disk.recycled.as_deref() == Some(file);
        self.note_harm(env, node, &harm, was_synced);
    }

    fn note_harm(&mut self, env: &mut Env, node: usize, harm: &Harm, was_synced: bool) {
        let disk = &mut self.disks[node];
        disk.all_hit = harm.hits_all.then_some(env.now()).or(disk.all_hit);
        for group in &mut self.groups {
            let Some(seat) = &mut group.seats[node] else { continue };
            let slot = disk.medium.find(seat.member).map_or(0, |(slot, _)| slot);
            if harm.hits_all || harm.hit.contains(&slot) || harm.traceless.contains(&slot) {
                env.note(group.number, node, "judged: a replica that damage has hit");
                seat.hit = Some(env.now());
            } else {
                env.count("judged: a replica that damage has missed");
            }
            seat.may_lose_head |= was_synced && harm.traceless.contains(&slot);
        }
    }

    /// A node that is down has an earlier disk again, or an empty one. `is_copy` says whether its host will see that.
    pub(crate) fn replaced(
        &mut self,
        env: &mut Env,
        node: usize,
        earlier: Option<DiskRecord>,
        is_copy: bool,
    ) {
        let later = std::mem::replace(&mut self.disks[node], earlier.unwrap_or_default());
        for group in &mut self.groups {
            let was_unaware =
                group.seats[node].take().is_some_and(|seat| seat.unaware.is_some() || seat.may_lose_head);
            let mut rows = self.disks[node].medium.rows.values();
            let Some(row) = rows.find(|row| row.group == group.number && !row.is_removed) else { continue };
            let promises = |row: &Row| (row.state, row.last, row.is_removed);
            let seat = group.seat(node, row.identity.member);
            (seat.hit, seat.is_suspect) = (Some(env.now()), true);
            let newest = later.medium.find(seat.member).map(|(_, newest)| newest);
            let lacks_promise = was_unaware || newest.is_none_or(|newest| promises(newest) != promises(row));
            if lacks_promise && (!is_copy || group.is_only_voter(row)) {
                group.lose_promise(node, row, newest.unwrap_or(row).last, UNNOTICED_ROLLBACK);
            }
            group.oracles.set_back(node);
        }
    }

    pub(super) fn rollback_found(&mut self, env: &mut Env, node: usize) {
        env.count("seen: a rollback is found");
        let disk = &mut self.disks[node];
        for seat in self.groups.iter_mut().filter_map(|group| group.seats[node].as_mut()) {
            let has_others =
                disk.medium.find(seat.member).is_some_and(|(_, row)| row.knowledge.has_other_voters);
            let was_trusted = disk.trusted.remove(&seat.member);
            seat.is_suspect |= was_trusted;
            seat.must_abstain |= was_trusted && has_others && !seat.abstains;
        }
    }
}

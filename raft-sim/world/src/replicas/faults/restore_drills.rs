//! Restore drills. In the middle of the chaos, the operator takes a backup of a node, or a copy of its disk and its store as a power loss
//! would leave them, and goes the way back on other machines. The copy may decay, and attempts may end in a crash. The run itself goes
//! on untouched; `founding.rs` has the forced bootstraps that replace its cluster.

mod mishaps;
mod trial;

use std::time::Duration;

use raft_core::journal::{JournalConfig, OnDamage, Recovery, Unfinished};
use raft_core::replica::store::Misfit;
use raft_core::replica::{BootstrapError, ReplicaConfig};
use raft_core::{Configuration, Epoch, Index, LogId, RestoreError, Restored};
use raft_sim_oracles::failure::Breach;

use self::mishaps::{decay, lose_power, spoiled};
use self::trial::Spare;
use super::{Fact, Host};
use crate::choices::Draw;
use crate::cluster::drill::{Finding, Likeness};
use crate::cluster::node::initialised;
use crate::disk::VirtualDisk;
use crate::disk_ops::{SNAPSHOTS, perform};
use crate::erased::WayBack;
use crate::machine::notes;

/// So many attempts may end in a crash.
const CRASHES_MAX: u64 = 3;
/// A crash comes within so many operations on the disk.
const OPERATIONS_MAX: u64 = 80;
/// Some backups get ballast, so that they have up to three blocks.
const BACKUP_BYTES_MAX: u64 = 160 << 10;
/// What the operator's clock shows, since 1970.
const TIME_OF_DAY: Duration = Duration::from_secs(1_800_000_000);

#[cold]
pub(super) fn drill(host: &mut Host<'_, '_>, node: usize) -> Result<(), Breach> {
    // A user's store can't be copied while its process runs.
    if host.program().has_store() {
        return Ok(());
    }
    let settings = host.env.setup.settings.replica();
    let (sessions_max, session_bytes_max) = (settings.sessions_max, settings.session_bytes_max);
    let config = ReplicaConfig { sessions_max, session_bytes_max, ..ReplicaConfig::default() };
    if dice(host).below(4) == 0 { drill_backup(host, node, &config) } else { drill_copy(host, node, &config) }
}

fn dice<'a>(host: &'a mut Host<'_, '_>) -> Draw<'a> {
    Draw::new(&mut host.env.choices, host.env.drill_stream)
}

fn drill_backup(host: &mut Host<'_, '_>, node: usize, config: &ReplicaConfig) -> Result<(), Breach> {
    let Some(mut replica) = host.cluster().nodes[node].running().map(|running| running.replica.fork()) else {
        return Ok(());
    };
    if dice(host).below(8) == 7 {
        replica.observations_mut().fill(crate::replicas::host::filler(dice(host).below(BACKUP_BYTES_MAX)));
    }
    // A clock that shows 1970, or a time in 500 years, is plainly wrong.
    let [taken_at, restored_at] =
        [(); 2].map(|()| TIME_OF_DAY * [1, 1, 1, 1, 1, 1, 0, 10][dice(host).below(8) as usize]);
    let Some(backup) = replica.backup(taken_at) else { return Ok(()) };
    let (mut due, member) = (
        Likeness { digest: replica.true_digest(), time: replica.state_time() },
        host.cluster().members[node],
    );
    let mut disk = initialised(&host.env.setup, Epoch(0), member, &Configuration::of_voters([member]));
    Unfinished::Restore
        .begin()
        .iter()
        .try_for_each(|op| perform(&mut disk, op))
        .expect("a new disk takes it");
    let mut spare =
        Spare { disk, store: host.env.setup.is_on_disk.then(Default::default), timer: host.timer() };
    for _ in 0..dice(host).below(4) {
        let way = WayBack::Backup { bytes: &spoiled(&backup, &mut dice(host)), now: TIME_OF_DAY };
        let error = spare.go_back(host.program(), way, config, None, &mut None).0.err();
        let refusal = error.filter(|_| read(&spare.disk).is_err()).map(|error| error.to_string());
        host.tell(Fact::Misled { node, by: "a damaged backup", refusal: refusal.as_deref() })?;
    }
    let way = if dice(host).below(4) == 3 {
        spare.store = spare.store.map(|_| Default::default());
        WayBack::State {
            bytes: &replica.state_bytes(),
            last: LogId { term: replica.raft().term(), index: Index(1 << 40) },
        }
    } else {
        let lost_time = Duration::from_secs(dice(host).below(3));
        // The time may change a user's state.
        due.digest.take_if(|_| due.time.is_some() && spare.timer.is_none());
        due.time =
            due.time.map(|time| time + lost_time * u32::from([taken_at, restored_at] == [TIME_OF_DAY; 2]));
        WayBack::Backup { bytes: &backup, now: restored_at + lost_time }
    };
    if let Err(error) = attempt(host, node, &mut spare, way, config)? {
        return tell(host, node, Finding::Error(error.to_string()));
    }
    host.tell(Fact::Drilled { node, is_backup: true, is_salvaged: false })?;
    try_out(host, node, spare, config, (due, host.cluster().oracles.committed()))
}

fn drill_copy(host: &mut Host<'_, '_>, node: usize, config: &ReplicaConfig) -> Result<(), Breach> {
    let one = &host.cluster().nodes[node];
    let model = one.running().and_then(|running| running.replica.observations().model.as_deref());
    let kept = model.map_or(&one.store.kept, |model| model.unsynced.as_ref().unwrap_or(&model.synced));
    let store = host.env.setup.is_on_disk.then(|| kept.clone());
    let (lacks_state, may_misfit) =
        (one.has_lost_store || one.lacks_state.is_some(), one.has_lost_log || one.repeats_boots);
    let mut spare = Spare { disk: host.env.machines[node].disk.clone(), store, timer: host.timer() };
    lose_power(&mut spare.disk, &mut dice(host));
    let before = match read(&spare.disk) {
        Ok(restored) => Some(restored),
        Err(RestoreError::SoleVoterDamaged { .. } | RestoreError::HardStateLost { .. }) => None,
        Err(_) => return Ok(()), // It has lost its identity.
    };
    let is_whole = |before: &&Restored| !before.hard_state().abstaining && spare.store.is_none();
    if let Some(before) = before.as_ref().filter(is_whole) {
        let digest = &host.program().replay_directory(&spare.disk, spare.timer, config);
        host.tell(Fact::LogReplayed { node, last: before.last(), digest })?;
    }
    let has_all_batches = dice(host).below(6) == 5;
    let damaged =
        if has_all_batches { mishaps::lose_header } else { decay }(&mut spare.disk, &mut dice(host));
    let after = read(&spare.disk).ok();
    let stored = spare.store.as_ref().map_or(Index(0), |kept| kept.stored.index());
    let snapshot = before.as_ref().and_then(Restored::snapshot).filter(|snapshot| snapshot.length > 0);
    let covered = snapshot.filter(|_| !damaged.iter().any(|file| file.starts_with(SNAPSHOTS)));
    // A log that a store contradicts is of no use.
    let logged = if has_all_batches { &before } else { &after }
        .as_ref()
        .filter(|_| spare.store.is_none() || !may_misfit);
    let logged = logged.map(|after| (after.last().term, not_replaced(after, before.as_ref())));
    let whole = covered.map_or(Index(0), |snapshot| snapshot.last.index).max(stored);
    let is_member = after.as_ref().is_some_and(|after| after.configuration().names(after.identity().member));

    try_wrong_store(host, node, &spare, config)?;
    let is_plain = damaged.is_empty() && is_member && before.as_ref().filter(is_whole).is_some();
    let d = &mut dice(host);
    let ahead = Index([1 << 32, 1 << 52, 1 << 61, u64::MAX / 2, u64::MAX][d.below(5) as usize]);
    let random = d.below(1 << 32);
    let (mut way, mut ahead) = (WayBack::Disk { ahead, random }, ahead);
    if is_plain && ahead <= Index(1 << 52) {
        way = WayBack::Log { ahead, random };
    }
    let mut result = attempt(host, node, &mut spare, way, config)?;
    // The operator follows the advice.
    if let Err(BootstrapError::Index { most, .. }) = result {
        if is_plain {
            let mut copy = Spare { disk: spare.disk.clone(), store: None, timer: spare.timer };
            let error =
                copy.go_back(host.program(), WayBack::Log { ahead, random }, config, None, &mut None).0.err();
            host.tell(Fact::Misled {
                node,
                by: "too high an index",
                refusal: error.map(|error| error.to_string()).as_deref(),
            })?;
        }
        (way, ahead) = (WayBack::Disk { ahead: most, random }, most);
        result = attempt(host, node, &mut spare, way, config)?;
    }
    let last = match result {
        Ok(last) => last,
        Err(BootstrapError::Member(_)) if !is_member => return Ok(()),
        Err(BootstrapError::Misfit(Misfit::Behind { .. })) if lacks_state => return Ok(()),
        Err(error) => return tell(host, node, Finding::Error(error.to_string())),
    };
    // A snapshot of a later term may have arrived, and replaces a longer log.
    let is_committed = host.cluster().oracles.committed_term(last.index) == Some(last.term);
    let whole = logged
        .filter(|(term, _)| !is_committed || last.term <= *term)
        .map_or(whole, |(_, end)| whole.max(end));
    tell(host, node, Finding::Kept { kept: last.index, whole })?;
    let is_salvaged = last.index > after.map_or(Index(0), |after| after.last().index);
    host.tell(Fact::Drilled { node, is_backup: false, is_salvaged })?;
    let digest = host.cluster().oracles.state_after(last).filter(|_| !host.cluster().has_diverged);
    try_out(host, node, spare, config, (Likeness { digest, time: None }, ahead))
}

/// The operator takes the store of the next node for that of this one, or one whose notes are damaged, or none.
fn try_wrong_store(
    host: &mut Host<'_, '_>,
    node: usize,
    spare: &Spare,
    config: &ReplicaConfig,
) -> Result<(), Breach> {
    let other = (node + 1) % host.cluster().nodes.len();
    let kept = &host.cluster().nodes[other].store.kept;
    if other == node || kept.stored.index() == Index(0) {
        return Ok(());
    }
    let has_checkpoint = || {
        read(&spare.disk)
            .is_ok_and(|it| !it.hard_state().abstaining && it.snapshot().is_some_and(|it| it.length == 0))
    };
    let (mut store, mut by) = (Some(kept.clone()), "the store of another member");
    match (dice(host).below(3), spare.store.clone()) {
        (1, Some(mut own)) => {
            own.stored = notes::spoiled(&own.stored, dice(host).below(1 << 16));
            (store, by) = (Some(own), "a store whose notes are damaged");
        }
        (2, _) if has_checkpoint() => (store, by) = (None, "a checkpoint without its store"),
        _ => {}
    }
    let mut mixed = Spare { disk: spare.disk.clone(), store, timer: spare.timer };
    let way = WayBack::Disk { ahead: Index(1 << 32), random: 0 };
    let error = mixed.go_back(host.program(), way, config, None, &mut None).0.err();
    // A process without its store stops only when it reads the checkpoint.
    let error = error.filter(|_| mixed.store.is_none() || !trial::starts(host.program(), mixed, config));
    host.tell(Fact::Misled { node, by, refusal: error.map(|error| error.to_string()).as_deref() })
}

/// Repeats a way back until no crash ends it. Returns the last entry that the first attempt has planned to keep.
fn attempt(
    host: &mut Host<'_, '_>,
    node: usize,
    spare: &mut Spare,
    way: WayBack<'_>,
    config: &ReplicaConfig,
) -> Result<Result<LogId, BootstrapError>, Breach> {
    let (program, mut kept) = (host.program(), None);
    let d = &mut dice(host);
    let (mut crashes, mut survived) = (d.below(CRASHES_MAX + 1), 0);
    let result = loop {
        let fuse = crashes.checked_sub(1).map(|left| {
            crashes = left;
            (d.below(OPERATIONS_MAX), d.below(16))
        });
        let stored = spare.store.as_ref().map(|kept| kept.stored.clone());
        let (result, is_struck) = spare.go_back(program, way, config, fuse, &mut kept);
        if !is_struck {
            break result;
        }
        survived += 1;
        lose_power(&mut spare.disk, d);
        let has_changed = spare.store.as_ref().map(|kept| &kept.stored) != stored.as_ref();
        let is_done = |restored: &Restored| restored.base().index >= Index(1 << 32);
        let is_new = matches!(way, WayBack::Backup { .. } | WayBack::State { .. });
        match read(&spare.disk) {
            Ok(restored) if is_done(&restored) => break Ok(()),
            Ok(_) if has_changed || is_new => {
                return tell(host, node, Finding::StartsHalfDone).map(|()| Ok(LogId::default()));
            }
            Ok(_) | Err(_) => {}
        }
    };
    host.tell(Fact::Attempted { node, crashes: survived })?;
    Ok(result.map(|()| kept.unwrap_or_default()))
}

fn try_out(
    host: &mut Host<'_, '_>,
    node: usize,
    spare: Spare,
    config: &ReplicaConfig,
    (due, ahead): (Likeness, Index),
) -> Result<(), Breach> {
    let seen = trial::run(host.program(), &host.env.setup, spare, config);
    tell(host, node, seen.map_or_else(Finding::Error, |seen| Finding::Ran { seen, due, ahead }))
}

fn tell(host: &mut Host<'_, '_>, node: usize, finding: Finding) -> Result<(), Breach> {
    host.tell(Fact::WentBack { node, finding: &finding })
}

/// Short segments cost less time.
fn journal_config() -> JournalConfig {
    JournalConfig { segment_bytes: 16 << 10, ..JournalConfig::default() }
}

/// What an ordinary start would find.
fn read(disk: &VirtualDisk) -> Result<Restored, RestoreError> {
    Recovery::start(journal_config(), disk, OnDamage::Abstain).map(|recovery| recovery.finish().1)
}

/// How far a log that may be cut is worth keeping. A cut brings entries back that later batches had replaced.
fn not_replaced(cut: &Restored, uncut: Option<&Restored>) -> Index {
    let last = cut.last();
    let holds = |uncut: &Restored| {
        let start = uncut.term_starts().iter().rfind(|start| start.index <= last.index);
        !uncut.hard_state().abstaining && start.is_some_and(|start| start.term == last.term)
    };
    if uncut.is_some_and(holds) { last.index } else { cut.knowledge().commit.min(last.index) }
}

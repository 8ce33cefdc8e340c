//! Restore drills. In the middle of the chaos, the operator takes a backup of a node, or a copy of its disk and its store as a power loss
//! would leave them, and goes the way back on other machines. The copy may decay, and attempts may end in a crash. The run itself goes
//! on untouched; `faults/founding.rs` has the forced bootstraps that replace its cluster.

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
use super::{Fact, Hooks, Host};
use crate::choices::Draw;
use crate::cluster::node::initialised;
use crate::disk::VirtualDisk;
use crate::disk_ops::{SNAPSHOTS, perform};
use crate::erased::WayBack;
use crate::rules::replica::restore::{self, Likeness};

/// So many attempts may end in a crash.
const CRASHES_MAX: u64 = 3;
/// A crash comes within so many operations on the disk.
const OPERATIONS_MAX: u64 = 80;
/// What the operator's clock shows, since 1970.
const TIME_OF_DAY: Duration = Duration::from_secs(1_800_000_000);

impl<'s, F: Hooks<'s>> Host<'_, 's, F> {
    pub(in crate::replicas) fn drill(&mut self, node: usize) -> Result<(), Breach> {
        // A user's store can't be copied while its process runs.
        if self.program.has_store() {
            return Ok(());
        }
        let settings = self.env.setup.settings.replica();
        let (sessions_max, session_bytes_max) = (settings.sessions_max, settings.session_bytes_max);
        let config = ReplicaConfig { sessions_max, session_bytes_max, ..ReplicaConfig::default() };
        if self.dice().below(4) == 0 {
            self.drill_backup(node, &config)
        } else {
            self.drill_copy(node, &config)
        }
    }

    fn dice(&mut self) -> Draw<'_> {
        Draw::new(&mut self.env.choices, self.env.drill_stream)
    }

    fn drill_backup(&mut self, node: usize, config: &ReplicaConfig) -> Result<(), Breach> {
        let Some(mut replica) = self.cluster.nodes[node].running().map(|running| running.replica.fork())
        else {
            return Ok(());
        };
        let Some(backup) = replica.backup(TIME_OF_DAY) else { return Ok(()) };
        let (mut due, member) = (
            Likeness { digest: replica.true_digest(), time: replica.state_time() },
            self.cluster.members[node],
        );
        let mut disk = initialised(&self.env.setup, Epoch(0), member, &Configuration::of_voters([member]));
        Unfinished::Restore
            .begin()
            .iter()
            .try_for_each(|op| perform(&mut disk, op))
            .expect("a new disk takes it");
        let mut spare =
            Spare { disk, store: self.env.setup.is_on_disk.then(Default::default), timer: self.timer() };
        for _ in 0..self.dice().below(4) {
            let way = WayBack::Backup { bytes: &spoiled(&backup, &mut self.dice()), now: TIME_OF_DAY };
            let is_taken = spare.go_back(self.program, way, config, None, &mut None).0.is_ok()
                || read(&spare.disk).is_ok();
            self.tell(Fact::Misled { node, by: "a damaged backup", is_taken })?;
        }
        let way = if self.dice().below(4) == 3 {
            spare.store = spare.store.map(|_| Default::default());
            WayBack::State {
                bytes: &replica.state_bytes(),
                last: LogId { term: replica.raft().term(), index: Index(1 << 40) },
            }
        } else {
            let lost_time = Duration::from_secs(self.dice().below(3));
            // The time may change a user's state.
            due.digest.take_if(|_| due.time.is_some() && spare.timer.is_none());
            due.time = due.time.map(|time| time + lost_time);
            WayBack::Backup { bytes: &backup, now: TIME_OF_DAY + lost_time }
        };
        self.attempt(node, &mut spare, way, config)?.map_err(|error| restore::refused(node, &error))?;
        self.tell(Fact::Drilled { node, is_backup: true, is_salvaged: false })?;
        self.try_out(node, spare, config, (due, self.cluster.oracles.committed()))
    }

    fn drill_copy(&mut self, node: usize, config: &ReplicaConfig) -> Result<(), Breach> {
        let one = &self.cluster.nodes[node];
        let model = one.running().and_then(|running| running.replica.observations().model.as_deref());
        let kept = model.map_or(&one.store.kept, |model| model.unsynced.as_ref().unwrap_or(&model.synced));
        let store = self.env.setup.is_on_disk.then(|| kept.clone());
        let (lacks_state, may_misfit) =
            (one.has_lost_store || one.lacks_state.is_some(), one.has_lost_log || one.repeats_boots);
        let mut spare = Spare { disk: self.env.machines[node].disk.clone(), store, timer: self.timer() };
        lose_power(&mut spare.disk, &mut self.dice());
        let before = match read(&spare.disk) {
            Ok(restored) => Some(restored),
            Err(RestoreError::SoleVoterDamaged { .. } | RestoreError::HardStateLost { .. }) => None,
            Err(_) => return Ok(()), // It has lost its identity.
        };
        let is_whole = |before: &&Restored| !before.hard_state().abstaining && spare.store.is_none();
        if let Some(before) = before.as_ref().filter(is_whole) {
            let digest = &self.program.replay_directory(&spare.disk, spare.timer, config);
            self.tell(Fact::LogReplayed { node, last: before.last(), digest })?;
        }
        let damaged = decay(&mut spare.disk, &mut self.dice());
        let after = read(&spare.disk).ok();
        let stored = spare.store.as_ref().map_or(Index(0), |kept| kept.stored.index());
        let snapshot = before.as_ref().and_then(Restored::snapshot).filter(|snapshot| snapshot.length > 0);
        let covered = snapshot.filter(|_| !damaged.iter().any(|file| file.starts_with(SNAPSHOTS)));
        // A log that a store contradicts is of no use.
        let logged = after.as_ref().filter(|_| spare.store.is_none() || !may_misfit);
        let logged = logged.map_or(Index(0), |after| not_replaced(after, before.as_ref()));
        let whole = covered.map_or(Index(0), |snapshot| snapshot.last.index).max(logged).max(stored);
        let is_member =
            after.as_ref().is_some_and(|after| after.configuration().names(after.identity().member));

        self.try_wrong_store(node, &spare, config)?;
        let is_plain = damaged.is_empty() && is_member && before.as_ref().filter(is_whole).is_some();
        let d = &mut self.dice();
        let ahead = Index([1 << 32, 1 << 52, 1 << 61, u64::MAX / 2, u64::MAX][d.below(5) as usize]);
        let random = d.below(1 << 32);
        let (mut way, mut ahead) = (WayBack::Disk { ahead, random }, ahead);
        if is_plain && ahead <= Index(1 << 52) {
            way = WayBack::Log { ahead, random };
        }
        let mut result = self.attempt(node, &mut spare, way, config)?;
        // The operator follows the advice.
        if let Err(BootstrapError::Index { most, .. }) = result {
            (way, ahead) = (WayBack::Disk { ahead: most, random }, most);
            result = self.attempt(node, &mut spare, way, config)?;
        }
        let last = match result {
            Ok(last) => last,
            Err(BootstrapError::Member(_)) if !is_member => return Ok(()),
            Err(BootstrapError::Misfit(Misfit::Behind { .. })) if lacks_state => return Ok(()),
            Err(error) => return Err(restore::refused(node, &error)),
        };
        restore::check_kept(node, last.index, whole)?;
        let is_salvaged = last.index > after.map_or(Index(0), |after| after.last().index);
        self.tell(Fact::Drilled { node, is_backup: false, is_salvaged })?;
        let digest = self.cluster.oracles.state_after(last).filter(|_| !self.cluster.has_diverged);
        self.try_out(node, spare, config, (Likeness { digest, time: None }, ahead))
    }

    /// The operator takes the store of the next node for that of this one.
    fn try_wrong_store(&mut self, node: usize, spare: &Spare, config: &ReplicaConfig) -> Result<(), Breach> {
        let other = (node + 1) % self.cluster.nodes.len();
        let kept = &self.cluster.nodes[other].store.kept;
        if other == node || kept.stored.index() == Index(0) {
            return Ok(());
        }
        let mut mixed = Spare { disk: spare.disk.clone(), store: Some(kept.clone()), timer: spare.timer };
        let way = WayBack::Disk { ahead: Index(1 << 32), random: 0 };
        let is_taken = mixed.go_back(self.program, way, config, None, &mut None).0.is_ok()
            || trial::starts(self.program, mixed, config);
        self.tell(Fact::Misled { node, by: "the store of another member", is_taken })
    }

    /// Repeats a way back until no crash ends it. Returns the last entry that the first attempt has planned to keep.
    fn attempt(
        &mut self,
        node: usize,
        spare: &mut Spare,
        way: WayBack<'_>,
        config: &ReplicaConfig,
    ) -> Result<Result<LogId, BootstrapError>, Breach> {
        let (program, mut kept) = (self.program, None);
        let d = &mut self.dice();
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
                Ok(_) if has_changed || is_new => return Err(restore::starts_half_done(node)),
                Ok(_) | Err(_) => {}
            }
        };
        self.tell(Fact::Attempted { node, crashes: survived })?;
        Ok(result.map(|()| kept.unwrap_or_default()))
    }

    fn try_out(
        &mut self,
        node: usize,
        spare: Spare,
        config: &ReplicaConfig,
        (due, ahead): (Likeness, Index),
    ) -> Result<(), Breach> {
        let seen = trial::run(self.program, &self.env.setup, spare, config)
            .map_err(|error| restore::refused(node, &error))?;
        restore::check_restored(node, seen, due, ahead)
    }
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

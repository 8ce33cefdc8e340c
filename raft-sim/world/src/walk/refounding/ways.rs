//! The operator's three ways to begin a new cluster, on a machine that may crash in the middle.

use std::sync::Arc;
use std::time::Duration;

use raft_core::journal::{DiskOp, Journal, JournalConfig, Recovery};
use raft_core::replica::store::OnDisk;
use raft_core::replica::{
    BootstrapError, ForcedBootstrap, Plain, ReplicaConfig, StateMachine, begin_with, restore,
};
use raft_core::{Index, LogId, RestoreError, Restored};

use crate::disk::VirtualDisk;
use crate::disk_ops::perform;
use crate::machine::Unread;
use crate::walk::ledger::Store;
use crate::walk::settings::Settings;

/// What a new cluster begins from.
#[derive(Clone, Copy)]
pub(super) enum WayBack<'a> {
    /// All that its disk and its store have.
    Disk { ahead: Index, lost_time: Duration, random: u64 },
    /// A state that the operator has, as in a snapshot. The disk is marked for it.
    State { bytes: &'a [u8], last: LogId },
    /// A backup, at this time since 1970. The disk is marked for it.
    Backup { bytes: &'a [u8], now: Duration },
}

/// The machine on which the new cluster begins.
#[derive(Clone)]
pub(super) struct Survivor {
    pub(super) disk: VirtualDisk,
    /// None if the state is in memory.
    pub(super) store: Option<Store>,
    /// The last entry that the first attempt has planned to keep, and whether it has warned that earlier writes may be missing.
    pub(super) kept: Option<(LogId, bool)>,
}

impl Survivor {
    /// One attempt, which fails after this many operations of the disk, or this many calls of the store. The store keeps what it has synced.
    pub(super) fn attempt(
        &mut self,
        way: WayBack<'_>,
        settings: &Settings,
        [mut operations, calls]: [u64; 2],
    ) -> Result<(), BootstrapError> {
        let mut operate = |disk: &mut VirtualDisk, op: DiskOp| {
            operations = operations.checked_sub(1).ok_or("the power fails")?;
            perform(disk, &op).map_err(|error| format!("{error:?}"))
        };
        let disk = (&settings.journal, &mut self.disk);
        // A bare state becomes a snapshot, which the first process installs in its store.
        let Some(store) = self.store.as_mut().filter(|_| !matches!(way, WayBack::State { .. })) else {
            let state = Plain(settings.ledger.clone());
            return go(way, disk, (state, &settings.replica), &mut operate, &mut self.kept);
        };
        let (mut lent, synced) = (store.clone(), Arc::default());
        (lent.calls_left, lent.mirror) = (calls.into(), Some(Arc::clone(&synced)));
        let result = go(way, disk, (OnDisk(lent), &settings.replica), &mut operate, &mut self.kept);
        if let Some(synced) = synced.lock().expect("no other thread has it").take() {
            *store = synced.after_crash(false);
        }
        result
    }
}

/// Does an operation, unless the process ends.
type Operate<'a> = dyn FnMut(&mut VirtualDisk, DiskOp) -> Result<(), String> + 'a;

/// The first plan sets `kept`.
fn go<S: StateMachine>(
    way: WayBack<'_>,
    (journal, disk): (&JournalConfig, &mut VirtualDisk),
    (state, config): (S, &ReplicaConfig),
    operate: &mut Operate<'_>,
    kept: &mut Option<(LogId, bool)>,
) -> Result<(), BootstrapError> {
    match way {
        WayBack::Disk { ahead, lost_time, random } => {
            let bootstrap = ForcedBootstrap::plan((journal, disk), (state, config), random)?;
            kept.get_or_insert((bootstrap.report().last, bootstrap.report().abstained));
            bootstrap.perform((ahead, lost_time), disk, operate)
        }
        WayBack::State { bytes, last } => {
            let (journal, restored) = recover(Recovery::for_restore(journal.clone(), disk), disk, operate)?;
            let state = S::restore(&mut Unread(bytes)).map_err(|error| BootstrapError::State(error.what))?;
            begin_with((journal, &restored), (&state, last.index), last, &mut |op| operate(disk, op))
                .map_err(|error| BootstrapError::Disk(error.to_string()))
        }
        WayBack::Backup { bytes, now } => {
            let (journal, restored) = recover(Recovery::for_restore(journal.clone(), disk), disk, operate)?;
            restore((journal, &restored), state, &mut Unread(bytes), (now, 0), &mut |op| operate(disk, op))
                .map(|_| ())
        }
    }
}

fn recover(
    recovery: Result<Recovery, RestoreError>,
    disk: &mut VirtualDisk,
    operate: &mut Operate<'_>,
) -> Result<(Journal, Restored), BootstrapError> {
    let recovery = recovery.map_err(BootstrapError::Directory)?;
    recovery.ops().iter().try_for_each(|op| operate(disk, op.clone())).map_err(BootstrapError::Disk)?;
    Ok(recovery.finish())
}

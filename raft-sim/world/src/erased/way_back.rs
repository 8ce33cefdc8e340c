//! A forced bootstrap or a restore, for any state machine.

use std::time::Duration;

use raft_core::journal::{Directory, DiskOp, Journal, JournalConfig, OnDamage, Recovery};
use raft_core::replica::{
    Bootstrap, BootstrapError, ReplicaConfig, StateMachine, begin_with, found_anew_ahead, restore,
};
use raft_core::{Index, LogId, RestoreError, Restored};

use crate::disk::VirtualDisk;
use crate::machine::Unread;

/// What a new cluster begins from.
#[derive(Clone, Copy)]
pub(crate) enum WayBack<'a> {
    /// All that its disk and its store have.
    Disk { ahead: Index, random: u64 },
    /// What an ordinary start finds on its disk.
    Log { ahead: Index, random: u64 },
    /// A state that the operator has, as in a snapshot. The disk is marked for it.
    State { bytes: &'a [u8], last: LogId },
    /// A backup, at this time since 1970. The disk is marked for it.
    Backup { bytes: &'a [u8], now: Duration },
}

/// Does an operation, unless the process ends.
pub(crate) type Operate<'a> = dyn FnMut(&mut VirtualDisk, DiskOp) -> Result<(), String> + 'a;

/// `kept` gets the last entry that the first plan keeps.
pub(super) fn go<S: StateMachine>(
    way: WayBack<'_>,
    (journal, disk): (&JournalConfig, &mut VirtualDisk),
    (state, config): (S, &ReplicaConfig),
    operate: &mut Operate<'_>,
    kept: &mut Option<LogId>,
) -> Result<(), BootstrapError> {
    match way {
        WayBack::Disk { ahead, random } => {
            let bootstrap = Bootstrap::plan((journal, disk), (state, config), random)?;
            kept.get_or_insert(bootstrap.report().last);
            bootstrap.perform((ahead, Duration::ZERO), disk, operate)
        }
        WayBack::Log { ahead, random } => {
            let (journal, restored) =
                recover(Recovery::start(journal.clone(), disk, OnDamage::Refuse), disk, operate)?;
            kept.get_or_insert(restored.last());
            let mut read = |file: &str, offset, bytes| Directory::read(disk, file, offset, bytes);
            let anew = found_anew_ahead((journal, &restored), random, (state, config), ahead, &mut read);
            let ops = anew.map_err(|error| BootstrapError::State(error.what))?.ops;
            ops.into_iter().try_for_each(|op| operate(disk, op)).map_err(BootstrapError::Disk)
        }
        WayBack::State { bytes, last } => {
            let (journal, restored) = recover(Recovery::for_restore(journal.clone(), disk), disk, operate)?;
            let state = S::restore(&mut Unread(bytes)).map_err(|error| BootstrapError::State(error.what))?;
            begin_with((journal, &restored), &state, last, &mut |op| operate(disk, op))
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

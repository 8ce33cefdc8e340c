//! A forced bootstrap or a restore, for any state machine.

use std::time::Duration;

use raft_core::journal::{DiskOp, JournalConfig, Recovery};
use raft_core::replica::{Bootstrap, BootstrapError, ReplicaConfig, StateMachine, restore};
use raft_core::{Index, LogId};

use crate::disk::VirtualDisk;
use crate::machine::Unread;

/// What a new cluster begins from.
#[derive(Clone, Copy)]
pub(crate) enum WayBack<'a> {
    /// All that its disk and its store have.
    Disk { ahead: Index, random: u64 },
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
        WayBack::Backup { bytes, now } => {
            let recovery = Recovery::for_restore(journal.clone(), disk).map_err(BootstrapError::Directory)?;
            let mut operate = |op| operate(disk, op);
            recovery.ops().iter().cloned().try_for_each(&mut operate).map_err(BootstrapError::Disk)?;
            let (journal, restored) = recovery.finish();
            restore((journal, &restored), state, &mut Unread(bytes), (now, 0), &mut operate).map(|_| ())
        }
    }
}

//! Directories of early version 1. The journal of commit b2acc02 wrote `early.bin`, for one of three voters: appends, truncations, two
//! snapshots of its own and one of a leader, each followed by a seal. The file is a list of [`Step`]s in postcard.

use raft_core::journal::Translate;
use raft_core::journal::{JournalConfig, OnDamage, Recovery};
use raft_core::{Index, LogId, RestoreError, Restored, Term};
use serde::Deserialize;

use crate::dice::Dice;
use crate::disk::VirtualDisk;
use crate::disk_ops::perform;

/// Each command repeats the lowest byte of its index so often.
pub(super) const COMMAND_BYTES: usize = 100;

/// One write of the journal, and what the directory has after it.
#[derive(Deserialize)]
struct Step<'a> {
    term: Term,
    last: Index,
    covered: Index,
    /// Each with its file, a length or an offset, and bytes.
    #[serde(borrow)]
    changes: Vec<(Change, &'a str, u64, &'a [u8])>,
}

#[derive(Clone, Copy, Deserialize)]
enum Change {
    Create,
    Write,
    Remove,
}

/// The directory after any step, the end of its log, and that of its snapshot.
pub(super) fn directory(d: &mut Dice) -> (VirtualDisk, LogId, Index) {
    let steps: Vec<Step<'_>> = postcard::from_bytes(include_bytes!("early.bin")).expect("it is such a list");
    let (mut disk, through) = (VirtualDisk::default(), d.place(steps.len()));
    for &(change, file, number, bytes) in steps[..=through].iter().flat_map(|step| &step.changes) {
        let done = match change {
            Change::Create => {
                disk.create(file, number);
                disk.sync(file)
            }
            Change::Write => disk.write(file, number, bytes).and_then(|()| disk.sync(file)),
            Change::Remove => disk.remove(file),
        };
        done.expect("the journal asked for valid operations");
    }
    disk.sync_directory();
    let Step { term, last, covered, .. } = steps[through];
    (disk, LogId { term, index: last }, covered)
}

/// A migration that cuts each command to one byte loses its power, and a second one ends. Returns what a plain start finds then.
pub(super) fn translate(
    mut disk: VirtualDisk,
    config: &JournalConfig,
    d: &mut Dice,
) -> Result<Restored, RestoreError> {
    let cut: Translate = |command| (command.len() > 1).then(|| command[..1].to_vec());
    for ends in [false, true] {
        let recovery = Recovery::start_translating(config.clone(), &disk, OnDamage::Refuse, Some(cut))?;
        let ops = recovery.ops();
        for op in if ends { ops } else { &ops[..d.place(ops.len())] } {
            perform(&mut disk, op).expect("a recovery asks for valid operations");
        }
        disk.power_loss(&mut || d.one_in(2));
    }
    Recovery::start(config.clone(), &disk, OnDamage::Refuse).map(|recovery| recovery.finish().1)
}

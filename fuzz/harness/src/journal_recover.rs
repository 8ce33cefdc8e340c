//! Real journal bytes of random histories, torn by a power loss and then damaged, through recovery: nothing panics; what
//! was synced is there after any power loss; a changed byte loses nothing silently; and what was recovered is recovered
//! again.
//!
//! ```text
//! 0                                64             72
//! | history: 16 steps of 4 bytes   | power loss    | damage: 6 bytes each, 32 at most
//! ```

mod damage;
mod history;
mod snapshots;

use raft_core::journal::{DiskOp, Files, JournalConfig, OnDamage, Recovery};

use super::disk::{Model, perform_all, perform_torn};
use super::storage::Storage;
use damage::{Damage, EDIT_BYTES};
use history::{History, STEP_BYTES, STEPS};
pub use snapshots::SnapshotCounts;

const CONFIG: JournalConfig =
    JournalConfig { segment_bytes: 4_096, batch_bytes_max: 2_048, recovered_bytes_max: u64::MAX };
/// Where the bytes of the power loss start.
const POWER_LOSS_AT: usize = STEPS * STEP_BYTES;
const DAMAGE_AT: usize = POWER_LOSS_AT + 8;
const EDITS_MAX: usize = 32;

/// What a directory may hold.
struct Expected {
    /// What is legal without damage.
    legal: Vec<Model>,
    /// The disk after each batch: where damage may throw it back to.
    past: Vec<Model>,
}

/// Makes the history, tears and damages it, and recovers.
///
/// # Panics
/// If something that must hold does not.
pub fn run(input: &[u8]) {
    count_snapshots(input);
}

/// As [`run`], and says what the history had of snapshots.
///
/// # Panics
/// If something that must hold does not.
pub fn count_snapshots(input: &[u8]) -> SnapshotCounts {
    let mut head = [0; DAMAGE_AT];
    let length = input.len().min(DAMAGE_AT);
    head[..length].copy_from_slice(&input[..length]);
    let History { mut storage, past, counts, .. } = History::make(&head[..POWER_LOSS_AT]);
    let expected = Expected { legal: lose_power(&mut storage, &head[POWER_LOSS_AT..]), past };

    let mut damage = Damage::default();
    for edit in input.get(DAMAGE_AT..).unwrap_or_default().as_chunks::<EDIT_BYTES>().0.iter().take(EDITS_MAX)
    {
        damage.add(&mut storage.files, edit);
    }
    for on_damage in [OnDamage::Refuse, OnDamage::Abstain] {
        recover(storage.files.clone(), on_damage, &damage, &expected);
    }
    counts
}

/// The power goes in the middle of the next batch, if the history left one: some of its operations were performed, and
/// of what they did not sync, some sectors. Returns what the disk may hold then.
fn lose_power(storage: &mut Storage, bytes: &[u8]) -> Vec<Model> {
    let before = storage.model.clone();
    let [ops, luck @ ..] = bytes else { return vec![before] };
    let Some(batch) = storage.journal.poll_batch().filter(|_| *ops > 0) else { return vec![before] };
    let performed = &batch.ops[..usize::from(*ops).min(batch.ops.len())];
    let mut sector = 0;
    perform_torn(&mut storage.files, performed, &mut || {
        sector += 1;
        luck[(sector / 8) % luck.len()] >> (sector % 8) & 1 == 1
    });
    let [hard_state, whole] = storage.after_next_batch();
    let is_whole =
        performed.len() == batch.ops.len() && matches!(batch.ops.last(), Some(DiskOp::Sync { .. }));
    // If all of it was synced, nothing else is legal.
    if is_whole { vec![whole] } else { vec![before, hard_state, whole] }
}

fn recover(mut files: Files, on_damage: OnDamage, damage: &Damage, expected: &Expected) {
    let recovery = match Recovery::start(CONFIG, &files, on_damage) {
        Ok(recovery) => recovery,
        Err(error) => {
            let may_refuse = damage.edits > 1 || (damage.edits == 1 && on_damage == OnDamage::Refuse);
            assert!(may_refuse || !damage.is_gentle(), "refused {on_damage:?} after {damage:?}: {error}");
            return;
        }
    };
    let is_cut = recovery.report().damaged_at.is_some();
    assert!(!is_cut || damage.edits > 0, "nothing is damaged");
    perform_all(&mut files, recovery.ops());
    let first = recovery.finish().1;
    let boot = first.boot();
    let found = Model::of(&first);
    assert!(!is_cut || found.hard_state.abstaining, "a log that lost something");
    if damage.is_gentle() {
        // At most one byte was changed: all that was synced is there, or the log ends and the node abstains.
        let Expected { legal, past } = expected;
        let holds = if is_cut { found.is_cut_from(legal, past) } else { legal.contains(&found) };
        assert!(holds, "recovered {found:?}, with a cut {is_cut}; legal is {legal:?}");
    }
    // A forged record, with the right checksum, may claim what no directory holds; that stays an error.
    let again = match Recovery::start(CONFIG, &files, OnDamage::Refuse) {
        Ok(again) => again,
        Err(error) => {
            assert!(damage.forged, "what recovery left is not good: {error}");
            return;
        }
    };
    perform_all(&mut files, again.ops());
    let again = again.finish().1;
    assert_eq!((again.boot().0, again.identity()), (boot.0 + 1, first.identity()));
    assert_eq!(Model::of(&again), found);
}

//! The long stretches of log indexes in which no key has changed.
//!
//! A restore or a recovery skips the indexes of the writes that it has lost, and the library refuses reads that ask for one of them.
//! That record is not part of a text backup. But each such skip lies within a gap, so a backup carries the gaps, and the restored
//! cluster refuses the versions in them.

use serde::{Deserialize, Serialize};

use super::{Held, Keys};
use crate::command::KEY_BYTES_MAX;

/// A recovery continues at the time in microseconds, and so skips more indexes than this.
const GAP_MIN: u64 = 1 << 16;

/// The indexes between these two, without both.
pub(crate) type Gap = (u64, u64);

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Gaps {
    /// The index of the last change.
    last: u64,
    /// The gaps of this cluster's log.
    own: Vec<Gap>,
    /// The gaps of the backup from which this cluster was restored.
    inherited: Vec<Gap>,
}

impl Gaps {
    /// Those of a cluster that is restored from a backup with the entries through `last`.
    pub(crate) fn of_backup(inherited: Vec<Gap>, last: u64) -> Gaps {
        Gaps { last, own: Vec::new(), inherited }
    }

    pub(super) fn note_change(&mut self, index: u64) {
        if index.saturating_sub(self.last) > GAP_MIN {
            self.own.push((self.last, index));
        }
        self.last = index;
    }

    /// All gaps, for a backup of the entries through `index`.
    pub(crate) fn through(&self, index: u64) -> Vec<Gap> {
        let mut all = self.clone();
        all.note_change(index);
        [all.inherited, all.own].concat()
    }

    /// If this version was lost before the cluster was restored, the last version that was kept then.
    pub(super) fn kept_before(&self, version: u64) -> Option<u64> {
        self.inherited.iter().find(|(kept, next)| *kept < version && version < *next).map(|(kept, _)| *kept)
    }

    /// Adds the gaps to the keys of a snapshot.
    pub(super) fn add_to(&self, keys: &mut Keys) {
        // Numbers can always be written.
        keys.insert_mut(
            snapshot_key(),
            Held { value: serde_json::to_string(self).unwrap_or_default(), version: 0 },
        );
    }

    /// The reverse of [`add_to`](Gaps::add_to). None for a snapshot of an earlier release.
    pub(super) fn take_from(keys: &mut Keys) -> Option<Gaps> {
        let gaps = serde_json::from_str(&keys.get(&snapshot_key())?.value).ok();
        keys.remove_mut(&snapshot_key());
        gaps
    }
}

/// This key is too long for clients.
fn snapshot_key() -> String {
    "~".repeat(KEY_BYTES_MAX + 1)
}

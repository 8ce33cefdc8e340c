//! A short absence costs no copy of a state on disk. The leader keeps the log for a follower that is behind, heard or not, up to
//! `pinned_bytes_max` or the size of a copy, whichever is larger. A host that lowers `trailing_entries` asks for a short log, and then
//! a small state is copied sooner.

use super::progress::Mode;
use super::role::Role;
use super::{Node, Raft};
use crate::config::Config;
use crate::types::Index;

/// For a state above this size, the log is kept however low `trailing_entries` is.
const LARGE_BYTES: u64 = 64 << 20;
/// What `trailing_entries` may keep for each entry.
const ENTRY_BYTES: u64 = 8 << 10;

impl Raft {
    /// A copy of the state on disk would have about so many bytes.
    pub(crate) fn note_state_bytes(&mut self, bytes: u64) {
        self.node.copy_bytes = bytes;
    }

    /// A snapshot through `last` replaces the current one, and covers so many bytes of entries more. Returns the index after which
    /// the log stays.
    pub(super) fn keep_for_absent(&mut self, last: Index, bytes: u64) -> Option<Index> {
        let current = self.snapshot_last().index;
        let (Role::Leader(leader), node) = (&mut self.role, &self.node) else { return None };
        let base = node.log.base().index;
        // The match index of a follower that has not answered yet is 0.
        let needs = leader.peers.iter().map(|(_, peer)| peer).filter(|peer| {
            let takes_entries = !matches!(peer.mode, Mode::Snapshot(_)) && peer.next > base;
            takes_entries && node.now.since(peer.heard) < node.config.catch_up_timeout
        });
        let needed = needs.map(|peer| peer.matched.max(base)).min().filter(|needed| *needed < last);
        let before = core::mem::take(&mut leader.kept_bytes);
        let needed = needed.filter(|_| node.uses_checkpoints && !node.is_disk_low)?;
        let kept = if needed < current { before + bytes } else { bytes };
        (kept <= node.kept_bytes_max(last.0 - needed.0)).then(|| {
            leader.kept_bytes = kept;
            needed
        })
    }
}

impl Node {
    /// How long the log may be that is kept for a follower who lacks so many entries.
    fn kept_bytes_max(&self, entries: u64) -> u64 {
        if self.config.trailing_entries >= Config::default().trailing_entries {
            return self.pinned_bytes_max();
        }
        let trailing = Some(self.config.trailing_entries).filter(|most| entries <= *most).unwrap_or(0);
        let by_settings = trailing.saturating_mul(ENTRY_BYTES).min(self.config.pinned_bytes_max);
        Some(self.last_copy_bytes()).filter(|copy| *copy > LARGE_BYTES).unwrap_or(0).max(by_settings)
    }
}

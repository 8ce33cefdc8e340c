//! The latest changes of a store, for clients that watch it. They are no part of the replicated state: a node that starts, or takes a
//! snapshot of another one, begins with none.

use std::collections::VecDeque;
use std::sync::Arc;

/// The most bytes of keys and values that are kept.
const BYTES_MAX: usize = 16 << 20;
/// What a change costs beside its key and value.
const OVERHEAD: usize = 64;
/// About so many bytes are in one answer.
const ANSWER_BYTES: usize = 256 << 10;

/// A change of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Change {
    /// The log index of the command that made it.
    pub(crate) index: u64,
    /// The key.
    pub(crate) key: String,
    /// Its new value. None if it was deleted.
    pub(crate) value: Option<String>,
}

/// The changes after an index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Since {
    Changes {
        /// Those with the wanted prefix, oldest first.
        changes: Vec<Arc<Change>>,
        /// They are complete through this index.
        through: u64,
        /// That holds only if the index is not before the snapshot that was restored. The store does not know where that ends.
        follow_snapshot: bool,
    },
    /// Some of them are not kept any more.
    Gone,
}

/// The latest changes, oldest first. A store that begins with nothing has all of them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Changes {
    kept: VecDeque<Arc<Change>>,
    bytes: usize,
    /// A change at this index is not kept.
    gone: u64,
    /// The snapshot that was restored may hide deletions through this index: it ends before the first change after it.
    hidden: u64,
}

impl Changes {
    /// Those of a state that came as a whole, and whose newest key has this version.
    pub(super) fn after_snapshot(newest: u64) -> Changes {
        Changes { gone: newest, hidden: u64::MAX, ..Changes::default() }
    }

    pub(super) fn push(&mut self, change: Change) {
        self.hidden = self.hidden.min(change.index - 1);
        self.bytes += cost(&change);
        self.kept.push_back(Arc::new(change));
        while self.bytes > BYTES_MAX {
            let Some(oldest) = self.kept.pop_front() else { break };
            self.bytes -= cost(&oldest);
            self.gone = oldest.index;
        }
    }

    pub(super) fn since(&self, after: u64, prefix: &str) -> Since {
        if after < self.gone {
            return Since::Gone;
        }
        let start = self.kept.partition_point(|change| change.index <= after);
        let mut bytes = 0;
        let is_enough = |change: &Arc<Change>| {
            let is_enough = bytes > ANSWER_BYTES;
            bytes += cost(change);
            is_enough
        };
        let end = self.kept.range(start..).position(is_enough).map_or(self.kept.len(), |count| start + count);
        let through = if end > start { self.kept[end - 1].index } else { after };
        let wanted = self.kept.range(start..end).filter(|change| change.key.starts_with(prefix));
        Since::Changes { changes: wanted.cloned().collect(), through, follow_snapshot: after < self.hidden }
    }
}

fn cost(change: &Change) -> usize {
    OVERHEAD + change.key.len() + change.value.as_ref().map_or(0, String::len)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(index: u64, key: &str, bytes: usize) -> Change {
        Change { index, key: key.into(), value: Some("x".repeat(bytes)) }
    }

    fn indexes(since: Since) -> Option<(Vec<u64>, u64)> {
        let Since::Changes { changes, through, follow_snapshot: false } = since else { return None };
        Some((changes.iter().map(|change| change.index).collect(), through))
    }

    #[test]
    fn a_watcher_gets_every_change_or_is_told_that_some_are_gone() {
        let mut changes = Changes::default();
        for index in [3, 5, 6] {
            changes.push(change(index, if index == 5 { "other" } else { "key" }, 1));
        }
        assert_eq!(indexes(changes.since(2, "")), Some((vec![3, 5, 6], 6)));
        assert_eq!(indexes(changes.since(3, "k")), Some((vec![6], 6)), "what has another prefix is skipped");
        assert_eq!(indexes(changes.since(6, "")), Some((vec![], 6)));
        assert_eq!(
            indexes(changes.since(0, "")).map(|(all, _)| all.len()),
            Some(3),
            "there was nothing before"
        );

        for index in 7..27 {
            changes.push(change(index, "big", 1 << 20));
        }
        assert_eq!(changes.since(6, ""), Since::Gone);
        assert_eq!(indexes(changes.since(12, "")), Some((vec![13], 13)), "large changes come one by one");
        assert!(changes.bytes <= BYTES_MAX);
    }

    #[test]
    fn a_snapshot_may_hide_changes() {
        let mut changes = Changes::after_snapshot(40);
        assert_eq!(changes.since(39, ""), Since::Gone);
        let is_doubtful = |since| matches!(since, Since::Changes { follow_snapshot: true, .. });
        assert!(is_doubtful(changes.since(40, "")));
        changes.push(change(50, "key", 1));
        assert!(is_doubtful(changes.since(40, "")), "a key may have been deleted at 45");
        assert_eq!(indexes(changes.since(49, "")), Some((vec![50], 50)));
    }
}

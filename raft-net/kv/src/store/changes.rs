//! The latest changes of a store, for clients that watch it. They are no part of the replicated state: a node that starts, or takes a
//! snapshot of another one, begins with none.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};

/// The most bytes of keys and values that are kept.
const BYTES_MAX: usize = 16 << 20;
/// The memory of a change beside its key and value: its fields, and the overhead of three allocations.
const OVERHEAD: usize = 160;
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

/// Changes with one prefix, oldest first, and the index through which they are complete.
pub(crate) type Batch = (Vec<Weak<Change>>, u64);

/// The latest changes, oldest first. A store that was restored from a snapshot does not know that it lacks the changes before it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Changes {
    kept: VecDeque<Arc<Change>>,
    bytes: usize,
    /// A change at this index is not kept.
    gone: u64,
}

impl Changes {
    pub(super) fn push(&mut self, change: Change) {
        self.bytes += cost(&change);
        self.kept.push_back(Arc::new(change));
        while self.bytes > BYTES_MAX {
            let Some(oldest) = self.kept.pop_front() else { break };
            self.bytes -= cost(&oldest);
            self.gone = oldest.index;
        }
    }

    /// None if some of the changes after this index are not kept any more.
    pub(super) fn since(&self, after: u64, prefix: &str) -> Option<Batch> {
        if after < self.gone {
            return None;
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
        Some((wanted.map(Arc::downgrade).collect(), through))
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

    fn indexes(since: Option<Batch>) -> Option<(Vec<u64>, u64)> {
        let (changes, through) = since?;
        Some((changes.iter().filter_map(Weak::upgrade).map(|change| change.index).collect(), through))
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
        assert!(changes.since(6, "").is_none());
        assert_eq!(indexes(changes.since(12, "")), Some((vec![13], 13)), "large changes come one by one");
        assert!(changes.bytes <= BYTES_MAX);
    }
}

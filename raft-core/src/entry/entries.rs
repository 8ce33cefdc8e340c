//! A run of entries that several owners can share.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::ops::Deref;
use core::slice;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::Entry;

/// A sequence of entries in a shared allocation. The disk, each follower and the state machine share that allocation,
/// and cloning copies no entries.
///
/// A subrange keeps the entire allocation alive. The commands of a sequence that was decoded from a message share a
/// second allocation. If the log is truncated within such a sequence, the removed commands stay in memory as long as
/// the commands before them do. This costs less than one append per term.
pub struct Entries(Storage);

enum Storage {
    /// A part of a block, which is not empty.
    Shared { block: Arc<[Entry]>, start: usize, end: usize },
    /// No entries, or those that a multi-Raft node has just decoded. The log moves them out, and the node reuses the vector.
    Owned(Vec<Entry>),
}

impl Entries {
    /// Returns `count` entries, starting at position `from` of this sequence.
    ///
    /// # Panics
    /// If the range extends beyond the end of the sequence.
    #[must_use]
    #[inline]
    pub(crate) fn part(&self, from: usize, count: usize) -> Entries {
        let rest = self.len().checked_sub(from);
        assert!(rest.is_some_and(|rest| count <= rest), "a part lies within its run");
        match &self.0 {
            Storage::Shared { block, start, .. } if count > 0 => {
                let start = start + from;
                Entries(Storage::Shared { block: Arc::clone(block), start, end: start + count })
            }
            Storage::Shared { .. } | Storage::Owned(_) => Entries::copy_of(&self[from..from + count]),
        }
    }

    #[inline(never)]
    fn copy_of(entries: &[Entry]) -> Entries {
        if entries.is_empty() { Entries::default() } else { entries.iter().cloned().collect() }
    }

    /// Lets go of the other entries of its block.
    pub(crate) fn shrink_to_fit(&mut self) {
        if matches!(&self.0, Storage::Shared { block, .. } if block.len() > self.len()) {
            *self = Entries::copy_of(self);
        }
    }

    /// A run of just this entry; in the same block, if that has one entry and no other owner.
    #[inline]
    pub(crate) fn replaced_by(mut self, entry: Entry) -> Entries {
        if let Storage::Shared { block, .. } = &mut self.0
            && let Some([only]) = Arc::get_mut(block)
        {
            *only = entry;
            return self;
        }
        Entries(Storage::Shared { block: Arc::new([entry]), start: 0, end: 1 })
    }

    /// Entries that share nothing, so that they can be moved.
    #[cfg(feature = "groups")]
    pub(crate) fn owned(entries: Vec<Entry>) -> Entries {
        Entries(Storage::Owned(entries))
    }

    /// The vector of such entries.
    #[inline]
    pub(crate) fn as_owned(&mut self) -> Option<&mut Vec<Entry>> {
        if let Storage::Owned(entries) = &mut self.0 { Some(entries) } else { None }
    }
}

impl Default for Entries {
    #[inline]
    fn default() -> Entries {
        Entries(Storage::Owned(Vec::new()))
    }
}

impl Clone for Entries {
    #[inline]
    fn clone(&self) -> Entries {
        match self.0 {
            Storage::Shared { ref block, start, end } => {
                Entries(Storage::Shared { block: Arc::clone(block), start, end })
            }
            Storage::Owned(ref entries) => Entries::copy_of(entries),
        }
    }
}

impl Deref for Entries {
    type Target = [Entry];

    #[inline]
    fn deref(&self) -> &[Entry] {
        match &self.0 {
            Storage::Shared { block, start, end } => &block[*start..*end],
            Storage::Owned(entries) => entries,
        }
    }
}

impl From<Vec<Entry>> for Entries {
    fn from(entries: Vec<Entry>) -> Entries {
        entries.into_iter().collect()
    }
}

impl<const N: usize> From<[Entry; N]> for Entries {
    fn from(entries: [Entry; N]) -> Entries {
        entries.into_iter().collect()
    }
}

impl FromIterator<Entry> for Entries {
    fn from_iter<I: IntoIterator<Item = Entry>>(entries: I) -> Entries {
        let block: Arc<[Entry]> = entries.into_iter().collect();
        let end = block.len();
        if end > 0 { Entries(Storage::Shared { block, start: 0, end }) } else { Entries::default() }
    }
}

impl<'a> IntoIterator for &'a Entries {
    type Item = &'a Entry;
    type IntoIter = slice::Iter<'a, Entry>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl PartialEq for Entries {
    fn eq(&self, other: &Entries) -> bool {
        **self == **other
    }
}

impl Eq for Entries {}

impl fmt::Debug for Entries {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self).finish()
    }
}

impl Serialize for Entries {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (**self).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Entries {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Entries, D::Error> {
        super::reading::entries(deserializer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::entry::Payload;
    use crate::types::{Index, Term};

    fn run(count: u64) -> Entries {
        (1..=count)
            .map(|index| Entry { term: Term(1), index: Index(index), payload: Payload::Noop })
            .collect()
    }

    #[test]
    fn a_part_shares_the_block_and_counts_from_its_run() {
        let whole = run(10);
        let part = whole.part(2, 5).part(1, 3);
        assert_eq!(part.iter().map(|entry| entry.index.0).collect::<Vec<_>>(), [4, 5, 6]);
        assert!(core::ptr::eq(&whole[3], &part[0]), "nothing was copied");
        assert_eq!(part, part.to_vec().into());
    }

    #[test]
    #[should_panic(expected = "a part lies within its run")]
    fn a_part_of_a_part_does_not_reach_beyond_it() {
        let _ = run(10).part(0, 3).part(1, 3);
    }

    #[test]
    #[should_panic(expected = "a part lies within its run")]
    fn a_part_does_not_begin_before_its_run() {
        let _ = run(10).part(2, 3).part(usize::MAX, 2);
    }

    #[test]
    fn a_block_is_used_again_only_if_nobody_else_can_see_it() {
        let (first, next) = (run(1), run(2).part(1, 1));
        let address = first.as_ptr();
        assert_eq!(first.clone().replaced_by(next[0].clone()), next);
        assert_eq!(first, run(1), "the other owner keeps its entry");
        let again = first.replaced_by(next[0].clone());
        assert_eq!((&again, again.as_ptr()), (&next, address));
        let part = run(3).part(2, 1);
        for other in [run(0), run(3), part] {
            assert_eq!(other.replaced_by(next[0].clone()), next);
        }
    }

    #[test]
    fn an_empty_run_has_no_block() {
        assert!(run(0).as_owned().is_some() && run(3).part(3, 0).as_owned().is_some());
        assert!(Entries::default().is_empty());
        assert_eq!(run(0), Entries::from([]));
    }

    /// The bytes are those of a list.
    #[test]
    fn it_is_written_and_read_as_a_list() {
        let bytes = postcard::to_allocvec(&run(3)).expect("a run can be written");
        assert_eq!(bytes, postcard::to_allocvec(&run(3).to_vec()).expect("so can a list"));
        assert_eq!(crate::wire::canonical::parse::<Entries>(&bytes), Ok(run(3)));
    }
}

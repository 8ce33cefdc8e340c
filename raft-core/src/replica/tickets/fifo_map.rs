//! An ordered map for keys that mostly come in ascending order, and leave in the same order.

use alloc::collections::BTreeMap;
use core::panic::{RefUnwindSafe, UnwindSafe};
use core::{fmt, mem};

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::collections::inserted;
use crate::short_queue::ShortQueue;

/// The room that an empty queue may always keep, in items.
const KEPT: usize = 64;

/// Such keys cost as little as in a queue. A key that is out of turn moves itself and all lower keys to a tree, each of them once.
/// So no order of keys costs much more than a tree alone.
///
/// Invariant: each key of the tree is lower than each key of the queue.
#[derive(Clone)]
#[repr(C)] // Asking whether it is empty reads only its beginning.
pub(in crate::replica) struct FifoMap<K, V> {
    tree: BTreeMap<K, V>,
    queue: ShortQueue<(K, V), 1>,
    /// The most items of the queue since it was last empty. It keeps room for a next burst like that.
    peak: usize,
}

// The conditions of a tree alone. They are part of the API of `Replica`, to which a queue would add some for the user's queries.
impl<K, V> Unpin for FifoMap<K, V> {}
impl<K: RefUnwindSafe, V: RefUnwindSafe> UnwindSafe for FifoMap<K, V> {}

impl<K: Ord + Copy, V> FifoMap<K, V> {
    pub(in crate::replica) fn new() -> FifoMap<K, V> {
        FifoMap { tree: BTreeMap::new(), queue: ShortQueue::new(), peak: 0 }
    }

    pub(in crate::replica) fn len(&self) -> usize {
        self.tree.len() + self.queue.len()
    }

    pub(in crate::replica) fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.tree.iter().chain(self.queue.iter().map(|(key, value)| (key, value)))
    }

    pub(in crate::replica) fn get(&self, key: &K) -> Option<&V> {
        match self.queue.front() {
            Some((first, value)) if first == key => Some(value),
            Some((first, _)) if first < key => {
                let (found, value) = self.queue.get(self.queue.partition_point(|(other, _)| other < key))?;
                (found == key).then_some(value)
            }
            Some(_) | None => self.tree.get(key),
        }
    }

    #[inline]
    pub(in crate::replica) fn insert(&mut self, key: K, value: V) -> Option<V> {
        let highest = self.queue.back().map(|(key, _)| key).or_else(|| self.tree.keys().next_back());
        if highest.is_none_or(|highest| *highest < key) {
            self.queue.push_back((key, value));
            self.peak = self.peak.max(self.queue.len());
            return None;
        }
        self.insert_out_of_turn(key, value)
    }

    #[inline(never)]
    fn insert_out_of_turn(&mut self, key: K, value: V) -> Option<V> {
        self.move_through(&key);
        self.tree.insert(key, value)
    }

    #[inline]
    pub(in crate::replica) fn remove(&mut self, key: &K) -> Option<V> {
        let keeps_room = self.queue.len() > 1 || self.queue.heap_capacity() == 0;
        if keeps_room && self.queue.front().is_some_and(|(first, _)| first == key) {
            return self.queue.pop_front().map(|(_, value)| value);
        }
        self.remove_any(key)
    }

    #[inline(never)]
    fn remove_any(&mut self, key: &K) -> Option<V> {
        let removed = if self.queue.front().is_some_and(|(first, _)| first == key) {
            self.queue.pop_front().map(|(_, value)| value)
        } else {
            self.move_through(key);
            self.tree.remove(key)
        };
        if self.queue.is_empty() && self.queue.heap_capacity() > 0 {
            let room = KEPT.max(2 * mem::take(&mut self.peak));
            self.queue.on_heap(|items| items.shrink_to(room));
        }
        removed
    }

    fn move_through(&mut self, last: &K) {
        let count = self.queue.partition_point(|(key, _)| key <= last);
        self.tree.extend((0..count).map_while(|_| self.queue.pop_front()));
    }
}

impl<K: Ord + Copy, V> Default for FifoMap<K, V> {
    fn default() -> FifoMap<K, V> {
        FifoMap::new()
    }
}

impl<K: Ord + Copy, V> FromIterator<(K, V)> for FifoMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(items: I) -> FifoMap<K, V> {
        FifoMap { tree: inserted(items), queue: ShortQueue::new(), peak: 0 }
    }
}

impl<K: Ord + Copy + fmt::Debug, V: fmt::Debug> fmt::Debug for FifoMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

/// The bytes are those of a `BTreeMap`.
impl<K: Ord + Copy + Serialize, V: Serialize> Serialize for FifoMap<K, V> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.iter())
    }
}

impl<'de, K: Ord + Deserialize<'de>, V: Deserialize<'de>> Deserialize<'de> for FifoMap<K, V> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<FifoMap<K, V>, D::Error> {
        Ok(FifoMap { tree: BTreeMap::deserialize(deserializer)?, queue: ShortQueue::new(), peak: 0 })
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn the_room_of_a_burst_stays_until_a_shorter_one() {
        let mut map = FifoMap::new();
        for (burst, room) in [(1_000, 1_000..=2_000), (1, 1..=KEPT)] {
            (0..burst).for_each(|key| _ = map.insert(key, ()));
            (0..burst).for_each(|key| _ = map.remove(&key));
            assert!(room.contains(&map.queue.heap_capacity()));
        }
    }

    proptest! {
        #[test]
        fn it_behaves_and_is_written_as_a_tree(steps in vec((0..4u8, 0..24u32), 0..60)) {
            let (mut ours, mut tree) = (FifoMap::new(), BTreeMap::new());
            for (value, (kind, any)) in steps.into_iter().enumerate() {
                let next = tree.keys().next_back().map_or(0, |last| last + 1);
                let first = tree.keys().next().copied().unwrap_or(0);
                match (kind, any % 2 == 0) {
                    (0 | 1, _) => prop_assert_eq!(ours.insert(next, value), tree.insert(next, value)),
                    (2, true) => prop_assert_eq!(ours.insert(any / 2, value), tree.insert(any / 2, value)),
                    (2, false) => prop_assert_eq!(ours.remove(&(any / 2)), tree.remove(&(any / 2))),
                    _ => prop_assert_eq!(ours.remove(&first), tree.remove(&first)),
                }
                prop_assert!((0..=next).all(|key| ours.get(&key) == tree.get(&key)));
                prop_assert_eq!(ours.len(), tree.len());
                let bytes = postcard::to_allocvec(&tree).expect("a tree can be written");
                prop_assert_eq!(postcard::to_allocvec(&ours), Ok(bytes));
            }
        }
    }
}

//! Finds a value of a map again without hashing its key.

use core::hash::Hash;

use raft_core::shared::prefetch;

use crate::Map;

/// A key, with the position that it had in its map. The removal of another key may have moved it since.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Handle<K> {
    pub(crate) key: K,
    position: u32,
}

impl<K: Copy + Eq + Hash> Handle<K> {
    /// The handle of a key. The map need not have it.
    #[inline]
    pub(crate) fn of<V>(map: &Map<K, V>, key: K) -> Handle<K> {
        // A key that is about to be inserted gets the next position.
        Handle { key, position: map.get_index_of(&key).unwrap_or(map.len()) as u32 }
    }

    /// The present position of the key.
    #[inline]
    pub(crate) fn position<V>(self, map: &Map<K, V>) -> Option<usize> {
        match map.get_index(self.position as usize) {
            Some((key, _)) if *key == self.key => Some(self.position as usize),
            Some(_) | None => map.get_index_of(&self.key),
        }
    }

    #[inline]
    pub(crate) fn get_mut<V>(self, map: &mut Map<K, V>) -> Option<&mut V> {
        self.position(map).map(|position| &mut map[position])
    }

    /// Prefetches the key and the value at the old position.
    #[inline]
    pub(crate) fn prefetch<V>(self, map: &Map<K, V>) {
        if let Some((key, value)) = map.get_index(self.position as usize) {
            prefetch(key);
            prefetch(value);
        }
    }

    /// The value at the old position, which is enough for a prefetch. Finding it reads nothing of the map's contents.
    #[inline]
    pub(crate) fn guess<V>(self, map: &Map<K, V>) -> Option<&V> {
        map.get_index(self.position as usize).map(|(_, value)| value)
    }
}

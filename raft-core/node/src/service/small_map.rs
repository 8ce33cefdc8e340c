//! An ordered map that keeps a single entry inside itself.

use alloc::collections::BTreeMap;

/// A `BTreeMap` whose first entry may need no allocation.
///
/// Among thousands of groups, most services have one client with one call. A tree node for each of their maps would cost a cache miss at
/// each use.
pub(super) struct SmallMap<K, V> {
    /// Invariant: its key is below all keys of `rest`.
    inline: Option<(K, V)>,
    rest: BTreeMap<K, V>,
}

impl<K: Copy + Ord, V> SmallMap<K, V> {
    pub(super) fn is_empty(&self) -> bool {
        self.inline.is_none() && self.rest.is_empty()
    }

    pub(super) fn first_key(&self) -> Option<K> {
        let inline = self.inline.as_ref().map(|(key, _)| *key);
        inline.or_else(|| self.rest.first_key_value().map(|(key, _)| *key))
    }

    pub(super) fn get(&self, key: &K) -> Option<&V> {
        match &self.inline {
            Some((first, value)) if first == key => Some(value),
            Some(_) | None => self.rest.get(key),
        }
    }

    pub(super) fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        match &mut self.inline {
            Some((first, value)) if first == key => Some(value),
            Some(_) | None => self.rest.get_mut(key),
        }
    }

    /// Replaces the value if the key is there already.
    pub(super) fn insert(&mut self, key: K, value: V) {
        let goes_first = self.inline.as_ref().map_or(self.rest.is_empty(), |(first, _)| key <= *first);
        if !goes_first {
            self.rest.insert(key, value);
        } else if let Some((first, displaced)) = self.inline.replace((key, value))
            && first != key
        {
            self.rest.insert(first, displaced);
        }
    }

    pub(super) fn remove(&mut self, key: &K) -> Option<V> {
        match self.inline.take_if(|(first, _)| first == key) {
            Some((_, value)) => Some(value),
            None => self.rest.remove(key),
        }
    }

    /// In the order of the keys.
    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = (&K, &mut V)> {
        self.inline.iter_mut().map(|(key, value)| (&*key, value)).chain(&mut self.rest)
    }
}

impl<K, V> Default for SmallMap<K, V> {
    fn default() -> SmallMap<K, V> {
        SmallMap { inline: None, rest: BTreeMap::new() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_behaves_as_a_tree_in_each_sequence_of_six_changes_to_three_keys() {
        for sequence in 0..6_u32.pow(6) {
            let (mut small, mut tree) = (SmallMap::default(), BTreeMap::new());
            for step in 0..6 {
                let change = sequence / 6_u32.pow(step) % 6;
                let key = change % 3;
                if change < 3 {
                    small.insert(key, step);
                    tree.insert(key, step);
                } else {
                    assert_eq!(small.remove(&key), tree.remove(&key));
                }
                assert!(small.iter_mut().eq(tree.iter_mut()));
                assert_eq!(
                    (small.first_key(), small.is_empty()),
                    (tree.keys().next().copied(), tree.is_empty())
                );
                for key in 0..3 {
                    assert_eq!(small.get(&key), tree.get(&key));
                    assert_eq!(small.get_mut(&key), tree.get_mut(&key));
                }
            }
        }
    }
}

//! An ordered map in one sorted vector.
//!
//! The standard B-tree is compiled again for each pair of key and value types, and a run has dozens of such pairs. This type
//! needs a fraction of that code. An insertion or a removal moves all later items, so use it for what is small, or grows at its end.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::ops::{Bound, Index, Range, RangeBounds};

/// The methods are those of `BTreeMap`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Map<K, V>(Vec<(K, V)>);

pub type Iter<'a, K, V> = std::iter::Map<std::slice::Iter<'a, (K, V)>, fn(&'a (K, V)) -> (&'a K, &'a V)>;

/// The place of a key, which may be empty.
pub struct Entry<'a, K, V> {
    pairs: &'a mut Vec<(K, V)>,
    key: K,
    place: Result<usize, usize>,
}

impl<K, V> Default for Map<K, V> {
    fn default() -> Self {
        Map(Vec::new())
    }
}

impl<K: Ord, V> Map<K, V> {
    pub fn new() -> Self {
        Map(Vec::new())
    }

    fn find<Q: Ord + ?Sized>(&self, key: &Q) -> Result<usize, usize>
    where
        K: Borrow<Q>,
    {
        // Most maps grow at their end, and are read there.
        match self.0.last().map(|(last, _)| last.borrow().cmp(key)) {
            None | Some(Ordering::Less) => Err(self.0.len()),
            Some(Ordering::Equal) => Ok(self.0.len() - 1),
            Some(Ordering::Greater) => self.0.binary_search_by(|(other, _)| other.borrow().cmp(key)),
        }
    }

    fn places(&self, range: impl RangeBounds<K>) -> Range<usize> {
        let before = |key| self.find(key).unwrap_or_else(|place| place);
        let after = |key| self.find(key).map_or_else(|place| place, |place| place + 1);
        let start = match range.start_bound() {
            Bound::Included(key) => before(key),
            Bound::Excluded(key) => after(key),
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(key) => after(key),
            Bound::Excluded(key) => before(key),
            Bound::Unbounded => self.0.len(),
        };
        start..end
    }

    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        self.find(key).ok().map(|place| &self.0[place].1)
    }

    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        self.find(key).ok().map(|place| &mut self.0[place].1)
    }

    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.find(key).is_ok()
    }

    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        self.find(key).ok().map(|place| self.0.remove(place).1)
    }

    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        match self.find(&key) {
            Ok(place) => Some(std::mem::replace(&mut self.0[place].1, value)),
            Err(place) => {
                self.0.insert(place, (key, value));
                None
            }
        }
    }

    pub fn entry(&mut self, key: K) -> Entry<'_, K, V> {
        Entry { place: self.find(&key), pairs: &mut self.0, key }
    }

    pub fn range<R: RangeBounds<K>>(&self, range: R) -> Iter<'_, K, V> {
        self.0[self.places(range)].iter().map(|(key, value)| (key, value))
    }

    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&K, &V)> + Clone {
        self.0.iter().map(|(key, value)| (key, value))
    }

    pub fn iter_mut(&mut self) -> impl DoubleEndedIterator<Item = (&K, &mut V)> {
        self.0.iter_mut().map(|(key, value)| (&*key, value))
    }

    pub fn keys(&self) -> impl DoubleEndedIterator<Item = &K> + Clone {
        self.0.iter().map(|(key, _)| key)
    }

    pub fn values(&self) -> impl DoubleEndedIterator<Item = &V> + Clone {
        self.0.iter().map(|(_, value)| value)
    }

    pub fn values_mut(&mut self) -> impl DoubleEndedIterator<Item = &mut V> {
        self.0.iter_mut().map(|(_, value)| value)
    }

    pub fn retain(&mut self, mut keeps: impl FnMut(&K, &mut V) -> bool) {
        self.0.retain_mut(|(key, value)| keeps(key, value));
    }

    pub fn split_off(&mut self, key: &K) -> Self {
        let place = self.find(key).unwrap_or_else(|place| place);
        Map(self.0.split_off(place))
    }

    pub fn last_key_value(&self) -> Option<(&K, &V)> {
        self.0.last().map(|(key, value)| (key, value))
    }

    pub fn pop_first(&mut self) -> Option<(K, V)> {
        (!self.0.is_empty()).then(|| self.0.remove(0))
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn clear(&mut self) {
        self.0.clear();
    }
}

impl<'a, K, V> Entry<'a, K, V> {
    pub fn or_default(self) -> &'a mut V
    where
        V: Default,
    {
        self.or_insert(V::default())
    }

    pub fn or_insert(self, value: V) -> &'a mut V {
        let place = self.place.unwrap_or_else(|place| {
            self.pairs.insert(place, (self.key, value));
            place
        });
        &mut self.pairs[place].1
    }
}

impl<K: Ord + Borrow<Q>, Q: Ord + ?Sized, V> Index<&Q> for Map<K, V> {
    type Output = V;

    fn index(&self, key: &Q) -> &V {
        self.get(key).expect("the map has the key")
    }
}

impl<K: Ord, V> Extend<(K, V)> for Map<K, V> {
    fn extend<I: IntoIterator<Item = (K, V)>>(&mut self, pairs: I) {
        for (key, value) in pairs {
            self.insert(key, value);
        }
    }
}

impl<K: Ord, V> FromIterator<(K, V)> for Map<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(pairs: I) -> Self {
        let mut map = Map::new();
        map.extend(pairs);
        map
    }
}

impl<K, V> IntoIterator for Map<K, V> {
    type Item = (K, V);
    type IntoIter = std::vec::IntoIter<(K, V)>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

impl<'a, K, V> IntoIterator for &'a Map<K, V> {
    type Item = (&'a K, &'a V);
    type IntoIter = Iter<'a, K, V>;

    fn into_iter(self) -> Iter<'a, K, V> {
        self.0.iter().map(|(key, value)| (key, value))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use xxhash_rust::xxh3::xxh3_64;

    use super::Map;

    #[test]
    fn a_map_does_what_that_of_the_standard_library_does() {
        let (mut map, mut tree) = (Map::new(), BTreeMap::new());
        for step in 0..20_000_u64 {
            let [call, key, other, ..] = xxh3_64(&step.to_le_bytes()).to_le_bytes().map(|byte| byte % 32);
            match call {
                0..=11 => assert_eq!(map.insert(key, step), tree.insert(key, step)),
                12..=19 => assert_eq!(map.remove(&key), tree.remove(&key)),
                20..=28 => assert_eq!(map.entry(key).or_insert(step), tree.entry(key).or_insert(step)),
                29 => assert!(map.split_off(&key).into_iter().eq(tree.split_off(&key))),
                30 => assert_eq!(map.pop_first(), tree.pop_first()),
                _ => {
                    map.retain(|it, _| it % 3 != key % 3);
                    tree.retain(|it, _| it % 3 != key % 3);
                }
            }
            let (low, high) = (key.min(other), key.max(other));
            assert!(map.iter().eq(&tree), "step {step}");
            assert!(map.range(low..high).eq(tree.range(low..high)), "step {step}");
            assert!(map.range(..=high).rev().eq(tree.range(..=high).rev()), "step {step}");
            assert_eq!(map.get(&other), tree.get(&other));
        }
    }
}

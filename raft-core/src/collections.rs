//! Reads lists, sets and maps that are not trusted: memory grows with the elements that are read, and each value has one order.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::fmt;
use core::marker::PhantomData;

use serde::de::{self, Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};

/// The room for elements before the first one is read: enough for most appends, and little memory.
const GROWING_START: usize = 8;

/// Collects a B-tree by insertion. Its own `collect` sorts first, and so compiles a whole sort for each type of items.
pub(crate) fn inserted<T, C: Default + Extend<T>>(items: impl IntoIterator<Item = T>) -> C {
    let mut tree = C::default();
    tree.extend(items);
    tree
}

/// A vector that grows with its elements. serde's own allocates up to 1 MiB for a claimed length.
pub(crate) fn growing_vec<'de, D, T>(deserializer: D) -> Result<Vec<T>, D::Error>
where
    D: Deserializer<'de>,
    T: Deserialize<'de>,
{
    struct Elements<T>(PhantomData<T>);

    impl<'de, T: Deserialize<'de>> Visitor<'de> for Elements<T> {
        type Value = Vec<T>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            write!(f, "a sequence")
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<Vec<T>, A::Error> {
            // Five bytes can claim 2^31 elements without content.
            const { assert!(size_of::<T>() > 0, "an element without bytes makes any count free") };
            let mut list = Vec::with_capacity(elements.size_hint().unwrap_or(0).min(GROWING_START));
            while let Some(element) = elements.next_element()? {
                list.push(element);
            }
            Ok(list)
        }
    }

    deserializer.deserialize_seq(Elements(PhantomData))
}

/// Reads a set, whose elements must be strictly ascending.
pub(crate) fn ascending_list<'de, D, T>(deserializer: D) -> Result<Vec<T>, D::Error>
where
    D: Deserializer<'de>,
    T: Deserialize<'de> + Ord,
{
    let list: Vec<T> = growing_vec(deserializer)?;
    if !list.is_sorted_by(|earlier, later| earlier < later) {
        return Err(de::Error::custom("a set is not strictly ascending"));
    }
    Ok(list)
}

/// Reads a map, whose keys must be strictly ascending.
pub(crate) fn ascending_map<'de, D, K, V>(deserializer: D) -> Result<BTreeMap<K, V>, D::Error>
where
    D: Deserializer<'de>,
    K: Deserialize<'de> + Ord,
    V: Deserialize<'de>,
{
    struct Pairs<K, V>(PhantomData<(K, V)>);

    impl<'de, K: Deserialize<'de> + Ord, V: Deserialize<'de>> Visitor<'de> for Pairs<K, V> {
        type Value = BTreeMap<K, V>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            write!(f, "a map")
        }

        fn visit_map<A: MapAccess<'de>>(self, mut pairs: A) -> Result<BTreeMap<K, V>, A::Error> {
            const { assert!(size_of::<K>() > 0, "a key without bytes makes any count free") };
            let mut map = BTreeMap::new();
            while let Some((key, value)) = pairs.next_entry()? {
                if map.last_key_value().is_some_and(|(last, _)| *last >= key) {
                    return Err(de::Error::custom("a map's keys are not strictly ascending"));
                }
                map.insert(key, value);
            }
            Ok(map)
        }
    }

    deserializer.deserialize_map(Pairs(PhantomData))
}

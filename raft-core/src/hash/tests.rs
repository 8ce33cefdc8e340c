use alloc::collections::{BTreeMap, BTreeSet, BinaryHeap, LinkedList, VecDeque};
use alloc::string::String;
use alloc::vec;

use super::*;

/// A map that is written in the order of its pairs, as a hash map is written in the order of its table.
struct Pairs(Vec<(u8, Vec<u8>)>);

impl Serialize for Pairs {
    fn serialize<S: Serializer>(&self, serializer: S) -> core::result::Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().cloned())
    }
}

#[test]
fn the_order_of_maps_and_sets_does_not_count() {
    let pairs = |keys: [u8; 3]| Pairs(keys.map(|key| (key, vec![key, 7])).into());
    assert_eq!(hash_value(&(1, pairs([1, 2, 3]), 2)), hash_value(&(1, pairs([3, 1, 2]), 2)));
    assert_ne!(hash_value(&pairs([1, 2, 3])), hash_value(&pairs([1, 2, 4])));
    assert_eq!(hash_value(&BinaryHeap::from([1, 2, 3])), hash_value(&BTreeSet::from([1, 2, 3])));
}

#[test]
fn a_value_belongs_to_its_key() {
    assert_ne!(hash_value(&BTreeMap::from([(1, 5), (2, 6)])), hash_value(&BTreeMap::from([(1, 6), (2, 5)])));
}

/// This fails if a new compiler gives the types other names.
#[test]
fn the_order_of_lists_counts() {
    let list = hash_value(&vec![1, 2]);
    assert_ne!(list, hash_value(&vec![2, 1]));
    assert_eq!(list, hash_value(&[1, 2][..]));
    assert_eq!(list, hash_value(&VecDeque::from([1, 2])));
    assert_eq!(list, hash_value(&LinkedList::from([1, 2])));
}

/// A program may change between these types in a rolling upgrade, because they have the same encoding.
#[test]
fn lists_of_other_crates_and_characters_have_the_hashes_of_vectors_and_strings() {
    struct SmallVec([u32; 2]);
    impl Serialize for SmallVec {
        fn serialize<S: Serializer>(&self, serializer: S) -> core::result::Result<S::Ok, S::Error> {
            let mut list = serializer.serialize_seq(Some(2))?;
            self.0.iter().try_for_each(|element| ser::SerializeSeq::serialize_element(&mut list, element))?;
            ser::SerializeSeq::end(list)
        }
    }
    struct Vector([u32; 2]);
    impl<'a> IntoIterator for &'a Vector {
        type Item = &'a u32;
        type IntoIter = core::slice::Iter<'a, u32>;

        fn into_iter(self) -> Self::IntoIter {
            self.0.iter()
        }
    }
    impl Serialize for Vector {
        fn serialize<S: Serializer>(&self, serializer: S) -> core::result::Result<S::Ok, S::Error> {
            serializer.collect_seq(self)
        }
    }
    let expected = hash_value(&(Some(vec![1_u32, 2]), vec![3_u32, 4], "a"));
    assert_eq!(hash_value(&(Some(SmallVec([1, 2])), Vector([3, 4]), 'a')), expected);
}

#[test]
fn the_order_of_a_vector_that_is_built_for_writing_does_not_count() {
    #[derive(Serialize)]
    struct Converted(#[serde(serialize_with = "copy")] [u8; 2], u8);
    fn copy<S: Serializer>(set: &[u8; 2], serializer: S) -> core::result::Result<S::Ok, S::Error> {
        set.to_vec().serialize(serializer)
    }
    assert_eq!(hash_value(&Converted([1, 2], 3)), hash_value(&Converted([2, 1], 3)));
    assert_eq!(hash_value(&vec![(&1, &5), (&2, &6)]), hash_value(&vec![(&2, &6), (&1, &5)]));
}

#[test]
fn names_wrappers_and_widths_do_not_count() {
    #[derive(Serialize)]
    struct Id(u64);
    #[derive(Serialize)]
    struct Put {
        id: Id,
        delta: i64,
        value: String,
    }
    let value = "x".repeat(3 * BLOCK_BYTES);
    let tuple = (300_u32, -300_i16, value.as_bytes().to_vec());
    assert_eq!(hash_value(&Put { id: Id(300), delta: -300, value }), hash_value(&tuple));
}

#[test]
fn each_byte_of_a_long_value_counts() {
    let hash_with = |place: usize| {
        let mut bytes = vec![0_u8; 3 * BLOCK_BYTES];
        bytes[place] = 1;
        hash_value(&Pairs(vec![(1, bytes)]))
    };
    let places = (0..8).chain(BLOCK_BYTES - 8..BLOCK_BYTES + 8).chain([3 * BLOCK_BYTES - 1]);
    assert_eq!(places.clone().map(hash_with).collect::<BTreeSet<_>>().len(), places.count());
}

#[test]
fn without_any_order_only_the_elements_count() {
    let hash = |pairs: [(&str, u8); 2]| Hashed::of(&pairs.to_vec(), Order::Ignored).hash;
    assert_eq!(hash([("ab", 1), ("c", 2)]), hash([("c", 2), ("ba", 1)]));
    assert_ne!(hash([("ab", 1), ("c", 2)]), hash([("ab", 2), ("c", 1)]));
    assert_eq!(
        hash_unordered_bytes(b"abc"),
        hash_unordered_bytes(b"c").wrapping_add(hash_unordered_bytes(b"ba"))
    );
    assert_ne!(hash_unordered_bytes(b"ad"), hash_unordered_bytes(b"bc"));
}

#[test]
fn stored_hashes_never_change() {
    let value = (7_u32, "key", Some(-1_i32), BTreeMap::from([(1_u8, vec![2_u16])]));
    let element = xxh3_64(&[1, 1, 2]).to_le_bytes();
    assert_eq!(hash_value(&value), xxh3_64(&[&[7, 3, b'k', b'e', b'y', 1, 1, 1][..], &element].concat()));
}

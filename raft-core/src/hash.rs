//! Hashes serde values so that equal values have equal hashes, even if they contain a `HashMap` or a `HashSet`.
//!
//! A value is turned into a stream of bytes much like its postcard encoding, so the hash depends neither on the names of types,
//! fields and variants, nor on newtype wrappers, nor on the width of an integer above one byte. An unordered collection enters the
//! stream as its length and the sum of the hashes of its elements.
//!
//! Hashes are stored in session tables, so the result for a given value must never change.

use alloc::string::ToString;
use alloc::vec::Vec;
use core::any::type_name;
use core::fmt::Display;

use postcard::{Error, Result};
use serde::{Serialize, Serializer, ser};
use xxhash_rust::xxh3::xxh3_64;

use crate::encode::number;

/// After this many bytes, a stream is replaced by its hash, so that a large value needs little memory.
const BLOCK_BYTES: usize = 4_096;

/// Hashes a value. The order of elements counts in a `Vec`, a `VecDeque`, a `LinkedList`, a slice and a tuple. It does not count in
/// maps, sets and unknown collections.
///
/// If the value's own `Serialize` fails, the result is the hash of the part before the failure.
pub(crate) fn hash_value<T: Serialize + ?Sized>(value: &T) -> u64 {
    Hashed::of(value, Order::OfLists).hash
}

/// Hashes bytes without regard to their order, or to how they are split: the hashes of the parts add up to the hash of the whole.
///
/// The encodings of two equal hash maps are permutations of each other, so they have the same hash.
pub(crate) fn hash_unordered_bytes(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0, |sum, byte| sum.wrapping_add(BYTE_HASHES[usize::from(*byte)]))
}

/// A pseudo-random number for each byte, from the generator SplitMix64.
static BYTE_HASHES: [u64; 256] = {
    let (mut table, mut byte) = ([0; 256], 0);
    while byte < table.len() {
        let mut word = (byte as u64 + 1).wrapping_mul(0x9E37_79B9_7F4A_7C15);
        word = (word ^ (word >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        word = (word ^ (word >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        table[byte] = word ^ (word >> 31);
        byte += 1;
    }
    table
};

/// Where the order of elements counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Order {
    /// Everywhere but in a `HashMap` and a `HashSet`. So it counts in a map that keeps the order of insertion.
    OfAllButHashTables,
    /// In lists and strings.
    OfLists,
    /// In no collection and no string, because any of them may have been filled from a hash map just to be written.
    Ignored,
}

/// The hash of a value, and what it cost.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Hashed {
    pub(crate) hash: u64,
    /// About the length of the value's encoding.
    pub(crate) bytes: u64,
}

impl Hashed {
    pub(crate) fn of<T: Serialize + ?Sized>(value: &T, order: Order) -> Hashed {
        let mut hasher = Hasher { stream: Vec::with_capacity(256), start: 0, bytes: 0, order, field: "" };
        let _ = value.serialize(&mut hasher);
        Hashed { hash: hasher.take_hash(), bytes: hasher.bytes }
    }
}

struct Hasher {
    /// The streams of the value and of the elements that are being hashed, the innermost one last.
    stream: Vec<u8>,
    /// Where the innermost stream begins.
    start: usize,
    bytes: u64,
    order: Order,
    /// The type of the innermost field.
    field: &'static str,
}

impl Hasher {
    /// Removes the innermost stream, and returns its hash.
    fn take_hash(&mut self) -> u64 {
        let hash = xxh3_64(&self.stream[self.start..]);
        self.bytes += (self.stream.len() - self.start) as u64;
        self.stream.truncate(self.start);
        hash
    }

    #[inline]
    fn put(&mut self, mut bytes: &[u8]) -> Result<()> {
        while let Some((head, rest)) =
            bytes.split_at_checked(BLOCK_BYTES.saturating_sub(self.stream.len() - self.start))
        {
            self.stream.extend_from_slice(head);
            let hash = self.take_hash();
            self.stream.extend_from_slice(&hash.to_le_bytes());
            bytes = rest;
        }
        crate::encode::extend(&mut self.stream, bytes);
        Ok(())
    }

    #[inline]
    fn put_number(&mut self, value: u64) -> Result<()> {
        number(value, &mut self.stream);
        self.put(&[])
    }

    fn put_field<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<()> {
        self.field = type_name::<T>();
        value.serialize(self)
    }

    /// Whether the order of a collection of this type is part of the value.
    ///
    /// A vector of references, or one that a `serialize_with` function returns, is built only to be written, and often from a hash map.
    fn is_list(&self, collection: &str) -> bool {
        const LISTS: [&str; 4] = [
            "&alloc::vec::Vec<",
            "&[",
            "&alloc::collections::vec_deque::VecDeque<",
            "&alloc::collections::linked_list::LinkedList<",
        ];
        const WRAPPERS: [&str; 3] = ["::Option", "::Box", "::Arc"];
        // Other crates have lists such as `SmallVec` and `Vector`, which can replace a `Vec` without changing the encoding.
        let of_other_crate = || {
            let mut names =
                collection.split(['<', '>']).skip_while(|name| WRAPPERS.iter().any(|it| name.ends_with(it)));
            let is_list = names.next().is_some_and(|name| name.ends_with("Vec") || name.ends_with("Vector"));
            is_list.then(|| names.next().unwrap_or_default())
        };
        let element = LISTS.iter().find_map(|list| collection.strip_prefix(list)).or_else(of_other_crate);
        self.order == Order::OfLists
            && element.is_some_and(|element| !element.trim_start_matches('(').starts_with('&'))
            && !self.field.contains("__SerializeWith")
    }
}

/// A collection whose elements are hashed separately, so that their order need not count.
struct Unordered<'a> {
    hasher: &'a mut Hasher,
    /// Where the stream begins that the collection is a part of.
    outer_start: usize,
    count: u64,
    sum: u64,
    /// Each element is hashed with its position.
    is_ordered: bool,
    /// The elements simply follow each other, as those of a `Vec` do.
    is_list: bool,
}

impl Unordered<'_> {
    /// `collection` is the name of its type, if that is known.
    fn begin<'a>(hasher: &'a mut Hasher, collection: &str) -> Unordered<'a> {
        let is_hash_table = || collection.split('<').next().is_some_and(|name| name.contains("::Hash"));
        let is_ordered = hasher.order == Order::OfAllButHashTables && !is_hash_table();
        let outer_start = core::mem::replace(&mut hasher.start, hasher.stream.len());
        Unordered { hasher, outer_start, count: 0, sum: 0, is_ordered, is_list: false }
    }

    /// Adds the last part of an element.
    fn add<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<()> {
        self.hasher.put_field(value)?;
        if self.is_list {
            return Ok(());
        }
        if self.is_ordered {
            self.hasher.put_number(self.count)?;
        }
        self.sum = self.sum.wrapping_add(self.hasher.take_hash());
        self.count += 1;
        Ok(())
    }

    fn finish(self) -> Result<()> {
        if self.is_list {
            return Ok(());
        }
        self.hasher.start = self.outer_start;
        self.hasher.put_number(self.count)?;
        if self.count == 0 { Ok(()) } else { self.hasher.put(&self.sum.to_le_bytes()) }
    }
}

/// Implements the methods for the integers that are converted without loss to a wider type.
macro_rules! widen {
    ($($method:ident($narrow:ty) => $wide:ident,)*) => {$(
        fn $method(self, value: $narrow) -> Result<()> {
            self.$wide(value.into())
        }
    )*};
}

impl<'a> Serializer for &'a mut Hasher {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Unordered<'a>;
    type SerializeMap = Unordered<'a>;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeStruct = Self;
    type SerializeStructVariant = Self;

    widen! {
        serialize_bool(bool) => serialize_u8,
        serialize_u16(u16) => serialize_u64,
        serialize_u32(u32) => serialize_u64,
        serialize_i8(i8) => serialize_i128,
        serialize_i16(i16) => serialize_i128,
        serialize_i32(i32) => serialize_i128,
        serialize_i64(i64) => serialize_i128,
        serialize_f32(f32) => serialize_f64,
    }

    fn is_human_readable(&self) -> bool {
        false
    }

    #[inline]
    fn serialize_u8(self, value: u8) -> Result<()> {
        self.put(&[value])
    }

    #[inline]
    fn serialize_u64(self, value: u64) -> Result<()> {
        self.put_number(value)
    }

    fn serialize_u128(self, mut value: u128) -> Result<()> {
        while value > u64::MAX.into() {
            self.put(&[value as u8 | 0x80])?;
            value >>= 7;
        }
        self.put_number(value as u64)
    }

    fn serialize_i128(self, value: i128) -> Result<()> {
        self.serialize_u128(((value << 1) ^ (value >> 127)) as u128)
    }

    /// Processors differ in the sign and the payload of the NaN that an operation returns.
    fn serialize_f64(self, value: f64) -> Result<()> {
        self.put(&if value.is_nan() { u64::MAX } else { value.to_bits() }.to_le_bytes())
    }

    fn serialize_char(self, value: char) -> Result<()> {
        self.serialize_str(value.encode_utf8(&mut [0; 4]))
    }

    fn serialize_str(self, value: &str) -> Result<()> {
        self.serialize_bytes(value.as_bytes())
    }

    fn collect_str<T: Display + ?Sized>(self, value: &T) -> Result<()> {
        self.serialize_str(&value.to_string())
    }

    fn serialize_bytes(self, value: &[u8]) -> Result<()> {
        self.put_number(value.len() as u64)?;
        match self.order {
            Order::OfAllButHashTables | Order::OfLists => self.put(value),
            Order::Ignored => {
                self.bytes += value.len() as u64;
                self.put(&hash_unordered_bytes(value).to_le_bytes())
            }
        }
    }

    fn serialize_none(self) -> Result<()> {
        self.put(&[0])
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<()> {
        self.put(&[1])?;
        value.serialize(self)
    }

    fn serialize_unit(self) -> Result<()> {
        Ok(())
    }

    fn serialize_unit_struct(self, _: &'static str) -> Result<()> {
        Ok(())
    }

    fn serialize_unit_variant(self, _: &'static str, variant: u32, _: &'static str) -> Result<()> {
        self.put_number(variant.into())
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &'static str, value: &T) -> Result<()> {
        self.put_field(value)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        variant: u32,
        _: &'static str,
        value: &T,
    ) -> Result<()> {
        self.put_number(variant.into())?;
        self.put_field(value)
    }

    /// The collections of the standard library arrive here, where their type is still known.
    fn collect_seq<I: IntoIterator<Item: Serialize>>(self, collection: I) -> Result<()> {
        let mut elements = collection.into_iter();
        if self.is_list(type_name::<I>()) {
            self.put_number(elements.size_hint().0 as u64)?;
            return elements.try_for_each(|element| self.put_field(&element));
        }
        let mut unordered = Unordered::begin(self, type_name::<I>());
        elements.try_for_each(|element| unordered.add(&element))?;
        unordered.finish()
    }

    fn collect_map<K: Serialize, V: Serialize, I: IntoIterator<Item = (K, V)>>(self, map: I) -> Result<()> {
        let mut unordered = Unordered::begin(self, type_name::<I>());
        map.into_iter()
            .try_for_each(|(key, value)| ser::SerializeMap::serialize_entry(&mut unordered, &key, &value))?;
        unordered.finish()
    }

    fn serialize_seq(self, length: Option<usize>) -> Result<Unordered<'a>> {
        let Some(length) = length.filter(|_| self.is_list(self.field)) else {
            return Ok(Unordered::begin(self, ""));
        };
        self.put_number(length as u64)?;
        Ok(Unordered { hasher: self, outer_start: 0, count: 0, sum: 0, is_ordered: false, is_list: true })
    }

    fn serialize_map(self, _: Option<usize>) -> Result<Unordered<'a>> {
        Ok(Unordered::begin(self, ""))
    }

    fn serialize_tuple(self, _: usize) -> Result<Self> {
        Ok(self)
    }

    fn serialize_tuple_struct(self, _: &'static str, _: usize) -> Result<Self> {
        Ok(self)
    }

    fn serialize_struct(self, _: &'static str, _: usize) -> Result<Self> {
        Ok(self)
    }

    fn serialize_tuple_variant(
        self,
        _: &'static str,
        variant: u32,
        _: &'static str,
        _: usize,
    ) -> Result<Self> {
        self.put_number(variant.into()).map(|()| self)
    }

    fn serialize_struct_variant(
        self,
        _: &'static str,
        variant: u32,
        _: &'static str,
        _: usize,
    ) -> Result<Self> {
        self.put_number(variant.into()).map(|()| self)
    }
}

impl ser::SerializeSeq for Unordered<'_> {
    type Ok = ();
    type Error = Error;

    fn serialize_element<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<()> {
        self.add(value)
    }

    fn end(self) -> Result<()> {
        self.finish()
    }
}

impl ser::SerializeMap for Unordered<'_> {
    type Ok = ();
    type Error = Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<()> {
        self.hasher.put_field(key)
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<()> {
        self.add(value)
    }

    fn end(self) -> Result<()> {
        self.finish()
    }
}

/// Implements serde's traits for tuples and structs, whose fields simply follow each other.
macro_rules! fields_in_order {
    ($($kind:ident::$method:ident($($name:ty)?),)*) => {$(
        impl ser::$kind for &mut Hasher {
            type Ok = ();
            type Error = Error;

            fn $method<T: Serialize + ?Sized>(&mut self, $(_: $name,)? value: &T) -> Result<()> {
                self.put_field(value)
            }

            fn end(self) -> Result<()> {
                Ok(())
            }
        }
    )*};
}

fields_in_order! {
    SerializeTuple::serialize_element(),
    SerializeTupleStruct::serialize_field(),
    SerializeTupleVariant::serialize_field(),
    SerializeStruct::serialize_field(&'static str),
    SerializeStructVariant::serialize_field(&'static str),
}

#[cfg(test)]
mod tests;

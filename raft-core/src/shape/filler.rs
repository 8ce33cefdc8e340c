//! Builds some value of a type, so that a trace can get past an element of a tuple.
//!
//! Each number, text, variant and collection of the value is a *choice* among a few candidates. If the type rejects the value, the trace
//! tries again with the next candidate for the last choice that was made, which is most likely the cause, and then for earlier choices.
//!
//! The first search has few candidates, so that it can try their combinations. If it fails, a [wider](Filler::wide) one follows.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use serde::de::value::{Error, U32Deserializer};
use serde::de::{
    DeserializeSeed, Deserializer, EnumAccess, Error as _, MapAccess, SeqAccess, VariantAccess, Visitor,
};

/// These suit names, numbers, times, dates, UUIDs, mail addresses and URLs.
const TEXTS: [&str; 8] = [
    "a",
    "1",
    "2000-01-01T00:00:00Z",
    "2000-01-01T00:00:00",
    "2000-01-01",
    "00000000-0000-0000-0000-000000000000",
    "a@example.org",
    "http://example.org/",
];
/// These suit versions, times of day, addresses, paths, host names and telephone numbers.
const RARE_TEXTS: [&str; 8] =
    ["1.0.0", "00:00:00", "127.0.0.1", "127.0.0.1:1", "127.0.0.1/32", "/a", "example.org", "+15555550100"];
/// The usual lengths of codes and identifiers.
const LENGTHS: [usize; 15] = [1, 2, 3, 4, 5, 6, 8, 10, 12, 13, 16, 24, 32, 40, 64];
/// The first search uses only the first two.
const NUMBERS: [i64; 8] = [1, 0, 2, 10, 100, 2_000, 1_000_000, -1];
/// These suit UUIDs, object ids, digests, keys and signatures.
const BYTE_COUNTS: [usize; 5] = [16, 12, 20, 32, 64];
/// A recursive enum must choose another variant at this depth.
const NESTED_ENUMS_MAX: usize = 4;

/// The choices of one attempt, and the position in them.
#[derive(Default)]
pub(super) struct Filler {
    /// The chosen candidate, and the number of candidates.
    choices: Vec<(usize, usize)>,
    made: usize,
    nested_enums: usize,
    /// The candidates after [`TEXTS`]. Only a wide search has any.
    more_texts: Vec<String>,
}

impl Filler {
    /// Starts a search with many candidates. The message with which a type has rejected a value often has an example or a prefix, as
    /// in "a SKU begins with `SKU-`", so each of its words is tried as a text and as the start of one.
    pub(super) fn wide(rejection: &str) -> Filler {
        let mut more_texts = Vec::from(RARE_TEXTS.map(String::from));
        more_texts
            .extend(LENGTHS.iter().flat_map(|length| ["a", "A", "1"].map(|letter| letter.repeat(*length))));
        for word in rejection.split([' ', '`', '"', '\'', ',', ';']).filter(|word| !word.is_empty()) {
            more_texts.push(word.into());
            more_texts.extend(LENGTHS.iter().map(|length| format!("{word}{}", "1".repeat(*length))));
        }
        Filler { more_texts, ..Filler::default() }
    }

    /// The filler for the attempt after a rejected one, unless all candidates have been tried.
    pub(super) fn next(mut self) -> Option<Filler> {
        self.choices.truncate(self.made);
        let open = self.choices.iter().rposition(|(chosen, candidates)| chosen + 1 < *candidates)?;
        self.choices.truncate(open + 1);
        self.choices[open].0 += 1;
        Some(Filler { made: 0, nested_enums: 0, ..self })
    }

    fn choose(&mut self, candidates: usize) -> usize {
        if self.made == self.choices.len() {
            self.choices.push((0, candidates));
        }
        self.made += 1;
        self.choices[self.made - 1].0 % candidates.max(1)
    }

    fn number(&mut self) -> i64 {
        NUMBERS[self.choose(if self.more_texts.is_empty() { 2 } else { NUMBERS.len() })]
    }
}

/// A collection or a struct with this many elements left.
struct Elements<'a>(&'a mut Filler, usize);

macro_rules! numbers {
    ($($method:ident $visit:ident;)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            visitor.$visit(self.number() as _)
        }
    )*};
}

impl<'de> Deserializer<'de> for &mut Filler {
    type Error = Error;

    numbers! {
        deserialize_u8 visit_u8; deserialize_u16 visit_u16; deserialize_u32 visit_u32; deserialize_u64 visit_u64;
        deserialize_i8 visit_i8; deserialize_i16 visit_i16; deserialize_i32 visit_i32; deserialize_i64 visit_i64;
        deserialize_u128 visit_u128; deserialize_i128 visit_i128; deserialize_f32 visit_f32; deserialize_f64 visit_f64;
    }

    serde::forward_to_deserialize_any! { unit unit_struct identifier ignored_any }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_unit()
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_bool(false)
    }

    fn deserialize_char<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_char('a')
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let chosen = self.choose(TEXTS.len() + self.more_texts.len());
        match TEXTS.get(chosen) {
            Some(text) => visitor.visit_borrowed_str(text),
            None => visitor.visit_str(&self.more_texts[chosen - TEXTS.len()]),
        }
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_str(visitor)
    }

    fn deserialize_bytes<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_borrowed_bytes(&[1; 64][..BYTE_COUNTS[self.choose(BYTE_COUNTS.len())]])
    }

    fn deserialize_byte_buf<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_bytes(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_none()
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let length = self.choose(2);
        visitor.visit_seq(Elements(self, length))
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let length = self.choose(2);
        visitor.visit_map(Elements(self, length))
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, length: usize, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_seq(Elements(self, length))
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        length: usize,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.deserialize_tuple(length, visitor)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        names: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.deserialize_tuple(names.len(), visitor)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        names: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        if self.nested_enums == NESTED_ENUMS_MAX {
            return Err(Error::custom(""));
        }
        let variant = self.choose(names.len());
        self.nested_enums += 1;
        let value = visitor.visit_enum(Elements(self, variant))?;
        self.nested_enums -= 1;
        Ok(value)
    }

    fn is_human_readable(&self) -> bool {
        false
    }
}

impl<'de> SeqAccess<'de> for Elements<'_> {
    type Error = Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        let Some(left) = self.1.checked_sub(1) else { return Ok(None) };
        self.1 = left;
        seed.deserialize(&mut *self.0).map(Some)
    }
}

impl<'de> MapAccess<'de> for Elements<'_> {
    type Error = Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        self.next_element_seed(seed)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Error> {
        seed.deserialize(&mut *self.0)
    }
}

/// For an enum, the number is that of the variant.
impl<'de, 'a> EnumAccess<'de> for Elements<'a> {
    type Error = Error;
    type Variant = &'a mut Filler;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, &'a mut Filler), Error> {
        Ok((seed.deserialize(U32Deserializer::new(self.1 as u32))?, self.0))
    }
}

impl<'de> VariantAccess<'de> for &mut Filler {
    type Error = Error;

    fn unit_variant(self) -> Result<(), Error> {
        Ok(())
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, Error> {
        seed.deserialize(self)
    }

    fn tuple_variant<V: Visitor<'de>>(self, length: usize, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_tuple(length, visitor)
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        names: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.deserialize_tuple(names.len(), visitor)
    }
}

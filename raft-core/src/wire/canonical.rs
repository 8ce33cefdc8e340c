//! Canonical postcard: each value has one encoding, and every other encoding is refused.
//!
//! postcard alone accepts several encodings of one value. This module refuses all but one:
//!
//! | second encoding | refused by |
//! |---|---|
//! | bytes left over | [`parse`] |
//! | a varint longer than necessary (`80 00` for `00`) | [`Canonical`] |
//! | a set or map out of order, or with a key twice | [`crate::collections`] |

use alloc::vec::Vec;

use postcard::{de_flavors, ser_flavors};
use serde::de::Deserialize;
use serde::ser::Serialize;

/// Reads the value whose canonical encoding is exactly these bytes.
///
/// # Errors
/// The bytes are not the canonical encoding of a value.
pub(crate) fn parse<'de, T: Deserialize<'de>>(bytes: &'de [u8]) -> Result<T, postcard::Error> {
    let mut deserializer = postcard::Deserializer::from_flavor(Canonical { rest: bytes, continued: false });
    let value = T::deserialize(&mut deserializer)?;
    let rest = deserializer.finalize()?;
    if rest.is_empty() { Ok(value) } else { Err(postcard::Error::DeserializeBadEncoding) }
}

/// Appends a value's encoding, up to a total length of `bytes_max`. Returns whether it fitted. If it did not, the caller must
/// clear the part that was written.
#[must_use]
pub(crate) fn append<T: Serialize>(value: &T, bytes: &mut Vec<u8>, bytes_max: usize) -> bool {
    postcard::serialize_with_flavor(value, Bounded { bytes, bytes_max }).is_ok()
}

/// The bytes left to read, and whether the last single byte announced that its varint continues.
///
/// A varint is too long exactly if its last byte is zero and is not its only byte: first `continued`, then a zero. Only
/// varints and booleans are read byte by byte, and no boolean continues. A `u8` in a message would look like a part of a
/// varint. Architecture Invariant: no type of the wire contains a `u8`, an `i8` or a float. The round trips of tests/all/wire.rs
/// fail if one is added.
struct Canonical<'de> {
    rest: &'de [u8],
    continued: bool,
}

impl<'de> de_flavors::Flavor<'de> for Canonical<'de> {
    type Remainder = &'de [u8];
    type Source = &'de [u8];

    #[inline]
    fn pop(&mut self) -> postcard::Result<u8> {
        let (&byte, rest) = self.rest.split_first().ok_or(postcard::Error::DeserializeUnexpectedEnd)?;
        if self.continued && byte == 0 {
            return Err(postcard::Error::DeserializeBadVarint);
        }
        self.continued = byte & 0x80 != 0;
        self.rest = rest;
        Ok(byte)
    }

    #[inline]
    fn size_hint(&self) -> Option<usize> {
        Some(self.rest.len())
    }

    #[inline]
    fn try_take_n(&mut self, count: usize) -> postcard::Result<&'de [u8]> {
        let (taken, rest) =
            self.rest.split_at_checked(count).ok_or(postcard::Error::DeserializeUnexpectedEnd)?;
        self.rest = rest;
        Ok(taken)
    }

    fn finalize(self) -> postcard::Result<&'de [u8]> {
        Ok(self.rest)
    }
}

/// Writes to the end of a vector, up to a limit.
struct Bounded<'a> {
    bytes: &'a mut Vec<u8>,
    bytes_max: usize,
}

impl ser_flavors::Flavor for Bounded<'_> {
    type Output = ();

    #[inline]
    fn try_extend(&mut self, data: &[u8]) -> postcard::Result<()> {
        if data.len() > self.bytes_max.saturating_sub(self.bytes.len()) {
            return Err(postcard::Error::SerializeBufferFull);
        }
        crate::encode::extend(self.bytes, data);
        Ok(())
    }

    #[inline]
    fn try_push(&mut self, data: u8) -> postcard::Result<()> {
        self.try_extend(&[data])
    }

    fn finalize(self) -> postcard::Result<()> {
        Ok(())
    }
}

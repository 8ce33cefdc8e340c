//! Postcard at the end of a vector.

use alloc::vec::Vec;

use postcard::ser_flavors::Flavor;
use serde::{Deserialize, Serialize};

/// Writes the value to the end of the vector, so that many values share one allocation.
///
/// # Errors
/// The value's own `Serialize` fails, or it has a shape that postcard does not know. A part of it may have been written.
pub(crate) fn append<T: Serialize + ?Sized>(value: &T, out: &mut Vec<u8>) -> postcard::Result<()> {
    postcard::serialize_with_flavor(value, End(out))
}

/// The value in a vector of its own. A short one needs a single allocation.
///
/// # Errors
/// Those of [`append`].
pub(crate) fn to_vec<T: Serialize + ?Sized>(value: &T) -> postcard::Result<Vec<u8>> {
    let mut out = Vec::with_capacity(64);
    append(value, &mut out).map(|()| out)
}

/// Decodes one value, which must take up all of the bytes. Any bytes left over would be a part that this
/// version does not understand.
pub(crate) fn decode_all<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T, postcard::Error> {
    let (value, rest) = postcard::take_from_bytes(bytes)?;
    if rest.is_empty() { Ok(value) } else { Err(postcard::Error::DeserializeBadEncoding) }
}

/// Adds a number as postcard writes it, for the few values that each command passes through.
#[inline(always)]
pub(crate) fn number(value: u64, out: &mut Vec<u8>) {
    match value {
        ..0x80 => out.push(value as u8),
        0x80..0x4000 => out.extend_from_slice(&[value as u8 | 0x80, (value >> 7) as u8]),
        _ => long_number(value, out),
    }
}

/// Spreads the groups of seven bits over bytes, all at once. Each byte but the last has its highest bit set.
fn long_number(value: u64, out: &mut Vec<u8>) {
    let halves = (value & 0x0FFF_FFFF) | (value & 0x00FF_FFFF_F000_0000) << 4;
    let quarters = (halves & 0x0000_3FFF_0000_3FFF) | (halves & 0x0FFF_C000_0FFF_C000) << 2;
    let low = (quarters & 0x007F_007F_007F_007F) | (quarters & 0x3F80_3F80_3F80_3F80) << 1;
    if value >> 56 > 0 {
        out.extend_from_slice(&(low | 0x8080_8080_8080_8080).to_le_bytes());
        return if value >> 63 > 0 {
            out.extend_from_slice(&[(value >> 56) as u8, 1])
        } else {
            out.push((value >> 56) as u8)
        };
    }
    let (start, length) = (out.len(), value.ilog2() / 7 + 1);
    out.extend_from_slice(&(low | 0x0080_8080_8080_8080 >> (8 * (8 - length))).to_le_bytes());
    out.truncate(start + length as usize);
}

/// Reads a number as postcard does. Returns it with the bytes after it.
#[inline(always)]
pub(crate) fn take_number(bytes: &[u8]) -> Option<(u64, &[u8])> {
    match *bytes {
        [byte @ ..0x80, ref rest @ ..] => Some((byte.into(), rest)),
        [low, high @ ..0x80, ref rest @ ..] => Some((u64::from(low & 0x7F) | u64::from(high) << 7, rest)),
        _ => postcard::take_from_bytes(bytes).ok(),
    }
}

/// Adds bytes to a vector. Most of them are numbers of one to three bytes, for which a call of `memcpy` would take most of the time.
#[inline]
pub(crate) fn extend(out: &mut Vec<u8>, bytes: &[u8]) {
    match *bytes {
        [a] => out.push(a),
        [a, b] => out.extend_from_slice(&[a, b]),
        [a, b, c] => out.extend_from_slice(&[a, b, c]),
        _ => out.extend_from_slice(bytes),
    }
}

struct End<'a>(&'a mut Vec<u8>);

impl Flavor for End<'_> {
    type Output = ();

    #[inline]
    fn try_push(&mut self, byte: u8) -> postcard::Result<()> {
        self.0.push(byte);
        Ok(())
    }

    #[inline]
    fn try_extend(&mut self, bytes: &[u8]) -> postcard::Result<()> {
        extend(self.0, bytes);
        Ok(())
    }

    fn finalize(self) -> postcard::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_of_each_length_is_written_as_postcard_does() {
        for value in [1, u64::MAX, 0x9E37_79B9_7F4A_7C15]
            .into_iter()
            .flat_map(|bits| (0..64).flat_map(move |shift| [bits >> shift, bits << shift]))
        {
            let mut out = Vec::from([7]);
            number(value, &mut out);
            assert_eq!(Ok(out), postcard::to_allocvec(&(7_u8, value)), "{value}");
            assert_eq!(
                take_number(&postcard::to_allocvec(&(value, 7_u8)).expect("it is written")),
                Some((value, &[7][..]))
            );
        }
    }
}

//! Records, in files and on links: a kind (1 byte, never 0), a length (4 bytes, little-endian), and a body.

use alloc::vec::Vec;

pub(crate) use raft_core::shared::append_value as encode;
use raft_core::shared::prefetch_bytes;
use serde::Deserialize;

pub(crate) const HEADER_BYTES: usize = 5;
/// A record prefetches the bytes of a later one, which begins so far ahead.
const PREFETCH_AHEAD: usize = 1 << 10;

/// Appends a record with the body that `write` appends.
#[inline]
pub(crate) fn push(out: &mut Vec<u8>, kind: u8, write: impl FnOnce(&mut Vec<u8>)) {
    let start = out.len();
    out.extend_from_slice(&[kind, 0, 0, 0, 0]);
    write(out);
    let length = u32::try_from(out.len() - start - HEADER_BYTES).expect("the options bound each record");
    out[start + 1..start + HEADER_BYTES].copy_from_slice(&length.to_le_bytes());
    // Stores that miss the cache hold up the loads after them.
    prefetch_bytes(
        out.as_ptr().wrapping_add(start + PREFETCH_AHEAD),
        (out.len() - start).min(PREFETCH_AHEAD),
    );
}

/// The kind and the body of the first record, and the bytes after it.
#[inline]
pub(crate) fn split(bytes: &[u8]) -> Option<(u8, &[u8], &[u8])> {
    let ([kind, length @ ..], rest) = bytes.split_first_chunk::<HEADER_BYTES>()?;
    let (body, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
    Some((*kind, body, rest))
}

/// The value that is all of these bytes.
pub(crate) fn decode<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Option<T> {
    postcard::take_from_bytes(bytes).ok().filter(|(_, rest)| rest.is_empty()).map(|(value, _)| value)
}

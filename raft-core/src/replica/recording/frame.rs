//! The frames of a recording.

use alloc::vec::Vec;

use xxhash_rust::xxh3::xxh3_64;

use super::{Ending, MAGIC};
use crate::snapshot::Sink;

/// The version of the format. It changes with the layout of an image or an event. The opening and the frame
/// of the head never change, so a recording of any format names the build that made it.
pub(super) const FORMAT: u32 = 7;

/// Magic and format.
pub(super) const OPENING_BYTES: usize = 12;

/// What a frame contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// A [`Head`](super::Head).
    Head = 1,
    /// A piece of the sessions and the state, as in a snapshot. They belong to the next image or restored snapshot.
    State = 2,
    /// The replica's image, apart from that.
    Image = 3,
    /// The time before the first event, then events.
    Events = 4,
}

impl Kind {
    fn of(byte: u8) -> Option<Kind> {
        [Kind::Head, Kind::State, Kind::Image, Kind::Events].into_iter().find(|kind| *kind as u8 == byte)
    }
}

/// Writes the beginning of a file.
pub(super) fn open(out: &mut dyn Sink) {
    out.write(MAGIC);
    out.write(&FORMAT.to_le_bytes());
}

/// Writes a frame. `body` has the content after one free byte.
pub(super) fn write(kind: Kind, body: &mut [u8], out: &mut dyn Sink) {
    body[0] = kind as u8;
    let length =
        u32::try_from(body.len()).expect("an image has less than 4 GiB, and all else is cut into pieces");
    out.write(&length.to_le_bytes());
    out.write(&xxh3_64(body).to_le_bytes());
    out.write(body);
}

/// A body with one free byte, for the kind.
pub(super) fn body() -> Vec<u8> {
    alloc::vec![0]
}

/// The frame at an offset of a file: its kind, its content, and the offset after it.
pub(super) fn read(file: &[u8], offset: usize) -> Result<(Kind, &[u8], usize), Ending> {
    let (length, rest) = file[offset..].split_first_chunk::<4>().ok_or(Ending::Cut)?;
    let (checksum, rest) = rest.split_first_chunk::<8>().ok_or(Ending::Cut)?;
    let (body, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize).ok_or(Ending::Cut)?;
    let damaged = Ending::Damaged(offset as u64);
    let (kind, content) = body.split_first().ok_or(damaged)?;
    let kind = Kind::of(*kind).filter(|_| u64::from_le_bytes(*checksum) == xxh3_64(body)).ok_or(damaged)?;
    Ok((kind, content, file.len() - rest.len()))
}

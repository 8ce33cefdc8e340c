//! Reads a file around the sectors that the disk can no longer read.
//!
//! An unreadable sector is damage. It must never look like zeros, because zeros at the end of a log mean a torn write, which
//! recovery discards without telling anyone.

use alloc::borrow::Cow;
use alloc::vec::Vec;

use super::directory::{Directory, ReadFailed};
use super::sector::SECTOR;

/// The bytes that stand in for an unreadable sector. They are not zeros, and they match no checksum.
pub const BAD_SECTOR: [u8; SECTOR] = [0xFF; SECTOR];

/// After a failure, a range is read again in pieces of this length. Only a piece that fails is read sector by sector.
const PIECE_BYTES: u64 = 64 << 10;
/// If one range has more unreadable sectors than this, the disk has failed as a whole. Each attempt can take seconds.
const BAD_SECTORS_MAX: u32 = 2_048;

/// Reads a part of a file, with [`BAD_SECTOR`] in place of each sector that the disk cannot read.
///
/// # Errors
/// The file is missing, or the failure is not that of single sectors: see [`Directory::read`].
pub fn read_around_bad_sectors<'a>(
    directory: &'a dyn Directory,
    file: &str,
    offset: u64,
    bytes: u64,
) -> Result<Cow<'a, [u8]>, ReadFailed> {
    read_around(offset, bytes, &mut |offset, bytes| directory.read_borrowed(file, offset, bytes))
}

/// Reads a range of one file, given its offset and its length.
type ReadRange<'a, 'b> = dyn FnMut(u64, u64) -> Result<Cow<'a, [u8]>, ReadFailed> + 'b;

/// The same for any source of bytes.
pub(super) fn read_around<'a>(
    offset: u64,
    bytes: u64,
    read: &mut ReadRange<'a, '_>,
) -> Result<Cow<'a, [u8]>, ReadFailed> {
    match read(offset, bytes) {
        Err(ReadFailed::Failed(_)) => {
            read_in_pieces(offset, offset.saturating_add(bytes), read).map(Cow::Owned)
        }
        result => result,
    }
}

#[cold]
fn read_in_pieces(mut at: u64, end: u64, read: &mut ReadRange<'_, '_>) -> Result<Vec<u8>, ReadFailed> {
    let (mut content, mut bad_sectors, mut failed_piece_end) = (Vec::new(), 0, 0);
    while at < end {
        let is_sector = at < failed_piece_end;
        let step = if is_sector { SECTOR as u64 } else { PIECE_BYTES };
        let length = (step - at % step).min(end - at);
        match read(at, length) {
            Ok(part) => {
                content.extend_from_slice(&part);
                if (part.len() as u64) < length {
                    break;
                }
                at += length;
            }
            Err(ReadFailed::Failed(_)) if bad_sectors < BAD_SECTORS_MAX => {
                // A read of no bytes touches no sector. If it fails too, the cause is a missing permission, for example.
                read(0, 0)?;
                if is_sector {
                    content.extend_from_slice(&BAD_SECTOR[..length as usize]);
                    (at, bad_sectors) = (at + length, bad_sectors + 1);
                } else {
                    failed_piece_end = at + length;
                }
            }
            Err(failed) => return Err(failed),
        }
    }
    Ok(content)
}

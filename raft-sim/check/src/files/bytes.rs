//! The bytes of a history's file: decompressed, and within its limit.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

use flate2::read::MultiGzDecoder;

/// A file can't be larger, before or after it is decompressed: 4 GiB.
const FILE_BYTES_MAX: u64 = 1 << 32;

/// The bytes of a file, decompressed if it is gzip.
pub(super) fn read(path: &Path) -> io::Result<Vec<u8>> {
    let file = File::open(path)?;
    let length = file.metadata()?.len();
    let bytes = whole(file, length)?;
    let is_named_so = path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("gz"));
    if !is_named_so && !bytes.starts_with(&[0x1f, 0x8b]) {
        return Ok(bytes);
    }
    // It is measured first, so that a small file that unpacks to too much takes no memory.
    let length = io::copy(&mut MultiGzDecoder::new(&*bytes).take(FILE_BYTES_MAX + 1), &mut io::sink())?;
    whole(MultiGzDecoder::new(&*bytes), length)
}

/// All of an input that has so many bytes, as far as is known: a pipe says 0.
fn whole(input: impl Read, length: u64) -> io::Result<Vec<u8>> {
    let too_large = || io::Error::new(ErrorKind::FileTooLarge, "it has more than 4 GiB, which is the limit");
    if length > FILE_BYTES_MAX {
        return Err(too_large());
    }
    let mut bytes = Vec::new();
    bytes.try_reserve_exact(usize::try_from(length).unwrap_or(usize::MAX)).map_err(|_| {
        io::Error::new(ErrorKind::OutOfMemory, format!("there is no memory for its {length} bytes"))
    })?;
    input.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > FILE_BYTES_MAX { Err(too_large()) } else { Ok(bytes) }
}

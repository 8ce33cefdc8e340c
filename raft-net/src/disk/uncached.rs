//! Reads from the medium. The cache of the operating system would return what was written, whatever the disk has made of it.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt;
use std::path::Path;

/// Direct reads need such a multiple as their offset, their length and the address of their buffer.
const ALIGNMENT: usize = 4_096;

/// Reads `count` bytes from `offset` on, or fewer if the file ends before. Where no direct read is possible, it takes the cache.
pub(super) fn read(path: &Path, offset: u64, count: u64) -> io::Result<Vec<u8>> {
    match open_direct(path).and_then(|file| read_aligned(&file, offset, count as usize)) {
        Err(error) if [ErrorKind::InvalidInput, ErrorKind::Unsupported].contains(&error.kind()) => {
            read_aligned(&File::open(path)?, offset, count as usize)
        }
        read => read,
    }
}

#[cfg(target_os = "linux")]
fn open_direct(path: &Path) -> io::Result<File> {
    use rustix::fs::{Mode, OFlags};
    Ok(rustix::fs::open(path, OFlags::RDONLY | OFlags::DIRECT | OFlags::CLOEXEC, Mode::empty())?.into())
}

#[cfg(not(target_os = "linux"))]
fn open_direct(_: &Path) -> io::Result<File> {
    Err(ErrorKind::Unsupported.into())
}

fn read_aligned(file: &File, offset: u64, count: usize) -> io::Result<Vec<u8>> {
    let before = (offset % ALIGNMENT as u64) as usize;
    let (from, length) = (offset - before as u64, (before + count).next_multiple_of(ALIGNMENT));
    let mut memory = vec![0; length + ALIGNMENT];
    let start = memory.as_ptr().align_offset(ALIGNMENT);
    let buffer = &mut memory[start..start + length];
    let end = file.metadata()?.len().saturating_sub(from).min(length as u64) as usize;
    let mut filled = 0;
    while filled < end {
        match file.read_at(&mut buffer[filled..], from + filled as u64) {
            Ok(0) => break,
            Ok(bytes) => filled += bytes,
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(buffer[before.min(filled)..filled.min(before + count)].to_vec())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_part_of_a_file_is_what_an_ordinary_read_gives() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("file");
        let bytes: Vec<u8> = (0..10_000u32).map(|number| (number % 251) as u8).collect();
        std::fs::write(&path, &bytes).unwrap();
        for offset in [0, 512, 4_095, 4_096, 9_999, 10_000, 20_000] {
            for count in [0, 1, 512, 4_096, 65_536] {
                let expected = &bytes[offset.min(bytes.len())..(offset + count).min(bytes.len())];
                assert_eq!(
                    read(&path, offset as u64, count as u64).unwrap(),
                    expected,
                    "{count} at {offset}"
                );
            }
        }
    }
}

//! The encodings of text files. The simulator and raft-kv read their own files with it too.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

/// The text of a file, in one of the encodings of [`decode`].
///
/// # Errors
/// The file can't be read, is no such text, or has more than `bytes_max` bytes.
pub fn read_up_to(path: &Path, bytes_max: u64) -> io::Result<String> {
    let (file, mut bytes) = (File::open(path)?, Vec::new());
    // A device or a pipe does not tell its length.
    if file.metadata()?.len() > bytes_max
        || file.take(bytes_max.saturating_add(1)).read_to_end(&mut bytes)? as u64 > bytes_max
    {
        return Err(io::Error::new(
            io::ErrorKind::FileTooLarge,
            format!("it has more than {bytes_max} bytes, which is the limit"),
        ));
    }
    decode(bytes)
        .map_err(|(line, what)| io::Error::new(io::ErrorKind::InvalidData, format!("line {line} {what}")))
}

/// The text of a file's bytes, in UTF-8, with or without a byte order mark, or in UTF-16.
///
/// # Errors
/// The number of the first line that is no such text, and what to do.
pub fn decode(bytes: Vec<u8>) -> Result<String, (u64, &'static str)> {
    let line_after = |valid: &[u8]| 1 + valid.iter().filter(|byte| **byte == b'\n').count() as u64;
    let utf16 = |unit: fn([u8; 2]) -> u16| {
        let mut text = String::new();
        // An odd byte at the end becomes half of a character.
        let units = bytes.chunks(2).map(|pair| pair.try_into().map_or(0xd800, unit));
        for letter in char::decode_utf16(units) {
            let broken = |_| (line_after(text.as_bytes()), "is broken UTF-16; save the file as UTF-8");
            text.push(letter.map_err(broken)?);
        }
        Ok(text)
    };
    // All our formats begin with an ASCII character, so a zero byte shows UTF-16 without a mark.
    let mut text = match bytes[..] {
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => Err((1, "is UTF-32; save the file as UTF-8")),
        [0x1f, 0x8b, ..] => Err((1, "is compressed; unpack the file with gunzip")),
        [0xff, 0xfe, ..] | [1..=0x7f, 0, ..] => utf16(u16::from_le_bytes),
        [0xfe, 0xff, ..] | [0, 1..=0x7f, ..] => utf16(u16::from_be_bytes),
        _ => String::from_utf8(bytes).map_err(|error| {
            let valid = &error.as_bytes()[..error.utf8_error().valid_up_to()];
            (line_after(valid), "is not UTF-8; save the file as UTF-8")
        }),
    }?;
    text.drain(..text.len() - text.trim_start_matches('\u{feff}').len());
    // Lines as old Macs end them.
    Ok(if text.contains('\n') { text } else { text.replace('\r', "\n") })
}

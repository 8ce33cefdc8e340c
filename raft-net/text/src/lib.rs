//! Turns bytes that people have saved or sent into text. They are UTF-8, unless a byte order mark says UTF-16.

use std::borrow::Cow;
use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

use encoding_rs::UTF_8;

/// The bytes are not valid in their encoding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line} {}; {}", NotText::PROBLEM, NotText::REMEDY)]
pub struct NotText {
    /// The first line with invalid bytes, counted from 1.
    pub line: u64,
}

impl NotText {
    /// What is wrong, for a message that names the place in its own way.
    pub const PROBLEM: &str = "is not valid UTF-8 or UTF-16";
    /// What to do.
    pub const REMEDY: &str = "save it as uncompressed UTF-8 text";

    /// The decoder has put replacement characters into `text`, which begins after `lines_before` line breaks.
    fn within(text: &str, lines_before: u64) -> NotText {
        let valid = text.split(char::REPLACEMENT_CHARACTER).next().unwrap_or_default();
        NotText { line: lines_before + line_breaks(valid) + 1 }
    }
}

/// Decodes a complete input. The text has no byte order mark.
///
/// # Errors
/// [`NotText`].
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, NotText> {
    let (text, _, has_errors) = UTF_8.decode(bytes);
    if has_errors { Err(NotText::within(&text, 0)) } else { Ok(text) }
}

/// Reads and [decodes](decode) a file.
///
/// # Errors
/// The file can't be read, has more than `bytes_max` bytes, or is [`NotText`].
pub fn read(path: &Path, bytes_max: u64) -> io::Result<String> {
    let (file, mut bytes) = (File::open(path)?, Vec::new());
    // A device or a pipe does not tell its length.
    if file.metadata()?.len() > bytes_max
        || file.take(bytes_max.saturating_add(1)).read_to_end(&mut bytes)? as u64 > bytes_max
    {
        let what = format!("it has more than {bytes_max} bytes, which is the limit");
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, what));
    }
    decode(&bytes).map(Cow::into_owned).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}

/// Does the same as [`decode`], for an input that may be too large to keep in memory.
#[derive(Debug)]
pub struct Decoder {
    decoder: encoding_rs::Decoder,
    lines_before: u64,
}

impl Default for Decoder {
    fn default() -> Decoder {
        Decoder { decoder: UTF_8.new_decoder(), lines_before: 0 }
    }
}

impl Decoder {
    /// Decodes the next chunk, which may end within a character. An empty chunk ends the input.
    ///
    /// # Errors
    /// [`NotText`].
    ///
    /// # Panics
    /// If the input has ended already.
    pub fn decode(&mut self, chunk: &[u8]) -> Result<String, NotText> {
        let capacity = self.decoder.max_utf8_buffer_length(chunk.len()).expect("the chunk is in memory");
        let mut text = String::with_capacity(capacity);
        let (_, _, has_errors) = self.decoder.decode_to_string(chunk, &mut text, chunk.is_empty());
        if has_errors {
            return Err(NotText::within(&text, self.lines_before));
        }
        self.lines_before += line_breaks(&text);
        Ok(text)
    }
}

fn line_breaks(text: &str) -> u64 {
    text.matches('\n').count() as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "Zürich\r\n🦀\n";

    fn utf_16(text: &str, bytes_of: fn(u16) -> [u8; 2]) -> Vec<u8> {
        format!("\u{feff}{text}").encode_utf16().flat_map(bytes_of).collect()
    }

    fn assert_decodes_to(bytes: &[u8], expected: Result<&str, NotText>) {
        let expected = expected.map(String::from);
        assert_eq!(decode(bytes).map(Cow::into_owned), expected);
        for chunk_bytes in 1..=bytes.len() {
            let (chunks, mut decoder) = (bytes.chunks(chunk_bytes).chain([&[][..]]), Decoder::default());
            assert_eq!(chunks.map(|chunk| decoder.decode(chunk)).collect::<Result<String, _>>(), expected);
        }
    }

    #[test]
    fn a_byte_order_mark_chooses_the_encoding_and_is_dropped() {
        assert_decodes_to(TEXT.as_bytes(), Ok(TEXT));
        assert_decodes_to(format!("\u{feff}{TEXT}").as_bytes(), Ok(TEXT));
        assert_decodes_to(&utf_16(TEXT, u16::to_le_bytes), Ok(TEXT));
        assert_decodes_to(&utf_16(TEXT, u16::to_be_bytes), Ok(TEXT));
    }

    #[test]
    fn invalid_bytes_are_refused_with_their_line() {
        assert_decodes_to(b"one\nZ\xfcrich\n", Err(NotText { line: 2 }));
        assert_decodes_to(b"one\ntwo\n\xc3", Err(NotText { line: 3 }));
        let lone_surrogate = [utf_16("one\n", u16::to_le_bytes), vec![0, 0xd8, b'x', 0]].concat();
        assert_decodes_to(&lone_surrogate, Err(NotText { line: 2 }));
    }

    #[test]
    fn a_replacement_character_is_text_like_any_other() {
        assert_decodes_to("\u{fffd}".as_bytes(), Ok("\u{fffd}"));
    }
}

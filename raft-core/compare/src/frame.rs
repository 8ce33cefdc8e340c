//! Bytes with a checksum: a message of either side, or a batch in openraft's log.

use serde::Serialize;
use xxhash_rust::xxh3::xxh3_64;

/// Puts a value in postcard, and its checksum, in the place of the buffer's content.
pub fn write(value: &impl Serialize, frame: &mut Vec<u8>) {
    frame.clear();
    postcard::to_io(value, &mut *frame).expect("the types have an encoding");
    frame.extend(xxh3_64(frame).to_le_bytes());
}

/// The bytes of the value.
pub fn check(frame: &[u8]) -> &[u8] {
    let (content, checksum) = frame.split_last_chunk().expect("a frame has a checksum");
    assert_eq!(xxh3_64(content).to_le_bytes(), *checksum, "memory damages nothing");
    content
}

//! Writes and reads the numbers and fields of a copy.

use std::fmt::Display;

use raft_core::replica::store::StoreError;
use raft_core::snapshot::{Sink, Source};

/// A field is read in pieces of this size. So memory grows with the bytes that arrive, and not with the length that they claim.
const PIECE_BYTES: usize = 64 << 10;

pub(crate) fn write_field(bytes: &[u8], out: &mut dyn Sink) -> Result<(), StoreError> {
    out.write(&u32::try_from(bytes.len())?.to_le_bytes()); // redb stores nothing above 3 GiB.
    out.write(bytes);
    Ok(())
}

pub(crate) struct Fields<'a> {
    input: &'a mut dyn Source,
    offset: u64,
}

impl Fields<'_> {
    /// `offset` bytes of the copy were read already.
    pub(crate) fn new(input: &mut dyn Source, offset: u64) -> Fields<'_> {
        Fields { input, offset }
    }

    pub(crate) fn offset(&self) -> u64 {
        self.offset
    }

    pub(crate) fn array<const BYTES: usize>(&mut self) -> Result<[u8; BYTES], StoreError> {
        let mut bytes = [0; BYTES];
        self.fill(&mut bytes)?;
        Ok(bytes)
    }

    pub(crate) fn field(&mut self, bytes: &mut Vec<u8>) -> Result<(), StoreError> {
        let length = usize::try_from(u32::from_le_bytes(self.array()?))?;
        bytes.clear();
        while bytes.len() < length {
            let filled = bytes.len();
            bytes.resize(filled + PIECE_BYTES.min(length - filled), 0);
            self.fill(&mut bytes[filled..])?;
        }
        Ok(())
    }

    pub(crate) fn finish(self) -> Result<(), StoreError> {
        if self.input.read(&mut [0])? == 0 { Ok(()) } else { Err(self.malformed("bytes follow its end")) }
    }

    pub(crate) fn malformed(&self, what: impl Display) -> StoreError {
        StoreError::new(format_args!(
            "the copy is malformed after {} bytes: {what}; check that all members run the same state machine",
            self.offset
        ))
    }

    fn fill(&mut self, buffer: &mut [u8]) -> Result<(), StoreError> {
        let count = self.input.read(buffer)?;
        self.offset += count as u64;
        if count == buffer.len() { Ok(()) } else { Err(self.malformed("it ends too early")) }
    }
}

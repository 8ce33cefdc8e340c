//! Decodes postcard from a [`Source`] through a small buffer, so that a state is not in memory a second time as bytes.

use alloc::string::ToString;
use alloc::vec::Vec;

use bumpalo::Bump;
use postcard::de_flavors::Flavor;
use serde::de::DeserializeOwned;

use super::{Source, SourceError};

const PIECE_BYTES: usize = 64 << 10;

/// A buffered source.
pub(crate) struct Stream<'a> {
    source: &'a mut dyn Source,
    buffer: Vec<u8>,
    /// The bytes of the buffer before this position are consumed.
    position: usize,
    /// Consumed bytes stay in the buffer, for [`Stream::attempt`].
    is_attempt: bool,
    is_at_end: bool,
    error: Option<SourceError>,
}

impl Stream<'_> {
    /// Reads a source with `read`. An error of the source takes precedence, because it is the cause of what `read` has made of it.
    pub(crate) fn run<T, E: ToString>(
        source: &mut dyn Source,
        read: impl FnOnce(&mut Stream<'_>) -> Result<T, E>,
    ) -> Result<T, SourceError> {
        let mut stream = Stream {
            source,
            buffer: Vec::new(),
            position: 0,
            is_attempt: false,
            is_at_end: false,
            error: None,
        };
        let value = read(&mut stream);
        stream.error.map_or_else(|| value.map_err(|error| SourceError { what: error.to_string() }), Err)
    }

    /// Decodes one value.
    pub(crate) fn value<T: DeserializeOwned>(&mut self) -> postcard::Result<T> {
        let borrowed = Bump::new();
        T::deserialize(&mut postcard::Deserializer::from_flavor(Input { stream: self, borrowed: &borrowed }))
    }

    /// Decodes one value, which must take up the rest of the source.
    pub(crate) fn last_value<T: DeserializeOwned>(&mut self) -> postcard::Result<T> {
        let value = self.value()?;
        if self.peek(1).is_empty() { Ok(value) } else { Err(postcard::Error::DeserializeBadEncoding) }
    }

    /// Calls `read` at the start of the source, and goes back there if it fails.
    pub(crate) fn attempt<T, E>(&mut self, read: impl FnOnce(&mut Self) -> Result<T, E>) -> Option<T> {
        self.is_attempt = true;
        let value = read(self).ok();
        (self.is_attempt, self.position) = (false, 0);
        value
    }

    /// The next `count` bytes, or fewer at the end. The buffer grows only by bytes that the source has, whatever `count` is.
    #[inline]
    pub(crate) fn peek(&mut self, count: usize) -> &[u8] {
        while self.buffer.len() - self.position < count && !self.is_at_end {
            self.read_piece();
        }
        let unread = &self.buffer[self.position..];
        &unread[..count.min(unread.len())]
    }

    #[inline]
    pub(crate) fn take(&mut self, count: usize) -> postcard::Result<&[u8]> {
        if self.peek(count).len() < count {
            return Err(postcard::Error::DeserializeUnexpectedEnd);
        }
        self.position += count;
        Ok(&self.buffer[self.position - count..self.position])
    }

    fn read_piece(&mut self) {
        if !self.is_attempt {
            self.buffer.drain(..core::mem::take(&mut self.position));
        }
        let start = self.buffer.len();
        // Most states of a simulation are tiny, so the first pieces are too.
        let piece = self.buffer.capacity().clamp(256, PIECE_BYTES) * 2;
        self.buffer.resize(start + piece, 0);
        let count = self.source.read(&mut self.buffer[start..]).unwrap_or_else(|error| {
            self.error = Some(error);
            0
        });
        self.buffer.truncate(start + count);
        self.is_at_end = count < piece;
    }
}

struct Input<'de, 'a> {
    stream: &'de mut Stream<'a>,
    /// postcard lends a `&str` or `&[u8]` for the whole decoding to a type that asks for one, so those bytes are copied here.
    /// `String`, `Vec` and `Bytes` do not ask.
    borrowed: &'de Bump,
}

impl<'de> Flavor<'de> for Input<'de, '_> {
    type Remainder = ();
    type Source = ();

    #[inline]
    fn pop(&mut self) -> postcard::Result<u8> {
        self.stream.take(1).map(|bytes| bytes[0])
    }

    /// A collection reserves memory only for a length that the buffered bytes make plausible.
    fn size_hint(&self) -> Option<usize> {
        Some(self.stream.buffer.len() - self.stream.position)
    }

    fn try_take_n(&mut self, count: usize) -> postcard::Result<&'de [u8]> {
        Ok(self.borrowed.alloc_slice_copy(self.stream.take(count)?))
    }

    #[inline]
    fn try_take_n_temp<'b>(&'b mut self, count: usize) -> postcard::Result<&'b [u8]>
    where
        'de: 'b,
    {
        self.stream.take(count)
    }

    fn finalize(self) -> postcard::Result<()> {
        Ok(())
    }
}

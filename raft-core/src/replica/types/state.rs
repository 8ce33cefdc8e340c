//! Checks that a snapshot or a backup can be read back, and that its reader has the types of its writer.
//!
//! A [`StateMachine`] does not name the type of its stored state. So the state is written and restored once at the start, and
//! `read_value` or `Format::read` reports its type to the source. A state machine may first read some bytes by hand, such as its own
//! version number, and choose a type by them. So a shape is known to hold only after the same bytes.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{check_compatible, check_readable, encode};
use crate::encode::decode_all;
use crate::replica::StateMachine;
use crate::replica::store::StoreError;
use crate::shape::Shape;
use crate::snapshot::{CheckValue, Sink, Slice, Source, SourceError};

/// After more bytes than this, a type is not recorded.
const PREFIX_BYTES_MAX: usize = 64;

/// The type that a state machine reads after certain bytes.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct StateShape {
    prefix: Vec<u8>,
    versions: Vec<Shape>,
    /// `restore` has been called.
    #[serde(skip)]
    is_tried: bool,
}

impl StateShape {
    fn decode(bytes: &[u8]) -> StateShape {
        decode_all(bytes).unwrap_or_default()
    }

    fn versions_after(&self, prefix: &[u8]) -> &[Shape] {
        if self.prefix == prefix { &self.versions } else { &[] }
    }
}

/// Restores a state as a trial.
#[derive(Clone, Copy)]
pub(in crate::replica) struct ReadBack {
    restore: fn(&mut dyn Source) -> Result<(), SourceError>,
    /// See [`StateMachine::READ_BACK_BYTES_MAX`].
    bytes_max: u64,
}

impl ReadBack {
    /// For a store, which cannot be restored without replacing it.
    pub(in crate::replica) const NEVER: ReadBack = ReadBack { restore: |_| Ok(()), bytes_max: 0 };

    /// Also returns the encoded [`StateShape`], or why no state of that type can be read back.
    pub(super) fn of<S: StateMachine>(state: &S) -> (ReadBack, Result<Bytes, String>) {
        if S::READ_BACK_BYTES_MAX == 0 {
            return (ReadBack::NEVER, Ok(Bytes::new()));
        }
        let read_back =
            ReadBack { restore: |input| S::restore(input).map(drop), bytes_max: S::READ_BACK_BYTES_MAX };
        let (image, mut read) = (state.freeze(), StateShape::default());
        let trial = read_back.run(&StateShape::default(), &|out| S::try_write(&image, out), None, &mut read);
        // A `restore` may reject the initial state, which is never stored. But a fault in writing would recur.
        let written = if read.is_tried { Ok(()) } else { trial.map_err(|error| format!("{error}")) };
        let readable = written.and(check_readable("state", &read.versions));
        (
            read_back,
            readable
                .map(|()| if read.prefix.len() <= PREFIX_BYTES_MAX { encode(&read) } else { Bytes::new() }),
        )
    }

    /// Writes a state to `out`. `shape` is the encoded [`StateShape`] of this program.
    ///
    /// # Errors
    /// The state cannot be read back, so what `out` has received must not be used.
    pub(in crate::replica) fn write(
        &self,
        shape: &[u8],
        state: &dyn Fn(&mut dyn Sink) -> Result<(), StoreError>,
        out: &mut dyn Sink,
    ) -> Result<(), StoreError> {
        self.run(&StateShape::decode(shape), state, Some(out), &mut StateShape::default())
    }

    /// Leaves the type that the trial has read in `read`.
    fn run(
        &self,
        expected: &StateShape,
        state: &dyn Fn(&mut dyn Sink) -> Result<(), StoreError>,
        out: Option<&mut dyn Sink>,
        read: &mut StateShape,
    ) -> Result<(), StoreError> {
        let unreadable =
            |what| StoreError::new(format_args!("the state cannot be read back from storage: {what}"));
        let (copy, bytes_max) = ((self.bytes_max > 0).then(Vec::new), self.bytes_max);
        let mut sink = CheckedSink { out, expected, prefix: Vec::new(), copy, bytes_max, error: None };
        state(&mut sink)?;
        sink.error.map_or(Ok(()), |what| Err(unreadable(what)))?;
        let Some(copy) = sink.copy else { return Ok(()) };
        let mut bytes = Slice(&copy);
        let mut source =
            CheckedSource { source: &mut bytes, stored: StateShape::default(), read: StateShape::default() };
        let restored = (self.restore)(&mut source);
        *read = StateShape { is_tried: true, ..source.read };
        check_readable("state", &read.versions).map_err(StoreError::new)?;
        let left = if bytes.0.is_empty() { Ok(()) } else { Err(String::from("bytes are left over")) };
        restored.map_err(|error| error.what).and(left).map_err(|what| {
            unreadable(format!(
                "{what}; `restore` and `Deserialize` must accept all that `write` and `Serialize` produce"
            ))
        })
    }
}

/// Keeps one byte more than a recorded prefix can have, so that a longer prefix equals none.
fn extend_prefix(prefix: &mut Vec<u8>, bytes: &[u8]) {
    prefix.extend_from_slice(&bytes[..bytes.len().min(PREFIX_BYTES_MAX + 1 - prefix.len())]);
}

struct CheckedSink<'a, 'b> {
    out: Option<&'a mut (dyn Sink + 'b)>,
    expected: &'a StateShape,
    prefix: Vec<u8>,
    /// All bytes so far, until they exceed `bytes_max`.
    copy: Option<Vec<u8>>,
    bytes_max: u64,
    error: Option<String>,
}

impl Sink for CheckedSink<'_, '_> {
    fn write(&mut self, bytes: &[u8]) {
        extend_prefix(&mut self.prefix, bytes);
        self.copy.take_if(|copy| (copy.len() + bytes.len()) as u64 > self.bytes_max);
        self.copy.iter_mut().for_each(|copy| copy.extend_from_slice(bytes));
        self.out.iter_mut().for_each(|out| out.write(bytes));
    }

    fn accepts(&mut self, check: &CheckValue<'_>) -> bool {
        self.error = self.error.take().or_else(|| check(self.expected.versions_after(&self.prefix)).err());
        self.error.is_none()
    }
}

/// Wraps the bytes of a state, so that `read_value` refuses a type that would misread them. `stored` is the writer's [`StateShape`].
pub(in crate::replica) fn checked_source<'a>(
    source: &'a mut dyn Source,
    stored: &[u8],
) -> impl Source + use<'a> {
    CheckedSource { source, stored: StateShape::decode(stored), read: StateShape::default() }
}

struct CheckedSource<'a> {
    source: &'a mut dyn Source,
    stored: StateShape,
    read: StateShape,
}

impl Source for CheckedSource<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> Result<usize, SourceError> {
        let count = self.source.read(buffer)?;
        if self.read.versions.is_empty() {
            extend_prefix(&mut self.read.prefix, &buffer[..count]);
        }
        Ok(count)
    }

    fn check_type(&mut self, versions: &dyn Fn() -> Vec<Shape>) -> Result<(), SourceError> {
        self.read.versions = versions();
        let stored = self.stored.versions_after(&self.read.prefix);
        check_compatible("state", &self.read.versions, stored).map_err(|what| SourceError { what })
    }
}

//! Snapshots: their metadata, and how a state machine writes and reads their bytes.

mod output_hash;
mod stream;

use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt;

use bytes::Bytes;
use postcard::ser_flavors::Flavor;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::Xxh3;

#[doc(hidden)]
pub use self::output_hash::OutputHash;
pub(crate) use self::stream::Stream;
use crate::membership::Configuration;
use crate::shape::{Shape, check_written};
use crate::types::LogId;

/// The metadata of a snapshot. Its last entry, length and digest identify its content.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotMeta {
    /// The last entry that the snapshot covers.
    pub last: LogId,
    /// The configuration as of `last`.
    pub configuration: Configuration,
    /// Bytes of content.
    pub length: u64,
    /// XXH3-64 of the content.
    pub digest: u64,
}

impl SnapshotMeta {
    /// Whether both snapshots have the same bytes, so that a transfer of one can continue as a transfer of the other.
    #[must_use]
    pub fn same_content(&self, other: &SnapshotMeta) -> bool {
        (self.last, self.length, self.digest) == (other.last, other.length, other.digest)
    }
}

/// A chunk of an incoming snapshot. The chunks of one transfer are written in order, without gaps.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Chunk {
    /// Identifies the transfer among those since the node started. A new attempt to send the same snapshot gets a new
    /// number.
    pub transfer: u64,
    /// The snapshot that the chunk belongs to. The chunk at offset 0 starts the snapshot's file from scratch.
    pub snapshot: SnapshotMeta,
    /// The byte offset of the chunk in the snapshot's content.
    pub offset: u64,
    /// The chunk's bytes. They are empty only if the entire snapshot is empty.
    pub bytes: Bytes,
}

/// How much of an incoming snapshot is on the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Received {
    /// The number of the transfer.
    pub transfer: u64,
    /// The content before this offset, in bytes, is written and synced.
    pub through: u64,
    /// Whether the entire snapshot is written, and both its file and its directory are synced.
    pub is_whole: bool,
}

/// The part of an incoming snapshot that a recovery has kept.
#[derive(Clone)]
pub(crate) struct Resumed {
    pub(crate) snapshot: SnapshotMeta,
    /// Above 0, and below the snapshot's length.
    pub(crate) received: u64,
    /// Of these bytes.
    pub(crate) digest: Xxh3,
}

impl Resumed {
    /// No other transfer of a boot has this number.
    pub(crate) const TRANSFER: u64 = 0;
}

impl fmt::Debug for Resumed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {:?}", self.received, self.snapshot)
    }
}

impl PartialEq for Resumed {
    fn eq(&self, other: &Resumed) -> bool {
        (&self.snapshot, self.received) == (&other.snapshot, other.received)
    }
}

impl Eq for Resumed {}

/// Discards the beginning of the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Discard {
    /// The snapshot that covers the discarded entries. It is complete and durable, and becomes the current one.
    pub snapshot: SnapshotMeta,
    /// The last discarded entry, at most the snapshot's last one. The entries between the two stay, so that a slow follower
    /// needs no snapshot.
    pub through: LogId,
}

/// The destination to which a state machine writes a snapshot. Writes return no errors, because the caller handles a
/// disk failure.
pub trait Sink {
    /// Writes the next bytes.
    fn write(&mut self, bytes: &[u8]);

    /// Whether the value that is about to be written passes `check`. A sink that says no fails the snapshot.
    #[doc(hidden)]
    fn accepts(&mut self, _check: &CheckValue<'_>) -> bool {
        true
    }

    /// The hash, if the output is only hashed to compare states.
    #[doc(hidden)]
    fn as_hash(&mut self) -> Option<&mut OutputHash> {
        None
    }
}

/// Checks that a reader with one of these shapes would read a value back.
#[doc(hidden)]
pub type CheckValue<'a> = dyn Fn(&[Shape]) -> Result<(), String> + 'a;

/// The source from which a state machine reads a snapshot.
pub trait Source {
    /// Reads bytes into the buffer, and returns how many were read. The buffer is filled completely, except at the end
    /// of the input.
    ///
    /// # Errors
    /// The bytes can't be read, or differ from the bytes that were written.
    fn read(&mut self, buffer: &mut [u8]) -> Result<usize, SourceError>;

    /// Announces that the rest is read as a type with these versions. A source that knows the writer's type may refuse that.
    #[doc(hidden)]
    fn check_type(&mut self, _versions: &dyn Fn() -> Vec<Shape>) -> Result<(), SourceError> {
        Ok(())
    }
}

/// A source in memory.
pub(crate) struct Slice<'a>(pub(crate) &'a [u8]);

impl Source for Slice<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> Result<usize, SourceError> {
        let (now, later) = self.0.split_at(buffer.len().min(self.0.len()));
        buffer[..now.len()].copy_from_slice(now);
        self.0 = later;
        Ok(now.len())
    }
}

/// Writes a value in the postcard encoding. Use it to implement
/// [`StateMachine::write`](crate::replica::StateMachine::write).
///
/// A value that would not be read back, for example because of `skip_serializing_if`, fails the snapshot or the backup.
///
/// # Panics
/// If the value's own `Serialize` fails, and `out` is not a replica's sink.
pub fn write_value<T: Serialize>(value: &T, out: &mut dyn Sink) {
    if let Some(hash) = out.as_hash() {
        return hash.add_value(value);
    }
    struct Into<'a>(&'a mut dyn Sink);
    impl Flavor for Into<'_> {
        type Output = ();

        fn try_push(&mut self, byte: u8) -> postcard::Result<()> {
            self.0.write(&[byte]);
            Ok(())
        }

        fn try_extend(&mut self, bytes: &[u8]) -> postcard::Result<()> {
            self.0.write(bytes);
            Ok(())
        }

        fn finalize(self) -> postcard::Result<()> {
            Ok(())
        }
    }
    if out.accepts(&|readers| check_written(value, readers)) {
        postcard::serialize_with_flavor(value, Into(out)).expect("a state machine's image can be serialized");
    }
}

/// Reads a value that [`write_value`] wrote, consuming the entire source. Use it to implement
/// [`StateMachine::restore`](crate::replica::StateMachine::restore).
///
/// The value is decoded as the bytes arrive, so they are not all in memory at once.
///
/// # Errors
/// The source fails, its bytes are not exactly one such value, or they were written as an incompatible type.
pub fn read_value<T: DeserializeOwned>(input: &mut dyn Source) -> Result<T, SourceError> {
    input.check_type(&|| Vec::from([Shape::of::<T>()]))?;
    Stream::run(input, |stream| {
        let value = stream.value().map_err(|error| error.to_string())?;
        if stream.peek(1).is_empty() { Ok(value) } else { Err(String::from("bytes are left over")) }
    })
}

/// Why a snapshot could not be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the snapshot can't be read: {what}")]
pub struct SourceError {
    /// What is wrong, and where.
    pub what: String,
}

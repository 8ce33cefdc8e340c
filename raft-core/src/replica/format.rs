//! How commands, responses and states are stored, and how their types can change from release to release.
//!
//! ```text
//! version 1        the value in postcard
//! version 2, 3 ..  0xFF, the version, the value in postcard, and a zero if version 1 would read these bytes without it
//! ```
//!
//! Version 1 has no mark, so a type needs no preparation before its first change. Any bytes may be a value of version 1. Therefore a
//! reader tries the oldest version first, and a writer makes sure that no older version reads what it writes.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::fingerprint::Fingerprint;
use crate::encode::decode_all;
use crate::hash::{Hashed, Order, hash_value};
use crate::shape::{Shape, check_written};
use crate::snapshot::{Sink, Source, SourceError, Stream, read_value, write_value};

/// The first byte of all versions but the first. Few values of version 1 begin with it, so its reader gives up at once.
const MARK: u8 = 0xFF;

/// A new version of a stored command, response or state type. [`Format::VERSIONED`] then reads all versions.
///
/// Keep the previous type as it was released, with all types inside it. A program that has changed it in a way that
/// would misread stored data is refused.
///
/// The version belongs to the entire command, response or state, and not to a type inside it. Declare it by setting
/// `COMMANDS`, `RESPONSES` or [`STATE`](super::PlainMachine::STATE) to `Format::VERSIONED`. A
/// [`StateMachine`](super::StateMachine) has no `STATE`: call `Format::VERSIONED.write(image, out)` in its `write`, and
/// `Format::VERSIONED.read(input)` in its `restore`.
///
/// For a third version, implement this trait again with `PREVIOUS = Format::VERSIONED`. Never remove an old type,
/// because the number of a version is its position in this chain.
///
/// Finding the oldest version that can hold a value costs time: the node that accepts a command encodes it three
/// times, and the same holds for the state at each snapshot and each digest of a `PlainMachine`. For a large state,
/// write a version number of your own in `write` instead.
///
/// # Example
/// ```
/// use raft_core::replica::{Format, Versioned};
/// use serde::{Deserialize, Serialize};
///
/// #[derive(Serialize, Deserialize)]
/// struct PutV1 {
///     key: String,
/// }
///
/// #[derive(Clone, Serialize, Deserialize)]
/// struct Put {
///     key: String,
///     ttl: Option<u64>,
/// }
///
/// impl Versioned for Put {
///     type Previous = PutV1;
///     const PREVIOUS: Format<PutV1> = Format::FIRST;
///
///     fn upgrade(PutV1 { key }: PutV1) -> Put {
///         Put { key, ttl: None }
///     }
///
///     fn downgrade(&self) -> Option<PutV1> {
///         Some(PutV1 { key: self.key.clone() })
///     }
/// }
///
/// // In the `StateMachine` or `PlainMachine`:
/// const COMMANDS: Format<Put> = Format::VERSIONED;
/// ```
pub trait Versioned: Serialize + DeserializeOwned {
    /// The type that the previous release stored.
    type Previous;
    /// The format of the previous type: [`Format::FIRST`], or [`Format::VERSIONED`] if that type has a predecessor too.
    const PREVIOUS: Format<Self::Previous>;
    /// Converts a stored value of the previous type to this type.
    fn upgrade(previous: Self::Previous) -> Self;
    /// Converts this value to the closest value of the previous type, if there is one.
    ///
    /// The result is stored instead of this value only if [`upgrade`](Versioned::upgrade) turns it back into this
    /// value, so nothing is lost. Members that still run the previous release can read the result, which allows a
    /// rolling upgrade.
    ///
    /// If this type has dropped a field, return `None` rather than invent a value for it, because the previous release
    /// would treat the invented value as real.
    fn downgrade(&self) -> Option<Self::Previous>;
}

/// How the values of a type are stored: [`Format::FIRST`] until the type changes, and [`Format::VERSIONED`] from then on.
pub struct Format<T> {
    version: u8,
    /// The number is a guess at the length.
    encode: fn(&T, usize) -> Result<Vec<u8>, postcard::Error>,
    decode: fn(&[u8]) -> Result<T, Unreadable>,
    read: fn(&mut Stream<'_>) -> Result<T, Unreadable>,
    /// The shape of each version, the oldest first.
    shapes: fn() -> Vec<Shape>,
    check: fn(&T, &[Shape]) -> Result<(), String>,
    /// The version of an encoded value, and its hash in that version.
    hash: fn(&[u8]) -> Option<(u8, u64)>,
    digest: fn(&T) -> (u8, Hashed),
    /// A hash that ignores the order of all collections, but not that of fields.
    content: fn(&T) -> u64,
}

impl<T: Serialize + DeserializeOwned> Format<T> {
    /// The plain postcard encoding of the value. This is the default.
    pub const FIRST: Format<T> = Format {
        version: 1,
        encode: |value, room| {
            let mut out = Vec::with_capacity(room);
            crate::encode::append(value, &mut out).map(|()| out)
        },
        decode: |bytes| decode_all(bytes).map_err(Unreadable::Bytes),
        read: |stream| stream.last_value().map_err(Unreadable::Bytes),
        shapes: || Vec::from([Shape::of::<T>()]),
        check: check_written,
        hash: |bytes| Some((1, hash_value(&decode_all::<T>(bytes).ok()?))),
        digest: |value| (1, Hashed::of(value, Order::OfLists)),
        content: |value| Hashed::of(value, Order::Ignored).hash,
    };

    /// Writes a state. Use it to implement [`StateMachine::write`](super::StateMachine::write).
    ///
    /// With [`Format::VERSIONED`], up to three encodings of the value and one copy of it are in memory meanwhile.
    ///
    /// # Panics
    /// As [`write_value`] does.
    pub fn write(&self, value: &T, out: &mut dyn Sink) {
        if self.version == 1 || out.as_hash().is_some() {
            return write_value(value, out);
        }
        if out.accepts(&|readers| check_written(value, readers)) {
            out.write(&self.encode_unchecked(value).expect("a state machine's image can be serialized"));
        }
    }

    /// Reads a state of this version or an earlier version. Use it to implement
    /// [`StateMachine::restore`](super::StateMachine::restore).
    ///
    /// # Errors
    /// As for [`read_value`].
    pub fn read(&self, input: &mut dyn Source) -> Result<T, SourceError> {
        if self.version == 1 {
            return read_value(input);
        }
        input.check_type(&self.shapes)?;
        Stream::run(input, self.read)
    }
}

impl<T: Versioned> Format<T> {
    /// Reads all versions of the type, and writes each value in the oldest version that can hold it.
    pub const VERSIONED: Format<T> = Format {
        version: T::PREVIOUS.version + 1,
        encode: |value, _| encode_versioned(value),
        decode: decode_versioned,
        read: read_versioned,
        shapes: || [T::PREVIOUS.shapes(), Vec::from([Shape::of::<T>()])].concat(),
        check: check_written,
        hash: |bytes| {
            let newest = || Some((T::PREVIOUS.version + 1, hash_value(&decode_versioned::<T>(bytes).ok()?)));
            (T::PREVIOUS.hash)(bytes).or_else(newest)
        },
        digest: digest_versioned,
        content: Format::<T>::FIRST.content,
    };
}

impl<T> Format<T> {
    /// Encodes a command or a response, and checks that it reads back as the same value.
    ///
    /// # Errors
    /// Names the type, and the field or variant at fault.
    pub(super) fn encode(&self, value: &T) -> Result<Vec<u8>, String> {
        self.encode_within(value, 64)
    }

    /// The same, for a caller that does not keep the bytes. Most values fit the first allocation.
    pub(super) fn encode_briefly(&self, value: &T) -> Result<Vec<u8>, String> {
        self.encode_within(value, 1_000)
    }

    fn encode_within(&self, value: &T, capacity: usize) -> Result<Vec<u8>, String> {
        (self.check)(value, &[])?;
        let bytes = (self.encode)(value, capacity).map_err(|error| self.explain(value, &error))?;
        let read = self.decode(&bytes).map_err(|error| self.explain(value, &error))?;
        let again = (self.encode)(&read, bytes.len()).map_err(|error| self.explain(value, &error))?;
        // A hash table iterates in another order after it is read back, so other bytes may be the same value.
        // Empty vectors are not passed to `memcmp`, which takes over 100 ns for a dangling pointer on processors with AVX-512.
        let is_same = again.len() == bytes.len() && (bytes.is_empty() || again == bytes);
        if is_same { Ok(bytes) } else { self.check_content(value, &bytes).map(|()| bytes) }
    }

    /// Checks that a state is not read back as another one. Other failures are left to the trial of its snapshot.
    pub(super) fn check_state(&self, value: &T) -> Result<(), String> {
        self.encode_unchecked(value).map_or(Ok(()), |bytes| self.check_content(value, &bytes))
    }

    fn check_content(&self, value: &T, bytes: &[u8]) -> Result<(), String> {
        let read = || self.decode(bytes).ok().map(|read| (self.content)(&read));
        if read().is_some_and(|read| read != (self.content)(value)) && is_repeatable(read) {
            return Err(self.explain(value, &"it is read as another value"));
        }
        Ok(())
    }

    #[cold]
    fn explain(&self, value: &T, error: &dyn fmt::Display) -> String {
        let shapes = self.shapes();
        let cause = (self.check)(value, &shapes).and(shapes.last().map_or(Ok(()), Shape::check_readable));
        cause.err().unwrap_or_else(|| {
            let name = core::any::type_name::<T>();
            format!(
                "the `Deserialize` of `{name}` must return the value that its `Serialize` wrote ({error})"
            )
        })
    }

    pub(super) fn encode_unchecked(&self, value: &T) -> Result<Vec<u8>, postcard::Error> {
        (self.encode)(value, 64)
    }

    /// Replaces the function that returns the version and the hash of a command. The simulator needs this, because it marks each try.
    #[doc(hidden)]
    #[must_use]
    pub const fn hashed_by(self, hash: fn(&[u8]) -> Option<(u8, u64)>) -> Format<T> {
        Format { hash, ..self }
    }

    /// The fingerprint of a command that this program has encoded.
    pub(super) fn fingerprint(&self, bytes: &[u8]) -> Fingerprint {
        let (stored_version, hash) = (self.hash)(bytes).unwrap_or_default();
        Fingerprint { known_version: self.version, stored_version, hash }
    }

    /// Whether equal commands like this one have equal fingerprints.
    pub(super) fn has_stable_fingerprint(&self, bytes: &[u8]) -> bool {
        is_repeatable(|| (self.hash)(bytes))
    }

    pub(super) fn shapes(&self) -> Vec<Shape> {
        (self.shapes)()
    }

    /// The bytes that this release writes for a value that any release has written. None if they can't be other ones.
    pub(super) fn recode(&self, bytes: &[u8]) -> Option<Vec<u8>> {
        if self.version == 1 { None } else { self.encode(&self.decode(bytes).ok()?).ok() }
    }

    /// The oldest version that can hold a value, and the hash of the value in that version.
    pub(super) fn digest(&self, value: &T) -> (u8, Hashed) {
        (self.digest)(value)
    }

    pub(super) fn decode(&self, bytes: &[u8]) -> Result<T, Unreadable> {
        (self.decode)(bytes)
    }
}

impl<T> fmt::Debug for Format<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Format(version {})", self.version)
    }
}

/// Whether the hash of a decoded value is always the same. It is not if the order of a hash table leaks into it, and then a difference
/// proves nothing. A table of two keys has the same order in all attempts once in eight million calls.
fn is_repeatable<H: PartialEq>(hash: impl Fn() -> H) -> bool {
    let first = hash();
    (1..24).all(|_| hash() == first)
}

fn encode_versioned<T: Versioned>(value: &T) -> Result<Vec<u8>, postcard::Error> {
    let head = [MARK, T::PREVIOUS.version + 1];
    let exact = |value: &T| Hashed::of(value, Order::OfAllButHashTables).hash;
    let mut marked = postcard::to_extend(value, head.to_vec())?;
    if let Some(previous) = value.downgrade() {
        let older = T::PREVIOUS.encode_unchecked(&previous)?;
        // Only what is read back counts: the previous type may have fields that it does not store.
        if let Ok(previous) = T::PREVIOUS.decode(&older)
            && let again = T::upgrade(previous)
            && (postcard::to_extend(&again, head.to_vec())? == marked || exact(&again) == exact(value))
        {
            return Ok(older);
        }
    }
    // A value in postcard never begins with another whole value of its type. So one more byte is enough.
    for _ in 0..2 {
        if T::PREVIOUS.decode(&marked).is_err() {
            return Ok(marked);
        }
        marked.push(0);
    }
    Err(postcard::Error::SerdeSerCustom)
}

fn digest_versioned<T: Versioned>(value: &T) -> (u8, Hashed) {
    let own = Hashed::of(value, Order::OfLists);
    let older = value.downgrade().and_then(|previous| {
        let (version, hashed) = T::PREVIOUS.digest(&previous);
        let is_lossless = Hashed::of(&T::upgrade(previous), Order::OfLists).hash == own.hash;
        is_lossless.then_some((version, Hashed { bytes: hashed.bytes + 2 * own.bytes, ..hashed }))
    });
    older.unwrap_or((T::PREVIOUS.version + 1, own))
}

fn decode_versioned<T: Versioned>(bytes: &[u8]) -> Result<T, Unreadable> {
    let known = T::PREVIOUS.version + 1;
    match (T::PREVIOUS.decode(bytes), bytes) {
        (Ok(previous), _) => Ok(T::upgrade(previous)),
        (Err(_), [MARK, version, value @ ..]) if *version == known => {
            match postcard::take_from_bytes(value).map_err(Unreadable::Bytes)? {
                (value, [] | [0]) => Ok(value),
                (_, _) => Err(Unreadable::Bytes(postcard::Error::DeserializeBadEncoding)),
            }
        }
        (Err(_), &[MARK, found, ..]) if found > known => Err(Unreadable::Newer { found, known }),
        (Err(error), _) => Err(error),
    }
}

/// Decides as [`decode_versioned`] does. Only bytes that may be of two versions are kept in memory, until the older one has failed.
fn read_versioned<T: Versioned>(stream: &mut Stream<'_>) -> Result<T, Unreadable> {
    let known = T::PREVIOUS.version + 1;
    let marked = if let &[MARK, version] = stream.peek(2) { version } else { 1 };
    if marked != known {
        let newer = |error| if marked > known { Unreadable::Newer { found: marked, known } } else { error };
        return (T::PREVIOUS.read)(stream).map(T::upgrade).map_err(newer);
    }
    if let Some(previous) = stream.attempt(T::PREVIOUS.read) {
        return Ok(T::upgrade(previous));
    }
    let (_mark, value): ([u8; 2], T) = stream.value().map_err(Unreadable::Bytes)?;
    match stream.peek(2) {
        [] | [0] => Ok(value),
        _ => Err(Unreadable::Bytes(postcard::Error::DeserializeBadEncoding)),
    }
}

/// Why bytes are no value of a format.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Unreadable {
    Bytes(postcard::Error),
    Newer { found: u8, known: u8 },
}

impl fmt::Display for Unreadable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Unreadable::Bytes(error) => error.fmt(f),
            Unreadable::Newer { found, known } => {
                write!(f, "it is marked as version {found} of its type, and this program has version {known}")
            }
        }
    }
}

#[cfg(test)]
mod tests;

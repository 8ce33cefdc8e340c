//! Reads a recording from its bytes. They may come from anywhere.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::{fmt, mem};

use xxhash_rust::xxh3::xxh3_64;

use super::event::Event;
use super::frame::{self, FORMAT, Kind, OPENING_BYTES};
use super::image::Image;
use super::player::Player;
use super::{Head, MAGIC};
use crate::replica::StateMachine;
use crate::replica::snapshots::{RestoredState, read_sessions};
use crate::snapshot::{Slice, SourceError, read_value};
use crate::types::Instant;

/// Reads a recording.
#[derive(Debug)]
pub struct Reader<'a> {
    file: &'a [u8],
    format: u32,
    /// Where the next frame begins.
    offset: usize,
    head: Head,
    /// The rest of the present frame of events.
    events: &'a [u8],
    now: Instant,
    /// The state that was read and belongs to a later event.
    state: Vec<u8>,
    image_digest: u64,
    ending: Option<Ending>,
}

/// A recorded event, together with the restored state if the event is [`Event::Restored`].
#[derive(Debug)]
pub struct Told<S> {
    /// The time that the replica was given.
    pub now: Instant,
    /// The call.
    pub event: Event<'static>,
    /// The state that was read from a snapshot.
    pub restored: Option<RestoredState<S>>,
}

/// How a recording ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// After a complete frame.
    Whole,
    /// Inside a frame: the process was killed.
    Cut,
    /// At damaged bytes, at this offset of the file. There may be more after them.
    Damaged(u64),
}

/// Why a recording can't be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FormatError {
    /// The file is empty.
    #[error("it is empty: the process was killed when the recording began")]
    Empty,
    /// The file is not a recording.
    #[error("it is no recording")]
    Foreign,
    /// The recording has this unsupported format version.
    #[error("it has format {0}, and this program reads format {FORMAT}: use the version that recorded")]
    Format(u32),
    /// It ends, or is damaged, before its first event.
    #[error("it has no event: its beginning is {0}")]
    NoImage(Ending),
    /// This program can't decode the contents, because another version wrote them.
    #[error(fmt = unreadable)]
    Unreadable {
        /// The header, which identifies the program that wrote the recording.
        head: Option<Head>,
        /// What can't be decoded.
        what: String,
    },
}

fn unreadable(head: &Option<Head>, what: &str, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    match head {
        Some(Head { program, version, build, .. }) => write!(
            f,
            "its content does not fit this program ({what}): {program} {version} recorded it, build {build:016x}; use that one"
        ),
        None => write!(f, "its head can't be read ({what})"),
    }
}

impl fmt::Display for Ending {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Ending::Whole => f.write_str("whole"),
            Ending::Cut => f.write_str("cut off"),
            Ending::Damaged(at) => write!(f, "damaged at byte {at}"),
        }
    }
}

impl<'a> Reader<'a> {
    /// Reads the header of a recording. The header is the same in all format versions, so it can always name the build
    /// that can replay the rest.
    ///
    /// # Errors
    /// [`FormatError`].
    pub fn open(file: &'a [u8]) -> Result<Reader<'a>, FormatError> {
        if file.is_empty() {
            return Err(FormatError::Empty);
        }
        let Some(opening) = file.first_chunk::<OPENING_BYTES>() else {
            let is_ours = MAGIC.starts_with(file) || file.starts_with(MAGIC);
            return Err(if is_ours { FormatError::NoImage(Ending::Cut) } else { FormatError::Foreign });
        };
        let (magic, format) = opening.split_at(MAGIC.len());
        if magic != MAGIC {
            return Err(FormatError::Foreign);
        }
        let format = format.iter().rev().fold(0, |number, byte| number << 8 | u32::from(*byte));
        let (head, offset) = read_head(file)
            .map_err(|error| if format == FORMAT { error } else { FormatError::Format(format) })?;
        let (events, now) = (&file[..0], Instant(0));
        Ok(Reader {
            file,
            format,
            offset,
            head,
            events,
            now,
            state: Vec::new(),
            image_digest: 0,
            ending: None,
        })
    }

    /// The header of the recording.
    #[must_use]
    pub fn head(&self) -> &Head {
        &self.head
    }

    /// A digest of the image with which the recording begins. 0 before [`Reader::player`].
    #[must_use]
    pub fn image_digest(&self) -> u64 {
        self.image_digest
    }

    /// How the recording ends. None before [`Reader::next_event`] has returned None.
    #[must_use]
    pub fn ending(&self) -> Option<Ending> {
        self.ending
    }

    /// Reads the image with which the recording begins. Call it once, before [`Reader::next_event`].
    ///
    /// # Errors
    /// [`FormatError`].
    pub fn player<S: StateMachine<Query = ()>>(&mut self) -> Result<Player<S>, FormatError> {
        self.check_format()?;
        let mut state = Vec::new();
        let image = loop {
            match self.next_frame() {
                Ok((Kind::State, piece)) => state.extend_from_slice(piece),
                Ok((Kind::Image, image)) => break image,
                Ok((Kind::Head | Kind::Events, _)) => return Err(self.unreadable("it has no image")),
                Err(ending) => return Err(FormatError::NoImage(ending)),
            }
        };
        self.image_digest = xxh3_64(image);
        let image: Image = read_value(&mut Slice(image)).map_err(|error| self.unreadable(&error.what))?;
        let content = self.restore(&state).map_err(|error| self.unreadable(&error.what))?;
        Ok(Player::new(image.into_replica(content)))
    }

    /// The next event. None at the end of what can be read; then [`Reader::ending`] says how the recording ends.
    ///
    /// # Errors
    /// [`FormatError::Unreadable`].
    pub fn next_event<S: StateMachine>(&mut self) -> Result<Option<Told<S>>, FormatError> {
        self.check_format()?;
        while self.events.is_empty() {
            match self.next_frame() {
                Ok((Kind::State, piece)) => self.state.extend_from_slice(piece),
                Ok((Kind::Events, events)) => {
                    (self.now, self.events) =
                        postcard::take_from_bytes(events).map_err(|error| self.unreadable(&error))?;
                }
                Ok((Kind::Head | Kind::Image, _)) => return Err(self.unreadable("it has two images")),
                Err(ending) => {
                    self.ending = Some(ending);
                    return Ok(None);
                }
            }
        }
        let ((elapsed, event), rest): ((u64, Event<'static>), _) =
            postcard::take_from_bytes(self.events).map_err(|error| self.unreadable(&error))?;
        self.events = rest;
        self.now = Instant(self.now.0.wrapping_add(elapsed));
        let restored = if let Event::Restored(_, None) = event {
            let state = mem::take(&mut self.state);
            Some(self.restore(&state).map_err(|error| self.unreadable(&error.what))?)
        } else {
            None
        };
        Ok(Some(Told { now: self.now, event, restored }))
    }

    fn check_format(&self) -> Result<(), FormatError> {
        if self.format == FORMAT {
            return Ok(());
        }
        Err(self.unreadable(&format!("it has format {}, and this program replays {FORMAT}", self.format)))
    }

    fn next_frame(&mut self) -> Result<(Kind, &'a [u8]), Ending> {
        if self.offset == self.file.len() {
            return Err(Ending::Whole);
        }
        let (kind, content, next) = frame::read(self.file, self.offset)?;
        self.offset = next;
        Ok((kind, content))
    }

    fn restore<S: StateMachine>(&self, state: &[u8]) -> Result<RestoredState<S>, SourceError> {
        let mut source = Slice(state);
        let sessions = read_sessions(&mut source, state.len() as u64)?;
        Ok(RestoredState { state: S::restore(&mut source)?, sessions })
    }

    fn unreadable(&self, what: &(impl fmt::Display + ?Sized)) -> FormatError {
        FormatError::Unreadable { head: Some(self.head.clone()), what: format!("{what}") }
    }
}

/// The head in the first frame, and the offset after it.
fn read_head(file: &[u8]) -> Result<(Head, usize), FormatError> {
    let (Kind::Head, head, next) = frame::read(file, OPENING_BYTES).map_err(FormatError::NoImage)? else {
        return Err(FormatError::NoImage(Ending::Damaged(OPENING_BYTES as u64)));
    };
    let unreadable = |SourceError { what }| FormatError::Unreadable { head: None, what };
    Ok((read_value(&mut Slice(head)).map_err(unreadable)?, next))
}

//! The parts of a recording, which a thread of the host turns into bytes.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::fmt;

use super::Head;
use super::frame::{self, Kind};
use super::image::Image;
use crate::encode;
use crate::replica::sessions::Sessions;
use crate::replica::snapshots::write_content;
use crate::snapshot::Sink;

/// The state is cut into frames of this size.
const PIECE_BYTES: usize = 256 << 10;

/// A part of a recording. Creating a part is cheap, because [`Part::write`] encodes it later, on any thread.
pub struct Part<I>(pub(super) Content<I>);

pub(super) enum Content<I> {
    /// A recording begins.
    Start(Box<(Head, Image, State<I>)>),
    /// A state that was read from a snapshot. The event comes with the next part.
    Restored(Box<State<I>>),
    /// Events, with one free byte before them.
    Events(Vec<u8>),
}

/// The state machine and the sessions, frozen.
pub(super) struct State<I> {
    pub(super) sessions: Sessions,
    pub(super) image: I,
    pub(super) write: fn(&I, &mut dyn Sink),
}

impl<I> fmt::Debug for Part<I> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.0 {
            Content::Start(_) => "Start",
            Content::Restored(_) => "Restored",
            Content::Events(_) => "Events",
        })
    }
}

impl<I> Part<I> {
    /// Whether a new file begins here.
    #[must_use]
    pub fn is_start(&self) -> bool {
        matches!(self.0, Content::Start(_))
    }

    /// Writes the bytes. All parts of a recording go to one file, in order.
    pub fn write(self, out: &mut dyn Sink) {
        match self.0 {
            Content::Start(start) => {
                let (head, image, state) = *start;
                frame::open(out);
                write_frame(Kind::Head, out, &|body| {
                    encode::append(&head, body).expect("a head has a shape that postcard knows")
                });
                state.write(out);
                write_frame(Kind::Image, out, &|body| image.append_to(body));
            }
            Content::Restored(state) => state.write(out),
            Content::Events(mut body) => frame::write(Kind::Events, &mut body, out),
        }
    }
}

impl<I> State<I> {
    fn write(&self, out: &mut dyn Sink) {
        let mut pieces = Pieces { body: frame::body(), out };
        write_content(&self.sessions, &|out| (self.write)(&self.image, out), &mut pieces);
        pieces.finish();
    }
}

fn write_frame(kind: Kind, out: &mut dyn Sink, fill: &dyn Fn(&mut Vec<u8>)) {
    let mut body = frame::body();
    fill(&mut body);
    frame::write(kind, &mut body, out);
}

/// Cuts bytes into frames.
struct Pieces<'a> {
    body: Vec<u8>,
    out: &'a mut dyn Sink,
}

impl Pieces<'_> {
    fn finish(&mut self) {
        if self.body.len() > 1 {
            frame::write(Kind::State, &mut self.body, self.out);
            self.body.truncate(1);
        }
    }
}

impl Sink for Pieces<'_> {
    fn write(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let room = PIECE_BYTES - self.body.len();
            let (now, later) = bytes.split_at(room.min(bytes.len()));
            self.body.extend_from_slice(now);
            bytes = later;
            if self.body.len() == PIECE_BYTES {
                self.finish();
            }
        }
    }
}

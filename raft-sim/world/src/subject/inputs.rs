//! The inputs of a subject's process.

use crate::steps::Timing;
use crate::world::{Class, Cost, Event, FIRST_MESSAGE_KIND, HEADER_BYTES};

pub(super) enum Input {
    Start,
    Tick,
    /// The process takes the first of the requests that wait for it. One input stands for all of them, however long their queue grows.
    Request,
    /// The present operation of the job with this number ends.
    Operation(u32),
    Datagram(Datagram),
}

#[derive(Clone)]
pub(super) struct Datagram {
    pub(super) from: usize,
    /// The place of its name among those that the subject has declared.
    pub(super) kind: usize,
    /// Its number in the trace.
    pub(super) message: u32,
    pub(super) is_copy: bool,
    pub(super) bytes: Vec<u8>,
}

impl Input {
    pub(super) fn datagram(&self) -> Option<&Datagram> {
        if let Input::Datagram(datagram) = self { Some(datagram) } else { None }
    }
}

impl Event for Input {
    fn kind(&self) -> usize {
        match self {
            Input::Start => 0,
            Input::Tick => 1,
            Input::Request => 2,
            Input::Operation(_) => 3,
            Input::Datagram(datagram) => FIRST_MESSAGE_KIND + datagram.kind,
        }
    }

    fn class(&self) -> Class {
        match self {
            Input::Start => Class::Start,
            Input::Tick | Input::Request => Class::Other,
            Input::Operation(_) => Class::Disk,
            Input::Datagram(datagram) => Class::Message(datagram.from),
        }
    }

    /// The simulator does not know which kinds of message are frequent, so the weather may take all of any kind.
    fn is_rare(&self) -> bool {
        matches!(self, Input::Start | Input::Datagram(_))
    }

    fn cost(&self, _: &Timing) -> Option<Cost> {
        None
    }

    fn wire_bytes(&self) -> u64 {
        HEADER_BYTES + self.datagram().map_or(0, |datagram| datagram.bytes.len() as u64)
    }

    fn copy(&self) -> Option<Input> {
        self.datagram().map(|datagram| Input::Datagram(Datagram { is_copy: true, ..datagram.clone() }))
    }

    fn is_echoed(&self) -> bool {
        self.datagram().is_some()
    }

    fn number(&self) -> Option<u32> {
        self.datagram().map(|datagram| datagram.message)
    }
}

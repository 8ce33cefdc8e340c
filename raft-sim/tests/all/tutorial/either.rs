//! Stands in for the crate `tickets` in the tutorial's simulated test. Its `Hall` is the fixed one, or in a
//! process that has the variable [`FIRST`], the one with the bug. The simulator is compiled anew for each
//! type of state machine, so one type for both halves the build.

use std::cell::Cell;
use std::fmt;

use raft_core::replica::PlainMachine;
use serde::{Deserialize, Deserializer, Serialize};
use tickets::Reply;
pub(super) use tickets::{Command, SEATS};

pub(super) const FIRST: &str = "TUTORIAL_FIRST_HALL";

/// Has the same bytes and the same `Debug` text as the hall inside, so runs are those of the tutorial.
#[derive(Clone, Serialize)]
#[serde(untagged)]
pub(super) enum Hall {
    First(first_tickets::Hall),
    Fixed(tickets::Hall),
}

thread_local! {
    /// Whether the halls of this thread have the bug.
    pub(super) static IS_FIRST: Cell<bool> = Cell::new(std::env::var_os(FIRST).is_some());
}

impl Hall {
    pub(super) fn sold(&self) -> u32 {
        match self {
            Hall::First(hall) => hall.sold(),
            Hall::Fixed(hall) => hall.sold(),
        }
    }
}

impl Default for Hall {
    fn default() -> Hall {
        if IS_FIRST.get() {
            Hall::First(first_tickets::Hall::default())
        } else {
            Hall::Fixed(tickets::Hall::default())
        }
    }
}

impl<'de> Deserialize<'de> for Hall {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Hall, D::Error> {
        match IS_FIRST.get() {
            true => first_tickets::Hall::deserialize(input).map(Hall::First),
            false => tickets::Hall::deserialize(input).map(Hall::Fixed),
        }
    }
}

impl fmt::Debug for Hall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Hall::First(hall) => hall.fmt(f),
            Hall::Fixed(hall) => hall.fmt(f),
        }
    }
}

impl PlainMachine for Hall {
    type Command = Command;
    type Response = Reply;
    type Query = ();
    type Answer = u32;

    fn apply(&mut self, command: Command) -> Reply {
        match self {
            Hall::First(hall) => hall.apply(command),
            Hall::Fixed(hall) => hall.apply(command),
        }
    }

    fn query(&self, (): ()) -> u32 {
        match self {
            Hall::First(hall) => hall.query(()),
            Hall::Fixed(hall) => hall.query(()),
        }
    }
}

//! Two releases of the state machine: the responses of the earlier one have a field that the later one has dropped.
//!
//! A [`Format`](raft_core::replica::Format) belongs to a type, and a second type would compile the replica again. So the thread knows
//! which release runs, while the host handles an event.

use std::cell::Cell;

use raft_core::replica::{self, Format};
use serde::{Deserialize, Serialize};

use super::{Response, Versioned};

/// The release that all processes of a run have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Release {
    /// There is no other one.
    Only,
    Earlier,
    Later,
}

thread_local! {
    static RUNNING: Cell<Release> = const { Cell::new(Release::Only) };
}

/// A release runs on this thread until this is dropped.
pub(crate) struct Running(());

impl Running {
    pub(crate) fn new(release: Release) -> Running {
        RUNNING.set(release);
        Running(())
    }

    pub(crate) fn replace(&mut self, release: Release) {
        RUNNING.set(release);
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        RUNNING.set(Release::Only);
    }
}

/// A response as it is stored. The first two variants have the bytes of a [`Response`].
#[derive(Serialize, Deserialize)]
#[doc(hidden)]
pub enum Stored {
    Changed(Versioned),
    Mismatch(Versioned),
    Remarked(Response, Vec<u8>),
}

#[doc(hidden)]
impl replica::Versioned for Response {
    type Previous = Stored;
    const PREVIOUS: Format<Stored> = Format::FIRST;

    fn upgrade(stored: Stored) -> Response {
        match stored {
            Stored::Changed(held) => Response::Changed(held),
            Stored::Mismatch(held) => Response::Mismatch(held),
            Stored::Remarked(response, _) => response,
        }
    }

    fn downgrade(&self) -> Option<Stored> {
        match (RUNNING.get(), *self) {
            (Release::Only, Response::Changed(held)) => Some(Stored::Changed(held)),
            (Release::Only, Response::Mismatch(held)) => Some(Stored::Mismatch(held)),
            (Release::Earlier, Response::Changed(held) | Response::Mismatch(held)) => {
                Some(Stored::Remarked(*self, vec![0; (held.version.0 % 8 * 16) as usize]))
            }
            (Release::Later, _) => None,
        }
    }
}

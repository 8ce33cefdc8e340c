//! A replica, with what it has said since it last changed. Many events change nothing in it, and several rules ask the same.

use std::cell::Cell;
use std::fmt::{self, Debug};
use std::ops::{Deref, DerefMut};

use raft_core::Instant;

use super::AnyReplica;

/// Each call that could change the replica makes this forget its answers.
#[derive(Clone)]
pub(crate) struct Remembered<'s> {
    replica: Box<dyn AnyReplica + 's>,
    next_tick: Cell<Option<Option<Instant>>>,
    is_drained: bool,
}

impl<'s> Remembered<'s> {
    pub(crate) fn new(replica: Box<dyn AnyReplica + 's>) -> Remembered<'s> {
        Remembered { replica, next_tick: Cell::new(None), is_drained: false }
    }

    pub(crate) fn next_tick(&self) -> Option<Instant> {
        let next = self.next_tick.get().unwrap_or_else(|| self.replica.next_tick());
        self.next_tick.set(Some(next));
        next
    }

    /// The replica has no action left, and the rules have seen its state.
    pub(crate) fn note_drained(&mut self) {
        self.is_drained = true;
    }

    /// Whether nothing has happened to it since [`note_drained`](Remembered::note_drained).
    pub(crate) fn is_drained(&self) -> bool {
        self.is_drained
    }

    /// A call that finds no work changes nothing.
    pub(crate) fn begin_work(&mut self) -> Option<bool> {
        self.replica.begin_work().inspect(|_| self.forget())
    }

    fn forget(&mut self) {
        (self.next_tick, self.is_drained) = (Cell::new(None), false);
    }
}

impl<'s> Deref for Remembered<'s> {
    type Target = dyn AnyReplica + 's;

    fn deref(&self) -> &Self::Target {
        &*self.replica
    }
}

impl DerefMut for Remembered<'_> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        self.forget();
        &mut *self.replica
    }
}

impl Debug for Remembered<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.replica.fmt(f)
    }
}

//! The simulator's own store. It keeps the two promises of a `DiskMachine`, and no more: a crash leaves the last batch that was
//! synced, or some later one.

use std::cell::RefCell;
use std::rc::Rc;

use bytes::Bytes;
use raft_core::replica::store::{Mark, StoreError, Stored};

/// One batch in so many may be durable without a sync.
const UNSYNCED: u64 = 5;

/// A state as a store has it after a crash.
#[derive(Clone, Debug, Default)]
pub(crate) struct Kept {
    pub(crate) stored: Stored,
    /// As in a snapshot. None in a new store.
    pub(crate) state: Option<Bytes>,
}

/// The store of a process.
#[derive(Clone, Debug)]
pub(crate) struct Model {
    /// After the last batch.
    stored: Stored,
    pub(crate) synced: Kept,
    pub(crate) unsynced: Option<Kept>,
    /// The store fails at the operation after so many.
    pub(crate) fails_after: Option<u64>,
    pub(crate) has_failed: bool,
    /// For an owner that does not get the store back: what a crash would leave, and whether an operation has failed.
    report: Option<Rc<RefCell<(Kept, bool)>>>,
}

impl Model {
    pub(crate) fn new(kept: Kept, fails_after: Option<u64>) -> Model {
        Model {
            stored: kept.stored.clone(),
            synced: kept,
            unsynced: None,
            fails_after,
            has_failed: false,
            report: None,
        }
    }

    pub(crate) fn reporting_to(self, report: &Rc<RefCell<(Kept, bool)>>) -> Model {
        Model { report: Some(Rc::clone(report)), ..self }
    }

    pub(crate) fn commit(&mut self, mark: &Mark, state: impl FnOnce() -> Bytes) -> Result<(), StoreError> {
        self.stored.add(mark);
        if mark.index().0.is_multiple_of(UNSYNCED) {
            self.unsynced = Some(Kept { stored: self.stored.clone(), state: Some(state()) });
        }
        self.operate()
    }

    pub(crate) fn sync(&mut self, state: Bytes) -> Result<(), StoreError> {
        self.unsynced = Some(Kept { stored: self.stored.clone(), state: Some(state) });
        self.operate()?;
        self.synced = self.unsynced.take().unwrap_or_default();
        self.report.iter().for_each(|report| _ = report.replace((self.synced.clone(), false)));
        Ok(())
    }

    pub(crate) fn install(&mut self, mark: &Mark, state: Bytes) -> Result<(), StoreError> {
        self.stored = Stored::default();
        self.stored.add(mark);
        self.sync(state)
    }

    /// An operation that fails may have had its effect.
    fn operate(&mut self) -> Result<(), StoreError> {
        let fails = self.fails_after == Some(0);
        self.fails_after = self.fails_after.and_then(|left| left.checked_sub(1));
        self.has_failed |= fails;
        if let Some(report) = self.report.as_ref().filter(|_| fails) {
            report.replace((self.unsynced.as_ref().unwrap_or(&self.synced).clone(), true));
        }
        if fails { Err(StoreError::new("the disk has failed")) } else { Ok(()) }
    }
}

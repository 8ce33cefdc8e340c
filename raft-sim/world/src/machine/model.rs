//! The simulator's own store. It keeps the two promises of a `DiskMachine`, and no more: a crash leaves the last batch that was
//! synced, or some later one. Each [`Call`] can fail, and the store notes one that its contract rules out.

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

/// The methods of a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Call {
    Commit,
    Sync,
    Install,
    Advance,
    Apply,
    Query,
    Freeze,
}

/// A call that will fail.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Failing {
    /// So many calls succeed before it.
    after: u64,
    /// Only these methods count, as bits. Otherwise the rare ones would hardly ever fail.
    calls: u8,
}

impl Failing {
    /// A number picks the methods: those that write, all, or a single one.
    pub(crate) fn drawn(after: u64, number: u64) -> Failing {
        match number % 16 {
            0..5 => Failing { after, calls: 0b111 },
            5..9 => Failing { after, calls: u8::MAX },
            one => Failing { after: after % 8, calls: 1 << (one - 9) },
        }
    }
}

/// The store of a process.
#[derive(Clone, Debug, Default)]
pub(crate) struct Model {
    /// After the last batch.
    pub(crate) stored: Stored,
    pub(crate) synced: Kept,
    pub(crate) unsynced: Option<Kept>,
    pub(crate) failing: Option<Failing>,
    pub(crate) has_failed: bool,
    is_in_batch: bool,
    /// The first call that came after an error, or in a batch in which it has no part.
    pub(crate) misuse: Option<Call>,
}

impl Model {
    pub(crate) fn new(kept: Kept, failing: Option<Failing>) -> Model {
        Model { stored: kept.stored.clone(), synced: kept, failing, ..Model::default() }
    }

    pub(crate) fn commit(&mut self, mark: &Mark, state: impl FnOnce() -> Bytes) -> Result<(), StoreError> {
        self.stored.add(mark);
        if mark.index().0.is_multiple_of(UNSYNCED) {
            self.unsynced = Some(Kept { stored: self.stored.clone(), state: Some(state()) });
        }
        self.call(Call::Commit)
    }

    pub(crate) fn sync(&mut self, state: Bytes) -> Result<(), StoreError> {
        self.settle(Call::Sync, state)
    }

    fn settle(&mut self, call: Call, state: Bytes) -> Result<(), StoreError> {
        self.unsynced = Some(Kept { stored: self.stored.clone(), state: Some(state) });
        self.call(call)?;
        self.synced = self.unsynced.take().unwrap_or_default();
        Ok(())
    }

    pub(crate) fn install(&mut self, mark: &Mark, state: Bytes) -> Result<(), StoreError> {
        self.stored = Stored::default();
        self.stored.add(mark);
        self.settle(Call::Install, state)
    }

    /// A call that fails may have had its effect.
    pub(crate) fn call(&mut self, call: Call) -> Result<(), StoreError> {
        let is_of_batch = matches!(call, Call::Advance | Call::Apply);
        if self.has_failed || (self.is_in_batch && !is_of_batch && call != Call::Commit) {
            self.misuse.get_or_insert(call);
        }
        self.is_in_batch = is_of_batch;
        let is_due = |failing: &mut Failing| {
            failing.calls >> call as u8 & 1 == 1
                && failing.after.checked_sub(1).map(|left| failing.after = left).is_none()
        };
        let fails = self.failing.take_if(is_due).is_some();
        self.has_failed |= fails;
        if fails { Err(StoreError::new("the disk has failed")) } else { Ok(()) }
    }
}

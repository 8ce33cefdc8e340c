//! Shows whether a thread that calls state machines comes back from them.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// Counts the begin and the end of each piece of work, so it is odd during one.
#[derive(Default)]
pub(crate) struct Pulse(AtomicU64);

impl Pulse {
    pub(crate) fn begin(&self) {
        self.0.store(self.0.load(Relaxed) | 1, Relaxed);
    }

    pub(crate) fn end(&self) {
        self.0.store((self.0.load(Relaxed) | 1) + 1, Relaxed);
    }

    /// For another thread: whether the work that it has `seen` at its last call is still under way.
    pub(crate) fn stands_still(&self, seen: &mut Option<u64>) -> bool {
        let count = self.0.load(Relaxed);
        seen.replace(count) == Some(count) && count % 2 == 1
    }
}

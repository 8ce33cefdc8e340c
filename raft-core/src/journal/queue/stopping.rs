//! The last batch of a journal whose member stops for a reason that needs an operator.

use alloc::boxed::Box;

use super::Journal;
use crate::journal::{Batch, StopMarker};

/// A marker that is not durable yet.
#[derive(Clone, Debug)]
pub(super) struct Stopping {
    /// None once the marker's batch has been handed out.
    marker: Option<StopMarker>,
    /// The host is performing a batch: an earlier one, or that of the marker.
    is_busy: bool,
}

impl Journal {
    /// Drops all queued writes, and makes this marker the last batch. Recovery refuses the directory from then on.
    ///
    /// A [`Replica`](crate::replica::Replica) does this by itself. A host of [`Raft`](crate::Raft) calls it after
    /// [`StopReason::Contradicted`](crate::replica::StopReason::Contradicted), and performs batches while the journal
    /// [is recording the stop](Journal::is_recording_stop).
    pub fn record_stop(&mut self, marker: StopMarker) {
        // The host of a shared log writes the marker itself.
        let can_write = !self.is_poisoned && !self.is_shared();
        let stopping = Stopping { marker: Some(marker), is_busy: self.under_way.is_some() };
        self.handle_failure();
        self.stopping = can_write.then(|| Box::new(stopping));
    }

    /// Whether the marker of [`record_stop`](Journal::record_stop) still has to become durable.
    #[must_use]
    pub fn is_recording_stop(&self) -> bool {
        self.stopping.is_some()
    }

    pub(super) fn poll_stop_marker(&mut self) -> Option<Batch> {
        let stopping = self.stopping.as_mut().filter(|stopping| !stopping.is_busy)?;
        stopping.is_busy = true;
        stopping.marker.take().map(|marker| Batch { ops: marker.ops() })
    }

    pub(super) fn note_done_while_stopping(&mut self) {
        self.stopping.take_if(|stopping| stopping.marker.is_none());
        self.stopping.iter_mut().for_each(|stopping| stopping.is_busy = false);
    }
}

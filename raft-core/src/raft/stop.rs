//! How a core stops.

use alloc::boxed::Box;

use super::{Node, Raft};
use crate::action::Action;
use crate::stop::StopReason;

impl Raft {
    /// Whether an image of this node has all of it: there is nothing to report, and no snapshot comes in.
    pub(crate) fn fits_image(&self) -> bool {
        self.node.notices.is_empty() && self.node.receiving.is_none() && self.node.stopped.is_none()
    }

    /// Why the node stopped, if it did. A stopped node returns no more actions.
    #[must_use]
    pub fn stopped(&self) -> Option<&StopReason> {
        self.node.stopped.as_deref()
    }

    /// Reports that the disk has failed. From now on, the node returns no actions and refuses every request.
    pub fn handle_disk_failed(&mut self) {
        self.stop(StopReason::DiskFailed);
    }

    /// Stops the node. Only the first reason counts.
    pub(crate) fn stop(&mut self, reason: StopReason) {
        self.node.stop(reason);
    }
}

impl Node {
    /// See [`Raft::stop`].
    pub(super) fn stop(&mut self, reason: StopReason) {
        self.stopped.get_or_insert_with(|| Box::new(reason));
        // Each change of the members ends: see `take_changes`.
        self.notices.retain(|notice| matches!(notice, Action::ChangeEnded(..)));
    }
}

//! Commands that this node proposed and whose outcome is not known yet.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::Node;
use super::log::Log;
use crate::action::Action;
use crate::invariant::{Checked, check, is_ascending};
use crate::short_queue::ShortQueue;
use crate::types::{Instant, LogId};

/// Open proposals, in the order of their creation and so of their deadlines. Indexes grow within a term. A later term of this
/// node may begin at a lower index than its earlier term ended.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Proposals {
    open: ShortQueue<(LogId, Instant), 1>,
}

impl Proposals {
    pub(crate) fn len(&self) -> usize {
        self.open.len()
    }

    /// Frees spare capacity.
    pub(crate) fn shrink_to_fit(&mut self) {
        self.open.shrink_to_fit();
    }

    pub(crate) fn add(&mut self, id: LogId, deadline: Instant) {
        self.open.push_back((id, deadline));
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.open.front().map(|(_, deadline)| *deadline)
    }

    /// The entries of the log through `last` are committed. Their own proposals end in [`Action::Apply`]. Other proposals that they
    /// [decide](is_decided) are lost, and are returned.
    pub(crate) fn resolve(&mut self, log: &Log, last: LogId) -> Vec<LogId> {
        let mut lost = Vec::new();
        let mut resolves = |id: LogId| {
            if !is_decided(id, last) {
                return false;
            }
            if id.index > last.index || !log.holds(id) {
                lost.push(id);
            }
            true
        };
        while self.open.front().is_some_and(|(id, _)| resolves(*id)) {
            self.open.pop_front();
        }
        let terms = (self.open.front(), self.open.back());
        if let (Some((front, _)), Some((back, _))) = terms
            && front.term != back.term
        {
            self.open.retain(|(id, _)| !resolves(*id));
        }
        lost.sort_unstable_by_key(|id| (id.index, id.term));
        lost
    }

    /// The next proposal whose deadline has passed.
    fn expire(&mut self, now: Instant) -> Option<LogId> {
        let (id, deadline) = self.open.front().copied()?;
        if deadline > now {
            return None;
        }
        self.open.pop_front();
        Some(id)
    }

    /// Whether the outcome of this proposal is still to be reported.
    pub(crate) fn contains(&self, id: LogId) -> bool {
        self.open.get(self.open.partition_point(|(open, _)| *open < id)).is_some_and(|(open, _)| *open == id)
    }

    pub(super) fn check_invariants(&self, node: &Node) -> Checked {
        check(
            is_ascending(self.open.iter().map(|(id, _)| *id)),
            "the proposals are in the order of their entries",
        )?;
        check(
            self.open.iter().all(|(id, _)| id.index > node.applying.handed_out),
            "a proposal ends when its index is handed out",
        )?;
        check(
            self.open.back().is_none_or(|(id, _)| id.term <= node.hard_state.term),
            "no proposal is of a later term",
        )
    }
}

/// Whether the outcome of a proposal is fixed once the entry `committed` is committed. Terms never fall within a log, so no entry of an
/// earlier term can follow that entry.
fn is_decided(proposal: LogId, committed: LogId) -> bool {
    proposal.index <= committed.index || proposal.term < committed.term
}

impl Node {
    /// A snapshot through `last` is installed. This node can't tell whether the snapshot contains the proposals that it covers.
    pub(super) fn end_covered_proposals(&mut self, last: LogId) {
        self.proposals.open.retain(|(id, _)| {
            if is_decided(*id, last) {
                self.notices.push_back(if id.index <= last.index {
                    Action::Unknown(*id)
                } else {
                    Action::Lost(*id)
                });
            }
            !is_decided(*id, last)
        });
    }

    pub(super) fn expire_proposals(&mut self) {
        while let Some(id) = self.proposals.expire(self.now) {
            self.notices.push_back(Action::Unknown(id));
        }
    }
}

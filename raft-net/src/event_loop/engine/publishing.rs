//! The status that handles see.

use std::sync::Arc;

use raft_core::{Instant, Member, RoleName};

use super::Engine;
use crate::error::StopReason;
use crate::status::{NetworkFigures, NodeStatus};
use crate::transport::Figures;

impl Engine {
    /// Whether the configuration is another one than that of the status.
    pub(super) fn has_other_members(&self) -> bool {
        *self.status.borrow().configuration != *self.node.replica().raft().configuration()
    }

    pub(crate) fn publish(&mut self, now: Instant) {
        self.published = now;
        self.is_published = true;
        let mut raft = self.node.replica().status();
        raft.applied = self.node.replica().applied();
        self.disk.entries += raft.durable.0.saturating_sub(self.durable.0);
        self.durable = raft.durable;
        let Figures { datagrams_in, datagrams_out, datagrams_unsent, dropped } = self.figures();
        let network = NetworkFigures {
            datagrams_in,
            datagrams_out,
            datagrams_unsent,
            dropped: dropped.iter().map(|(_, count)| count).sum(),
            ..self.traffic
        };
        for (reason, count) in dropped {
            self.counters.dropped(reason, count);
        }
        self.counters.links(&mut self.node.links());
        for (kind, count) in self.violations.counts() {
            self.counters.violations(kind, count);
        }
        let is_current = self.votes.term == raft.term;
        let votes = |members: &Vec<Member>| if is_current { members.clone() } else { Vec::new() };
        let present = self.node.replica().raft().configuration();
        self.status.send_modify(|status| {
            if *status.configuration != *present {
                status.configuration = Arc::new(present.clone());
            }
            status.raft = raft;
            status.progress = self.node.replica().raft().progress();
            status.waits_for = self.node.replica().raft().waits_for();
            status.votes_for = votes(&self.votes.granted);
            status.votes_against = votes(&self.votes.refused);
            status.elections = self.elections;
            status.disk = self.disk;
            status.network = network;
            status.safety_broken = self.violations.proofs().to_vec();
            status.is_removed = self.node.is_removed();
            status.stopped = self.stopped.clone().filter(|_| self.is_closed);
            if status.stopped.is_some() {
                end_office(status);
            }
        });
        self.counters.publish(&self.status.borrow());
    }
}

/// After a panic, or with its runtime, an engine ends without a last status.
impl Drop for Engine {
    fn drop(&mut self) {
        self.counters.links(&mut std::iter::empty());
        self.status.send_modify(|status| {
            status.stopped.get_or_insert(StopReason::Broken);
            end_office(status);
        });
        self.counters.publish(&self.status.borrow());
    }
}

/// A node that has stopped does not lead, and knows no leader.
pub(super) fn end_office(status: &mut NodeStatus) {
    (status.raft.role, status.raft.leader) = (RoleName::Follower, None);
    status.progress.clear();
}

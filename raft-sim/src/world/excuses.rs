//! Where the [exemptions](crate::exemptions) apply. A fault that no Raft can survive still strikes, and the run goes on. Only if a rule
//! fails that the exemption covers does the run end without a failure.

use super::World;
use crate::exemptions::Exemption;
use crate::failure::{Failure, FailureKind};
use crate::machine::Machine;
use crate::node::Node;
use crate::workload::Workload;

/// What has struck a run.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Excuses {
    /// From now on no rule holds.
    all: Option<Exemption>,
    /// The cluster may have lost its quorum.
    is_quorum_lost: bool,
    /// The history of the clients was judged when writes were lost.
    pub(super) is_history_cut: bool,
    /// A node has said that the election timeout is too short.
    is_advised: bool,
}

impl<S: Machine, W: Workload<S>> World<S, W> {
    /// From now on, any rule may fail.
    pub(super) fn excuse_all(&mut self, exemption: Exemption) {
        if self.excuses.all.is_none() {
            self.trace(None, "outside the fault model", || format!("{exemption:?}"));
            self.excuses.all = Some(exemption);
        }
    }

    /// A fault has struck disks or members. Notes if no leader can be elected any more, even with all nodes.
    pub(super) fn note_quorum(&mut self) {
        if !self.can_elect_with(|node| self.vote_of_disk(node)) {
            self.excuse_progress();
        }
    }

    /// The cluster may never have a leader again.
    pub(super) fn excuse_progress(&mut self) {
        self.excuses.is_quorum_lost = true;
    }

    /// Listens to what the nodes say about their election timeout.
    pub(crate) fn note_advice(&mut self) {
        let (timeout, disk) = (self.setup.settings.election_timeout, &self.setup.disk);
        let is_short = self.round_trip() > timeout || 4 * (disk.sync_steady + disk.sync_latency) > timeout;
        if is_short && !self.excuses.is_advised {
            let running = self.nodes.iter().filter_map(Node::running);
            let mut settings = running.filter_map(|running| running.replica.advice()?.setting());
            self.excuses.is_advised = settings.any(|setting| setting == "election_timeout");
        }
    }

    /// Whether an exemption covers this failure. It is counted then.
    pub(crate) fn excuses(&mut self, failure: &Failure) -> bool {
        let is_of_progress = failure.kind == FailureKind::Liveness && failure.oracle != "busy-loop";
        let is_stuck = is_of_progress && ["liveness", "standstill"].contains(&failure.oracle.as_str());
        let exemption = if is_stuck && self.excuses.is_quorum_lost && !self.can_elect_among(self.reachable())
        {
            Some(Exemption::QuorumLost)
        } else if is_of_progress && self.excuses.is_advised {
            Some(Exemption::ShortTimeout)
        } else {
            self.excuses.all
        };
        exemption.inspect(|exemption| self.counts.exempt(*exemption)).is_some()
    }
}

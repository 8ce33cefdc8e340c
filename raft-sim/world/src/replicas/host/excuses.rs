//! Where the [exemptions](crate::exemptions) apply. A fault that no Raft can survive still strikes, and the run goes on. Only if a rule
//! fails that the exemption covers does the run end without a failure. After a loss that nobody could notice it goes on even then, since
//! the members that know better must still act on what they know.

use raft_sim_oracles::failure::{Breach, FailureKind};
use raft_sim_oracles::oracle::Oracles;

use super::{Hooks, Host};
use crate::cluster::node::Node;
use crate::exemptions::Exemption;

/// Rules that each node can keep by itself, whatever the others have lost.
const OF_ONE_NODE: [&str; 13] = [
    "advice",
    "batch-synced",
    "busy-loop",
    "deadline",
    "disk-operation",
    "disk-use",
    "message-size",
    "one-history",
    "recall-first",
    "ruined-disk",
    "set-back",
    "snapshot-allocated",
    "wire-checksum",
];

/// Those of them that are judged beside two histories. The others miss facts then.
const AFTER_LOSS: [&str; 3] = ["one-history", "recall-first", "set-back"];

/// Whether wrong responses can explain a failure: they have other lengths, so other sessions expire, and other commands are applied.
fn is_of_sessions(Breach { oracle, .. }: &Breach, oracles: &Oracles) -> bool {
    oracle == "session-table" || (oracle == "apply-order" && oracles.skips_differ())
}

/// What has struck a run.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Excuses {
    /// From now on only the rules [`OF_ONE_NODE`] hold.
    all: Option<Exemption>,
    /// The cluster may have lost its quorum.
    is_quorum_lost: bool,
    /// A node has said that a timeout is too short.
    is_advised: bool,
}

impl<'s, F: Hooks<'s>> Host<'_, 's, F> {
    /// From now on, any rule about the cluster may fail.
    pub(in crate::replicas) fn excuse_all(&mut self, exemption: Exemption) {
        if self.excuses.all.is_none() {
            self.env.trace(None, "outside the fault model", || format!("{exemption:?}"));
            self.excuses.all = Some(exemption);
        }
    }

    /// A rule is broken. `Ok` if a loss that nobody could notice explains that, and the run can go on.
    #[cold]
    pub(super) fn tolerate(&mut self, breach: Breach) -> Result<(), Breach> {
        let Some(loss @ (Exemption::UnnoticedRollback | Exemption::SilentLoss)) = self.excuses.all else {
            return Err(breach);
        };
        if breach.kind != FailureKind::Invariant || !self.is_of_cluster(&breach) {
            return Err(breach);
        }
        if !std::mem::replace(&mut self.cluster.has_two_histories, true) {
            self.env.trace(None, "two histories", || breach.what);
            self.env.counts.exempt(loss);
        }
        Ok(())
    }

    fn is_of_cluster(&self, breach: &Breach) -> bool {
        let kept: &[&str] = if self.cluster.has_two_histories { &AFTER_LOSS } else { &OF_ONE_NODE };
        !kept.contains(&breach.oracle.as_str())
    }

    /// Judges the history of the clients now, and never again.
    pub(super) fn cut_history(&mut self, exemption: Exemption) -> Result<(), Breach> {
        self.env.counts.exempt(exemption);
        self.clients.check_history(self.env)?;
        self.clients.cut_history();
        Ok(())
    }

    /// A fault has struck disks or members. Notes if no leader can be elected any more, even with all nodes in reach.
    pub(in crate::replicas) fn note_quorum(&mut self) {
        if !self.scene().can_elect_among(self.scene().reachable()) {
            self.excuse_progress();
        }
    }

    /// The cluster may never have a leader again.
    pub(super) fn excuse_progress(&mut self) {
        self.excuses.is_quorum_lost = true;
    }

    /// Listens to what the nodes say about timeouts that are too short.
    pub(in crate::replicas) fn note_advice(&mut self) {
        let (settings, disk, round_trip) =
            (&self.env.setup.settings, &self.env.setup.disk, self.env.round_trip());
        let syncs = 4 * (disk.sync_steady + disk.sync_latency);
        let prevents_elections = round_trip.max(syncs) > settings.election_timeout;
        let prevents_commands = 2 * round_trip + syncs > settings.proposal_timeout;
        if (prevents_elections || prevents_commands) && !self.excuses.is_advised {
            self.excuses.is_advised = self.names_a_timeout();
        }
    }

    fn names_a_timeout(&self) -> bool {
        let running = self.cluster.nodes.iter().filter_map(Node::running);
        let mut named = running.filter_map(|running| running.replica.advice()?.setting());
        // A node names one setting at a time.
        named.any(|name| name == "election_timeout" || name == "proposal_timeout")
    }

    /// Whether a voter with a priority may lose one election after the other, and a node says why.
    fn may_lose_elections(&self) -> bool {
        !self.scene().can_vote_in_time() && self.names_a_timeout()
    }

    fn has_wrong_data(&self) -> bool {
        (0..self.cluster.nodes.len()).any(|node| self.scene().is_really_wrong(self.scene().differs(node)))
    }

    /// Whether an exemption covers this failure. It is counted then.
    pub(in crate::replicas) fn excuses(&mut self, failure: &Breach) -> bool {
        let is_of_cluster = self.is_of_cluster(failure);
        let is_of_progress = failure.kind == FailureKind::Liveness && is_of_cluster;
        let is_stuck = is_of_progress && ["liveness", "standstill"].contains(&failure.oracle.as_str());
        let exemption = if is_stuck
            && self.excuses.is_quorum_lost
            && !self.scene().can_elect_among(self.scene().reachable())
        {
            Some(Exemption::QuorumLost)
        } else if is_stuck && self.is_state_lost() {
            Some(Exemption::LostState)
        } else if (is_of_progress && self.excuses.is_advised)
            || (failure.oracle == "priority" && self.may_lose_elections())
        {
            Some(Exemption::ShortTimeout)
        } else if is_of_sessions(failure, &self.cluster.oracles) && self.has_wrong_data() {
            Some(Exemption::WrongAnswers)
        } else {
            self.excuses.all.filter(|_| is_of_cluster)
        };
        exemption.inspect(|exemption| self.env.counts.exempt(*exemption)).is_some()
    }
}

//! Where the [exemptions](crate::exemptions) apply. A fault that no Raft can survive still strikes, and the run goes on. Only if a rule
//! fails that the exemption covers does the run end without a failure. After a loss that nobody could notice it goes on even then, since
//! the members that know better must still act on what they know.

use raft_core::replica::store::Misfit;
use raft_core::replica::{DetachError, Outcome};
use raft_core::{Index, RestoreError, Restored};
use raft_sim_oracles::failure::{Breach, FailureKind};
use raft_sim_oracles::oracle::Oracles;

use super::Audit;
use crate::cluster::node::{Node, Running};
use crate::exemptions::Exemption;
use crate::rules::fact::Fact;

/// Rules that each node can keep by itself, whatever the others have lost.
const OF_ONE_NODE: [&str; 11] = [
    "advice",
    "batch-synced",
    "busy-loop",
    "disk-operation",
    "disk-use",
    "message-size",
    "recall-first",
    "ruined-disk",
    "set-back",
    "snapshot-allocated",
    "wire-checksum",
];

/// Those of them that are judged beside two histories. The others miss facts then.
const AFTER_LOSS: [&str; 2] = ["recall-first", "set-back"];

/// Whether wrong responses can explain a failure: they have other lengths, so other sessions expire, and other commands are applied.
fn is_of_sessions(Breach { oracle, .. }: &Breach, oracles: &Oracles) -> bool {
    oracle == "session-table" || (oracle == "apply-order" && oracles.skips_differ())
}

/// What has struck a run.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::replicas) struct Excuses {
    /// From now on only the rules [`OF_ONE_NODE`] hold.
    all: Option<Exemption>,
    /// The cluster may have lost its quorum.
    pub(in crate::replicas) is_quorum_lost: bool,
    /// A node has said that a timeout is too short.
    pub(in crate::replicas) is_advised: bool,
}

impl Audit<'_, '_> {
    /// What has struck before the rules see this fact.
    #[inline(always)]
    pub(super) fn explain_excuses(&mut self, fact: Fact<'_>) {
        match fact {
            Fact::Beyond { exemption } => self.excuse_all(exemption),
            Fact::Listened => self.note_advice(),
            Fact::Wiped { .. } => self.note_quorum(),
            Fact::Refuses { node, error } => self.note_refused_start(node, error),
            Fact::StoppedForDifference { node } => self.note_majority(node),
            _ => {}
        }
    }

    /// What follows from a fact that has broken no rule.
    #[inline(always)]
    pub(super) fn follow_excuses(&mut self, fact: Fact<'_>) -> Result<(), Breach> {
        match fact {
            Fact::Joint { .. } => self.note_quorum(),
            Fact::Answers { node, outcome: Outcome::Done(_) | Outcome::Answer(..), .. } => {
                self.note_answer_from_state(node)?
            }
            Fact::Founds { node, restored } => self.note_founding(node, restored)?,
            _ => {}
        }
        Ok(())
    }

    fn note_refused_start(&mut self, node: usize, error: &DetachError) {
        let one = &self.cluster.nodes[node];
        match error {
            DetachError::Misfit(Misfit::Behind { .. }) if one.has_lost_store => {
                self.excuse_all(Exemption::LostState)
            }
            DetachError::Misfit(Misfit::Ahead { .. }) if one.has_lost_log => {
                self.excuse_all(Exemption::LostState)
            }
            DetachError::Restore(RestoreError::Config(_))
                if self.env.setup.may_overfill(self.cluster.nodes.len() as u64) =>
            {
                self.excuse_all(Exemption::RefusedFounding)
            }
            _ => {}
        }
    }

    /// A node has stopped because its state differs from that of a majority, which may be wrong.
    fn note_majority(&mut self, node: usize) {
        let is_outvoted =
            |running: &Running<'_>| self.rules.divergence.is_outvoted_by_right(&*running.replica);
        if !self.scene().differs(node) && self.cluster.nodes[node].running().is_some_and(is_outvoted) {
            self.excuse_all(Exemption::WrongMajority);
        }
    }

    /// A node answers a client from its state. If that is wrong, the history is judged up to this answer.
    fn note_answer_from_state(&mut self, node: usize) -> Result<(), Breach> {
        if !self.scene().is_really_wrong(self.scene().differs(node)) {
            return Ok(());
        }
        self.env.counts.hit("answers from a wrong state");
        self.cut_history(Exemption::WrongAnswers)
    }

    /// The disk on which the cluster is founded anew may lack committed entries.
    fn note_founding(&mut self, node: usize, restored: &Restored) -> Result<(), Breach> {
        if self.cluster.oracles.begin_epoch(node, restored, &self.env.machines[node].disk) {
            return Ok(());
        }
        self.env.counts.hit("clusters founded anew without some committed entries");
        self.cut_history(Exemption::WritesLost)
    }

    /// From now on, any rule about the cluster may fail.
    pub(super) fn excuse_all(&mut self, exemption: Exemption) {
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
    fn cut_history(&mut self, exemption: Exemption) -> Result<(), Breach> {
        self.env.counts.exempt(exemption);
        self.clients.check_history(self.env)?;
        self.clients.cut_history();
        Ok(())
    }

    /// A fault has struck disks or members. Notes if no leader can be elected any more, even with all nodes in reach.
    pub(super) fn note_quorum(&mut self) {
        if !self.scene().can_elect_among(self.scene().reachable()) {
            self.excuses.is_quorum_lost = true;
        }
    }

    /// Listens to what the nodes say about timeouts that are too short.
    fn note_advice(&mut self) {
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

    /// Whether a node in reach needs a state that no voter in reach can make.
    fn is_state_lost(&self) -> bool {
        let (scene, nodes) = (self.scene(), &self.cluster.nodes);
        let reached = || crate::schedule::nodes_of(scene.reachable());
        let can_make = |node: usize, through: Index| {
            let votes = self.cluster.roll.live().all(|live| live.is_voter(self.cluster.members[node]));
            let is_whole = nodes[node].lacks_state.is_none() && !nodes[node].damaged;
            votes && is_whole && self.cluster.oracles.durable_end(node) >= through
        };
        let mut lacking = reached().filter_map(|node| nodes[node].lacks_state);
        lacking.any(|through| !reached().any(|node| can_make(node, through)))
    }

    /// Whether a voter in reach can win an election. One on an old copy of its disk asks the members of that time, which may be gone.
    fn has_candidate(&self) -> bool {
        let (scene, cluster) = (self.scene(), &*self.cluster);
        crate::schedule::nodes_of(scene.reachable()).any(|node| {
            cluster.roll.live().any(|live| live.is_voter(cluster.members[node]))
                && !cluster.nodes[node].damaged
                && !self.rollbacks.old_members(node).is_some_and(|old| scene.asks_in_vain(node, old))
        })
    }

    /// Whether an exemption covers this failure. It is counted then.
    pub(in crate::replicas) fn excuses(&mut self, failure: &Breach) -> bool {
        let is_of_cluster = self.is_of_cluster(failure);
        let is_of_progress = failure.kind == FailureKind::Liveness && is_of_cluster;
        let is_stuck = is_of_progress && ["liveness", "standstill"].contains(&failure.oracle.as_str());
        let exemption = if is_stuck
            && self.excuses.is_quorum_lost
            && !(self.scene().can_elect_among(self.scene().reachable()) && self.has_candidate())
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

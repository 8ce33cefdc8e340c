//! Replicas whose state is wrong, and nobody knows it: `apply` was not deterministic, or a bit of the memory flipped.
//!
//! The difference is in the digest and in each snapshot of the state, so restarts keep it and leaders spread it. In some runs the data
//! are wrong too, and so the answers, which no Raft could make right. Once a majority has compared its digests with those of the node, the
//! node must stop at once, and a node whose state is right never does. The operator restarts a node that stops, and removes its snapshots if
//! it stops again.

use std::collections::BTreeMap;

use raft_core::message::{Message, StateDigest};
use raft_core::replica::StopReason;
use raft_core::{Boot, Index, Member};

use super::Host;
use crate::counts::{Effect, Tally};
use crate::disk_ops::SNAPSHOTS;
use crate::env::Crash;
use crate::erased::AnyReplica;
use crate::exemptions::Exemption;
use crate::failure::{Breach, FailureKind};
use crate::oracle::is_quorum;
use crate::schedule::{Target, nodes_of};
use crate::swarm::Noise;

/// How many digests of a member are compared. The core remembers more.
const COMPARED: usize = 16;

/// What a node with a wrong state has said about it, and what it has heard of the others.
#[derive(Clone, Debug, Default)]
pub(super) struct Comparisons {
    own: BTreeMap<Index, StateDigest>,
    /// With the boot of the member: after a restart its state may be another one.
    others: BTreeMap<Member, (Boot, BTreeMap<Index, StateDigest>)>,
}

/// A node of the healed core must have noticed after so many digests.
const DIGESTS: u64 = 3;
/// The same, if links lose or delay some of them.
const LOSSY_DIGESTS: u64 = 32;

impl Host<'_, '_> {
    /// The state of a node differs from now on.
    pub(super) fn diverge(&mut self, target: Target, number: u64) {
        for node in self.targets(target).into_iter().take(1) {
            if let Some(running) = self.cluster.nodes[node].running_mut() {
                running.replica.observations_mut().diverge(number | 1);
                if self.env.deployment.has_wrong_answers {
                    running.replica.lose_data();
                }
                self.env.counts.add(Effect::Divergences);
                (self.cluster.has_diverged, self.cluster.nodes[node].has_differed) = (true, false);
                self.cluster.comparisons[node] = Comparisons::default();
                self.env.trace(Some(node), "diverged", String::new);
            }
        }
    }

    /// A node has stopped because its state differs from that of a majority.
    pub(super) fn stopped_for_difference(&mut self, node: usize) -> Result<(), Breach> {
        if !self.differs(node) {
            if self.cluster.nodes[node]
                .running()
                .is_some_and(|running| self.is_outvoted_by_right(&*running.replica))
            {
                self.excuse_all(Exemption::WrongMajority);
            }
            let what =
                format!("n{} has the right state, and stops because others have a wrong one", node + 1);
            return Err(Breach::new(FailureKind::Invariant, "divergence", what));
        }
        self.env.counts.add(Effect::DivergencesNoticed);
        self.crash(node, Crash::Kill { down: None })?;
        let (one, disk) = (&mut self.cluster.nodes[node], &mut self.env.machines[node].disk);
        if std::mem::replace(&mut one.has_differed, true) {
            let snapshots: Vec<String> =
                disk.names().filter(|name| name.starts_with(SNAPSHOTS)).map(str::to_owned).collect();
            if snapshots.iter().filter(|name| disk.lose(name)).count() > 0 {
                one.rot_unread = true;
                self.rotted(node, Effect::FilesGone, "the operator removes its snapshots");
            }
        }
        Ok(())
    }

    /// Whether a replica has stopped because of a digest that a majority with the right to count has sent.
    fn is_outvoted_by_right(&self, replica: &dyn AnyReplica) -> bool {
        let Some(StopReason::Differs { theirs, .. }) = replica.stopped() else { return false };
        let witnesses = self.cluster.wrong_witnesses.get(&(theirs.last.index, theirs.state));
        witnesses.is_some_and(|witnesses| {
            is_quorum(replica.raft().configuration(), |member| witnesses.contains(member))
        })
    }

    /// Whether the state of a node is wrong.
    pub(super) fn differs(&self, node: usize) -> bool {
        self.cluster.nodes[node].running().is_some_and(|running| running.replica.observations().differs())
    }

    /// Whether the data of a state are wrong, and not only its digest.
    pub(super) fn is_really_wrong(&self, differs: bool) -> bool {
        differs && self.env.deployment.has_wrong_answers
    }

    /// A node answers a client from its state. If that is wrong, the history is judged up to this answer.
    pub(super) fn note_answer_from_state(&mut self, node: usize) -> Result<(), Breach> {
        if !self.is_really_wrong(self.differs(node)) {
            return Ok(());
        }
        self.env.counts.tally(Tally::WrongAnswers);
        self.cut_history(Exemption::WrongAnswers)
    }

    /// A node with a wrong state tells its digest.
    pub(super) fn note_own_digest(&mut self, node: usize, message: &Message) {
        let Message::StateDigest(digest) = *message else { return };
        let Some(running) = self.cluster.nodes[node].running().filter(|_| self.differs(node)) else { return };
        let (copies, at) = running.copied;
        // A copy of a leader's state has the right to count after it has been compared for a while, or after a restart.
        let is_fresh =
            copies > 0 && running.replica.applied().0 < at.0 + 2 * self.env.setup.settings.digest_every;
        if !is_fresh {
            self.cluster
                .wrong_witnesses
                .entry((digest.last.index, digest.state))
                .or_default()
                .insert(self.cluster.members[node]);
        }
        insert(&mut self.cluster.comparisons[node].own, digest);
    }

    /// A snapshot has replaced the state of a node.
    pub(super) fn note_new_state(&mut self, node: usize) {
        self.cluster.comparisons[node] = Comparisons::default();
        let taken = self.digests_taken(node);
        if let Some(before) = self.cluster.digests_before.get_mut(node) {
            *before = taken.max(*before);
        }
    }

    /// The state of the leader becomes wrong, and so many followers ask for it that they are a majority with it.
    pub(super) fn spread_wrong_state(&mut self) -> Result<(), Breach> {
        let Some(leader) = self.cluster.leader() else { return Ok(()) };
        self.env.counts.tally(Tally::WrongLeaders);
        let number = self.env.choices.below(self.env.fault_stream, u64::MAX);
        self.diverge(Target::Leader, number);
        let members = self.cluster.members_of(self.env.all());
        let mut followers = nodes_of(members & !(1 << leader)).take(members.count_ones() as usize / 2);
        followers.try_for_each(|node| self.damage_one_state(node, self.env.setup.settings.election_timeout))
    }

    /// A node hears a digest of a member, and takes it.
    pub(super) fn note_digest(&mut self, node: usize, (from, in_boot): (Member, Boot), digest: StateDigest) {
        let Some(running) = self.cluster.nodes[node].running().filter(|_| self.differs(node)) else { return };
        // A node need not remember what strangers say. One that joins knows no member yet.
        let configuration = running.replica.raft().configuration();
        if !configuration.names(from) {
            return;
        }
        self.cluster.comparisons[node].others.retain(|member, _| configuration.names(*member));
        let (boot, digests) = self.cluster.comparisons[node].others.entry(from).or_default();
        if *boot != in_boot {
            (*boot, *digests) = (in_boot, BTreeMap::new());
        }
        insert(digests, digest);
    }

    /// A node that goes on has no majority against it.
    pub(super) fn check_outvoted(&self, node: usize) -> Result<(), Breach> {
        let Some(running) = self.cluster.nodes[node].running().filter(|_| self.differs(node)) else {
            return Ok(());
        };
        let (configuration, Comparisons { own, others }) =
            (running.replica.raft().configuration(), &self.cluster.comparisons[node]);
        let of = |member: Member, index| others.get(&member).and_then(|(_, digests)| digests.get(&index));
        for (index, ours) in own {
            let mut theirs = others.keys().filter_map(|member| of(*member, *index));
            let outvotes = |theirs: &&StateDigest| {
                *theirs != ours && is_quorum(configuration, |member| of(member, *index) == Some(theirs))
            };
            if let Some(theirs) = theirs.find(outvotes) {
                let what =
                    format!("n{} has {ours}, knows that a majority has {theirs}, and goes on", node + 1);
                return Err(Breach::new(FailureKind::Invariant, "divergence", what));
            }
        }
        Ok(())
    }

    /// The number of the last digest that a node took, counted from the beginning of the log.
    fn digests_taken(&self, node: usize) -> u64 {
        let applied = self.cluster.nodes[node].running().map_or(0, |running| running.replica.applied().0);
        applied.checked_div(self.env.setup.settings.digest_every).unwrap_or(0)
    }

    /// The core is healed: from now on, digests arrive.
    pub(super) fn note_digests(&mut self) {
        self.cluster.digests_before =
            (0..self.cluster.nodes.len()).map(|node| self.digests_taken(node)).collect();
    }

    /// At the end, no node of the healed core has a wrong state, if its peers could tell it.
    pub(super) fn check_divergence(&self) -> Result<(), Breach> {
        let core = self.reachable();
        let members = self.cluster.members_of(core);
        let digests = if self.env.setup.network.noise == Noise::default() { DIGESTS } else { LOSSY_DIGESTS };
        let is_outvoted = |odd: usize| {
            let configuration = self.cluster.configuration_of(core);
            let is_witness = |node: usize| {
                node != odd
                    && !self.differs(node)
                    && self.cluster.nodes[node].running().is_some_and(|running| running.copied.0 == 0)
            };
            is_quorum(configuration, |member| {
                nodes_of(members).any(|node| is_witness(node) && self.cluster.members[node] == member)
            })
        };
        let is_late = |node: &usize| {
            let before = self.cluster.digests_before.get(*node).copied().unwrap_or(u64::MAX);
            self.differs(*node)
                && self.digests_taken(*node) >= before.saturating_add(digests)
                && is_outvoted(*node)
        };
        match nodes_of(members).find(is_late) {
            None => Ok(()),
            Some(node) => {
                let what = format!("n{} has another state than the others, and goes on", node + 1);
                Err(Breach::new(FailureKind::Invariant, "divergence", what))
            }
        }
    }
}

fn insert(digests: &mut BTreeMap<Index, StateDigest>, digest: StateDigest) {
    digests.insert(digest.last.index, digest);
    if digests.len() > COMPARED {
        digests.pop_first();
    }
}

//! Once a majority has compared its digests with those of a node whose state is wrong, the node must stop at once. A node whose state
//! is right never does. A copy of a leader's state is no second opinion, so it tells no digest before it has compared some.

use raft_core::message::{DigestRequest, Envelope, Message, StateDigest};
use raft_core::replica::StopReason;
use raft_core::{Boot, Index, Member, MemberSet, Violation};
use raft_sim_oracles::failure::{Breach, FailureKind};
use raft_sim_oracles::oracle::is_quorum;
use raft_sim_oracles::sorted::Map;

use crate::cluster::{ByNode, Scene};
use crate::erased::AnyReplica;
use crate::rules::fact::Fact;
use crate::schedule::nodes_of;
use crate::swarm::Noise;

/// How many digests of a member are compared. The core remembers more.
const COMPARED: usize = 16;
/// No restart cures a node whose log is of another history. So a healed run ends after so many stops.
const STOPS_MAX: u64 = 1_000;

/// What a node with a wrong state has said about it, and what it has heard of the others.
#[derive(Clone, Debug, Default)]
struct Comparisons {
    own: Map<Index, StateDigest>,
    /// With the boot of the member: after a restart its state may be another one.
    others: Map<Member, (Boot, Map<Index, StateDigest>)>,
}

/// Once the faults have ended, a node that can reach the majority must detect its divergence within this number of digests,
/// or within this number of intervals without a new entry.
const DIGESTS: u64 = 3;

/// The same, if links lose or delay some of them.
const LOSSY_DIGESTS: u64 = 32;

/// What the nodes have said about wrong states.
#[derive(Clone, Debug, Default)]
pub(crate) struct Divergence {
    /// By index and digest: the members that have spoken for a wrong state with the right to count.
    wrong_witnesses: Map<(Index, u64), MemberSet>,
    comparisons: ByNode<Comparisons>,
    /// By node: how many digests it had taken when the core was healed.
    digests_before: Vec<u64>,
    /// By node: the last entry that it had applied when its state became wrong.
    wrong_after: ByNode<Index>,
    /// By node: the last entry that it has applied, and since when.
    settled: ByNode<(Index, u64)>,
    healed_at: Option<u64>,
    /// How often a node has stopped since then.
    stops: u64,
    /// A leader has asked the others to compare their states.
    has_announced: bool,
}

impl Divergence {
    #[inline(always)]
    pub(in crate::rules) fn see(&mut self, fact: Fact<'_>, scene: Scene<'_>) -> Result<(), Breach> {
        match fact {
            Fact::Diverged { node } => {
                (self.comparisons[node], self.wrong_after[node]) =
                    (Comparisons::default(), applied(scene, node));
            }
            Fact::Sent { node, envelope: Envelope { message: Message::StateDigest(digest), .. } } => {
                check_witness(scene, node, digest.last.index)?;
                self.note_own_digest(scene, node, *digest)
            }
            Fact::Sent {
                envelope: Envelope { message: Message::DigestRequest(DigestRequest::At(_)), .. },
                ..
            } => {
                self.has_announced = true;
            }
            // A digest that leaves no majority possible is reported, and counts all the same.
            Fact::Took { node, envelope, result: Ok(()) | Err(Violation::StatesDiffer { .. }), .. } => {
                if let Message::StateDigest(digest) = envelope.message {
                    self.note_digest(scene, node, (envelope.from, envelope.from_boot), digest);
                }
            }
            Fact::Handled { node } if scene.differs(node) => {
                if self.settled[node].0 != applied(scene, node) {
                    self.settled[node] = (applied(scene, node), scene.env.now);
                }
                self.check_outvoted(scene, node)?;
            }
            Fact::Restored { node, .. } | Fact::Opened { node, .. } => self.note_new_state(scene, node),
            Fact::StoppedForDifference { node } => {
                self.stops += u64::from(scene.env.is_healed());
                if self.stops > STOPS_MAX {
                    let what = format!("n{} stops again and again, since its state differs", node + 1);
                    return Err(Breach::new(FailureKind::Liveness, "liveness", what));
                }
                if !scene.differs(node) {
                    let does = "has the right state, and stops because others have a wrong one";
                    return Err(diverged(node, does));
                }
            }
            Fact::Healed => self.note_digests(scene),
            Fact::Finished => self.check_compared(scene).and(self.check_divergence(scene))?,
            _ => {}
        }
        Ok(())
    }

    /// Whether a replica has stopped because of a digest that a majority with the right to count has sent.
    pub(crate) fn is_outvoted_by_right(&self, replica: &dyn AnyReplica) -> bool {
        let Some(StopReason::Differs { theirs, .. }) = replica.stopping() else { return false };
        let witnesses = self.wrong_witnesses.get(&(theirs.last.index, theirs.state));
        witnesses.is_some_and(|witnesses| {
            is_quorum(replica.raft().configuration(), |member| witnesses.contains(member))
        })
    }

    /// A node with a wrong state tells its digest.
    fn note_own_digest(&mut self, scene: Scene<'_>, node: usize, digest: StateDigest) {
        if scene.running(node).is_none() || !scene.differs(node) {
            return;
        }
        if !is_fresh_copy(scene, node) {
            self.wrong_witnesses
                .entry((digest.last.index, digest.state))
                .or_default()
                .insert(scene.cluster.members[node]);
        }
        insert(&mut self.comparisons[node].own, digest);
    }

    /// A snapshot has replaced the state of a node.
    fn note_new_state(&mut self, scene: Scene<'_>, node: usize) {
        self.comparisons[node] = Comparisons::default();
        self.settled[node].1 = scene.env.now;
        let taken = digests_taken(scene, node);
        if let Some(before) = self.digests_before.get_mut(node) {
            *before = taken.max(*before);
        }
    }

    /// A node hears a digest of a member, and takes it.
    fn note_digest(
        &mut self,
        scene: Scene<'_>,
        node: usize,
        (from, in_boot): (Member, Boot),
        digest: StateDigest,
    ) {
        let Some(running) = scene.running(node).filter(|_| scene.differs(node)) else {
            return;
        };
        // A node need not remember what strangers say. One that joins knows no member yet.
        let configuration = running.replica.raft().configuration();
        if !configuration.names(from) {
            return;
        }
        self.comparisons[node].others.retain(|member, _| configuration.names(*member));
        let (boot, digests) = self.comparisons[node].others.entry(from).or_default();
        if *boot != in_boot {
            (*boot, *digests) = (in_boot, Map::new());
        }
        insert(digests, digest);
    }

    /// A node that goes on has no majority against it.
    fn check_outvoted(&self, scene: Scene<'_>, node: usize) -> Result<(), Breach> {
        let Some(running) = scene.running(node).filter(|_| scene.differs(node)) else {
            return Ok(());
        };
        let (configuration, Comparisons { own, others }) =
            (running.replica.raft().configuration(), &self.comparisons[node]);
        let of = |member: Member, index| others.get(&member).and_then(|(_, digests)| digests.get(&index));
        for (index, ours) in own {
            let mut theirs = others.keys().filter_map(|member| of(*member, *index));
            let outvotes = |theirs: &&StateDigest| {
                *theirs != ours && is_quorum(configuration, |member| of(member, *index) == Some(theirs))
            };
            if let Some(theirs) = theirs.find(outvotes) {
                let does = format!("has {ours}, knows that a majority has {theirs}, and goes on");
                return Err(diverged(node, &does));
            }
        }
        Ok(())
    }

    /// The core is healed: from now on, digests arrive.
    fn note_digests(&mut self, scene: Scene<'_>) {
        self.digests_before = (0..scene.cluster.nodes.len()).map(|node| digests_taken(scene, node)).collect();
        self.healed_at = Some(scene.env.now);
    }

    /// A cluster without faults compares its states by time too, and not only at the multiples of `digest_every`.
    fn check_compared(&self, scene: Scene<'_>) -> Result<(), Breach> {
        let (settings, nodes) = (&scene.env.setup.settings, scene.cluster.nodes.len() as u64);
        let has_other_writes =
            scene.cluster.oracles.committed().0.checked_rem(settings.digest_every) > Some(0);
        let has_company = scene.cluster.members_of(scene.reachable()).count_ones() > 1;
        let has_had_time = scene.env.now > DIGESTS * settings.comparison_interval(nodes);
        if !self.has_announced && scene.is_faultless() && has_other_writes && has_company && has_had_time {
            return Err(diverged(
                0,
                "and its cluster have not compared their states since their last writes",
            ));
        }
        Ok(())
    }

    /// At the end, no node of the healed core has a wrong state, if its peers could tell it.
    fn check_divergence(&self, scene: Scene<'_>) -> Result<(), Breach> {
        let core = scene.reachable();
        let members = scene.cluster.members_of(core);
        let digests = if scene.env.setup.network.noise == Noise::default() { DIGESTS } else { LOSSY_DIGESTS };
        let is_outvoted = |odd: usize| {
            let configuration = scene.cluster.configuration_of(core);
            let is_witness = |node: usize| {
                node != odd
                    && !scene.differs(node)
                    && scene.running(node).is_some_and(|running| running.copied.0 == 0)
            };
            is_quorum(configuration, |member| {
                nodes_of(members).any(|node| is_witness(node) && scene.cluster.members[node] == member)
            })
        };
        let is_late = |node: &usize| {
            let before = self.digests_before.get(*node).copied().unwrap_or(u64::MAX);
            let (last, since) = self.settled[*node];
            let settings = &scene.env.setup.settings;
            let interval = settings.comparison_interval(scene.cluster.nodes.len() as u64);
            let has_waited = settings.digest_every > 0
                && self.healed_at.is_some_and(|healed_at| since >= healed_at)
                && last > self.wrong_after[*node]
                && scene.env.now - since >= digests * interval;
            scene.differs(*node)
                && (has_waited || digests_taken(scene, *node) >= before.saturating_add(digests))
                && is_outvoted(*node)
        };
        match nodes_of(members).find(is_late) {
            None => Ok(()),
            Some(node) => Err(diverged(node, "has another state than the others, and goes on").at(node)),
        }
    }
}

/// A node tells the digest of its state at this index. Only a new member may hear that of a fresh copy, from its leader.
fn check_witness(scene: Scene<'_>, node: usize, index: Index) -> Result<(), Breach> {
    let Some(running) = scene.running(node) else { return Ok(()) };
    let at = running.copied.1;
    let may_be_new = || running.replica.raft().is_leader() && scene.env.has_changes;
    if index <= at || !is_fresh_copy(scene, node) || may_be_new() {
        return Ok(());
    }
    Err(diverged(node, &format!("has copied a state at {at}, and already sends its digest for {index}")))
}

/// Whether a node's state is a copy of a leader's, and has been compared too rarely to count. A restart ends that.
fn is_fresh_copy(scene: Scene<'_>, node: usize) -> bool {
    let Some(running) = scene.running(node) else { return false };
    let ((copies, at), applied) = (running.copied, running.replica.applied());
    let has_digest = |index: &u64| running.replica.digest_at(Index(*index)).is_some();
    copies > 0
        && applied.0 < at.0 + 2 * scene.env.setup.settings.digest_every
        && (at.0..=applied.0).filter(has_digest).count() < 3
}

/// The number of the last digest that a node took, counted from the beginning of the log.
fn digests_taken(scene: Scene<'_>, node: usize) -> u64 {
    applied(scene, node).0.checked_div(scene.env.setup.settings.digest_every).unwrap_or(0)
}

fn applied(scene: Scene<'_>, node: usize) -> Index {
    scene.running(node).map_or(Index(0), |running| running.replica.applied())
}

fn insert(digests: &mut Map<Index, StateDigest>, digest: StateDigest) {
    digests.insert(digest.last.index, digest);
    if digests.len() > COMPARED {
        digests.pop_first();
    }
}

fn diverged(node: usize, does: &str) -> Breach {
    Breach::new(FailureKind::Invariant, "divergence", format!("n{} {does}", node + 1))
}

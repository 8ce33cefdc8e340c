//! Once a majority has compared its digests with those of a node whose state is wrong, the node must stop at once. A node whose state
//! is right never does. A copy of a leader's state is no second opinion, so it tells no digest before it has compared some.

use raft_core::message::{Envelope, Message, StateDigest};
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

/// A node of the healed core must have noticed after so many digests.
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
    /// How often a node has stopped since then.
    stops: u64,
}

impl Divergence {
    #[inline(always)]
    pub(in crate::rules) fn see(&mut self, fact: Fact<'_>, scene: Scene<'_>) -> Result<(), Breach> {
        match fact {
            Fact::Diverged { node } => self.comparisons[node] = Comparisons::default(),
            Fact::Sent { node, envelope: Envelope { message: Message::StateDigest(digest), .. } } => {
                check_witness(scene, node, digest.last.index)?;
                self.note_own_digest(scene, node, *digest)
            }
            // A digest that leaves no majority possible is reported, and counts all the same.
            Fact::Took { node, envelope, result: Ok(()) | Err(Violation::StatesDiffer { .. }), .. } => {
                if let Message::StateDigest(digest) = envelope.message {
                    self.note_digest(scene, node, (envelope.from, envelope.from_boot), digest);
                }
            }
            Fact::Handled { node } => self.check_outvoted(scene, node)?,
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
            Fact::Finished => self.check_divergence(scene)?,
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
        let Some(running) = scene.running(node).filter(|_| scene.differs(node)) else {
            return;
        };
        let (copies, at) = running.copied;
        // A copy of a leader's state has the right to count after it has been compared for a while, or after a restart.
        let is_fresh =
            copies > 0 && running.replica.applied().0 < at.0 + 2 * scene.env.setup.settings.digest_every;
        if !is_fresh {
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
            scene.differs(*node)
                && digests_taken(scene, *node) >= before.saturating_add(digests)
                && is_outvoted(*node)
        };
        match nodes_of(members).find(is_late) {
            None => Ok(()),
            Some(node) => Err(diverged(node, "has another state than the others, and goes on").at(node)),
        }
    }
}

/// A node tells the digest of its state at this index.
fn check_witness(scene: Scene<'_>, node: usize, index: Index) -> Result<(), Breach> {
    let Some(running) = scene.running(node) else { return Ok(()) };
    let (copies, at) = running.copied;
    if copies == 0
        || index <= at
        || running.replica.applied().0 > at.0 + scene.env.setup.settings.digest_every
    {
        return Ok(());
    }
    Err(diverged(node, &format!("has copied a state at {at}, and already sends its digest for {index}")))
}

/// The number of the last digest that a node took, counted from the beginning of the log.
fn digests_taken(scene: Scene<'_>, node: usize) -> u64 {
    let applied = scene.running(node).map_or(0, |running| running.replica.applied().0);
    applied.checked_div(scene.env.setup.settings.digest_every).unwrap_or(0)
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

//! Healthy nodes make progress. If no fault strikes a node and its peers, the node is level with its leader, or gets nearer to
//! it. This check finds an election or a transfer that stands still, whatever happens elsewhere.
//!
//! The check applies to the healed core. During the chaos, it applies to clusters without a fault for as long as the bound.
//!
//! **The bound.** A node catches up in steps, and these are the slowest ones. An election takes one to two election timeouts of
//! waiting, and at worst two thirds of one for the disk of either end. With the losses of [`Noise`] and split votes it succeeds
//! at least one time in four, so that [`STILL_TIMEOUTS`] hold ten elections. The new leader then finds where the logs agree, one
//! term in each round trip. One entry, or one piece of a snapshot, takes [`Scene::entry_span`].
//!
//! [`Noise`]: crate::swarm::Noise

use raft_core::message::{Envelope, Message, Reception, VoteDecision};
use raft_core::{Advice, Index, LogId, Term};
use raft_sim_oracles::failure::{Breach, FailureKind};

use crate::cluster::view::View;
use crate::cluster::{ByNode, Scene};
use crate::rules::fact::Fact;
use crate::rules::notes::Notes;
use crate::schedule::nodes_of;

/// A node that is not level makes progress at least once in this many election timeouts, plus the time for entries and terms.
const STILL_TIMEOUTS: u64 = 30;

/// The progress of a node. Each part may grow alone.
#[derive(Clone, Copy, Debug, Default)]
struct Headway {
    commit: Index,
    applied: Index,
    durable: Index,
    /// The incoming snapshot, and how much of it has arrived.
    receives: (LogId, u64),
    /// The term of its sender.
    receives_in: Term,
    /// When a part last grew, or a fault last struck the node.
    since: u64,
    /// It lacked nothing at the last look.
    was_level: bool,
}

impl Headway {
    /// A fault struck the node, or something that it depends on.
    fn restart(&mut self, now: u64) {
        self.since = self.since.max(now);
    }

    /// The node reports how much of a snapshot it has.
    fn note_sent(&mut self, now: u64, envelope: &Envelope) {
        let Message::SnapshotChunkAnswer(answer) = &envelope.message else { return };
        let receives = (answer.snapshot, answer.received);
        if answer.reception == Reception::NoRoom {
            self.receives = receives; // The disk was full, and the transfer begins anew.
        }
        if self.receives_in < answer.term && answer.snapshot < self.receives.0 {
            self.receives = receives; // A new leader may have an older snapshot.
        }
        self.receives_in = answer.term;
        if self.receives < receives {
            (self.receives, self.since) = (receives, now);
        }
    }

    fn note(&mut self, now: u64, view: View, durable: Index) {
        if self.durable < durable || self.commit < view.commit || self.applied < view.applied {
            self.since = now;
        }
        // A log that was truncated grows from there.
        self.durable = durable;
        self.commit = self.commit.max(view.commit);
        self.applied = self.applied.max(view.applied);
    }
}

/// The progress of all nodes.
#[derive(Clone, Debug, Default)]
pub(crate) struct Headways {
    nodes: ByNode<Headway>,
}

impl Headways {
    #[inline(always)]
    pub(in crate::rules) fn see(
        &mut self,
        fact: Fact<'_>,
        scene: Scene<'_>,
        notes: &mut Notes<'_>,
    ) -> Result<(), Breach> {
        match fact {
            Fact::Sent { node, envelope } => self.nodes[node].note_sent(scene.env.now, envelope),
            // In its sleep it had nothing to do.
            Fact::Recovered { node, .. } | Fact::Woke { node } => self.nodes[node].restart(scene.env.now),
            Fact::Replaced { node } => {
                self.nodes[node] = Headway { since: scene.env.now, ..Headway::default() }
            }
            Fact::Founded => *self = Headways::default(),
            Fact::LookedInChaos => self.check_calm(scene, notes)?,
            Fact::Looked { members, since } => {
                self.check_headway(scene, notes, members, scene.env.struck.clamp(since, scene.env.now))?
            }
            _ => {}
        }
        Ok(())
    }

    /// Checks a cluster in the chaos, if no fault has struck it for long.
    ///
    /// # Errors
    /// A node stands still.
    fn check_calm(&mut self, scene: Scene<'_>, notes: &mut Notes<'_>) -> Result<(), Breach> {
        let all = scene.cluster.members_of(scene.env.all());
        let bound = still_bound(scene);
        if !can_elect(scene)
            || awaits_higher_limit(scene)
            || !scene.env.setup.is_mild()
            || scene.env.now.saturating_sub(scene.env.struck) < bound
        {
            return Ok(());
        }
        notes.hit("looks at clusters in the chaos that nothing had struck for long");
        self.check_headway(scene, notes, all, scene.env.struck)
    }

    /// Checks that each of these nodes is level with the others, or gets nearer. No fault has struck them since `well_since`.
    fn check_headway(
        &mut self,
        scene: Scene<'_>,
        notes: &mut Notes<'_>,
        nodes: u16,
        well_since: u64,
    ) -> Result<(), Breach> {
        let (now, bound) = (scene.env.now, still_bound(scene));
        let views: Vec<View> = nodes_of(nodes).filter_map(|node| scene.view(node)).collect();
        let commit = views.iter().map(|view| view.commit).max();
        let newest = nodes_of(nodes).map(|node| self.nodes[node].since).max().unwrap_or(now);
        for node in nodes_of(nodes) {
            let (view, durable) = (scene.view(node), scene.cluster.oracles.durable_end(node));
            let headway = &mut self.nodes[node];
            headway.restart(well_since);
            let Some(view) = view else { continue };
            headway.note(now, view, durable);
            let is_level = Some(view.commit) == commit && view.leader.is_some() && !view.abstains;
            // A leader waits for its followers, and so does a follower that has the leader's whole log and commit index. They may
            // wait as long as any node makes progress.
            let is_its_leader =
                |other: &View| other.leads && (other.last, other.commit) == (view.last, view.commit);
            // In an idle cluster the looks are far apart, and a node that was level has lacked nothing until the others went on.
            let was_level = std::mem::replace(&mut headway.was_level, is_level);
            if was_level || view.leads || (views.iter().any(is_its_leader) && durable >= view.last.index) {
                headway.restart(newest);
            }
            if is_level {
                headway.restart(now);
            }
            let still = now - headway.since;
            notes.stood_still(still * 100 / bound);
            if still > bound {
                let state = scene.state_of(nodes);
                let what =
                    format!("n{} is healthy, but has made no progress for {still} us: {state}", node + 1);
                return Err(Breach::new(FailureKind::Liveness, "standstill", what).at(node));
            }
        }
        Ok(())
    }
}

/// Whether all nodes run, or enough of the running nodes vote to elect a leader. Otherwise abstaining nodes may wait for a
/// node that is down.
fn can_elect(scene: Scene<'_>) -> bool {
    scene.cluster.nodes.iter().all(|node| node.running().is_some())
        || scene.can_elect_with(|node| match scene.view(node) {
            None => VoteDecision::Refused,
            Some(view) if view.abstains => VoteDecision::GrantedUnchecked,
            Some(_) => VoteDecision::Granted,
        })
}

/// Whether a leader says that the copy of its state on disk is too long. Its log is cut, so a follower may have to wait until the
/// operator raises the limit, which happens after the healing.
fn awaits_higher_limit(scene: Scene<'_>) -> bool {
    scene.cluster.nodes.iter().filter_map(|node| node.running()).any(|running| {
        running.leads
            && running.replica.is_on_disk()
            && matches!(running.replica.advice(), Some(Advice::StateTooLong { .. }))
    })
}

/// How long a healthy node may stand still.
fn still_bound(scene: Scene<'_>) -> u64 {
    let terms =
        scene.cluster.nodes.iter().filter_map(|node| Some(node.running()?.replica.raft().term().0)).max();
    STILL_TIMEOUTS * scene.longest_timeout()
        + scene.entry_span()
        + terms.unwrap_or(0) * scene.env.round_trip()
}

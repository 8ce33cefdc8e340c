//! Follows each transfer of the leadership for the coverage: what it overlaps with, and whether it ends in vain. The walks and
//! `succession.rs` judge transfers.

use raft_core::{Index, Instant, Term};

use crate::cluster::view::View;
use crate::cluster::{ByNode, Scene};
use crate::marks::Situation;
use crate::rules::fact::Fact;
use crate::rules::notes::Notes;

/// A transfer that a leader accepted.
#[derive(Clone, Copy, Debug)]
struct Handover {
    term: Term,
    /// The end of the leader's log.
    last: Index,
    /// By the leader's clock, the transfer lasts until then at least.
    until: Instant,
}

/// With the longest round trips, a transfer lasts so many half election timeouts longer.
const FURTHER_HALVES: u64 = 5;

/// The transfer that each process accepted last as a leader.
#[derive(Clone, Debug, Default)]
pub(crate) struct Handovers {
    nodes: ByNode<Option<Handover>>,
}

impl Handovers {
    #[inline(always)]
    pub(in crate::rules) fn see(&mut self, fact: Fact<'_>, scene: Scene<'_>, notes: &mut Notes<'_>) {
        match fact {
            Fact::Started { node, .. } | Fact::ClockSetBack { node } => self.nodes[node] = None,
            Fact::HandsOver { node } => self.note_handover(scene, notes, node),
            Fact::Drained { node } => self.follow(scene, notes, node),
            _ => {}
        }
    }

    /// A leader accepted a transfer.
    fn note_handover(&mut self, scene: Scene<'_>, notes: &mut Notes<'_>, leader: usize) {
        let until = Instant(scene.reading(leader).0 + scene.cluster.nodes[leader].election_timeout);
        if let Some(View { term, last, .. }) = scene.view(leader) {
            self.nodes[leader] = Some(Handover { term, last: last.index, until });
            notes.begin(Situation::Transfer, leader);
        }
    }

    /// A transfer ends with the leadership, when the leader takes proposals again, or after the longest time that it can take.
    fn follow(&mut self, scene: Scene<'_>, notes: &mut Notes<'_>, node: usize) {
        let Some(handover) = self.nodes[node] else { return };
        let reading = scene.reading(node);
        let (last, further) =
            (scene.end_of(node), FURTHER_HALVES * scene.cluster.nodes[node].election_timeout / 2);
        let Some(raft) = scene.raft(node) else { return };
        let leads = raft.is_leader() && raft.term() == handover.term;
        let goes_on = reading >= handover.until && last > handover.last;
        if goes_on || reading.0 >= handover.until.0 + further || !leads {
            self.nodes[node] = None;
            notes.mark("a leader went on after a transfer that led to no other leader", leads);
            notes.end(Situation::Transfer, node);
        }
    }
}

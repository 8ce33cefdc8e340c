//! A leader that was asked to hand over takes no proposal before an election timeout is over, and asks its successor to campaign only
//! when that node has the whole log (thesis §3.10). Otherwise the successor campaigns in vain, and the cluster has no leader for a
//! while.

use raft_core::message::{Envelope, Message};
use raft_core::{Index, Instant, Term};
use raft_sim_oracles::failure::{Breach, FailureKind};

use crate::cluster::view::View;
use crate::cluster::{ByNode, Scene};
use crate::marks::{Mark, Situation};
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
    pub(in crate::rules) fn see(
        &mut self,
        fact: Fact<'_>,
        scene: Scene<'_>,
        notes: &mut Notes<'_>,
    ) -> Result<(), Breach> {
        match fact {
            Fact::Started { node, .. } | Fact::ClockSetBack { node } => self.nodes[node] = None,
            Fact::HandsOver { node } => self.note_handover(scene, notes, node),
            Fact::Sent { node, envelope: envelope @ Envelope { message: Message::TimeoutNow(_), .. } } => {
                check_successor(scene, node, envelope)?
            }
            Fact::Drained { node } => self.check_handover(scene, notes, node)?,
            _ => {}
        }
        Ok(())
    }

    /// A leader accepted a transfer.
    fn note_handover(&mut self, scene: Scene<'_>, notes: &mut Notes<'_>, leader: usize) {
        let until = Instant(scene.reading(leader).0 + scene.cluster.nodes[leader].election_timeout);
        if let Some(View { term, last, .. }) = scene.view(leader) {
            self.nodes[leader] = Some(Handover { term, last: last.index, until });
            notes.begin(Situation::Transfer, leader);
        }
    }

    /// Checks that the log of a leader that hands over does not grow.
    fn check_handover(&mut self, scene: Scene<'_>, notes: &mut Notes<'_>, node: usize) -> Result<(), Breach> {
        let Some(handover) = self.nodes[node] else { return Ok(()) };
        let reading = scene.reading(node);
        let (last, further) =
            (scene.end_of(node), FURTHER_HALVES * scene.cluster.nodes[node].election_timeout / 2);
        let Some(running) = scene.cluster.nodes[node].running() else { return Ok(()) };
        let raft = running.replica.raft();
        let leads = raft.is_leader() && raft.term() == handover.term;
        let goes_on = reading >= handover.until && last > handover.last;
        if goes_on || reading.0 >= handover.until.0 + further || !leads {
            self.nodes[node] = None;
            notes.mark(Mark::TransferInVain, leads);
            notes.end(Situation::Transfer, node);
            return Ok(());
        }
        if last <= handover.last {
            return Ok(());
        }
        Err(broken(format!("n{} hands over, and its log grew from {} to {last}", node + 1, handover.last)))
    }
}

/// Checks that a successor has the whole log when its leader asks it to campaign.
fn check_successor(scene: Scene<'_>, leader: usize, envelope: &Envelope) -> Result<(), Breach> {
    let to = scene.cluster.members.iter().position(|member| *member == envelope.to);
    // The disk of a damaged node has lost entries that it had.
    let Some(to) = to.filter(|to| !scene.cluster.nodes[*to].damaged) else { return Ok(()) };
    let Some((own, other)) = scene.view(leader).zip(scene.view(to)) else { return Ok(()) };
    // In a later term, another leader may have removed the end of its log.
    if other.term > own.term || other.last.index >= own.last.index {
        return Ok(());
    }
    let what = format!("n{} asks n{} to campaign", leader + 1, to + 1);
    Err(broken(format!("{what}, whose log ends at {}, and its own at {}", other.last, own.last)))
}

fn broken(what: String) -> Breach {
    Breach::new(FailureKind::Liveness, "transfer", what)
}

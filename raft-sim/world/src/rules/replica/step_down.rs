//! A leader that has agreed to step down does not lead beyond the end of that transfer.

use raft_core::{Instant, Term};
use raft_sim_oracles::failure::{Breach, FailureKind};

use crate::cluster::{ByNode, Scene};
use crate::rules::fact::Fact;
use crate::rules::notes::Notes;
use crate::rules::progress::handover::Handovers;

/// The leaders that have agreed to step down.
#[derive(Clone, Debug, Default)]
pub(crate) struct StepDowns {
    /// The term in which each agreed, and when it must have done so by its clock.
    nodes: ByNode<Option<(Term, Instant)>>,
}

impl StepDowns {
    #[inline(always)]
    pub(in crate::rules) fn see(
        &mut self,
        fact: Fact<'_>,
        scene: Scene<'_>,
        _: &mut Notes<'_>,
        handovers: &Handovers,
    ) -> Result<(), Breach> {
        match fact {
            Fact::Started { node, .. } | Fact::ClockSetBack { node } => self.nodes[node] = None,
            Fact::StepsDown { node } => self.note_step_down(handovers, node),
            Fact::Ticked { node } => self.check_stepped_down(scene, node)?,
            _ => {}
        }
        Ok(())
    }

    /// The transfer that a leader has just accepted is its last one. A second request does not put off the end.
    fn note_step_down(&mut self, handovers: &Handovers, leader: usize) {
        if let Some((term, until)) = handovers.under_way(leader) {
            self.nodes[leader] =
                self.nodes[leader].filter(|(first, _)| *first == term).or(Some((term, until)));
        }
    }

    /// A node handled a tick. If it agreed to step down, it must not lead beyond the end of that transfer.
    fn check_stepped_down(&self, scene: Scene<'_>, node: usize) -> Result<(), Breach> {
        let Some(running) = scene.cluster.nodes[node].running().filter(|running| running.leads) else {
            return Ok(());
        };
        let (now, present) = (scene.reading(node), running.replica.raft().term());
        if self.nodes[node].is_none_or(|(term, until)| term != present || now < until) {
            return Ok(());
        }
        let what = format!(
            "n{} still leads in {present}, an election timeout after it agreed to step down",
            node + 1
        );
        Err(Breach::new(FailureKind::Invariant, "step-down", what))
    }
}

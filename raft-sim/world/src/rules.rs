//! The rules that a run must keep, beside those of the [oracles](raft_sim_oracles::oracle).
//!
//! `raft/` has the rules of any subject, with facts of their own. This file has the list of those for our replicas.
//!
//! A rule is a function `see`, which is a method if the rule has state. It gets each [`Fact`] and a [`Scene`], and [`Notes`] if it adds to the
//! report. The stages after the healing also ask for verdicts, which are functions of a scene.
//!
//! Architecture Invariant: a rule can change nothing but its own state and the notes.

#![allow(clippy::wildcard_enum_match_arm, reason = "each rule needs a few facts of many")]

pub(crate) mod fact;
pub(crate) mod notes;
pub(crate) mod progress;
pub(crate) mod raft;
pub(crate) mod reads;
pub(crate) mod replica;

use fact::Fact;
use notes::{Figures, Notes};
use raft_sim_oracles::failure::Breach;

use crate::cluster::Scene;
use crate::marks::Watch;

/// The rules of a run with our replicas.
#[derive(Clone, Debug, Default)]
pub(crate) struct Rules {
    pub(crate) promises: replica::promises::Promises,
    set_back: replica::set_back::RollbackChecks,
    busy_loops: progress::busy_loop::BusyLoops,
    damage: replica::damage::Damage,
    headway: progress::headway::Headways,
    answers: progress::answers::Answers,
    elections: progress::elections::Elections,
    waste: progress::waste::Waste,
    pub(crate) divergence: replica::divergence::Divergence,
    handover: progress::handover::Handovers,
    pub(crate) priority: progress::priority::Priorities,
    pub(crate) quiescence: progress::quiescence::Quiescence,
    pub(crate) outcomes: replica::outcomes::Outcomes,
    throughput: progress::throughput::Throughput,
    lost_states: replica::lost_state::LostStates,
    room: progress::room::Room,
    figures: Figures,
}

impl Rules {
    /// Shows a fact to all rules. A breach is one of the fact's node, unless its rule names another one.
    #[inline(always)]
    pub(crate) fn check(
        &mut self,
        fact: Fact<'_>,
        scene: Scene<'_>,
        watch: &mut Watch,
    ) -> Result<(), Breach> {
        self.show(fact, scene, watch).map_err(|breach| attribute(breach, fact))
    }

    /// All calls up to each `see` are inlined where the host makes the fact, so a rule that ignores the fact costs nothing.
    ///
    /// If one fact breaks several rules, the first one is reported. The first two go on after a loss that nobody could notice, so no
    /// other rule may keep a fact from them.
    #[inline(always)]
    fn show(&mut self, fact: Fact<'_>, scene: Scene<'_>, watch: &mut Watch) -> Result<(), Breach> {
        let notes = &mut Notes::new(&mut self.figures, watch);
        self.promises.see(fact, scene)?;
        self.set_back.see(fact, scene)?;
        self.busy_loops.see(fact, scene)?;
        replica::stores::see(fact, scene)?;
        self.damage.see(fact, scene)?;
        replica::epoch::see(fact)?;
        self.headway.see(fact, scene, notes)?;
        self.answers.see(fact, scene, notes);
        replica::leases::see(fact, scene)?;
        self.elections.see(fact, scene, notes)?;
        self.waste.see(fact, scene, notes)?;
        self.divergence.see(fact, scene)?;
        progress::memory::see(fact, scene, notes)?;
        self.handover.see(fact, scene, notes);
        self.priority.see(fact, scene)?;
        self.quiescence.see(fact, scene)?;
        replica::invariants::see(fact, scene)?;
        self.outcomes.see(fact, scene)?;
        self.throughput.see(fact, scene, notes);
        self.lost_states.see(fact, scene)?;
        replica::stops::see(fact, scene, &self.lost_states)?;
        self.room.see(fact, scene, notes)
    }

    /// The run is over.
    pub(crate) fn into_figures(self) -> Figures {
        self.figures
    }
}

/// Adds the node of a fact and its act to the breach that the fact has shown.
#[cold]
fn attribute(breach: Breach, fact: Fact<'_>) -> Breach {
    let Some(node) = fact.node().filter(|node| breach.node.is_none_or(|named| named == *node)) else {
        return breach;
    };
    Breach { act: fact.act().map(Box::new), ..breach.at(node) }
}

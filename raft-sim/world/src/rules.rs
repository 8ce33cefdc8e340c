//! The rules that a run must keep, beside those of the [oracles](raft_sim_oracles::oracle).
//!
//! `raft/` has the rules of any subject, with facts of their own. This file has the list of those for our replicas.
//!
//! A rule is a struct with private state. Its method `see` gets each [`Fact`], a [`Scene`], [`Notes`] for the report, and the other
//! rules that its line below names. The stages after the healing also ask for verdicts, which are functions of a scene.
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

/// Makes [`Rules`] from a list. All calls up to each `see` are inlined where the host makes the fact, so a rule that ignores the
/// fact costs nothing.
macro_rules! rules {
    ($($name:ident: $rule:ty $(=> $notes:ident)? $([$($other:ident),+])?,)+) => {
        /// The rules of a run with our replicas.
        #[derive(Clone, Debug, Default)]
        pub(crate) struct Rules {
            $(pub(crate) $name: $rule,)+
            figures: Figures,
        }

        impl Rules {
            #[inline(always)]
            fn show(&mut self, fact: Fact<'_>, scene: Scene<'_>, watch: &mut Watch) -> Result<(), Breach> {
                $(self.$name.see(fact, scene $(, &mut $notes::new(&mut self.figures, watch))? $($(, &self.$other)+)?)?;)+
                Ok(())
            }
        }
    };
}

// If one fact breaks several rules, the first one is reported. A rule with `=> Notes` also records measures. The
// brackets list the rules whose state it reads.
// The first two go on after a loss that nobody could notice, so no other rule may keep a fact from them.
rules! {
    promises: replica::promises::Promises,
    set_back: replica::set_back::RollbackChecks,
    busy_loops: progress::busy_loop::BusyLoops,
    stores: replica::stores::Stores,
    damage: replica::damage::Damage,
    foundings: replica::epoch::Foundings,
    headway: progress::headway::Headways => Notes,
    answers: progress::answers::Answers => Notes,
    leases: replica::leases::Leases,
    elections: progress::elections::Elections => Notes,
    waste: progress::waste::Waste => Notes,
    divergence: replica::divergence::Divergence,
    memory: progress::memory::MemoryUse => Notes,
    handover: progress::handover::Handovers => Notes,
    priority: progress::priority::Priorities,
    quiescence: progress::quiescence::Quiescence,
    invariants: replica::invariants::Invariants,
    outcomes: replica::outcomes::Outcomes,
    throughput: progress::throughput::Throughput => Notes,
    lost_states: replica::lost_state::LostStates,
    stops: replica::stops::Stops [lost_states],
    room: progress::room::Room => Notes,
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

//! All that watches our replicas. The host tells each [`Fact`] once, and every observer sees it, in this order:
//!
//! | observer | what it makes of facts |
//! |---|---|
//! | `records` | the trace and the fingerprint |
//! | `damage`, `rollbacks`, `excuses` | what faults have done to each disk, and what no Raft can survive. They look again after the rules |
//! | `safety` | the calls of the [oracles](raft_sim_oracles::oracle) |
//! | the [rules](crate::rules) | all other verdicts |
//! | `reports` | a violation, if a node says what it never should |
//! | `counts`, `marks` | the effects and situations of the report |
//!
//! Architecture Invariant: no observer calls a replica mutably, plans an event or takes a decision.

#![allow(clippy::wildcard_enum_match_arm, reason = "each observer needs some facts of many")]

mod counts;
mod damage;
mod excuses;
mod marks;
mod records;
mod reports;
mod rollbacks;
mod safety;

use excuses::Excuses;
use raft_sim_oracles::failure::Breach;
use rollbacks::Rollbacks;

use crate::clients::Clients;
use crate::cluster::phase::Phase;
use crate::cluster::{Cluster, Scene};
use crate::env::Env;
use crate::marks::Watch;
use crate::rules::Rules;
use crate::rules::fact::Fact;
use crate::rules::notes::Figures;
use crate::world::Findings;

/// What the observers keep from one fact to the next.
#[derive(Clone, Debug)]
pub(super) struct Observers {
    pub(super) rules: Rules,
    pub(super) excuses: Excuses,
    rollbacks: Rollbacks,
    pub(super) watch: Watch,
}

/// The observers while they see a fact.
pub(super) struct Audit<'a, 's> {
    env: &'a mut Env,
    clients: &'a mut Clients<'s>,
    cluster: &'a mut Cluster<'s>,
    rules: &'a mut Rules,
    excuses: &'a mut Excuses,
    rollbacks: &'a mut Rollbacks,
    watch: &'a mut Watch,
}

impl Observers {
    pub(super) fn new(nodes: usize) -> Observers {
        let (rules, excuses, rollbacks) = Default::default();
        Observers { rules, excuses, rollbacks, watch: Watch::new(nodes) }
    }

    #[inline(always)]
    pub(super) fn of<'a, 's>(
        &'a mut self,
        env: &'a mut Env,
        clients: &'a mut Clients<'s>,
        cluster: &'a mut Cluster<'s>,
    ) -> Audit<'a, 's> {
        let Observers { rules, excuses, rollbacks, watch } = self;
        Audit { env, clients, cluster, rules, excuses, rollbacks, watch }
    }

    /// The run is over.
    pub(super) fn findings(self, env: &mut Env, phase: &Phase) -> Findings {
        let Figures { counts: of_rules, measures, longest_still } = self.rules.into_figures();
        env.counts.add_all(&of_rules);
        env.counts.add_all(&self.watch.marks.counts);
        let took = match *phase {
            Phase::Faults => 0,
            Phase::Closing { since, converged, .. } => converged.unwrap_or(env.now) - since,
        };
        let converged_in = took * 100 / env.setup.settings.election_timeout;
        Findings { last_marks: self.watch.marks.latest, measures, longest_still, converged_in }
    }
}

impl Audit<'_, '_> {
    /// Where this is inlined, an observer that ignores the fact costs nothing.
    #[inline(always)]
    pub(super) fn see(&mut self, fact: Fact<'_>) -> Result<(), Breach> {
        self.record(fact);
        self.explain_damage(fact);
        self.explain_rollbacks(fact)?;
        self.explain_excuses(fact);
        self.ask_oracles(fact)?;
        self.check(fact)?;
        self.follow_damage(fact);
        self.follow_rollbacks(fact);
        self.follow_excuses(fact)?;
        self.hear_reports(fact);
        self.count(fact);
        self.mark(fact);
        Ok(())
    }

    /// Shows a fact to the rules.
    #[inline(always)]
    fn check(&mut self, fact: Fact<'_>) -> Result<(), Breach> {
        let checked = self.rules.check(fact, Scene { env: self.env, cluster: self.cluster }, self.watch);
        checked.or_else(|breach| self.tolerate(breach))
    }

    fn scene(&self) -> Scene<'_> {
        Scene { env: self.env, cluster: self.cluster }
    }
}

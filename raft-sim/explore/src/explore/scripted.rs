//! Scripted models, for what this project adds to Raft, and for leases and snapshots. `docs/explanation/design.md` has the promise that
//! each one checks.
//!
//! The search tries every order of a script's events and of all messages. It also checks that the cluster recovers from each state once
//! the faults end.

mod worlds;

pub(super) use worlds::all;

use super::script::{Script, Situation};
use super::{Bounds, Model};

/// A model that must keep the rules and reach these situations.
fn world(
    name: &'static str,
    about: &'static str,
    script: &Script,
    must_reach: &'static [Situation],
) -> Model {
    // Only cues let time pass, so the script bounds the terms and the rounds.
    let bounds = Bounds { voters: script.voters, terms: u8::MAX, rounds: u8::MAX, ..Bounds::default() };
    Model { must_reach, script: Some(script.clone()), ..Model::bounded(name, about, bounds) }
}

/// A model that must violate this rule.
fn control(name: &'static str, about: &'static str, script: Script, rule: &'static str) -> Model {
    Model { must_break: Some(rule), ..world(name, about, &script, &[]) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::explore::Verdict;

    #[test]
    fn a_model_that_misses_its_situation_or_its_violation_proves_nothing() {
        let idle = Script::trio();
        for (model, words) in [
            (world("idle", "", &idle, &[Situation::LeaseRead]), "LeaseRead"),
            (control("idle", "", idle, "stale-read"), "does not break stale-read"),
        ] {
            let (verdict, _) = model.search(&mut |_| true).expect("n1 is elected");
            assert!(matches!(&verdict, Verdict::Vacuous(why) if why.contains(words)), "{verdict:?}");
        }
    }
}

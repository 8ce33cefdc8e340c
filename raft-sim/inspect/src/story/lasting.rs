//! The rules of runs under faults that last, in words.

use super::rules::{OWN, Rule, rule};

#[rustfmt::skip]
pub(super) const RULES: &[Rule] = &[
    rule("availability", "A healthy majority does not serve", "A majority that has been healthy and connected for ten seconds serves clients and the operator.", OWN, "outside/availability.rs"),
    rule("freshness", "Bounded read is too old", "A read within a bound sees the last write that the bound covers.", OWN, "outside/readers.rs"),
    rule("feed", "Feed differs from the applied commands", "A page of a feed has exactly the commands that were applied between its indexes.", OWN, "outside/readers.rs"),
    rule("learner", "Learner is missing, or votes", "An added learner is a member, and does not vote until it is promoted.", OWN, "outside/operator.rs"),
    rule("succession", "Slow or needless change of leader", "A leader that ends is replaced before any election timeout, and forged signs depose none.", OWN, "outside/succession.rs"),
];

//! The rules of runs under faults that last, in words.

use super::rules::{OWN, Rule, rule};

#[rustfmt::skip]
pub(super) const RULES: &[Rule] = &[
    rule("availability", "A healthy majority does not serve", "A majority that has been healthy and connected for ten seconds serves clients and the operator.", OWN, "outside/availability.rs"),
    rule("freshness", "Bounded read is too old", "A bounded-staleness read sees the latest write that its bound requires.", OWN, "outside/readers.rs"),
    rule("feed", "Feed differs from the applied commands", "A page of a feed contains exactly the commands that were applied in its index range.", OWN, "outside/readers.rs"),
    rule("learner", "Learner is missing, or votes", "An added learner is a member, and does not vote until it is promoted.", OWN, "outside/operator.rs"),
    rule("succession", "Slow or needless change of leader", "A leader that stops or is killed is replaced before an election timeout expires, and a forged report that its process has died deposes no leader.", OWN, "outside/succession.rs"),
];

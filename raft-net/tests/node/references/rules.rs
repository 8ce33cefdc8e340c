//! `docs/reference/rules.md`, from the table that the simulator explains its failures with.

use raft_sim::story::RULES;

use super::{header, row};

pub(super) fn page() -> String {
    let mut page = format!(
        "# Rules

The simulator has {} rules, and a run fails when it breaks one. The failure gives the rule's name, and the
run's page gives its title. An invariant that you add to a `Check` fails under the name that you gave it.

Safety comes first in the table, then what clients see, then progress. Under \"source\", \"Raft\" is Ongaro
and Ousterhout, *In Search of an Understandable Consensus Algorithm*, and \"thesis\" is Ongaro, *Consensus:
Bridging Theory and Practice*.

",
        RULES.len()
    );
    page += &header(&["name", "rule", "title of a failure", "source", "checked in"]);
    for rule in RULES {
        let file = format!("[{}](../{})", rule.file, rule.path());
        page += &row(&[&format!("`{}`", rule.oracle), rule.sentence, rule.broken, rule.source, &file]);
    }
    page
}

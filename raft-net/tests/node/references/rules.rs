//! `docs/reference/rules.md`, from the table that the simulator explains its failures with.

use raft_sim::story::RULES;

pub(super) fn page() -> String {
    let mut page = format!(
        "# Rules

A rule is an invariant that the simulator checks. There are {} rules, and a run fails when it breaks one. The failure gives
the rule's name, and the HTML report of the run also names the source file that checks it. An invariant that you add to a
`Check` fails under the name that you gave it.

The list begins with safety, and goes on with what clients observe and with liveness. It ends with the rules of
persistent faults and of multi-Raft. \"Raft\" is Ongaro and Ousterhout,
*In Search of an Understandable Consensus Algorithm*, and \"thesis\" is Ongaro, *Consensus: Bridging Theory and Practice*.

",
        RULES.len()
    );
    for rule in RULES {
        let is_published = rule.source.starts_with("Raft") || rule.source.starts_with("thesis");
        let source = if is_published { format!(" ({})", rule.source) } else { String::new() };
        page += &format!("- `{}`: {}{source}\n", rule.oracle, rule.sentence);
    }
    page
}

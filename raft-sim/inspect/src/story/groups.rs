//! The rules of multi-Raft runs in words. Some share a name with a rule for one group, and are checked elsewhere or mean something else.

use super::rules::{OWN, Rule, rule};

pub(super) fn rule_of(oracle: &str) -> Option<&'static Rule> {
    RULES.iter().find(|rule| rule.oracle == oracle)
}

#[rustfmt::skip]
pub(super) const RULES: &[Rule] = &[
    rule("only-the-hit", "Damage reported without cause", "A replica abstains or reports damage only if its own data was damaged.", OWN, "groups/judge.rs"),
    rule("stopped", "Replica stopped without cause", "A replica stops only after a fault of its disk or its state machine.", OWN, "groups/judge.rs"),
    rule("set-back", "Rollback ignored", "A replica abstains once it or its node knows that the disk was rolled back.", OWN, "groups/judge.rs"),
    rule("removed", "Removal is not final", "A removed replica never returns, and leaves no file or store. Only force removes a voter.", OWN, "groups/judge.rs"),
    rule("exactly-once", "Command applied twice", "A command in a session is applied at one index.", OWN, "groups/judge.rs"),
    rule("tickets", "Request did not end once", "Each request completes exactly once, even if its replica stops.", OWN, "groups/judge.rs"),
    rule("freshness", "Bounded read or backup is too old", "A bounded-staleness read or a backup reflects all commands that its bound requires.", OWN, "groups/judge/answers.rs"),
    rule("feed", "Feed differs from the applied commands", "A page of a feed contains exactly the commands that were applied in its index range.", OWN, "groups/judge/answers.rs"),
    rule("lease", "Lease not backed by a majority", "While a leader has a lease, a majority refuses to vote for another candidate.", "thesis §6.4.1", "groups/cluster/leases.rs"),
    rule("store-calls", "Open store opened or removed", "A store is closed before it is opened again or removed.", OWN, "groups/cluster/jobs.rs"),
    rule("core", "Internal invariant violated", "`Groups::check_invariants` holds between any two calls.", OWN, "groups/cluster.rs"),
    rule("memory", "Memory limit exceeded", "All replicas of a node together stay within `memory_bytes_max`.", OWN, "groups/judge/bounds.rs"),
    rule("copies", "Too many snapshots at once", "A node stays within `copies_max` for the snapshots that it writes, sends and receives at a time, and for the copies of stores on its disk.", OWN, "groups/judge/bounds.rs"),
    rule("log-length", "Shared log too long", "On an idle node, the shared log is at most twice the size of its live data, plus six segments. A stuck follower does not make it grow without bound.", OWN, "groups/judge/bounds.rs"),
    rule("full-disk", "Full disk stopped a node", "A node with a full disk may refuse work, but it starts and keeps running.", OWN, "groups/cluster/lifecycle.rs"),
    rule("availability", "Group unavailable", "A group with a healthy majority completes a request within 20 election timeouts.", OWN, "groups/load.rs"),
    rule("succession", "No new leader", "A group with a healthy majority elects a leader even if it receives no requests.", OWN, "groups/progress.rs"),
    rule("repair", "Replica not repaired", "After the faults, each replica of a group with a majority runs and votes again.", OWN, "groups/progress.rs"),
    rule("catching-up", "Replica stays behind", "Without load, each healthy replica applies all committed entries.", OWN, "groups/progress.rs"),
    rule("moves", "Move did not finish", "A group with a healthy majority gets the members that the operator wants.", OWN, "groups/progress.rs"),
    rule("asked-for", "Voters changed without a call", "The voters change only as a pending membership call requests, and each call of `enter` changes them at most once.", OWN, "groups/judge/moves.rs"),
    rule("calm", "Leaders keep moving", "When a node is slow, leader balancing does not cause repeated elections.", OWN, "groups/script/bad_days.rs"),
    rule("fair-share", "Busy group delays another", "A small write takes at most 4 election timeouts while another group saturates the link.", OWN, "groups/script/sharing.rs"),
    rule("settled", "Command applied after a read missed it", "A command with an unknown outcome is not applied after a later linearizable read at its node has missed it.", OWN, "groups/judge.rs"),
    rule("recovery", "Lost group not recovered", "A restore or a forced bootstrap succeeds despite crashes, and gives each replica the state from before the group was lost. A group that serves refuses a forced bootstrap.", OWN, "groups/script/recovery.rs"),
    rule("spread", "Leaders not balanced", "In an idle cluster, no leadership transfer would spread the leaders more evenly.", OWN, "groups/progress.rs"),
    rule("drain", "Drained node still leads", "A drained node transfers the leadership of each group that has another voter.", OWN, "groups/progress.rs"),
    rule("quiet", "Idle group is not quiescent", "An idle group sends nothing, and an idle node writes nothing.", OWN, "groups/progress.rs"),
    rule("needless-waking", "Group woken without need", "A node that comes back does not wake a quiescent group in which it has missed nothing.", OWN, "groups/script.rs"),
];

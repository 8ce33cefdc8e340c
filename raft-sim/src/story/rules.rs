//! The rules that runs are checked against, in words: one for each oracle and each check of the simulator.

/// A rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rule {
    /// The name of the oracle or check.
    pub oracle: &'static str,
    /// What happened if it is broken, as a title.
    pub broken: &'static str,
    /// The rule in one sentence.
    pub sentence: &'static str,
    /// Where it comes from.
    pub source: &'static str,
    /// The file that checks it, in `raft-sim/src/`.
    pub file: &'static str,
}

/// The source of the rules that are not from a paper.
const OWN: &str = "a rule of this project";

/// The rule of an oracle.
#[must_use]
pub fn rule_of(oracle: &str) -> Option<&'static Rule> {
    RULES.iter().find(|rule| rule.oracle == oracle)
}

const fn rule(
    oracle: &'static str,
    broken: &'static str,
    sentence: &'static str,
    source: &'static str,
    file: &'static str,
) -> Rule {
    Rule { oracle, broken, sentence, source, file }
}

/// All rules: safety first, then what clients see, then progress.
#[rustfmt::skip]
pub const RULES: &[Rule] = &[
    rule("election-safety", "A leader that was not lawfully elected",
        "At most one leader is elected in a term, by a majority of votes.", "Raft figure 3, §5.2", "oracle/election_safety.rs"),
    rule("vote-once", "Two votes in one term",
        "A server votes for at most one candidate in a term.", "Raft §5.2", "oracle/election_safety.rs"),
    rule("vote-durable", "A vote that was not on disk",
        "A vote is on the voter's disk before it is sent.", "Raft §5.2, figure 2", "oracle/vote_durable.rs"),
    rule("vote-up-to-date", "A vote for an outdated log",
        "A server refuses its vote to a candidate whose log is older than its own.", "Raft §5.4.1", "oracle/vote_up_to_date.rs"),
    rule("leader-completeness", "A leader without a committed entry",
        "Every later leader has all committed entries.", "Raft figure 3, §5.4", "oracle/leader_completeness.rs"),
    rule("log-matching", "Two logs that contradict each other",
        "If two logs have an entry with the same index and term, they are the same up to this entry.", "Raft figure 3, §5.3", "oracle/log_matching.rs"),
    rule("commit-quorum", "An entry taken as committed too early",
        "A leader commits an entry of its own term once a majority has it on disk; all earlier entries follow.", "Raft §5.4.2", "oracle/commit_quorum.rs"),
    rule("committed-never-lost", "A promise that was forgotten",
        "What a server has promised is still on its disk after any restart.", "Raft figure 2", "oracle/durability.rs"),
    rule("ack-durable", "An acknowledgement without the entries on disk",
        "A follower acknowledges entries only when they are on its disk.", "Raft §5.3, figure 2", "oracle/ack_durable.rs"),
    rule("monotonic", "A number that went back",
        "Terms, starts and commit indexes only grow.", "Raft figure 2", "oracle/monotonic.rs"),
    rule("state-machine-safety", "Two commands at one index",
        "If a server applies a command at an index, no other server applies another one there.", "Raft figure 3", "oracle/apply.rs"),
    rule("apply-order", "A command applied out of turn",
        "Servers apply committed entries only, each once and in the order of the log.", "Raft §5.3", "oracle/apply.rs"),
    rule("state-digest", "Equal logs, different states",
        "Servers that applied the same commands have the same state.", "Raft §2", "oracle/apply.rs"),
    rule("snapshot", "A snapshot that is not the log",
        "A snapshot covers committed entries only, and has the state to which they lead.", "Raft §7", "oracle/snapshot.rs"),
    rule("configuration", "An unsafe change of members",
        "The voters change through a joint configuration, one change at a time.", "Raft §6", "oracle/configuration.rs"),
    rule("abstaining", "A damaged server took part",
        "A server that lost data neither campaigns nor compares logs until it is repaired.", "protocol-aware recovery, FAST '18", "oracle/abstaining.rs"),
    rule("set-back", "A server forgot what others remember",
        "A server whose disk is an older copy notices it when it starts.", "Raft figure 2", "oracle/set_back.rs"),
    rule("seal", "The end of a log without a witness",
        "A journal at rest proves that its last write was complete.", OWN, "oracle/sealed.rs"),
    rule("orphans", "A file that nobody needs",
        "A data directory has no files to which no record refers.", OWN, "oracle/orphans.rs"),
    rule("paper-term", "A term that came from nowhere",
        "A term grows by a message with a higher one, or by a campaign.", "Raft §5.1", "oracle/paper/comparison.rs"),
    rule("paper-vote", "Another vote than the paper gives",
        "A server gives its vote to the first candidate whose log is as up-to-date as its own.", "Raft §5.2, §5.4.1", "oracle/paper/comparison.rs"),
    rule("paper-election", "A role that the paper does not give",
        "A server leads with the votes of a majority in its term, and begins with an entry of its own.", "Raft §5.2, §8", "oracle/paper/comparison.rs"),
    rule("paper-log", "Another log than the paper gives",
        "A follower's log is what the rules of AppendEntries make of it, and a leader only appends.", "Raft figures 2 and 3, §5.3", "oracle/paper/comparison.rs"),
    rule("paper-commit", "Another commit index than the paper gives",
        "A leader commits an entry of its own term that a majority has; a follower commits what its leader has committed and sent.", "Raft figure 2, §5.4.2", "oracle/paper/comparison.rs"),
    rule("paper-message", "A message that says what is not so",
        "What a server says of its log and its commit index is true when it says it.", "Raft figure 2", "oracle/paper/sent.rs"),
    rule("recovery-refused", "A server that can't start",
        "A server starts from whatever a crash leaves on its disk.", "Raft figure 2", "world/lifecycle.rs"),
    rule("stopped", "A server that stopped itself",
        "A server stops only when its disk fails or its state differs from the others'.", OWN, "world/snapshots.rs"),
    rule("core", "A replica whose own books are wrong",
        "The indexes of a replica stay in order.", "ARCHITECTURE.md, the indexes of a log", "world/actions.rs"),
    rule("violation", "Something impossible",
        "No node sends, answers or refuses what its rules exclude.", OWN, "world/liveness.rs"),
    rule("wire-checksum", "A damaged message was accepted",
        "A message with a flipped bit is refused.", OWN, "world/datagrams.rs"),
    rule("disk-operation", "An impossible disk operation",
        "A replica asks its disk only for what files can do.", OWN, "world/disks.rs"),
    rule("batch-synced", "A batch without a last sync",
        "Each batch of disk operations ends with a sync.", OWN, "world/promises.rs"),
    rule("snapshot-allocated", "A snapshot in a file of another length",
        "The file of a node's own snapshot is created with its whole length.", OWN, "world/promises.rs"),
    rule("recall-first", "A promise right after a start",
        "A node that starts neither votes nor acknowledges while it waits for what the others have heard of it.", OWN, "world/promises.rs"),
    rule("disk-reserve", "The reserve of the disk was used up",
        "Clients can't fill the last part of a disk.", OWN, "world/reserve.rs"),
    rule("divergence", "A different state that nobody noticed",
        "A server whose state differs from the others' notices it and stops.", OWN, "world/divergence.rs"),
    rule("change-ended", "A change of members that ended twice or never",
        "Each change of members has one outcome.", OWN, "world/operator.rs"),
    rule("epoch", "Two clusters in place of one",
        "When a cluster is founded anew, its lost members can't come back as another one.", OWN, "world/lost_quorum.rs"),
    rule("feature-level", "A message that an older member can't read",
        "Members use only what all of them understand.", "docs/upgrades.md", "world/versions.rs"),
    rule("lease", "Two leaders that answer reads alone",
        "Nobody else is elected while a leader holds a lease.", "thesis §6.4.1", "world/leases.rs"),
    rule("linearizability", "Answers that no order explains",
        "All operations seem to happen one after the other, each between its call and its answer.", "Herlihy and Wing, 1990", "check.rs"),
    rule("undecided", "Undecided: answers that are too hard to check",
        "The check finds an order for all answers, or that there is none.", OWN, "workload/kv.rs"),
    rule("deterministic-apply", "A state machine that is not deterministic",
        "The same commands in the same order give the same answers and the same state.", "Raft §2", "user/replay.rs"),
    rule("separate-states", "Replicas that share their memory",
        "A replica changes nothing but its own state.", OWN, "user/replay.rs"),
    rule("snapshot-restores-state", "A snapshot that lacks something",
        "A state that is restored from a snapshot does what the original does.", "Raft §7", "user/replay.rs"),
    rule("repeatable-run", "A seed that runs differently each time",
        "The same seed gives the same run, in every process.", OWN, "user/leaks.rs"),
    rule("specification", "An answer that the specification refuses",
        "Each answer is right when the operations come one after the other.", "Herlihy and Wing, 1990", "user/kit.rs"),
    rule("stale-read", "A read that missed a write",
        "A read sees everything that was committed before it was asked.", "thesis §6.4", "oracle/reads.rs"),
    rule("read-round", "A read without a majority behind it",
        "Before a leader answers a read, a majority confirms that it still leads.", "thesis §6.4", "oracle/reads.rs"),
    rule("read-index", "A read from too early a point",
        "The index of a read covers everything that was committed when it was asked.", "thesis §6.4", "oracle/read_index.rs"),
    rule("history", "A history that can't be",
        "Each client has one operation at a time.", OWN, "workload/kv.rs"),
    rule("vacuity", "A run that proves nothing",
        "Clients ask for something in every run.", OWN, "user/kit.rs"),
    rule("panic", "The code under test panicked",
        "Nothing that arrives from a network or a disk makes a server panic.", OWN, "run.rs"),
    rule("liveness", "A healthy majority without progress",
        "Once the faults are over, a majority elects a leader and answers its clients in time.", "Raft §5.6", "world/liveness.rs"),
    rule("standstill", "A healthy server that stands still",
        "A server that reaches the others makes progress.", "Raft §5.6", "world/headway.rs"),
    rule("idle", "A cluster that does not come to rest",
        "When nothing is left to do, all logs become the same.", OWN, "world/liveness.rs"),
    rule("busy-loop", "Time stands still",
        "Ticks leave a replica with nothing to do at once.", OWN, "world/timers.rs"),
    rule("needless-election", "An election that nobody needed",
        "A healthy leader stays leader.", "thesis §9.6", "world/elections.rs"),
    rule("outsider", "Somebody outside disturbed the cluster",
        "A server that is no member can't cause an election.", "thesis §4.2.3", "world/elections.rs"),
    rule("partial-partition", "One bad link disturbed the cluster",
        "A leader that one voter does not hear stays in its term, and the voter comes back to it.", "thesis §9.6", "world/bad_link.rs"),
    rule("early-tick", "A server that slept too long",
        "A replica asks for a tick as soon as it has something to do.", OWN, "world/timers.rs"),
    rule("gave-way", "A leader that stepped down without a reason",
        "A leader that reaches a majority stays leader.", "thesis §6.2", "world/office.rs"),
    rule("outstayed", "A leader that stayed without a majority",
        "A leader steps down when no majority has answered for an election timeout.", "thesis §6.2", "world/office.rs"),
    rule("removed-leader", "A leader that stayed after its removal",
        "A leader steps down an election timeout after its removal is committed, at the latest.", "thesis §4.2.2", "world/office.rs"),
    rule("transfer", "Leadership that was not handed over",
        "A leader that is asked to hand over does so while its successor is healthy.", "thesis §3.10", "world/handover.rs"),
    rule("priority", "The wrong server leads",
        "At rest, the member with the highest priority leads.", OWN, "world/priority.rs"),
    rule("refusal", "A refusal without a reason",
        "The reason with which a node refuses a request is true.", OWN, "world/refusals.rs"),
    rule("deadline", "A request that was forgotten",
        "Each request ends within its timeout, whatever the other nodes do.", OWN, "world/refusals.rs"),
    rule("stalled-disk", "A leader or a candidate whose disk stands still",
        "A node whose disk finishes nothing does not campaign, and steps down if it leads.", OWN, "world/stalls.rs"),
    rule("step-down", "A leader that did not step down",
        "A leader that agrees to step down does so within an election timeout.", OWN, "world/handover.rs"),
    rule("message-size", "A message above its limit",
        "Appends of several entries and pieces of snapshots keep their limits in bytes.", OWN, "world/promises.rs"),
    rule("slow-answer", "A client that waited too long",
        "A healthy server answers each request in time.", OWN, "world/answers.rs"),
    rule("late-answer", "A follower that answered too late",
        "A follower answers each round of its leader at once.", OWN, "world/rounds.rs"),
    rule("quiet", "A cluster at rest that is not silent",
        "A cluster that has nothing to do sends nothing.", OWN, "world/quiescence.rs"),
    rule("silent-waking", "A follower that wakes alone",
        "A quiet follower that a client wakes tells its leader.", OWN, "world/quiescence.rs"),
    rule("throughput", "Too few answers",
        "A healthy cluster keeps up with its clients.", OWN, "world/throughput.rs"),
    rule("waste", "Work that was done twice",
        "Without a fault, nothing is sent or read again.", OWN, "world/waste.rs"),
    rule("memory", "Too much memory",
        "A replica stays within the limits of its settings.", OWN, "world/memory.rs"),
];

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::path::Path;

    use super::*;

    #[test]
    fn the_files_of_the_rules_check_them() {
        let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
        for rule in RULES {
            let text = std::fs::read_to_string(source.join(rule.file));
            let text = text.unwrap_or_else(|error| panic!("{}: {error}", rule.file));
            assert!(text.contains(rule.oracle), "{} says nothing of {}", rule.file, rule.oracle);
        }
    }

    #[test]
    fn every_oracle_that_a_planted_bug_wakes_has_its_rule() {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("bugs");
        let mut expected = BTreeSet::new();
        for entry in std::fs::read_dir(folder).expect("the catalogue is part of the source") {
            let text = std::fs::read_to_string(entry.expect("the folder can be read").path());
            let text = text.expect("a patch is text");
            let line = text.lines().find_map(|line| line.strip_prefix("expect: "));
            expected.extend(line.into_iter().flat_map(|line| line.split(", ")).map(str::to_owned));
        }
        assert!(expected.len() > 30, "{expected:?}");
        for oracle in expected {
            assert!(rule_of(&oracle).is_some(), "{oracle} has no rule in words");
        }
    }
}

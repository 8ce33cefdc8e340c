//! The rules that runs are checked against, in words: one for each oracle and each check of the simulator.

/// The description of a rule that the simulator checks.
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
    /// The file that checks it, in the folder `src` of its crate.
    pub file: &'static str,
}

impl Rule {
    /// The file that checks it, from the root of the repository.
    #[must_use]
    pub(crate) fn path(&self) -> String {
        let folder = match self.file.split(['/', '.']).next() {
            Some("check" | "user") => "",
            Some("oracle" | "invariants") => "oracles/",
            Some("groups" | "explore" | "xtask") => {
                return format!("raft-sim/{}", self.file.replacen('/', "/src/", 1));
            }
            Some(_) | None => "world/",
        };
        format!("raft-sim/{folder}src/{}", self.file)
    }
}

/// The source of the rules that are not from a paper.
const OWN: &str = "a rule of this project";

/// Looks up a rule by the name that a failure gives in its field `oracle`.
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

/// All rules, each under one name: safety first, then what clients see, then progress, then those of persistent faults and multi-Raft.
#[rustfmt::skip]
pub const RULES: &[Rule] = &[
    rule("election-safety", "Leader elected without a majority, or two in one term",
        "At most one leader is elected in a term, by a majority of votes.",
        "Raft figure 3, §5.2", "oracle/election_safety.rs"),
    rule("outcome", "Wrong outcome reported for a command",
        "A command enters the log unchanged and is applied at most once. A command reported as done was applied, a command reported as refused or lost is never applied, and a session belongs to one client and one epoch.",
        OWN, "walk/rules/requests.rs"),
    rule("session-table", "Session handling differs from the reference model",
        "Whether a command in a session is applied, treated as a duplicate or rejected as expired matches a reference model of the session table.",
        "thesis §6.3", "oracle/sessions.rs"),
    rule("membership-change", "Membership change started too early, or misreported",
        "A leader changes the voters only if the new voters that respond could elect a leader. The reported outcome of a change is correct, and a deposed leader never reports success. A reachable member learns of its removal.",
        OWN, "walk/rules/changes.rs"),
    rule("vote-once", "Two votes in one term",
        "A server votes for at most one candidate in a term.", "Raft §5.2", "invariants/votes.rs"),
    rule("vote-durable", "Vote sent before it was durable",
        "A vote is on the voter's disk before it is sent.", "Raft §5.2, figure 2", "oracle/vote_durable.rs"),
    rule("vote-up-to-date", "Vote granted to an outdated log",
        "A server refuses its vote to a candidate whose log is older than its own.",
        "Raft §5.4.1", "oracle/vote_up_to_date.rs"),
    rule("leader-completeness", "Leader lacks a committed entry",
        "Every later leader has all committed entries.",
        "Raft figure 3, §5.4", "invariants/committed.rs"),
    rule("log-matching", "Logs diverge before a matching entry",
        "If two logs have an entry with the same index and term, they are the same up to this entry.",
        "Raft figure 3, §5.3", "invariants/entries.rs"),
    rule("commit-quorum", "Entry committed too early",
        "A leader commits an entry of its own term once a majority has it on disk; all earlier entries follow.",
        "Raft §5.4.2", "oracle/commit_quorum.rs"),
    rule("committed-never-lost", "Durable state lost",
        "A server's term, vote and acknowledged entries are still on its disk after any restart.",
        "Raft figure 2", "oracle/durability.rs"),
    rule("ack-durable", "Entries acknowledged before they were durable",
        "A follower acknowledges entries only when they are on its disk.",
        "Raft §5.3, figure 2", "oracle/ack_durable.rs"),
    rule("monotonic", "Monotonic counter decreased",
        "Terms, commit indexes and boot numbers (how often a server has started from its data directory) never decrease.", "Raft figure 2", "oracle/monotonic.rs"),
    rule("state-machine-safety", "Two commands at one index",
        "If a server applies a command at an index, no other server applies another one there.", "Raft figure 3", "invariants/applied.rs"),
    rule("apply-order", "Command applied out of order",
        "Servers apply committed entries only, each once and in the order of the log.",
        "Raft §5.3", "invariants/applied.rs"),
    rule("state-digest", "Equal logs, different states",
        "Servers that applied the same commands have the same state.", "Raft §2", "walk/rules/requests.rs"),
    rule("snapshot", "Snapshot does not match the log",
        "A snapshot covers only committed entries, and contains the state that results from applying them.",
        "Raft §7", "oracle/snapshot.rs"),
    rule("configuration", "Unsafe membership change",
        "The voters change through a joint configuration, one change at a time.",
        "Raft §6", "oracle/configuration.rs"),
    rule("abstaining", "Damaged server took part in an election",
        "Until it is repaired, a server that lost data does not stand for election, and marks each vote as unchecked, because it cannot compare logs.",
        "protocol-aware recovery, FAST '18", "oracle/abstaining.rs"),
    rule("set-back", "Disk rollback not detected",
        "A server whose disk was rolled back to an older copy detects the rollback, if its store or a running member has evidence of it.",
        "Raft figure 2", "walk/rules/losses.rs"),
    rule("seal", "Last write not marked durable",
        "An idle journal records that its last write was complete.", OWN, "oracle/sealed.rs"),
    rule("orphans", "Orphaned file",
        "Every file in a data directory is referenced by a journal record.", OWN, "oracle/orphans.rs"),
    rule("paper-term", "Term differs from the reference model",
        "A server's term increases only when it receives a message with a higher term or starts an election.",
        "Raft §5.1", "oracle/paper/comparison.rs"),
    rule("paper-vote", "Vote differs from the reference model",
        "A server gives its vote to the first candidate whose log is as up-to-date as its own.",
        "Raft §5.2, §5.4.1", "oracle/paper/comparison.rs"),
    rule("paper-election", "Role differs from the reference model",
        "A server becomes leader only with the votes of a majority in its term, and begins by appending an entry of that term.",
        "Raft §5.2, §8", "oracle/paper/comparison.rs"),
    rule("paper-log", "Log differs from the reference model",
        "A follower's log follows the rules of AppendEntries, and a leader only appends.",
        "Raft figures 2 and 3, §5.3", "oracle/paper/comparison.rs"),
    rule("paper-commit", "Commit index differs from the reference model",
        "A leader commits an entry of its own term once a majority has it. A follower commits only what the leader reports as committed.",
        "Raft figure 2, §5.4.2", "oracle/paper/comparison.rs"),
    rule("paper-message", "Message misstates the sender's state",
        "What a message says of its sender's log and commit index is true when it is sent.",
        "Raft figure 2", "oracle/paper/sent.rs"),
    rule("recovery-refused", "Recovery failed after a crash",
        "A server can restart from any disk state that a crash leaves behind.", "Raft figure 2", "walk/ghosts.rs"),
    rule("ruined-disk", "Server started from a ruined disk",
        "A server that has lost its identity, or its term and vote, refuses to start.", "Raft figure 2", "walk/ghosts.rs"),
    rule("stopped", "Server stopped without cause",
        "A server stops only for a reason that is true, such as a failed, damaged or rolled-back disk, a state that differs from the others', an epoch that is over, or a version that is too old.",
        OWN, "walk/rules/losses.rs"),
    rule("core", "Internal invariant violated",
        "The internal state of a replica, its journal and its links (connections to peers) is consistent: indexes, queues, counters and caches.",
        "ARCHITECTURE.md, invariants", "walk/rules.rs"),
    rule("diagnosis", "Wrong diagnosis",
        "`Raft::diagnose` reports an obstacle (a reason for not making progress) to leading exactly when the server is not the leader, and an obstacle to committing exactly when it has uncommitted entries.", OWN, "walk/rules/status.rs"),
    rule("violation", "Protocol violation",
        "No node sends a message, gives a response or refuses a request in violation of the protocol.", OWN, "walk/host/actions.rs"),
    rule("wire-checksum", "Corrupt message accepted",
        "A message with a flipped bit is refused.", OWN, "walk/links.rs"),
    rule("intact-datagram", "Intact datagram refused",
        "A datagram that arrives undamaged is decoded successfully.", OWN, "walk/pair.rs"),
    rule("link", "Link lost, duplicated, reordered or invented a message",
        "A link (the connection between two nodes) delivers only messages that were sent. After the faults end, each of its lanes (message streams) delivers its messages exactly once and in order.", OWN, "walk/pair.rs"),
    rule("damage-read", "Server kept running after reading damaged data",
        "A server that reads a damaged log entry or snapshot chunk stops, so that the damage is repaired when it restarts.", OWN, "walk/host.rs"),
    rule("damaged-start", "Wrong start from a damaged disk",
        "After any disk damage, and even if it crashes during recovery, a server either has all of its data or abstains. It keeps its term and its vote.",
        OWN, "walk/drills.rs"),
    rule("void-message", "Stale response counted as an acknowledgement",
        "A response from an earlier term does not count as an acknowledgement.",
        OWN, "walk/host.rs"),
    rule("fail-stop", "Server kept working after a fatal error",
        "After its disk or its state machine fails, a server ends its pending requests, refuses new requests, and sends and writes nothing.",
        OWN, "walk/rules/losses.rs"),
    rule("store-calls", "Calls to a store violate its contract",
        "Each batch of applied entries is committed to the store together with the id of its last entry. A store is closed before it is opened again or removed.",
        OWN, "walk/host/jobs.rs"),
    rule("recording", "Replay differs from the flight recording",
        "Replaying a server's flight recording reproduces the same actions and states, and damage to the recording is detected.",
        OWN, "walk/recordings.rs"),
    rule("stored-log", "Stored log does not reproduce the cluster's state",
        "Replaying a server's snapshot and log, even offline, reproduces the state that the cluster had.",
        OWN, "walk/read_back.rs"),
    rule("damaged-state", "Damaged state was used",
        "A state that the host has declared damaged is never used to answer a client or to write a snapshot.", OWN, "walk/host.rs"),
    rule("snapshot-due", "Snapshot is due but does not start",
        "Once a snapshot is due, by the settings or at the host's request, it starts without delay, provided that there are new entries and it need not wait for other work.",
        OWN, "walk/rules/logs.rs"),
    rule("disk-operation", "Invalid disk operation",
        "A replica requests only operations that are valid on its files.", OWN, "walk/rules/losses.rs"),
    rule("batch-synced", "Batch without a final sync",
        "Each batch of disk operations ends with a sync.", OWN, "walk/rules/limits.rs"),
    rule("snapshot-allocated", "Snapshot file not preallocated",
        "A node creates the file for its own snapshot at full length, so that a full disk is detected before writing begins. The file may grow gradually only if it fits in the space that the host has allowed for that.", OWN, "walk/rules/limits.rs"),
    rule("recall-first", "Vote or acknowledgement before the rollback check",
        "A node neither votes nor acknowledges entries until its startup check for a disk rollback has ended. If a member did not answer that check and has come up since, the node asks it again before it votes.",
        OWN, "walk/rules/messages.rs"),
    rule("replicated-time", "Replicated time differs, goes back or runs ahead",
        "All members see the same replicated time at a given entry, and that time is never ahead of every node's clock. Within a term, it keeps pace with the leader's clock, unless that is set back.", OWN, "walk/rules/requests.rs"),
    rule("scrub", "Damage not repaired, or reported falsely",
        "Scrubbing (rereading files in the background) finds the same damaged files as a restart would. The node replaces them, and reports no other file as damaged.", OWN, "walk/checkups.rs"),
    rule("disk-reserve", "Disk reserve used up",
        "Client commands cannot use up the reserved disk space. Only commands that free space, state machine wake-ups and requests to close a session may use it.", OWN, "walk/rules/requests.rs"),
    rule("divergence", "State divergence not detected",
        "A server whose state differs from the others' detects this and stops.", OWN, "walk/scenarios/divergence.rs"),
    rule("change-ended", "Membership change ended twice or never",
        "Each membership change has exactly one outcome.", OWN, "walk/rules/changes.rs"),
    rule("epoch", "Split brain after a forced bootstrap",
        "After a forced bootstrap, a lost member that returns and reaches the new cluster learns that its epoch is over, and stops. Until then, the lost members may still run as a second cluster.",
        OWN, "walk/ghosts.rs"),
    rule("restore", "Restore or forced bootstrap failed",
        "A restore or a forced bootstrap keeps all undamaged data, reuses no log index, can be repeated after a crash, and yields a cluster that can add members.",
        "docs/how-to/operations.md", "walk/refounding.rs"),
    rule("feature-level", "Feature used that an older member lacks",
        "Members use only features that all of them support.", "docs/how-to/upgrades.md", "walk/rules/changes.rs"),
    rule("lease", "Lease is unsafe or missing",
        "No other leader is or could be elected while a leader holds a lease. With leases enabled, a leader that all members follow holds a lease.", "thesis §6.4.1", "walk/rules/times.rs"),
    rule("linearizability", "History is not linearizable",
        "Each operation appears to take effect atomically, between its call and its response.",
        "Herlihy and Wing, 1990", "check.rs"),
    rule("undecided", "Linearizability check undecided",
        "The linearizability checker reaches a verdict within its budget.", OWN, "kv/clients.rs"),
    rule("deterministic-apply", "State machine is not deterministic",
        "The same commands in the same order give the same answers and the same state.",
        "Raft §2", "user/replay.rs"),
    rule("separate-states", "Replicas share mutable state",
        "A replica changes nothing but its own state.", OWN, "user/replay.rs"),
    rule("snapshot-restores-state", "Snapshot is incomplete",
        "A state that is restored from a snapshot behaves like the original.", "Raft §7", "user/replay.rs"),
    rule("unencodable-command", "Command can't be encoded",
        "A command is read back from the log as the value that was proposed.", OWN, "user/kit.rs"),
    rule("unreadable-type", "Type can't be stored",
        "No type of a command, a response or the state needs a self-describing format.", OWN, "user/kit.rs"),
    rule("repeatable-run", "Run is not reproducible",
        "The same seed gives the same run, in every process.", OWN, "user/driver.rs"),
    rule("specification", "Response violates the specification",
        "Each response is correct when the operations run sequentially.",
        "Herlihy and Wing, 1990", "user/kit.rs"),
    rule("stale-read", "Stale read",
        "A read sees everything that was committed before it began.", "thesis §6.4", "oracle/reads.rs"),
    rule("read-round", "Read not confirmed by a majority",
        "Before a leader answers a read, a majority confirms that it still leads.",
        "thesis §6.4", "oracle/reads.rs"),
    rule("read-index", "Read index too low",
        "The index of a read covers everything that was committed when it began.",
        "thesis §6.4", "oracle/read_index.rs"),
    rule("vacuity", "Run without operations",
        "At least one run of a test answers a command and is not exempt from a rule, so that the test cannot pass without checking anything.", OWN, "user/driver.rs"),
    rule("panic", "The code under test panicked",
        "Nothing that arrives from a network or a disk makes a server panic.", OWN, "world.rs"),
    rule("liveness", "Cluster or member does not recover",
        "Once the faults are over, a majority elects a leader and answers its clients in time, and each member catches up.",
        "Raft §5.6", "walk/calm.rs"),
    rule("busy-loop", "Busy loop",
        "A replica does not produce actions or take inputs endlessly while no time passes, and no timer is still due after two consecutive ticks.", OWN, "walk/pair.rs"),
    rule("needless-election", "Needless election",
        "No server campaigns within an election timeout of a message from its leader, and few votes are split.", "thesis §9.6", "walk/rules/elections.rs"),
    rule("advice", "Advice about settings is missing or wrong",
        "If round trips are too long for an election to complete, the server reports which setting to raise. A server in a healthy cluster gives no such advice.", OWN, "walk/checkups.rs"),
    rule("outsider", "Non-member disrupted the cluster",
        "A server that is not a member can't cause an election.", "thesis §4.2.3", "walk/scenarios.rs"),
    rule("partial-partition", "Partial partition disrupted the cluster",
        "A leader keeps its term while one voter can't hear it, and that voter follows it again later.",
        "thesis §9.6", "walk/scenarios.rs"),
    rule("early-tick", "Timer set too late",
        "A replica sets its timer no later than the moment at which it has something to do.",
        OWN, "walk/ticks.rs"),
    rule("outstayed", "Leader stayed without a majority",
        "A leader steps down when no majority has answered for an election timeout.",
        "thesis §6.2", "walk/rules/times.rs"),
    rule("transfer", "Leadership transfer did not complete",
        "A leader that is asked to transfer its leadership does so if the target is healthy, and refuses if it can't serve.",
        "thesis §3.10", "walk/checkups.rs"),
    rule("priority", "Leader priority ignored",
        "In an idle cluster, the member with the highest priority leads.", OWN, "walk/scenarios.rs"),
    rule("refusal", "Request refused for a false reason",
        "A node refuses a request as timed out, or because too many requests are pending, only if that reason is true.", OWN, "walk/rules/requests.rs"),
    rule("deadline", "Request outlived its timeout",
        "Each request ends within its timeout, whatever the other nodes do.", OWN, "walk/rules/times.rs"),
    rule("stalled-disk", "Leader or candidate with a stalled disk",
        "A node whose disk is stalled does not campaign, and steps down if it leads.",
        OWN, "walk/rules/times.rs"),
    rule("step-down", "Leader did not step down",
        "A leader steps down within an election timeout after it agrees to step down, or after its removal is committed.", OWN, "walk/rules/times.rs"),
    rule("message-size", "Message exceeds its size limit",
        "Appends of several entries and snapshot chunks stay within their byte limits.",
        OWN, "walk/pair.rs"),
    rule("slow-answer", "Response too slow",
        "An idle cluster answers each request without waiting for a timer.", OWN, "walk/checkups.rs"),
    rule("slow-start", "Restarted follower waits for a timer",
        "A follower that has restarted gets its entries as soon as its rollback check is over.", OWN, "walk/checkups.rs"),
    rule("late-answer", "Follower answered too late",
        "A follower answers each heartbeat round of its leader at once.", OWN, "walk/rules.rs"),
    rule("quiet", "Idle cluster is not quiescent",
        "With quiescence enabled, an idle cluster sends no messages.", OWN, "walk/rules.rs"),
    rule("silent-waking", "Follower woke without telling its leader",
        "A quiescent follower that is woken by a client notifies its leader.", OWN, "walk/scenarios.rs"),
    rule("waste", "Redundant work",
        "No snapshot is sent or written needlessly, and loading entries from disk does not read much data twice. A partly received snapshot survives a restart.", OWN, "walk/checkups.rs"),
    rule("memory", "Memory limit exceeded",
        "A replica stays within the memory limits in its settings.", OWN, "walk/audits.rs"),
    rule("speed", "Speed differs from the recorded result",
        "The results of each fixed plan of `cargo xtask speed` are within a quarter of the recorded results.", OWN, "xtask/speed.rs"),
    rule("disk-use", "Disk space wasted",
        "A node uses no more disk space than its state and settings account for, and incomplete files never prevent it from starting.",
        OWN, "walk/audits.rs"),
    rule("store-durable", "Store lost data that it had synced",
        "With an on-disk state machine, the log is compacted only up to the index that the store has made durable.", OWN, "walk/host/lifecycle.rs"),
    rule("store-atomic", "Store's state does not match its applied index",
        "A reopened store contains exactly the state that results from applying the log up to the index that the store reports.", OWN, "user/history.rs"),
    rule("time", "Replicated time lost",
        "A state machine retains the replicated time of its last entry, so that time never goes backwards.", OWN, "user/history.rs"),
    rule("wake-up", "Wake-up is never cleared",
        "When the time returned by `wake_at` arrives, `advance` performs the work that is due.", OWN, "user/replay.rs"),
    rule("clients", "Check of the clients failed",
        "The responses that the clients received pass your `Clients::check`.", OWN, "user/kit.rs"),
    rule("facts", "System under test omits a required fact",
        "The implementation under test (the `Subject`) reports each `Fact` that its declared capabilities require.", OWN, "subject/progress.rs"),
    rule("availability", "A healthy majority does not serve",
        "A majority that has been healthy and connected for ten seconds serves clients and the operator. In multi-Raft, it completes a request within 20 election timeouts.",
        OWN, "lasting/availability.rs"),
    rule("freshness", "Bounded read is too old",
        "A bounded-staleness read sees the latest write that its bound requires.",
        OWN, "lasting/readers.rs"),
    rule("feed", "Feed differs from the applied commands",
        "A page of a feed contains exactly the commands that were applied in its index range.",
        OWN, "lasting/readers.rs"),
    rule("learner", "Learner is missing, or votes",
        "An added learner is a member, and does not vote until it is promoted.",
        OWN, "lasting/operator.rs"),
    rule("succession", "Slow or needless change of leader",
        "A leader that stops or is killed is replaced before an election timeout expires, and a forged report that its process has died deposes no leader. A multi-Raft group elects a leader even if it receives no requests.",
        OWN, "lasting/succession.rs"),
    rule("only-the-hit", "Damage reported without cause",
        "A replica abstains or reports damage only if its own data was damaged.",
        OWN, "groups/judge.rs"),
    rule("removed", "Removal is not final",
        "A removed replica never returns, and leaves no file or store. Only force removes a voter.",
        OWN, "groups/judge.rs"),
    rule("exactly-once", "Command applied twice",
        "A command in a session is applied at one index.",
        OWN, "groups/judge.rs"),
    rule("tickets", "Request did not end once",
        "Each request completes exactly once, even if its replica stops.",
        OWN, "groups/judge.rs"),
    rule("copies", "Too many snapshots at once",
        "A node stays within `copies_max` for the snapshots that it writes, sends and receives at a time, and for the copies of stores on its disk.",
        OWN, "groups/judge/bounds.rs"),
    rule("log-length", "Shared log too long",
        "On an idle node, the shared log is at most twice the size of its live data, plus six segments. A stuck follower does not make it grow without bound.",
        OWN, "groups/judge/bounds.rs"),
    rule("full-disk", "Full disk stopped a node",
        "A node with a full disk may refuse work, but it starts and keeps running.",
        OWN, "groups/cluster/lifecycle.rs"),
    rule("repair", "Replica not repaired",
        "After the faults, each replica of a group with a majority runs and votes again.",
        OWN, "groups/progress.rs"),
    rule("catching-up", "Replica stays behind",
        "Without load, each healthy replica applies all committed entries.",
        OWN, "groups/progress.rs"),
    rule("moves", "Move did not finish",
        "A group with a healthy majority gets the members that the operator wants.",
        OWN, "groups/progress.rs"),
    rule("asked-for", "Voters changed without a call",
        "The voters change only as a pending membership call requests, and each call of `enter` changes them at most once.",
        OWN, "groups/judge/moves.rs"),
    rule("calm", "Leaders keep moving",
        "When a node is slow, leader balancing does not cause repeated elections.",
        OWN, "groups/script/bad_days.rs"),
    rule("fair-share", "Busy group delays another",
        "A small write takes at most 4 election timeouts while another group saturates the link.",
        OWN, "groups/script/sharing.rs"),
    rule("settled", "Command applied after a read missed it",
        "A command with an unknown outcome is not applied after a later linearizable read at its node has missed it.",
        OWN, "groups/judge.rs"),
    rule("recovery", "Lost group not recovered",
        "A restore or a forced bootstrap succeeds despite crashes, and gives each replica the state from before the group was lost. A group that serves refuses a forced bootstrap.",
        OWN, "groups/script/recovery.rs"),
    rule("spread", "Leaders not balanced",
        "In an idle cluster, no leadership transfer would spread the leaders more evenly.",
        OWN, "groups/progress.rs"),
    rule("drain", "Drained node still leads",
        "A drained node transfers the leadership of each group that has another voter.",
        OWN, "groups/progress.rs"),
    rule("needless-waking", "Group woken without need",
        "A node that comes back does not wake a quiescent group in which it has missed nothing.",
        OWN, "groups/script.rs"),
];

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::path::Path;

    use super::*;

    #[test]
    fn the_files_of_the_rules_check_them() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        for rule in RULES {
            let text = std::fs::read_to_string(root.join(rule.path()));
            let text = text.unwrap_or_else(|error| panic!("{}: {error}", rule.file));
            assert!(text.contains(rule.oracle), "{} says nothing of {}", rule.file, rule.oracle);
        }
    }

    #[test]
    fn each_rule_is_declared_once() {
        let names: BTreeSet<&str> = RULES.iter().map(|rule| rule.oracle).collect();
        assert_eq!(names.len(), RULES.len());
    }

    #[test]
    fn each_rule_that_the_source_reports_is_declared() {
        let crates = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        let mut paths =
            Vec::from(["oracles/src/oracle", "world/src", "groups/src"].map(|it| crates.join(it)));
        let mut names = BTreeSet::new();
        while let Some(path) = paths.pop() {
            paths.extend(path.read_dir().into_iter().flatten().flatten().map(|entry| entry.path()));
            let text: String = std::fs::read_to_string(path).unwrap_or_default().split_whitespace().collect();
            for report in ["constNAME:&str=\"", "broken(\"", "breach(\"", "fail(\""] {
                let rests = text.split(report).skip(1);
                names.extend(rests.filter_map(|rest| Some(rest.split_once('"')?.0.to_owned())));
            }
        }
        assert!(names.len() >= 70, "the source reports failures in another way now: {names:?}");
        names.retain(|name| rule_of(name).is_none());
        assert!(names.is_empty(), "these are not among the rules: {names:?}");
    }
}

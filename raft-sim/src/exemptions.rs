//! The one list of the cases that no Raft can survive. A run that meets one is exempt from a rule, and a hunt bounds the share of such runs.
//!
//! `docs/limits.md` is generated from the list. It is public only for the command line, and is no part of the API.

macro_rules! exemptions {
    ($($variant:ident $name:literal $ceiling:literal $words:literal),* $(,)?) => {
        /// A case that no Raft can survive.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        pub enum Exemption { $(#[doc = $words] $variant),* }

        /// The exemptions in order: the name in reports, the ceiling in runs per thousand, and the case in words.
        pub const EXEMPTIONS: &[(Exemption, &str, u64, &str)] = &[$((Exemption::$variant, $name, $ceiling, $words)),*];
    };
}

// A ceiling is at least twice the measured share, so that chance does not fail a hunt.
exemptions! {
    ClocksBeyondBound "clocks-beyond-bound" 200
        "Clocks break the bound on drift that the nodes were told, so a read under a lease can be stale. \
         The run counts the stale read, its client asks again, and all other rules still hold.",
    UnnoticedRollback "unnoticed-rollback" 50
        "A disk is set back, and no member that answers in time has heard a promise that it lacks, such as a leader's last commit; or a promise arrives only afterwards. The node may then break \
         that promise. The run goes on; if a rule about the cluster fails afterwards, the run ends there.",
    SilentLoss "silent-loss" 10
        "A disk loses the end of its log before anything vouches for it, or reports a sync that it has not done. No recovery can tell that \
         from a crash. The run goes on; if a rule about the cluster fails afterwards, the run ends there.",
    QuorumLost "quorum-lost" 100
        "So many disks are damaged, set back or wiped that the others can't elect a leader, or a change is forced on voters that \
         can't, or their damage is too recent for the leader to know. No progress is demanded. All other rules still hold.",
    WritesLost "writes-lost" 120
        "The cluster is founded anew from a member whose log is not the committed one. The history of the clients is judged \
         up to that moment. All other rules hold in the new epoch too.",
    TwoEpochs "two-epochs" 10
        "Members of an old epoch come back, and a member of the new one is down, or more than an election timeout away, or `recall_timeout` is 0. They may elect a leader \
         before they learn that their epoch is over. If a rule about the cluster fails afterwards, the run ends there.",
    WrongMajority "wrong-majority" 30
        "A majority has one wrong state: the only voter, or voters to which a snapshot has spread it. A copy counts after a restart, or after \
         several digests. They stop a right replica, and the run ends there.",
    WrongAnswers "wrong-answers" 40
        "A state is wrong, and answers clients before digests have shown that. The history of the clients is judged up to the first such \
         answer. If wrong responses make other sessions expire, the run ends there. All other rules still hold.",
    ShortTimeout "short-timeout" 90
        "A round trip or four syncs take longer than `election_timeout`, or two round trips and four syncs longer than `proposal_timeout`. \
         That is never so with the default settings. No progress is demanded, if a node says that one of the two must be raised. \
         If only the sum of a round trip and the syncs is too long, only a priority may go unheeded.",
    SlowTransfer "slow-transfer" 10
        "A round trip and the syncs of an election may take longer than `election_timeout`, or under load the longest batch may. \
         The last transfer of the leadership is tried all the same, and fails. All other rules still hold.",
    LongCommand "long-command" 40
        "A command is longer than the queue of a link, and hosts send a message at once. It must still get through. But it needs a try \
         for each time that it fills the queue, more on a lossy link, and the bounds of time and of dropped bytes grow with that.",
    LostState "lost-state" 30
        "A state on disk is lost, or is ahead of a log that was damaged, and no voter in reach has a state to send. No progress is \
         demanded. The only voter must refuse to start, and the run ends there.",
    RefusedFounding "refused-founding" 40
        "No snapshot has room for the founding configuration. The first node must refuse to start, and the run ends there.",
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::{env, fs};

    use super::EXEMPTIONS;

    const REGENERATE: &str = "RAFT_DOCS=write cargo test -p raft-sim limits";
    const INTRODUCTION: &str = "\
# Limits

No Raft can survive the cases below. The simulator still runs them, and makes only the exception that the table
names. A hunt counts the runs that needed each exemption, and `--details` shows their share. The hunt fails if a
share is above its ceiling: see [Coverage](simulator.md#coverage).

| name | the case, and what the run does | ceiling, in runs per 1,000 |
|---|---|---|
";

    #[test]
    fn the_page_of_limits_is_current() {
        let rows = EXEMPTIONS
            .iter()
            .map(|(_, name, ceiling, words)| format!("| `{name}` | {words} | {ceiling} |\n"));
        let rows: String = rows.collect();
        let page = format!(
            "<!-- Generated from the source. Do not edit; run: {REGENERATE} -->\n\n{INTRODUCTION}{rows}"
        );
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/limits.md");
        if env::var_os("RAFT_DOCS").is_some_and(|docs| docs == "write") {
            fs::write(&path, &page).unwrap();
        }
        let stored = fs::read_to_string(&path).unwrap_or_default();
        assert!(stored == page, "docs/limits.md is out of date. Run: {REGENERATE}");
    }
}

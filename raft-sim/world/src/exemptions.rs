//! The one list of the cases that a cluster does not survive. A run that meets one is exempt from a rule, and a hunt bounds the share of such runs.
//!
//! The table of `docs/reference/known-issues.md` is generated from the list. The list is public only for the command line, and is no part of the API.

macro_rules! exemptions {
    ($($variant:ident $name:literal $ceiling:literal $words:literal),* $(,)?) => {
        /// A case that a cluster does not survive.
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
        "A read under a lease is stale, because clocks break their bound. The run counts the read, and its client asks again.",
    UnnoticedRollback "unnoticed-rollback" 50
        "A node on an old copy of its disk makes a promise before anybody has told it better. If a rule about the cluster fails afterwards, \
         the run goes on under the rules `set-back` and `recall-first`.",
    SilentLoss "silent-loss" 10
        "The same, for a disk that has lost synced data without a trace.",
    QuorumLost "quorum-lost" 100
        "The voters that are left can't elect a leader. No progress is demanded.",
    WritesLost "writes-lost" 120
        "A forced bootstrap loses committed entries. The history of the clients is judged up to that moment.",
    TwoEpochs "two-epochs" 10
        "Old members elect a leader before they learn of a forced bootstrap. If a rule about the cluster fails afterwards, the run \
         ends there.",
    WrongMajority "wrong-majority" 30
        "A majority with the same wrong state stops a right replica. The run ends there.",
    WrongAnswers "wrong-answers" 40
        "A wrong state answers clients. Their history is judged up to the first such answer. If that makes other sessions expire, the \
         run ends there.",
    ShortTimeout "short-timeout" 90
        "A timeout is too short for links and disks. No progress is demanded if a node advises to raise it. If only the sum of a round \
         trip and the syncs is too long, only a priority may have no effect.",
    SlowTransfer "slow-transfer" 10
        "An election may take longer than a transfer of the leadership waits. The last transfer of the run may fail.",
    LongCommand "long-command" 40
        "A command is longer than the queue of a link. It must still get through, but the bounds of time and of dropped bytes grow.",
    LostState "lost-state" 30
        "No voter in reach has a state on disk to send. No progress is demanded. An only voter must refuse to start, and the run ends \
         there.",
    RefusedFounding "refused-founding" 40
        "No snapshot has room for the founding configuration. The first node must refuse to start, and the run ends there.",
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::{env, fs};

    use super::EXEMPTIONS;

    const REGENERATE: &str = "RAFT_DOCS=write cargo test -p raft-sim-world limits";
    const LAST_SECTION: &str = "\
## In the simulator

The simulator runs each case above. A run that meets one gets an *exemption*, which the table describes; all other
rules still hold. `run` fails if too many seeds need an exemption: see [Coverage](simulator.md#check-the-coverage).

| name | the case, and what the run does | ceiling, in runs per 1,000 |
|---|---|---|
";

    #[test]
    fn the_page_of_limits_is_current() {
        let rows = EXEMPTIONS
            .iter()
            .map(|(_, name, ceiling, words)| format!("| `{name}` | {words} | {ceiling} |\n"));
        let rows: String = rows.collect();
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/known-issues.md");
        let stored = fs::read_to_string(&path).unwrap();
        let (cases, _) = stored.split_once("<!-- Generated").expect("the page has a generated end");
        for (_, name, ..) in EXEMPTIONS {
            assert!(
                cases.contains(&format!(" (`{name}`)\n")),
                "docs/reference/known-issues.md has no section for {name}"
            );
        }
        let page = format!(
            "{cases}<!-- Generated from here on. Do not edit; run: {REGENERATE} -->\n\n{LAST_SECTION}{rows}"
        );
        if env::var_os("RAFT_DOCS").is_some_and(|docs| docs == "write") {
            fs::write(&path, &page).unwrap();
            return;
        }
        assert!(stored == page, "docs/reference/known-issues.md is out of date. Run: {REGENERATE}");
    }
}

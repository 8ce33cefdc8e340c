//! The list of the cases that a cluster does not survive. A run that meets one is exempt from a rule, and `run` bounds the share of such runs.
//!
//! The table of `docs/reference/known-issues.md` is generated from the list. The list is public only for the command line, and is no part of the API.
//!
//! After an unnoticed rollback, a member that has the lost write stops when the new leader's log contradicts it. It does not notice if it
//! receives a snapshot from beyond its log, or if both histories have used the same term; then members differ until their next digest. A
//! rolled-back member that forwards the same bytes as in an earlier start, in the same term and with the same number, can get the outcome
//! of that earlier command. It may also ask members of its old log for votes, who may be gone (`quorum-lost`). A leader keeps no record
//! of acknowledgements for entries that it had compacted before its election, but those count towards no majority.
//!
//! No Raft survives most of these cases. A different design could avoid the following:
//! - `refused-founding`, by giving the configuration in a snapshot more than 4 KiB;
//! - `slow-transfer` and part of `short-timeout`, by fitting those times to the measured round trip;
//! - `wrong-majority` after a restart, by storing that a state is a copy;
//! - `lost-state`, by taking the state from a learner, or from a log that still has all entries;
//! - `two-epochs`, by having no forced bootstrap.

/// Begins the name of each counter that records an exemption.
pub const EXEMPT: &str = "exempt: ";

macro_rules! exemptions {
    ($($variant:ident $name:literal $ceiling:literal $words:literal),* $(,)?) => {
        /// A case that a cluster does not survive.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        pub enum Exemption { $(#[doc = $words] $variant),* }

        /// The exemptions in order: the name in reports, the ceiling in runs per thousand, and the case in words.
        pub const EXEMPTIONS: &[(Exemption, &str, u64, &str)] = &[$((Exemption::$variant, $name, $ceiling, $words)),*];

        impl Exemption {
            /// The counter that is above zero in a run that needed this exemption.
            pub fn counter(self) -> &'static str {
                match self { $(Exemption::$variant => concat!("exempt: ", $name)),* }
            }
        }
    };
}

// A ceiling is at least twice the measured share, so that chance does not fail a range of seeds.
//
// Details that the table leaves out:
// - After `unnoticed-rollback` and `silent-loss`, the rules that remain are `set-back` and `recall-first`.
// - After `wrong-answers`, the run ends if the wrong state makes other sessions expire.
// - `short-timeout` needs a node's advice to raise the timeout. If only the sum of a round trip and the syncs is too long, progress is
//   still required, and only a priority may have no effect.
// - In `lost-state`, an only voter must refuse to start. The run then ends, as it does in `refused-founding`.
exemptions! {
    ClocksBeyondBound "clocks-beyond-bound" 200
        "Clocks drift more than a lease allows, so a read is stale. The client retries it.",
    UnnoticedRollback "unnoticed-rollback" 50
        "A node starts from an old copy of its disk, and nobody detects it. After a safety violation, the rest of the run checks only the rollback rules.",
    SilentLoss "silent-loss" 10
        "A disk loses synced data without a trace. The run treats that like an unnoticed rollback.",
    QuorumLost "quorum-lost" 100
        "The remaining voters cannot elect a leader. Progress is not required.",
    WritesLost "writes-lost" 120
        "A forced bootstrap loses committed entries. The history is checked up to that moment.",
    TwoEpochs "two-epochs" 10
        "Old members elect a leader after a forced bootstrap. If safety then fails, the run ends.",
    WrongMajority "wrong-majority" 30
        "A majority with the same wrong state stops a correct replica. The run ends.",
    WrongAnswers "wrong-answers" 40
        "A replica with a wrong state answers clients. The history is checked up to that answer.",
    ShortTimeout "short-timeout" 90
        "A timeout is too short for the network or the disks. Progress is not required if a node reports the short timeout.",
    SlowTransfer "slow-transfer" 10
        "A leadership transfer times out before its election ends. The final transfer of the run is allowed to fail.",
    LostState "lost-state" 30
        "No reachable voter has the on-disk state. Progress is not required.",
    RefusedFounding "refused-founding" 40
        "The initial member list does not fit in a snapshot header. The first node must refuse to start.",
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::{env, fs};

    use super::EXEMPTIONS;

    const REGENERATE: &str = "RAFT_DOCS=write cargo test -p raft-sim-world known_issues";
    const LAST_SECTION: &str = "\
## Exemptions

The simulator also injects faults that a cluster is [not guaranteed](../learn/guarantees.md) to survive. A run that
meets such a case gets an *exemption*: it is excused from the affected rules, and all other rules still apply.
Exemptions could hide bugs, so `cargo sim run` fails if the share of exempt runs exceeds a ceiling.

| name | the case, and what the run does | ceiling, in runs per 1,000 |
|---|---|---|
";

    #[test]
    fn the_page_of_known_issues_is_current() {
        let rows = EXEMPTIONS
            .iter()
            .map(|(_, name, ceiling, words)| format!("| `{name}` | {words} | {ceiling} |\n"));
        let rows: String = rows.collect();
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/known-issues.md");
        let stored = fs::read_to_string(&path).unwrap();
        let (cases, _) = stored.split_once("<!-- Generated").expect("the page has a generated end");
        let page = format!(
            "{cases}<!-- Generated from here on. Do not edit; run: {REGENERATE} -->\n\n{LAST_SECTION}{rows}"
        );
        if env::var_os("RAFT_DOCS").is_some_and(|docs| docs == "write") {
            fs::write(&path, &page).unwrap();
            return;
        }
        assert!(stored == page, "docs/reference/known-issues.md is out of date. Run: {REGENERATE}");
    }

    #[test]
    fn the_page_of_guarantees_explains_each_case() {
        // Words of the paragraph about each exemption, in the order of the list.
        let topics: [&str; EXEMPTIONS.len()] = [
            "faulty clock",
            "old copy",
            "ignores `fsync`",
            "healthy voters",
            "forced bootstrap",
            "old members",
            "same wrong state",
            "not deterministic",
            "too short",
            "leadership transfer",
            "no voter has",
            "4 kib",
        ];
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/learn/guarantees.md");
        let page = fs::read_to_string(path).unwrap().to_lowercase().replace('\n', " ");
        for ((_, name, ..), topic) in EXEMPTIONS.iter().zip(topics) {
            assert!(page.contains(topic), "docs/learn/guarantees.md does not explain {name}: {topic}");
        }
    }
}

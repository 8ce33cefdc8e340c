//! What fuzzing once found, and the inputs that it starts from, on stable: each file of `fuzz/regressions/<target>/` and
//! `fuzz/seeds/<target>/` goes through its target. A crash becomes a test by being copied there.
//!
//! | input | what was wrong |
//! |---|---|
//! | `core_steps/pre-vote-before-the-end-of-abstention-is-durable` | the check was too strict: a pre-vote promises nothing, so it waits for no write |
//! | `core_steps/damage-...` | the check was too strict: a log cut at damage is the log before that batch, with what was overwritten since |
//! | `core_steps/commit-before-the-truncation-is-handed-out` | the check was too strict: what replaces a truncated entry may be committed before the host polls the write |
//! | `core_steps/all-of-a-snapshot-is-there-while-the-disk-reads` | the core: a piece that waited for the disk left a tick due that did nothing, so the host ticked without end |
//! | `core_steps/mail-that-was-lost-before-all-follow` | the check was too strict: a leader that had not heard anybody for long stepped down before it could ask |
//! | `core_steps/many-pieces-of-one-byte` | the check was too strict: 3,000 pieces of one byte take longer than it allowed |
//! | `core_steps/a-deceived-node-gets-what-it-loaded` | the check was too strict: a liar had stopped the node earlier in the same step, and a load that came then could not keep it running |
//! | `core_steps/a-liar-says-that-the-disk-was-set-back` | the check was too strict: a running node abstains too, when another member has heard more of it than its disk holds |
//! | `core_steps/a-learner-with-the-newest-log-campaigns` | the check was too strict: a learner campaigns after it had to refuse a candidate with an older log |
//! | `checker/shrinking-beyond-its-budget` | the check was too strict: a counterexample is minimal within a budget |
//! | `journal_recover/file-cut-inside-a-sector` | the target's disk: a file that was cut short grows again when it is written |
//! | `link/both-first-offers-are-lost` | the check was too strict: it demanded a link before the time for a second offer had passed |

use std::fs;
use std::path::{Path, PathBuf};

use fuzz_harness::core_steps::{Situation, situations};

/// The inputs of a kind, by target: (target, file). A directory that is no target's would be forgotten, so it fails.
fn inputs(kind: &str) -> Vec<(String, PathBuf)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(kind);
    let list = |path: &Path| -> Vec<PathBuf> {
        let entries = fs::read_dir(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        let mut paths: Vec<PathBuf> = entries.map(|entry| entry.expect("it can be listed").path()).collect();
        paths.sort();
        paths
    };
    let mut inputs = Vec::new();
    for folder in list(&root).into_iter().filter(|path| path.is_dir()) {
        let target = folder.file_name().expect("a name").to_string_lossy().into_owned();
        assert!(
            fuzz_harness::TARGETS.iter().any(|(name, _)| *name == target),
            "{} is no target",
            folder.display()
        );
        inputs.extend(list(&folder).into_iter().map(|file| (target.clone(), file)));
    }
    inputs
}

fn replay(kind: &str) -> Vec<String> {
    let mut replayed = Vec::new();
    for (target, file) in inputs(kind) {
        let run = fuzz_harness::TARGETS.iter().find(|(name, _)| *name == target).expect("checked above").1;
        let input = fs::read(&file).expect("it can be read");
        if std::panic::catch_unwind(|| run(&input)).is_err() {
            panic!("{} fails; what it says is above", file.display());
        }
        replayed.push(target);
    }
    replayed
}

#[test]
fn what_was_found_once_stays_fixed() {
    replay("regressions");
}

#[test]
fn every_target_has_inputs_to_start_from_and_they_pass() {
    let replayed = replay("seeds");
    for (target, _) in fuzz_harness::TARGETS {
        assert!(replayed.iter().any(|name| name == target), "no seeds for {target}");
    }
}

/// The situations that the seeds of `core_steps` must reach: all of them.
const SITUATIONS: [Situation; 42] = [
    Situation::Leads,
    Situation::Commits,
    Situation::Compacts,
    Situation::Offers,
    Situation::FillsWindow,
    Situation::Advances,
    Situation::Repeats,
    Situation::SkipsAhead,
    Situation::ResumesInLaterTerm,
    Situation::BeginsAnew,
    Situation::AsksForInstallation,
    Situation::Finishes,
    Situation::FinishesEarly,
    Situation::TwoAtOnce,
    Situation::SendsEmpty,
    Situation::NewerIsRefused,
    Situation::NewerIsTaken,
    Situation::FindsGone,
    Situation::SendsNewer,
    Situation::StopsOnDamage,
    Situation::FollowerRestarts,
    Situation::IsDeposed,
    Situation::Crashes,
    Situation::HasMoreThanAll,
    Situation::AnswersAboutAnother,
    Situation::GoesBack,
    Situation::RejectsMeanwhile,
    Situation::AcknowledgesTooMuch,
    Situation::BringsUp,
    Situation::ChangesMembers,
    Situation::EntersJoint,
    Situation::InheritsJoint,
    Situation::CancelsChange,
    Situation::GivesChangeUp,
    Situation::LosesChange,
    Situation::HandsOver,
    Situation::HandsOverRemoved,
    Situation::SucceedsLeader,
    Situation::RefusesStranger,
    Situation::Joins,
    Situation::ReplacesState,
    Situation::CampaignsAsLearner,
];

/// What a leader does with snapshots is many steps away from a start: the fuzzer is given the way there.
#[test]
fn the_seeds_of_core_steps_reach_every_situation() {
    let mut reached = std::collections::BTreeMap::new();
    for (_, file) in inputs("seeds").into_iter().filter(|(target, _)| target == "core_steps") {
        for situation in situations(&fs::read(&file).expect("it can be read")) {
            *reached.entry(situation).or_insert(0) += 1;
        }
    }
    let missing: Vec<_> = SITUATIONS.iter().filter(|situation| !reached.contains_key(situation)).collect();
    assert!(missing.is_empty(), "no seed reaches {missing:?}; reached by so many: {reached:?}");
}

#[test]
fn the_seeds_of_cluster_reach_rare_situations() {
    let inputs = inputs("seeds").into_iter().filter(|(target, _)| target == "cluster");
    let simulate =
        |(_, file)| fuzz_harness::cluster::simulate(&fs::read(file).expect("it can be read"), false);
    let reports: Vec<_> = inputs.map(simulate).collect();
    for name in ["snapshots restored in walks", "losses of data in walks", "outages of a minority in walks"] {
        assert!(reports.iter().any(|report| report.counts.get(name) > 0), "no seed has {name}");
    }
}

#[test]
fn the_seeds_of_journal_recover_hold_snapshots() {
    let seeds = inputs("seeds").into_iter().filter(|(target, _)| target == "journal_recover");
    let mut all = fuzz_harness::journal_recover::SnapshotCounts::default();
    for (_, file) in seeds {
        let one = fuzz_harness::journal_recover::count_snapshots(&fs::read(&file).expect("it can be read"));
        all.installed += one.installed;
        all.taken += one.taken;
        all.begun += one.begun;
        all.interrupted += one.interrupted;
    }
    let least = all.installed.min(all.taken).min(all.begun).min(all.interrupted);
    assert!(least >= 2, "the fuzzer starts from too few histories with snapshots: {all:?}");
}

//! The world of many groups, as a library and as a program.

use std::collections::BTreeSet;
use std::process::Command;

use raft_sim_groups::{Plan, Report, run_recorded};
use raft_sim_world::seeds::run_seeds;

fn run_seed(seed: u64) -> Report {
    run_recorded(&Plan::built_in(seed), None, false).1
}

fn groups(arguments: &[&str]) -> (Option<i32>, String) {
    let output =
        Command::new(env!("CARGO_BIN_EXE_raft-sim-groups")).args(arguments).output().expect("it was built");
    (output.status.code(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

#[test]
fn long_the_first_seeds_pass_and_meet_what_the_rules_are_about() {
    let is_full = std::env::var_os("RAFT_TESTS").is_some_and(|form| form == "full");
    let (mut met, mut failed, mut exempt, mut serving) = (BTreeSet::new(), Vec::new(), 0, 0);
    run_seeds(0..if is_full { 250 } else { 24 }, &|seed| run_seed(seed), &mut |seed, report| {
        exempt += report
            .counts
            .iter()
            .filter(|(what, _)| what.starts_with("exempt"))
            .map(|(_, count)| count)
            .sum::<u64>();
        serving += report.counts.get("judged: a group that serves at the end").unwrap_or(&0);
        let is_known = report.known_defect().is_some();
        met.extend(report.counts.into_keys());
        failed.extend(report.failure.filter(|_| !is_known).map(|failure| (seed, failure)));
        true
    });
    assert_eq!(failed, []);
    assert!(4 * exempt < serving, "{exempt} groups are exempt, and {serving} serve");
    for what in [
        "fault: a sync fails",
        "fault: an operation finds the disk full",
        "fault: a process has a clock that drifts",
        "fault: a recovery is interrupted",
        "fault: a state machine is stuck",
        "fault: damage at rest",
        "fault: a datagram meets a full queue",
        "fault: the writing of a snapshot hangs",
        "fault: a job waits for a thread",
        "judged: a drain",
        "judged: a replacement beside lasting faults",
        "judged: a group that a return must not wake",
        "judged: a quiet group has lost its leader",
        "operator: moves a group",
        "requests: repeated in a session",
        "seen: a replica is removed",
        "seen: a replica is repaired",
        "seen: a segment is collected",
    ] {
        assert!(met.contains(what), "no run has met `{what}`");
    }
}

#[test]
fn a_replay_in_another_process_tells_the_same_run() {
    let (code, story) = groups(&["replay", "0", "--messages", "0..2000"]);
    assert_eq!(code, Some(0));
    assert!(story.contains("operator: founds a group") && story.contains("syncs log-"));
    assert!(story.ends_with(&format!("fingerprint {:016x}\n", run_seed(0).fingerprint)));
}

#[test]
fn a_hunt_says_the_same_with_any_number_of_jobs() {
    let [one, two] = ["1", "2"].map(|jobs| groups(&["run", "--seeds", "0..2", "--jobs", jobs]));
    assert!(one.1.ends_with("2 seeds: 2 pass, 0 fail\n"), "{one:?}");
    assert_eq!(one, two);
}

#[test]
fn wrong_arguments_are_named() {
    for (flag, value) in [("--seeds", "5..5"), ("--jobs", "0")] {
        let (code, said) = groups(&["run", flag, value]);
        assert!(code == Some(2) && said.contains(flag), "{said}");
    }
}

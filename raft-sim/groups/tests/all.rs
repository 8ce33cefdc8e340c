//! The world of many groups, as a library and as a program.

use std::collections::BTreeSet;
use std::process::Command;

use raft_sim_groups::{Plan, Report, run_recorded};
use raft_sim_world::seeds::{cores, sweep};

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
    let seeds = 0..if is_full { 250 } else { 24 };
    sweep(cores(), seeds, &|seed| (seed, run_seed(seed)), &|_| false, &mut |(seed, report)| {
        exempt += report
            .counts
            .iter()
            .filter(|(what, _)| what.starts_with("exempt"))
            .map(|(_, count)| count)
            .sum::<u64>();
        serving += report.counts.get("judged: a group that serves at the end").unwrap_or(&0);
        met.extend(report.counts.into_keys());
        failed
            .extend(report.failure.filter(|_| report.known_defect.is_none()).map(|failure| (seed, failure)));
    });
    assert_eq!(failed, []);
    assert!(4 * exempt < serving, "{exempt} groups are exempt, and {serving} serve");
    for what in [
        "fault: a sync fails",
        "fault: a job finds the disk full",
        "fault: a process has a clock that drifts",
        "fault: a recovery is interrupted",
        "fault: a state machine is stuck",
        "fault: damage at rest",
        "fault: a datagram meets a full queue",
        "fault: the writing of a snapshot hangs",
        "fault: a job waits for a thread",
        "judged: a backup",
        "judged: a bounded read",
        "judged: a drain",
        "judged: a membership call at any member",
        "judged: a mistaken call",
        "judged: a page of a feed",
        "judged: reads after a restart on full disks",
        "judged: requests at one end of a cut",
        "judged: two faults at once",
        "judged: a replacement beside lasting faults",
        "judged: a group that a return must not wake",
        "judged: a quiet group has lost its leader",
        "operator: moves a group",
        "requests: repeated in a session",
        "seen: a replica is removed",
        "seen: a replica is repaired",
        "seen: a segment is collected",
        "seen: commands are applied in place",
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
fn a_run_says_the_same_with_any_number_of_jobs_and_in_shards() {
    let [json, first, second] =
        ["all", "0", "1"].map(|it| format!("{}/groups-{it}.jsonl", env!("CARGO_TARGET_TMPDIR")));
    // The first line has the time that the run took.
    let report = |arguments: &[&str]| {
        let (code, said) = groups(arguments);
        assert_eq!(code, Some(0), "{said}");
        said.split_once('\n').expect("there are more lines").1.to_owned()
    };
    let whole = report(&["run", "--seeds", "1..3", "--jobs", "2", "--json", &json]);
    assert!(whole.ends_with(" 0 fail\n") && whole.contains("\n2 seeds: "), "{whole}");
    for (shard, file) in [("0/2", &first), ("1/2", &second)] {
        report(&["run", "--seeds", "1..3", "--jobs", "1", "--shard", shard, "--results", file]);
    }
    assert_eq!(report(&["merge", &first, &second]), whole);
    assert_eq!(groups(&["merge", &first]).0, Some(2));

    let lines = std::fs::read_to_string(json).expect("it was written");
    let lines: Vec<serde_json::Value> = lines.lines().map(|line| line.parse().expect("it is JSON")).collect();
    assert_eq!((lines.len(), &lines[1]["seed"], &lines[1]["world"]), (2, &2.into(), &"groups".into()));
    assert!(lines[0]["counts"]["requests: done"].as_u64() > Some(0), "{}", lines[0]);
}

#[test]
fn a_file_of_another_world_is_refused_with_the_command_for_it() {
    let plan = concat!(env!("CARGO_MANIFEST_DIR"), "/../bugs/defects/outside/slow-leader.json");
    let shard = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/released/b0c71e6/shard-0.jsonl");
    for (command, file, other) in [("replay", plan, "`cargo outside`"), ("merge", shard, "`cargo sim`")] {
        let (code, said) = groups(&[command, file]);
        assert!(code == Some(2) && said.contains(other), "{said}");
    }
}

#[test]
fn wrong_arguments_are_named() {
    for (flag, value) in [("--seeds", "5..5"), ("--jobs", "0")] {
        let (code, said) = groups(&["run", flag, value]);
        assert!(code == Some(2) && said.contains(flag), "{said}");
    }
}

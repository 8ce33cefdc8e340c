//! What scripts may rely on since release 0.1.0: commands, flags, exit codes, lines and JSON fields.
//!
//! The expected values are those of that release's program. Additions pass. If a test here fails, a user's
//! script fails too: change the program, not the test. What the changelog lists as removed is left out.
//!
//! The files in `released/b0c71e6/contract` are these excerpts. Further fields and other values pass.
//!
//! | file | excerpt of |
//! |---|---|
//! | `run.jsonl` | `run --json`: a seed that passes, and the `failure` of one that fails |
//! | `trace.jsonl` | `replay --jsonl`: the header, and for each `what` the fields that all its records had |

use std::process::Command;

use raft_sim::Plan;
use raft_sim::run::{RunOptions, run_plan};
use serde_json::Value;

use crate::program::{
    Ended, Folder, SIMULATOR, erase_coverage, failed_hunt, failing_run, json, raft_sim, released,
    released_text, short_run,
};

/// The fields of `--json` and `--results` that the changelog lists as removed.
const REMOVED: [&str; 7] = ["effects", "marks", "measures", "mode", "lives", "converged_in", "longest_still"];

/// Each field of `old` is in `new`, with the same type. Keys that are numbers are data, not fields.
#[track_caller]
fn assert_has_fields(new: &Value, old: &Value, place: &str) {
    assert_eq!(std::mem::discriminant(new), std::mem::discriminant(old), "{place} is {new}, and was {old}");
    for (key, old) in old.as_object().into_iter().flatten().filter(|(key, _)| key.parse::<u64>().is_err()) {
        let place = format!("{place}.{key}");
        assert_has_fields(new.get(key).unwrap_or_else(|| panic!("{place} is gone")), old, &place);
    }
    if let (Some(new), Some(old)) = (new.get(0), old.get(0)) {
        assert_has_fields(new, old, &format!("{place}[0]"));
    }
}

/// The words of a line are those of the pattern, in which `#` is a number and `%` a hash.
#[track_caller]
fn assert_like(line: &str, pattern: &str) {
    let mut rest = line;
    for letter in pattern.chars() {
        let length = match letter {
            '#' => rest.bytes().take_while(u8::is_ascii_digit).count(),
            '%' => 16 * usize::from(rest.bytes().take_while(u8::is_ascii_hexdigit).count() == 16),
            _ => usize::from(rest.starts_with(letter)),
        };
        assert!(length > 0, "`{line}` is not like `{pattern}`");
        rest = &rest[length..];
    }
    assert!(rest.is_empty(), "`{line}` is not like `{pattern}`");
}

/// Runs a command line in a folder.
fn run_in(folder: &Folder, line: &str) -> Ended {
    let mut command = Command::new(SIMULATOR);
    Ended::of(command.args(line.split(' ')).current_dir(&folder.0))
}

#[test]
fn a_hunt_takes_its_flags_and_writes_its_fields() {
    let folder = Folder::new("contract-run");
    let flags = "--seeds 1..3 --shard 0/2 --jobs 1 --json run.jsonl --junit run.xml --results shard.jsonl";
    let ended = run_in(&folder, &format!("run {flags}")).exits(0);
    assert_eq!(ended.last_line(), "no violation in 1 seeds");

    let mut old = json(released_text("contract/run.jsonl").lines().next().expect("a seed that passes"));
    // A run has only the counters that it met.
    old["counts"] = serde_json::json!({ "elections won": 1 });
    old.as_object_mut().expect("a seed is an object").retain(|key, _| !REMOVED.contains(&key.as_str()));
    let new = json(&folder.read("run.jsonl"));
    assert_has_fields(&new, &old, "--json");
    assert_eq!((&new["v"], &new["seed"]), (&1.into(), &1.into()));
    assert_like(new["fingerprint"].as_str().expect("a hash is text"), "%");

    // The counts are an addition.
    let xml = folder.read("run.xml");
    let (head, rest) = xml.split_once(" tests=\"1\" failures=\"0\"").expect("the suite has counts");
    assert_eq!(
        format!("{head}{}", &rest[rest.find('>').expect("the tag ends")..]),
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites><testsuite name=\"raft-sim\">\n\
         <testcase classname=\"raft-sim\" name=\"seed 1\"/>\n</testsuite></testsuites>\n"
    );

    let new: Vec<Value> = folder.read("shard.jsonl").lines().map(json).collect();
    let old: Vec<Value> = released_text("shard-0.jsonl").lines().map(json).collect();
    assert_has_fields(&new[0], &old[0], "--results");
    for field in ["format", "shard"] {
        assert_eq!(new[0][field], old[0][field]);
    }
    let mut totals = old[1].clone();
    let fields = totals["totals"].as_object_mut().expect("the totals are an object");
    fields.retain(|key, _| !REMOVED.contains(&key.as_str()));
    let counter = serde_json::json!({ "times": 1, "seeds": 1, "first_seed": 1 });
    totals["totals"]["counters"] = serde_json::json!({ "elections won": counter });
    assert_has_fields(new.last().expect("a header, and totals"), &totals, "--results");

    run_in(&folder, "merge shard.jsonl").assert_refused(&["missing or were cut off: 1"]);
    run_in(&folder, "run --seeds 1..2 --for 10m --until-caught").exits(0);
}

#[test]
fn a_replay_takes_its_flags_and_writes_its_fields() {
    let folder = Folder::new("contract-replay");
    short_run(&folder);
    let files = "--html a.html --jsonl a.jsonl --history h.jsonl --shiviz a.log --bundle bundle";
    let ended = run_in(&folder, &format!("replay short.json --text {files}")).exits(0);
    let fingerprint = ended.out.lines().find(|line| line.starts_with("fingerprint"));
    assert_like(fingerprint.expect("it is not indented"), "fingerprint %, configuration %");
    assert_eq!(ended.last_line(), "ok");
    for file in ["README.txt", "page.html", "trace.jsonl", "setup.json", "history.jsonl"] {
        assert!(!folder.read(&format!("bundle/{file}")).is_empty());
    }
    for model in ["kv", "kv-nopart"] {
        run_in(&folder, &format!("check h.jsonl --model {model} --for 10m --html h.html")).exits(0);
    }

    failing_run(&folder);
    run_in(&folder, "replay failing.json --jsonl failed.jsonl --json failed.json").exits(5);
    assert_eq!(json(&folder.read("failed.json"))["failure"]["kind"], "liveness");
    let new: Vec<Value> = (folder.read("a.jsonl") + &folder.read("failed.jsonl")).lines().map(json).collect();
    let old: Vec<Value> = released_text("contract/trace.jsonl").lines().map(json).collect();
    let mut header = old[0].clone();
    header.as_object_mut().expect("the header is an object").remove("lives");
    assert_has_fields(&new[0], &header, "--jsonl");
    assert_eq!((&new[0]["format"], &new[0]["version"]), (&old[0]["format"], &old[0]["version"]));
    // A short walk may lack these, and only the run of a subject has the last five.
    let rare =
        ["abstains", "members", "truncated", "snapshot", "lost", "started", "paused", "answered", "healed"];
    for old in &old[1..] {
        let what = old["what"].as_str().expect("a record says what it is");
        match new.iter().find(|new| new["what"] == what) {
            Some(new) => {
                assert_has_fields(new, old, what);
                assert_eq!(new["kind"], old["kind"], "{what}");
            }
            None => assert!(rare.contains(&what), "no record is `{what}`"),
        }
    }
}

#[test]
fn a_failure_keeps_its_line_and_its_fields() {
    let folder = Folder::new("contract-failure");
    let file = failing_run(&folder);
    let replayed = raft_sim(&["replay", &file]).exits(5);
    assert_like(replayed.line("fingerprint"), "fingerprint %, configuration %");
    assert_eq!(replayed.last_line(), format!("  read it all:    cargo sim replay {file} --text"));

    let mut report = run_plan(&Plan::read(file.as_ref()).expect("it is a plan"), &RunOptions::default());
    let old = json(released_text("contract/run.jsonl").lines().nth(1).expect("a seed that fails"));
    assert_has_fields(&report.to_json(), &old, "--json");
    // No seed fails as it is drawn, so this one stands in for it.
    (report.is_edited, report.seed) = (false, 42);
    let failure = report.failure.as_mut().expect("it fails");
    (failure.oracle, failure.what) = ("liveness".to_owned(), "what".to_owned());
    assert_like(
        &report.failure_line().expect("it fails"),
        "FAILED [liveness] liveness: what | event # at # us | cargo sim replay 42 --html seed-42.html",
    );

    let merged = raft_sim(&["merge", &released("shard-failed.jsonl")]).exits(3);
    let written = json(released_text("shard-failed.jsonl").lines().nth(1).expect("a seed that failed"));
    assert_eq!(merged.line("FAILED"), written["failure"]["line"]);
    assert_eq!(merged.line("1 of "), "1 of 2 seeds failed, in one way");
    assert_eq!(merged.last_line(), "to understand a failure, make its run small: cargo sim shrink SEED");
}

#[test]
fn each_verdict_keeps_its_exit_code() {
    let folder = Folder::new("contract-codes");
    let kinds = ["invariant", "linearizability", "liveness", "nondeterminism", "panic", "gate", "undecided"];
    for (code, kind) in (3..).zip(kinds) {
        raft_sim(&["merge", &failed_hunt(&folder, &[(kind, "rule")])]).exits(code);
    }
    raft_sim(&["merge", &failed_hunt(&folder, &[("panic", "a"), ("liveness", "b")])]).exits(5);
    let file = failed_hunt(&folder, &[]);
    erase_coverage(&file);
    let short = raft_sim(&["merge", &file]).exits(8);
    let (gate, figures) = short.last_line().rsplit_once(": ").expect("a name, and figures");
    assert!(gate.starts_with("gate: "), "{gate}");
    assert_like(figures, "in 0 of 400 seeds, fewer than #");

    raft_sim(&["check", "check/tests/data/histories/jepsen/etcd_000.log", "--model", "etcd"]).exits(4);
    for wrong in [&["nothing"][..], &["run", "--nothing"], &["replay", "nothing.json"]] {
        raft_sim(wrong).exits(2);
    }
    for flag in ["-h", "--help", "help", "-V", "--version"] {
        raft_sim(&[flag]).exits(0);
    }
}

#[test]
fn the_other_commands_take_their_flags() {
    let folder = Folder::new("contract-flags");
    short_run(&folder);
    failing_run(&folder);
    // Where the real work takes long, the command gets as far as a refusal that follows its flags.
    for (line, code, words) in [
        ("diff failing.json failing.json", 0, "the runs are the same"),
        ("diff failing.json short.json", 1, "short.json:"),
        ("shrink failing.json --out small.json --for 1s", 0, "before: "),
        ("why short.json --html why.html --futures 4 --for 10m", 2, "the run does not fail"),
    ] {
        let ended = run_in(&folder, line).exits(code);
        assert!(ended.out.contains(words) || ended.err.contains(words), "{line}: {}{}", ended.out, ended.err);
    }
}

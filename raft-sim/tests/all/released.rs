//! The files that earlier releases wrote still open, whole. A seed may mean another run in a later release, so
//! nothing here depends on how a run goes.

use raft_sim::Plan;
use raft_sim::swarm::Setup;
use serde_json::json;

use crate::program::{Ended, Folder, json, raft_sim, released, released_by, released_text, text_released_by};

/// A plan file without the settings that this release skips, because their mechanism is gone.
pub(crate) fn without_retired_settings(text: &str) -> serde_json::Value {
    let retired = ["window_appends_max", "reorder_bytes_max", "chunks_in_flight_max", "joining_bytes_max"];
    let mut plan = json(text);
    let settings = plan["settings"].as_object_mut().expect("a plan has settings");
    settings.retain(|name, _| !retired.contains(&name.as_str()));
    plan
}

#[test]
fn a_setup_is_read_whole_and_runs() {
    let text = released_text("setup.json");
    let setup: Setup = serde_json::from_str(&text).expect("it is a setup");
    assert_eq!(json!(setup), without_retired_settings(&text));
    let ended = raft_sim(&["replay", &released("setup.json")]).exits(0);
    ended.assert_says(&["seed 141: 3 voters, Swarm, 354 faults planned"]);
}

#[test]
fn shrunk_runs_are_read_whole_and_run() {
    for file in ["shrunk-lease.json", "shrunk-planted.json"] {
        let text = released_text(file);
        let setup: Setup = serde_json::from_str(&text).expect("it is a setup");
        assert_eq!(json(&setup.to_text()), without_retired_settings(&text), "{file}");
    }
    // The bug that it shows is not in the core.
    raft_sim(&["replay", &released("shrunk-planted.json")]).exits(0);
    let lease = raft_sim(&["replay", &released("shrunk-lease.json")]);
    lease.assert_says(&["seed 759: 3 voters, Swarm, 2 faults planned", "\nfingerprint "]);
}

#[test]
fn a_plan_is_read_whole_and_runs() {
    for (commit, file, summary) in [
        ("d62c3969", "plan.json", "seed 32: 2 voters, Swarm, 623 faults planned"),
        ("ef7c1de1", "plan.json", "seed 60: 3 voters, Swarm, 36 faults planned"),
        ("ef7c1de1", "plan-linked.json", "seed 37: 3 voters, Swarm, 149 faults planned"),
    ] {
        let text = text_released_by(commit, file);
        let plan: Plan = serde_json::from_str(&text).expect("it is a plan");
        let mut saved = without_retired_settings(&text);
        let additions = saved["deployment"].as_object_mut().expect("the plan has additions");
        additions.retain(|key, _| !["aimed_ppm", "makes_trials", "recorded"].contains(&&**key));
        assert_eq!(json!(plan), saved, "{commit}/{file}");
        let ended = raft_sim(&["replay", &released_by(commit, file)]).exits(0);
        ended.assert_says(&[summary, &plan.additions().join(", ")]);
    }
}

#[test]
fn a_shrunk_plan_is_read_whole_and_runs() {
    let text = text_released_by("d62c3969", "shrunk-far.json");
    let plan: Plan = serde_json::from_str(&text).expect("it is a plan");
    assert_eq!(json(&plan.to_text()), without_retired_settings(&text));
    let ended = raft_sim(&["replay", &released_by("d62c3969", "shrunk-far.json")]);
    ended.assert_says(&["seed 17: 3 voters, Swarm, 1 fault planned", "distant nodes", "\nfingerprint "]);
}

/// Merges the two shards of a release, which must name its build.
fn merge_shards_of(commit: &str, flags: &[&str]) -> Ended {
    let [first, second] = ["shard-0.jsonl", "shard-1.jsonl"].map(|file| released_by(commit, file));
    let merged = raft_sim(&[&["merge", &first, &second], flags].concat()).exits(0);
    let header = json(text_released_by(commit, "shard-0.jsonl").lines().next().expect("a header"));
    merged.assert_says(&[header["build"].as_str().expect("a hash is text")]);
    merged
}

#[test]
fn shards_are_merged_with_their_figures_and_name_their_build() {
    merge_shards_of("b0c71e6", &[]).assert_says(&[
        "4 seeds in 8.7 s, added up over 2 of 2 shards",
        "110,291 events, 65 elections, 1,145 client operations",
        "processes killed: 851; power losses: 114",
    ]);
    merge_shards_of("ef7c1de1", &[]).assert_says(&[
        "4 seeds in 2.1 s, added up over 2 of 2 shards",
        "130,648 events, 117 elections, 426 client operations",
        "processes killed: 195; power losses: 54",
    ]);
    let failed = raft_sim(&["merge", &released("shard-failed.jsonl")]).exits(3);
    failed.assert_says(&["FAILED [invariant] paper-log: the log of n2 ended at entry 7"]);
    // Each build may give a seed another meaning.
    for other in [released("shard-failed.jsonl"), released_by("d62c3969", "shard-1.jsonl")] {
        raft_sim(&["merge", &released("shard-0.jsonl"), &other]).assert_refused(&["run by build"]);
    }
}

#[test]
fn shards_with_tallies_and_exemptions_are_merged_with_them() {
    let merged = merge_shards_of("d62c3969", &["--details"]);
    merged.assert_says(&[
        "4 seeds in 1.3 s, added up over 2 of 2 shards",
        "127,302 events, 73 elections, 1,249 client operations",
        "processes killed: 427; power losses: 118",
    ]);
    let exemption = merged.out.lines().find(|line| line.ends_with("clocks-beyond-bound"));
    assert!(exemption.is_some_and(|line| line.contains(" 0 / 4 ")), "{}", merged.out);
    assert!(merged.line("2,138 ").ends_with("commands of clients that do not wait"), "{}", merged.out);
}

#[test]
fn steps_of_the_model_checker_are_refused_with_their_command() {
    raft_sim(&["replay", &released("steps.json")]).assert_refused(&["cargo xtask replay"]);
}

#[test]
fn a_history_is_checked_whole() {
    let checked = raft_sim(&["check", &released("history.jsonl.gz"), "--model", "kv"]).exits(0);
    checked.assert_says(&["902 operations: 857 ok, 27 failed, 18 pending", "\nlinearizable"]);
}

#[test]
fn a_file_of_a_later_version_is_refused_as_such() {
    let folder = Folder::new("released-later");
    let later = released_text("shrunk-planted.json").replacen('{', "{\"new\": 1, \"version\": 3,", 1);
    raft_sim(&["replay", &folder.write("later.json", later)])
        .assert_refused(&["has version 3", "of version 1"]);
    let same = released_text("shrunk-planted.json").replacen('{', "{\"version\": 1,", 1);
    let [with, without] = [folder.write("same.json", same), released("shrunk-planted.json")]
        .map(|file| raft_sim(&["replay", &file]).exits(0).line("fingerprint").to_owned());
    assert_eq!(with, without);

    let later = released_text("shard-0.jsonl").replacen("\"version\":1", "\"version\":3", 1);
    raft_sim(&["merge", &folder.write("shard.jsonl", later)]).assert_refused(&["have version 3"]);
    let later = "{\"format\":\"raft-sim-history\",\"version\":9,\"new\":1}\n";
    raft_sim(&["check", &folder.write("history.jsonl", later), "--model", "kv"])
        .assert_refused(&["has version 9"]);
}

#[test]
fn files_may_be_saved_as_windows_saves_them() {
    let folder = Folder::new("released-windows");
    for (command, file) in [("replay", "shrunk-planted.json"), ("merge", "shard-failed.jsonl")] {
        let plain = raft_sim(&[command, &folder.write(file, released_text(file))]);
        let text = format!("\u{feff}{}", released_text(file).replace('\n', "\r\n"));
        let little: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let big: Vec<u8> = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
        for bytes in [text.as_bytes(), &little, &big] {
            let ended = raft_sim(&[command, &folder.write(file, bytes)]);
            assert_eq!((ended.code, &ended.out), (plain.code, &plain.out), "{}", ended.err);
        }
    }
}

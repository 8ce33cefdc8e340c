//! The files that earlier releases wrote still open, whole. A seed may mean another run in a later release, so
//! nothing here depends on how a run goes.

use raft_sim::Plan;
use serde_json::json;

use crate::program::{Ended, Folder, json, raft_sim, released, released_by, released_text, text_released_by};
use crate::sum::{self, Flaw};

/// The walk to which a saved plan is converted, and the sentences about that.
fn converted(commit: &str, file: &str) -> (serde_json::Value, String) {
    let plan: Plan = serde_json::from_str(&text_released_by(commit, file)).expect("it is a plan");
    (json!(plan.walks()), plan.conversion_notes().join("\n"))
}

#[test]
fn each_timed_plan_becomes_a_timed_walk_that_passes_and_says_so() {
    for (commit, file) in [
        ("b0c71e6", "setup.json"),
        ("b0c71e6", "shrunk-lease.json"),
        ("b0c71e6", "shrunk-planted.json"),
        ("b0c71e6", "contract/setup-all.json"),
        ("d62c3969", "plan.json"),
        ("d62c3969", "shrunk-far.json"),
        ("ef7c1de1", "plan.json"),
        ("ef7c1de1", "plan-linked.json"),
    ] {
        let (saved, (plan, notes)) = (json(&text_released_by(commit, file)), converted(commit, file));
        assert_eq!(
            (&plan["seed"], &plan["walks"][0]["voters"]),
            (&saved["seed"], &saved["voters"]),
            "{file}"
        );
        assert_eq!(notes.contains("`decisions`"), saved.get("decisions").is_some(), "{file}: {notes}");
        let ended = raft_sim(&["replay", &released_by(commit, file)]).exits(0);
        ended.assert_says(&[&format!("seed {}: a timed walk of ", saved["seed"])]);
        assert!(
            notes.contains("converted") && notes.lines().all(|note| ended.err.contains(note)),
            "{}",
            ended.err
        );
    }
}

#[test]
fn setup_converts_the_plan_of_each_simulation_of_0_1_3() {
    let folder = Folder::new("released-setup");
    for (file, kept, value, step) in [
        ("lasting.json", "/lasting/state_bytes", json!(4_107_094), "\"bytes\":900000"),
        ("groups.json", "/groups/options/memory_bytes_max", json!(32_768), "{\"Stage\":\"Growth\"}"),
        ("hunt.json", "/timing/latency_us", json!(5_653), "\"Echo\""),
        ("walk.json", "/timing", json!(null), "\"LoseStore\""),
    ] {
        let printed = raft_sim(&["setup", &released_by("6c73b5b3", file)]).exits(0);
        assert!(printed.err.contains("from an earlier release") && printed.out.contains(step), "{file}");
        assert_eq!(json(&printed.out)["walks"][0].pointer(kept).unwrap_or_default(), &value, "{file}");
        let again = raft_sim(&["setup", &folder.write(file, &printed.out)]).exits(0);
        assert_eq!((again.out, again.err.as_str()), (printed.out, ""));
    }
}

#[test]
fn a_converted_plan_keeps_its_speeds_and_the_order_of_its_faults() {
    let (plan, _) = converted("b0c71e6", "shrunk-lease.json");
    let walk = &plan["walks"][0];
    assert_eq!((&walk["timing"]["latency_us"], &walk["timing"]["sync_us"]), (&json!(31), &json!(7_729)));
    let moves = walk["steps"].as_array().unwrap().iter().map(|step| step["what"].as_str().unwrap());
    let faults: Vec<&str> = moves.filter(|what| !["Call", "Wait"].contains(what)).collect();
    assert_eq!(faults, ["Calm", "Snapshot", "Isolate", "Mend", "Checkup"]);

    let (_, notes) = converted("b0c71e6", "contract/setup-all.json");
    assert!(notes.contains("left out: `diverge`, `forgotten`."), "{notes}");
    assert!(converted("d62c3969", "shrunk-far.json").1.contains("distant nodes"));
}

#[test]
fn a_saved_walk_of_a_check_keeps_its_steps() {
    let mut saved = json(&released_text("shrunk-planted.json"));
    let walk = json!({ "settings": 7, "voters": 5, "steps": [{ "what": "Call", "at": "Any", "times": 3, "dice": 9 }] });
    (saved["deployment"], saved["scale"], saved["again"]) =
        (json!({ "walk": walk }), json!(4), json!("cargo test"));
    let plan: Plan = serde_json::from_value(saved.clone()).expect("it is a plan");
    let expected =
        json!({ "seed": saved["seed"], "clients": saved["load"]["clients"], "scale": 4, "walks": [walk] });
    assert_eq!(json!(plan.walks()), expected);
    assert!(matches!(plan.conversion_notes(), [note] if note.contains("It keeps its steps")));
}

#[test]
fn a_check_replays_a_timed_plan_with_its_own_state_machine() {
    let plan = serde_json::from_str(&text_released_by("ef7c1de1", "plan.json")).expect("it is a plan");
    let rule = |flaw| sum::check(flaw, sum::add_or_ask).replay(&plan).failure.map(|failure| failure.oracle);
    assert_eq!([Flaw::None, Flaw::DividesByZero].map(rule), [None, Some("panic".to_owned())]);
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
fn shards_with_tallies_and_exemptions_are_merged() {
    let merged = merge_shards_of("d62c3969", &["--details"]);
    merged.assert_says(&[
        "4 seeds in 1.3 s, added up over 2 of 2 shards",
        "127,302 events, 73 elections, 1,249 client operations",
        "processes killed: 427; power losses: 118",
    ]);
    assert!(merged.line("2,138 ").ends_with("commands of clients that do not wait"), "{}", merged.out);
}

#[test]
fn steps_of_the_model_checker_are_refused_with_their_command() {
    raft_sim(&["replay", &released("steps.json")]).assert_refused(&["cargo xtask explore"]);
}

#[test]
fn a_history_is_checked_whole() {
    let checked = raft_sim(&["check", &released("history.jsonl.gz"), "--model", "kv"]).exits(0);
    checked.assert_says(&["902 operations: 857 ok, 27 failed, 18 pending", "\nlinearizable"]);
}

#[test]
fn a_file_of_a_later_version_is_refused_as_such() {
    let folder = Folder::new("released-later");
    let later = released_text("shrunk-planted.json").replacen('{', "{\"new\": 1, \"version\": 4,", 1);
    raft_sim(&["replay", &folder.write("later.json", later)])
        .assert_refused(&["has version 4", "of version 1"]);
    let same = released_text("shrunk-planted.json").replacen('{', "{\"version\": 1,", 1);
    let [with, without] = [folder.write("same.json", same), released("shrunk-planted.json")]
        .map(|file| raft_sim(&["replay", &file]).exits(0).line("fingerprint").to_owned());
    assert_eq!(with, without);

    let later = released_text("shard-0.jsonl").replacen("\"version\":1", "\"version\":4", 1);
    raft_sim(&["merge", &folder.write("shard.jsonl", later)]).assert_refused(&["have version 4"]);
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

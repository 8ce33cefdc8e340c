//! The presets of the command line: `--preset` applies to seeds, and a file has its own preset.

use std::fs;
use std::path::Path;

use raft_sim::Plan;
use raft_sim_world::run::WorldKind;

use crate::program::{Ended, Folder, json, raft_sim, released};

const SLOW_LEADER: &str = "bugs/defects/lasting/slow-leader.json";
const HUNG_STORE: &str = "bugs/regressions/lasting/leader-with-a-hung-store.json";

/// Runs the program with the arguments that the alias `cargo groups` adds.
fn groups(arguments: &[&str]) -> Ended {
    raft_sim(&[&["--preset", "groups"], arguments].concat())
}

#[test]
fn each_saved_plan_shows_the_preset_of_its_folder() {
    let bugs = Path::new(env!("CARGO_MANIFEST_DIR")).join("bugs");
    let folders = [("", WorldKind::Replica), ("lasting", WorldKind::Lasting), ("groups", WorldKind::Groups)];
    for (folder, kind) in folders {
        let entries = fs::read_dir(bugs.join("regressions").join(folder)).unwrap();
        let mut plans: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
        plans.retain(|path| path.extension().is_some_and(|extension| extension == "json"));
        assert!(!plans.is_empty(), "{folder}");
        for plan in plans {
            assert_eq!(Plan::read(&plan).unwrap().walks().preset(), kind, "{}", plan.display());
        }
    }
}

#[test]
fn a_file_runs_in_its_own_preset_whichever_is_chosen() {
    let folder = Folder::new("presets-own");
    let file = folder.write("0.json", raft_sim(&["setup", "0", "--preset", "groups"]).exits(0).out);
    let of_seed = groups(&["replay", "0", "--messages", "0..2000"]).exits(0);
    of_seed.assert_says(&["operator: founds a group", "syncs log-", "cargo sim --preset groups replay 0 "]);
    for preset in ["replica", "lasting"] {
        assert_eq!(
            raft_sim(&["replay", &file, "--preset", preset]).exits(0).line("fingerprint"),
            of_seed.line("fingerprint")
        );
    }
    raft_sim(&["diff", "0", &file]).exits(0);
    raft_sim(&["diff", &file, "0"]).exits(0);
    raft_sim(&["diff", &file, &released("shrunk-planted.json")]).exits(1);

    let in_process =
        raft_sim_groups::run_built_in(&raft_sim_groups::built_in(0).into(), &Default::default(), &(0..0));
    of_seed.assert_says(&[&format!("fingerprint {:016x}, ", in_process.fingerprint)]);
}

#[test]
fn why_works_in_each_preset() {
    let ended = raft_sim(&["why", "bugs/defects/groups/cut-leader-needs-a-low-disk.json", "--futures", "4"]);
    ended.exits(0).assert_says(&["[liveness] availability", "random continuations were tried"]);
    raft_sim(&["why", HUNG_STORE]).assert_says(&["the run does not fail"]);
    groups(&["why", &released("shrunk-planted.json")]).assert_says(&["the run does not fail"]);
}

#[test]
fn a_shrunk_plan_of_lasting_faults_fails_alike_and_has_a_page() {
    let folder = Folder::new("presets-shrink");
    let (plan, page) = (folder.path("small.json"), folder.path("small.html"));
    raft_sim(&["replay", SLOW_LEADER]).exits(5).assert_says(&["must serve: n1 n2 n3"]);
    let shrunk = raft_sim(&["shrink", SLOW_LEADER, "--for", "2s", "--out", &plan]).exits(0);
    shrunk.assert_says(&["now: ", "[liveness] availability"]);
    let replayed = raft_sim(&["replay", &plan, "--html", &page]).exits(5);
    replayed.assert_says(&["  known: the defect slow-leader\n", "\nfingerprint "]);
    assert!(folder.read("small.html").contains("</html>"));
}

#[test]
fn a_passing_plan_of_lasting_faults_shows_its_messages_and_is_not_shrunk() {
    raft_sim(&["replay", HUNG_STORE, "--messages", "0..900"]).exits(0).assert_says(&["a heartbeat (term 1"]);
    raft_sim(&["replay", HUNG_STORE, "--messages", "9..9"]).assert_refused(&["give a range"]);
    raft_sim(&["shrink", HUNG_STORE]).exits(2).assert_says(&["nothing to shrink"]);
    raft_sim(&["--preset", "lasting", "setup", "7"]).exits(0).assert_says(&["\"seed\": 7", "\"lasting\""]);
}

#[test]
fn shards_are_merged_in_their_own_preset_and_only_with_each_other() {
    let folder = Folder::new("presets-shards");
    let [all, first, second, other] = ["all", "0", "1", "other"].map(|name| folder.path(name));
    // The first line and that of the speed depend on the time that the run took.
    let report = |ended: Ended| -> Vec<String> {
        ended.exits(0).out.lines().skip(1).filter(|line| !line.contains(" speed ")).map(Into::into).collect()
    };
    let whole = report(groups(&["run", "--seeds", "1..3", "--jobs", "2", "--json", &all]));
    assert_eq!(whole.last().unwrap(), "no violation in 2 seeds");
    assert!(whole.iter().all(|line| !line.contains("coverage") && !line.contains("elections")), "{whole:?}");
    for (shard, file) in [("0/2", &first), ("1/2", &second)] {
        groups(&["run", "--seeds", "1..3", "--jobs", "1", "--shard", shard, "--results", file]).exits(0);
    }
    assert_eq!(report(raft_sim(&["merge", &first, &second])), whole);
    raft_sim(&["merge", &first]).assert_refused(&["cargo sim --preset groups run --seeds 1..3 --shard 1/2"]);

    raft_sim(&["run", "--seeds", "1..3", "--shard", "1/2", "--results", &other]).exits(0);
    raft_sim(&["merge", &first, &other]).assert_refused(&["of the preset groups", "of the preset replica"]);

    let lines: Vec<_> = folder.read("all").lines().map(json).collect();
    assert_eq!((lines.len(), &lines[1]["seed"], &lines[1]["world"]), (2, &2.into(), &"groups".into()));
    assert!(lines[0]["counts"][raft_sim::counts::OPERATIONS_ANSWERED].as_u64() > Some(0), "{}", lines[0]);
}

#[test]
fn without_a_command_the_program_prints_its_help_and_runs_nothing() {
    for ended in [raft_sim(&[]), groups(&[])] {
        ended.assert_refused(&["Usage: cargo sim", "replay", "--preset", "Exit codes"]);
        assert_eq!(ended.out, "");
    }
    raft_sim(&["run", "--preset", "nothing"]).assert_refused(&["replica, lasting, groups"]);
}

#[test]
fn an_edit_that_may_mislead_gets_a_warning_and_one_that_no_rule_understands_is_refused() {
    let folder = Folder::new("presets-warnings");
    for preset in ["replica", "lasting", "groups"] {
        for seed in 0..12 {
            let plan = raft_sim(&["setup", &seed.to_string(), "--preset", preset]).out;
            assert_eq!(raft_sim(&["setup", &folder.write("good.json", plan)]).exits(0).err, "");
        }
    }
    let edited = |file: &str, pointer: &str, value: &str| {
        let mut plan = json(&raft_sim(&["setup", file]).out);
        *plan["walks"][0].pointer_mut(pointer).unwrap() = json(value);
        raft_sim(&["setup", &folder.write("edited.json", plan.to_string())])
    };
    let step = r#"[{"what": "Snapshot", "at": "Any", "time_ms": 5, "dice": 1}]"#;
    for (pointer, value, words) in [
        ("/timing/latency_us", "1000000", "slower or lossier hardware"),
        ("/steps/0/time_ms", "900000", "an earlier `time_ms`"),
        ("/steps", step, "has no `Checkup`"),
        ("/steps/0/what", r#""Wipe""#, "without an effect in its preset, such as Wipe"),
    ] {
        let warned = edited(SLOW_LEADER, pointer, value).exits(0);
        assert!(warned.err.contains(words), "{}", warned.err);
    }
    let groups = "bugs/defects/groups/heartbeats-starve-snapshots.json";
    edited(groups, "/steps/0/what", r#"{"Stage": "Recovery"}"#).assert_refused(&["no step after the stages"]);
    edited(groups, "/groups/options/segment_bytes", "1073741824").assert_refused(&["`segment_bytes` from"]);
}

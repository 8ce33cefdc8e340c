//! The flags and refusals of `bugs`, `regressions`, `mutants`, `shares`, `explore` and `replay`.

use std::fs;
use std::path::Path;

use raft_sim_explore::explore;
use serde_json::{Value, json};

use crate::patches::catalogue;
use crate::program::{folder, xtask};

#[test]
fn wrong_usage_is_refused() {
    let folder = folder("usage");
    for (line, words) in [
        ("bugs NOPE", "no bug is called NOPE; there are A01"),
        ("bugs B01 nothing --explore --shrink 1s --why 1s", "no bug is called nothing"),
        ("bugs G04 --explore", "none of these bugs names a model"),
        ("bugs B35", "B35 cannot be planted"),
        ("regressions nothing", "no row of regressions.tsv has the plan, bug or simulator nothing"),
        ("regressions rollback-forgets-a-lease-grant", "nothing would be checked"),
        ("regressions --for 1m", "--renew"),
        ("regressions B01 --renew --for 1m", "can't run cargo"),
        ("mutants --shard 25/25", "shards count from 0"),
        (
            "mutants raft.rs --shard 0/25 --seeds 0..9 --preset replica,groups --no-tests --timeout 60s",
            "can't run cargo",
        ),
        ("mutants --preset replica,nothing", "possible values: replica, lasting, groups"),
        ("explore election nothing", "no world is called nothing"),
        ("shares nothing.jsonl", "can't read nothing.jsonl"),
    ] {
        xtask(&folder, line, 2, words);
    }
}

#[test]
fn bugs_lists_the_catalogue() {
    let folder = folder("list");
    let listed = xtask(&folder, "bugs --list", 0, "");
    let planted: Vec<_> = catalogue().into_iter().filter(|patch| patch.field("harm").is_none()).collect();
    assert_eq!(listed.lines().count(), planted.len());
    for patch in planted {
        let line = format!("{}  {}  [", patch.name, patch.field("title").unwrap());
        assert!(listed.contains(&line), "{line}");
    }
    assert_eq!(xtask(&folder, "bugs --list B01", 0, "B01  ").lines().count(), 1);
    assert!(xtask(&folder, "bugs --list speed", 0, "[speed]").lines().all(|line| line.ends_with("[speed]")));
    assert!(xtask(&folder, "bugs --list groups", 0, "M01  ").lines().all(|line| line.starts_with('M')));
}

#[test]
fn shares_are_seeds_in_a_thousand() {
    let folder = folder("shares");
    let results = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/released/b0c71e6/shard-0.jsonl");
    fs::copy(results, folder.join("shard.jsonl")).unwrap();
    xtask(&folder, "shares shard.jsonl --out shares.txt", 0, "recorded the shares in shares.txt");
    let text = fs::read_to_string(folder.join("shares.txt")).unwrap();
    let shares = text.lines().map(|line| line.split_once(' ').unwrap().0.parse::<u64>().unwrap());
    assert_eq!((shares.clone().min(), shares.max()), (Some(0), Some(1_000)));
}

#[test]
fn explore_checks_a_model_unless_nothing_can_happen_in_it() {
    let folder = folder("explore");
    let bounds =
        "--terms 1 --timeouts 1 --proposals 0 --reads 0 --rounds 1 --restarts 0 --damages 0 --changes 0";
    let line = format!("explore --voters 1 {bounds} --slow-disks --for 10m --memory 1 --out steps.json");
    xtask(&folder, &line, 0, "every state keeps the rules");
    xtask(&folder, "explore --list", 0, "election ");
    xtask(&folder, "explore --voters 3 --timeouts 0", 8, "nothing can happen");
}

#[test]
fn the_steps_that_a_release_wrote_are_read_whole() {
    let folder = folder("replay");
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/released/b0c71e6/steps.json");
    let mut steps: Value = serde_json::from_slice(&fs::read(file).unwrap()).unwrap();
    let path: explore::Path = serde_json::from_value(steps.clone()).unwrap();
    assert_eq!(json!(path), steps);
    let replay = |steps: &Value, code, words| {
        fs::write(folder.join("steps.json"), steps.to_string()).unwrap();
        xtask(&folder, "replay steps.json --html steps.html", code, words);
    };
    // Only a core with the planted bug sends the message of a late step.
    replay(&steps, 2, "is not possible any more");
    steps["steps"].as_array_mut().unwrap().truncate(3);
    replay(&steps, 0, "2 servers, 3 steps");
    assert!(fs::read_to_string(folder.join("steps.html")).unwrap().contains("Steps of a search"));
    steps["version"] = 3.into();
    replay(&steps, 2, "has version 3");
}

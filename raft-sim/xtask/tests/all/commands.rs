//! The flags and refusals of `with`, `regressions`, `mutants`, `shares` and `explore`.

use std::fs;
use std::path::Path;

use crate::program::{folder, xtask};

#[test]
fn wrong_usage_is_refused() {
    let folder = folder("usage");
    for (line, words) in [
        ("matrix NOPE", "no bug is called NOPE; there are A"),
        ("with groups replay 0", "no bug is called groups"),
        ("with B27 explore", "can't run no-such-cargo"),
        ("with B27 replay 0 --html x.html", "can't run no-such-cargo"),
        ("with --from nothing.toml B27 replay 0", "can't read nothing.toml"),
        ("regressions nothing", "no row of regressions.tsv has the plan, bug or simulator nothing"),
        ("regressions rollback-forgets-a-lease-grant", "nothing would be checked"),
        ("regressions --for 1m", "--renew"),
        ("regressions B01 --renew --for 1m", "can't run no-such-cargo"),
        ("mutants --shard 25/25", "shards count from 0"),
        (
            "mutants raft.rs --shard 0/25 --seeds 0..9 --preset replica,groups --no-tests --timeout 60s",
            "can't run no-such-cargo",
        ),
        ("mutants --preset replica,nothing", "the presets are replica, lasting, groups"),
        ("explore election nothing", "no model is called nothing"),
        ("explore --terms 2", "--voters"),
        ("explore election --voters 2", "cannot be used with"),
        ("shares nothing.jsonl", "can't read nothing.jsonl"),
    ] {
        xtask(&folder, line, 2, words);
    }
}

#[test]
fn a_wrong_record_is_refused_with_its_place() {
    let folder = folder("records");
    let good = "[X]\ntitle = 't'\nharm = 'h'\nedits = [{ find = 'no such code', replace = '' }]\n";
    for (text, words) in [
        (format!("\u{feff}{}", good.replace('\n', "\r\n")), "X: `no such code` occurs 0 times in the core"),
        (good.replace("harm", "harn"), "line 3"),
        (format!("{good}expect = ['nothing']"), "X expects `nothing`, which is no rule"),
        (good.replace("{ find = 'no such code', replace = '' }", ""), "X needs at least one edit"),
    ] {
        fs::write(folder.join("x.toml"), text).unwrap();
        xtask(&folder, "with --from x.toml X replay 0", 2, words);
    }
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
    let line = format!("explore --voters 1 {bounds} --slow-disks --for 10m --memory 1");
    xtask(&folder, &line, 0, "every state keeps the rules");
    xtask(&folder, "explore --list", 0, "election ");
    xtask(&folder, "explore --voters 3 --timeouts 0", 9, "nothing can happen");
}

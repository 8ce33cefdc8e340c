//! What a person reads after a hunt or a replay: it fits on a screen, and its commands can be pasted.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::house::measured_counters;
use crate::program::{
    Ended, Folder, SIMULATOR, erase_coverage, failed_hunt, failing_run, raft_sim, released, released_text,
    short_run,
};

#[track_caller]
fn assert_fits(ended: &Ended) {
    let all = format!("{}{}", ended.out, ended.err);
    assert!(all.lines().count() <= 25, "{all}");
    // Lines for scripts keep their words, and a path is as long as it is.
    let is_free = |line: &&str| ["FAILED", "gate: ", ".json"].iter().any(|words| line.contains(words));
    assert!(all.lines().filter(|line| !is_free(line)).all(|line| line.chars().count() <= 110), "{all}");
}

#[test]
fn a_hunt_fits_on_a_screen_and_has_its_tables_on_request() {
    let ended = raft_sim(&["run", "--seeds", "1..2"]).exits(0);
    assert_fits(&ended);
    ended.assert_says(&["  size ", "  speed ", "  faults    network ", "  coverage "]);
    ended.assert_says(&[" cargo sim replay 1 ", " cargo sim-release run --seeds 2..1002"]);

    let tables = raft_sim(&["merge", &released("shard-0.jsonl"), &released("shard-1.jsonl"), "--details"]);
    tables.assert_says(&["power losses", "an election ended without a leader"]);
    assert!(tables.out.lines().count() > measured_counters().count());
    assert!(tables.out.lines().all(|line| line.len() <= 110), "{}", tables.out);
    assert_eq!(tables.last_line(), "no violation in 4 seeds");
}

#[test]
fn a_hunt_fits_however_it_fails() {
    let folder = Folder::new("reports-failed");
    let rules = ["a", "b", "c", "d", "e", "f", "g"].repeat(40);
    let failures: Vec<_> = rules.into_iter().map(|rule| ("invariant", rule)).collect();
    for (failures, code) in [(&failures[..], 3), (&[], 8)] {
        let file = failed_hunt(&folder, failures);
        erase_coverage(&file);
        let (short, all) =
            (raft_sim(&["merge", &file]).exits(code), raft_sim(&["merge", &file, "--details"]));
        assert_fits(&short);
        let gates = all.out.lines().filter(|line| line.starts_with("gate: ")).count();
        assert!(gates > 3, "{}", all.out);
        short.assert_says(&[&format!("BELOW THE MINIMUM in {gates} ")]);
        assert_eq!(short.last_line(), all.last_line());
    }
    failed_hunt(&folder, &failures);
    let part = folder.write("part.jsonl", folder.read("failed.jsonl").replacen("0/1", "0/2", 1));
    let incomplete = raft_sim(&["merge", &part]).exits(2);
    incomplete.assert_says(&["and 2 more ways"]);
    assert_fits(&incomplete);
}

#[test]
fn a_replay_fits_and_keeps_the_rule_and_the_evidence() {
    let folder = Folder::new("reports-replay");
    let file = short_run(&folder);
    assert_fits(&raft_sim(&["replay", &file]).exits(0));
    raft_sim(&["replay", &file, "--details"]).exits(0).assert_says(&[" elections won\n"]);

    let file = failing_run(&folder);
    let failed = raft_sim(&["replay", &file]).exits(5);
    assert_fits(&failed);
    failed.assert_says(&["  rule:  ", "  found: ", "  the last progress:", "  and still:"]);
    raft_sim(&["replay", &file, "--details"]).exits(5).assert_says(&["  what happened"]);
}

/// A root into which the program is installed. A link, unlike a copy, is never open for writing.
fn install(name: &str) -> Folder {
    let root = Folder::within(Path::new(env!("CARGO_TARGET_TMPDIR")), name);
    fs::create_dir(root.0.join("bin")).expect("the folder can be written");
    fs::hard_link(SIMULATOR, root.0.join("bin/raft-sim")).expect("both are in the target folder");
    root
}

#[test]
fn hints_name_the_program_as_it_was_called() {
    let (root, folder) = (install("my tools"), Folder::new("reports-hints"));
    let run = folder.write("my run.json", released_text("shrunk-planted.json"));
    let hunt = failed_hunt(&folder, &[("invariant", "rule")]);
    let (package, by_path) = (env!("CARGO_MANIFEST_DIR"), root.path("bin/raft-sim"));
    let elsewhere = folder.path("");
    let quoted = |path: &str| if path.contains(' ') { format!("'{path}'") } else { path.to_owned() };
    let (installed, built) = (quoted(&by_path), quoted(SIMULATOR));
    // The program, its directory, the package that cargo names, and the command in hints and in a FAILED line.
    for (program, directory, cargo, hint) in [
        (SIMULATOR, package, package, "cargo sim"),
        (SIMULATOR, package, "", &built),
        ("raft-sim", &elsewhere, &elsewhere, "raft-sim"),
        (&by_path, &elsewhere, "", &installed),
    ] {
        let call = |arguments: [&str; 2]| {
            let mut command = Command::new(program);
            command.args(arguments).current_dir(directory).env("PATH", root.0.join("bin"));
            Ended::of(command.env("CARGO_MANIFEST_DIR", cargo))
        };
        call(["replay", &run]).assert_says(&[&format!(" {hint} replay '{run}' --html 'my run.html'")]);
        let (again, shrink) = (format!(" | {hint} replay 1 "), format!(": {hint} shrink SEED"));
        call(["merge", &hunt]).assert_says(&[&again, &shrink]);
    }
}

//! One hunt on many machines: `run --shard`, `merge`, and the files of `raft-sim/fleet` as they stand.

use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

use serde_json::{Value, json};

mod slurm;

use slurm::Slurm;

use crate::program::{Ended, Folder, SIMULATOR};

/// A hunt that is over soon.
const SEEDS: &str = "1..5";

/// The seeds and the number of shards for the shipped files. Their own number of shards is eight.
fn fleet() -> (&'static str, u32) {
    if std::env::var("RAFT_TESTS").is_ok_and(|size| size == "full") { ("0..8", 8) } else { (SEEDS, 2) }
}

impl Folder {
    fn merge(&self, files: &[&str]) -> Ended {
        Ended::of(Command::new(SIMULATOR).arg("merge").args(files).current_dir(&self.0))
    }
}

/// The report of the whole hunt with its tables, run by one process.
fn unsharded(seeds: &str) -> &'static str {
    static REPORTS: [OnceLock<String>; 2] = [OnceLock::new(), OnceLock::new()];
    REPORTS[usize::from(seeds != SEEDS)].get_or_init(|| {
        let mut run = Command::new(SIMULATOR);
        Ended::of(run.args(["run", "--seeds", seeds, "--details"]).current_dir(std::env::temp_dir()))
            .exits(0)
            .out
    })
}

/// The results of the hunt in three shards.
fn shards() -> &'static [String; 3] {
    static SHARDS: OnceLock<[String; 3]> = OnceLock::new();
    SHARDS.get_or_init(|| {
        let folder = Folder::new("shards");
        ["0/3", "1/3", "2/3"].map(|shard| {
            let mut run = Command::new(SIMULATOR);
            run.args(["run", "--seeds", SEEDS, "--shard", shard, "--results", "shard.jsonl"]);
            let ended = Ended::of(run.current_dir(&folder.0));
            assert_eq!(ended.code, Some(0), "{}", ended.err);
            fs::read_to_string(folder.0.join("shard.jsonl")).expect("run wrote the file")
        })
    })
}

/// Compares the merged report of these files with the one of the whole hunt, but for time and speed.
fn assert_same_hunt(folder: &Folder, seeds: &str, files: &[&str]) {
    fn timeless(report: &str) -> Vec<&str> {
        report.lines().skip(1).filter(|line| !line.starts_with("  speed ")).collect()
    }
    let merged = folder.merge(&[files, &["--details"]].concat()).exits(0);
    assert!(timeless(unsharded(seeds)).len() > 50);
    assert_eq!(timeless(&merged.out), timeless(unsharded(seeds)));
}

/// The same for the files that the shipped ones write.
fn assert_same_fleet(folder: &Folder) {
    let (seeds, shards) = fleet();
    let files: Vec<String> = (0..shards).map(|index| format!("shard-{index}.jsonl")).collect();
    assert_same_hunt(folder, seeds, &files.iter().map(String::as_str).collect::<Vec<_>>());
}

/// Not through the harness, which hides the output of tests that passed.
fn skipped(what: &str) {
    let _ = writeln!(std::io::stderr(), "SKIPPED: {what}");
}

/// A file of `raft-sim/fleet`.
fn shipped(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("fleet").join(name)
}

#[test]
fn merged_shards_have_the_report_of_one_run() {
    let folder = Folder::new("merged");
    let files = ["a.jsonl", "b.jsonl", "c.jsonl"];
    files.iter().zip(shards()).for_each(|(file, text)| drop(folder.write(file, text)));
    let merged = folder.merge(&["c.jsonl", "a.jsonl", "b.jsonl"]);
    assert_eq!((merged.code, merged.err.as_str()), (Some(0), ""));
    assert!(merged.out.lines().next().is_some_and(|line| line.ends_with("added up over 3 of 3 shards")));
    assert_same_hunt(&folder, SEEDS, &files);
}

/// Files of the three shards, with these lines between the first and the last one of each.
fn write_shards(folder: &Folder, lines: [&str; 3]) -> [&'static str; 3] {
    let files = ["0.jsonl", "1.jsonl", "2.jsonl"];
    for ((file, text), lines) in files.iter().zip(shards()).zip(lines) {
        let (header, totals) = text.split_once('\n').expect("a file has a header and totals");
        folder.write(file, format!("{header}\n{lines}{totals}"));
    }
    files
}

#[test]
fn merged_failures_are_told_once_with_the_cheapest_seed() {
    let folder = Folder::new("failures");
    let failure = |seed: u64, oracle: &str, events: u64| {
        let line = format!("FAILED [invariant] {oracle}: ... | cargo sim replay {seed}");
        let failure =
            json!({ "seed": seed, "kind": "invariant", "oracle": oracle, "events": events, "line": line });
        json!({ "failure": failure }).to_string() + "\n"
    };
    let lines = [
        failure(0, "vote-durable", 900),
        failure(3, "log-matching", 700) + &failure(4, "vote-durable", 300),
        failure(6, "vote-durable", 400),
    ];
    let files = write_shards(&folder, lines.each_ref().map(String::as_str));
    let merged = folder.merge(&files);
    assert_eq!(merged.code, Some(3), "{}", merged.err);
    let told = "4 of 4 seeds failed, in 2 ways\n  FAILED [invariant] vote-durable: ... | ";
    merged.assert_says(&[told, " replay 4\n    and 2 more like it\n"]);
}

#[test]
fn what_is_missing_is_named_after_the_report_of_the_others() {
    let folder = Folder::new("missing");
    let files = write_shards(&folder, ["", "", ""]);
    let one = folder.merge(&files[1..2]);
    one.assert_refused(&["of its 3 shards", "missing or were cut off: 0,2", "--seeds 1..5 --shard 0/3"]);
    assert!(one.out.contains("added up over 1 of 3 shards"), "{}", one.out);

    // A job that was killed in the middle of its last line.
    let text = &shards()[2];
    folder.write(files[2], &text[..text.len() - 100]);
    let cut = folder.merge(&files);
    cut.assert_refused(&["missing or were cut off: 2", "--shard 2/3"]);
}

#[test]
fn a_merged_hunt_that_met_too_little_is_told_so() {
    let folder = Folder::new("gates");
    let mut files = Vec::new();
    for (index, text) in shards().iter().enumerate() {
        let (header, totals) = text.split_once('\n').expect("a file has a header and totals");
        let mut totals: Value = serde_json::from_str(totals).expect("each line is JSON");
        totals["totals"]["seeds"] = 200.into();
        totals["totals"]["counters"] = json!({ "power losses": { "times": 0, "seeds": 0 } });
        let file = format!("{index}.jsonl");
        folder.write(&file, format!("{header}\n{totals}\n"));
        files.push(file);
    }
    let merged = folder.merge(&files.iter().map(String::as_str).collect::<Vec<_>>());
    assert_eq!(merged.code, Some(8), "{}", merged.err);
    assert!(merged.out.contains("gate: power losses: in 0 of 600 seeds"), "{}", merged.out);
}

#[test]
fn what_cant_be_merged_is_refused_with_its_place() {
    let folder = Folder::new("refused");
    let files = write_shards(&folder, ["", "", ""]);
    let [first, second, _] = shards();
    let cases = [
        (String::new(), "other.jsonl is empty"),
        ("seed,failed\n".to_owned(), "other.jsonl:1: these are not the results of a shard"),
        (second.replacen("\"version\":3", "\"version\":4", 1), "merge with the program that ran the shards"),
        (second.replacen("\n", "\n{\"failure\":{\"seed\":1\n", 1), "other.jsonl:2: this line is damaged"),
        (second.replacen("1/3", "3/3", 1), "shards count from 0"),
        (format!("{second}{second}"), "other.jsonl:3: something follows the last line"),
        (first.clone(), "are both shard 0/3"),
        (second.replacen("\"end\":5", "\"end\":9", 1), "has seeds 1..9 of the preset replica in 3 shards"),
        (second.replacen("1/3", "1/4", 1), "has seeds 1..5 of the preset replica in 4 shards"),
        (second.replacen("\"build\":\"", "\"build\":\"0", 1), "the same simulator binary"),
    ];
    for (text, words) in cases {
        folder.write("other.jsonl", &text);
        let merged = folder.merge(&[files[0], "other.jsonl", files[2]]);
        merged.assert_refused(&["other.jsonl", words]);
        assert!(merged.out.is_empty(), "there is a report: {}", merged.out);
    }
    folder.merge(&["no.jsonl"]).assert_refused(&["can't read no.jsonl", "run --results"]);
}

#[test]
fn long_slurm_runs_the_shipped_script() {
    let folder = Folder::new("slurm");
    let Some(slurm) = Slurm::start(&folder.0) else {
        return skipped(
            "the script for Slurm: its daemons are not installed (Debian: slurmctld slurmd slurm-client munge)",
        );
    };
    let script = shipped("slurm.sh");
    let (seeds, shards) = fleet();
    let (array, count) = (format!("--array=0-{}", shards - 1), shards.to_string());
    let arguments = [&array, "--parsable", script.to_str().expect("the path is text"), seeds, &count];
    let job = slurm.command("sbatch", &arguments[usize::from(shards == 8)..]);
    let after = format!("--dependency=afterany:{job}");
    let merge = format!("--wrap={SIMULATOR} merge shard-*.jsonl");
    slurm.command("sbatch", &[&after, "--output=report.txt", &merge]);
    slurm.wait();
    let report = fs::read_to_string(folder.0.join("report.txt")).expect("the last job wrote the report");
    assert!(report.contains(&format!("added up over {shards} of {shards} shards")), "{report}");
    assert_same_fleet(&folder);
}

#[test]
fn long_parallel_runs_the_shipped_script() {
    let version = Command::new("parallel").arg("--version").output();
    if !version.is_ok_and(|version| version.stdout.starts_with(b"GNU parallel")) {
        return skipped("the script for GNU parallel, which is not installed (Debian: parallel)");
    }
    let folder = Folder::new("parallel");
    let mut script = Command::new(shipped("parallel.sh"));
    let (seeds, shards) = fleet();
    script.args([":", seeds, &shards.to_string()]);
    script.env("RAFT_SIM", SIMULATOR).env("HOME", &folder.0).current_dir(&folder.0);
    let ended = Ended::of(&mut script);
    assert_eq!(ended.code, Some(0), "{}", ended.err);
    ended.assert_says(&[&format!("added up over {shards} of {shards} shards")]);
    assert_same_fleet(&folder);
}

/// Runs the command of the manifest as the pods do: what it prints is the log of a pod.
#[test]
fn long_pods_of_kubernetes_print_their_shards() {
    let manifest = fs::read_to_string(shipped("kubernetes.yaml")).expect("the manifest can be read");
    let (_, script) = manifest.split_once("- |\n").expect("the command is a block");
    let indent = script.len() - script.trim_start().len();
    let script = script.lines().take_while(|line| line.len() - line.trim_start().len() == indent);
    let script = script.map(str::trim_start).collect::<Vec<_>>().join("\n");
    let folder = Folder::new("kubernetes");
    let programs = Path::new(SIMULATOR).parent().expect("the simulator is in a folder").display();
    let path = format!("{programs}:{}", std::env::var("PATH").unwrap_or_default());
    let (seeds, shards) = fleet();
    for index in 0..shards {
        let mut pod = Command::new("sh");
        pod.args(["-c", &script]).current_dir(&folder.0).env("PATH", &path);
        pod.envs([
            ("SEEDS", seeds),
            ("SHARDS", &shards.to_string()),
            ("JOB_COMPLETION_INDEX", &index.to_string()),
        ]);
        let ended = Ended::of(&mut pod);
        assert_eq!(ended.code, Some(0), "{}{}", ended.out, ended.err);
        folder.write(&format!("shard-{index}.jsonl"), &ended.out);
    }
    assert_same_fleet(&folder);
}

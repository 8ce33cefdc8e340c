//! One hunt on many machines: `run --shard`, `merge`, and the files of `raft-sim/fleet` as they stand.

use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::OnceLock;

use serde_json::{Value, json};

mod slurm;

use slurm::Slurm;

const SIMULATOR: &str = env!("CARGO_BIN_EXE_raft-sim");
/// A hunt that is over soon.
const SEEDS: &str = "0..8";

/// What a command left behind.
struct Ended {
    code: Option<i32>,
    out: String,
    err: String,
}

impl Ended {
    fn of(command: &mut Command) -> Ended {
        let ended = command.output().unwrap_or_else(|error| panic!("{command:?}: {error}"));
        let Output { status, stdout, stderr } = ended;
        let text = |bytes: Vec<u8>| String::from_utf8(bytes).expect("commands print text");
        Ended { code: status.code(), out: text(stdout), err: text(stderr) }
    }

    fn assert_refused(&self, words: &[&str]) {
        assert_eq!(self.code, Some(2), "{}{}", self.out, self.err);
        for word in words {
            assert!(self.err.contains(word), "no `{word}` in: {}", self.err);
        }
    }
}

/// A folder of one test, removed at its end.
struct Folder(PathBuf);

impl Folder {
    fn new(name: &str) -> Folder {
        // Not in the target folder, whose path may be too long for Munge's socket.
        let path = std::env::temp_dir().join(format!("raft-sim-{}-{name}", std::process::id()));
        fs::create_dir_all(&path).expect("the folder for temporary files can be written");
        Folder(path)
    }

    fn write(&self, file: &str, text: &str) {
        fs::write(self.0.join(file), text).expect("the folder for temporary files can be written");
    }

    fn merge(&self, files: &[&str]) -> Ended {
        Ended::of(Command::new(SIMULATOR).arg("merge").args(files).current_dir(&self.0))
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// The report of the whole hunt, run by one process.
fn unsharded() -> &'static str {
    static REPORT: OnceLock<String> = OnceLock::new();
    REPORT.get_or_init(|| {
        let ended = Ended::of(Command::new(SIMULATOR).args(["run", "--seeds", SEEDS]));
        assert_eq!(ended.code, Some(0), "{}", ended.err);
        ended.out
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

/// Compares a merged report with the one of the whole hunt. The speed is in the first line, and in what ends with "a second".
fn assert_same_hunt(merged: &str) {
    fn timeless(report: &str) -> Vec<&str> {
        let is_number = |letter: char| letter.is_ascii_digit() || letter == ',';
        let lines = report.lines().skip(1);
        lines
            .map(|line| line.strip_suffix(" a second").map_or(line, |rate| rate.trim_end_matches(is_number)))
            .collect()
    }
    assert!(merged.starts_with("8 seeds in "), "{merged:.200}");
    assert!(timeless(unsharded()).len() > 200);
    assert_eq!(timeless(merged), timeless(unsharded()));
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
    files.iter().zip(shards()).for_each(|(file, text)| folder.write(file, text));
    let merged = folder.merge(&["c.jsonl", "a.jsonl", "b.jsonl"]);
    assert_eq!((merged.code, merged.err.as_str()), (Some(0), ""));
    assert!(merged.out.lines().next().is_some_and(|line| line.ends_with("added up over 3 of 3 shards")));
    assert_same_hunt(&merged.out);
}

/// Files of the three shards, with these lines between the first and the last one of each.
fn write_shards(folder: &Folder, lines: [&str; 3]) -> [&'static str; 3] {
    let files = ["0.jsonl", "1.jsonl", "2.jsonl"];
    for ((file, text), lines) in files.iter().zip(shards()).zip(lines) {
        let (header, totals) = text.split_once('\n').expect("a file has a header and totals");
        folder.write(file, &format!("{header}\n{lines}{totals}"));
    }
    files
}

#[test]
fn merged_failures_are_told_once_with_the_cheapest_seed() {
    let folder = Folder::new("failures");
    let failure = |seed: u64, oracle: &str, events: u64| {
        let line = format!("FAILED [invariant] {oracle}: ... | cargo sim replay {seed}");
        let marks = ["a leader was elected while another of an older term still led"];
        let failure = json!({ "seed": seed, "kind": "invariant", "oracle": oracle, "marks": marks, "events": events, "line": line });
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
    let told = "4 of 8 seeds failed, in 2 ways\n  FAILED [invariant] vote-durable: ... | cargo sim replay 4\n    and 2 more like it, when";
    assert!(merged.out.contains(told), "{}", merged.out);
}

#[test]
fn what_is_missing_is_named_after_the_report_of_the_others() {
    let folder = Folder::new("missing");
    let files = write_shards(&folder, ["", "", ""]);
    let one = folder.merge(&files[1..2]);
    one.assert_refused(&["of its 3 shards", "missing or were cut off: 0,2", "--seeds 0..8 --shard 0/3"]);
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
        totals["totals"]["effects"]["power losses"] =
            json!({ "times": 0, "seeds": { "possible": 200, "reached": 0 } });
        let file = format!("{index}.jsonl");
        folder.write(&file, &format!("{header}\n{totals}\n"));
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
        ("seed,failed\n".to_owned(), "other.jsonl:1: these are no results of a shard"),
        (second.replacen("\"version\":1", "\"version\":2", 1), "merge with the program that ran the shards"),
        (second.replacen("\n", "\n{\"failure\":{\"seed\":1\n", 1), "other.jsonl:2: this line is damaged"),
        (second.replacen("1/3", "3/3", 1), "shards count from 0"),
        (format!("{second}{second}"), "other.jsonl:3: something follows the last line"),
        (first.clone(), "are both shard 0/3"),
        (second.replacen("\"end\":8", "\"end\":9", 1), "has seeds 0..9 in 3 shards"),
        (second.replacen("1/3", "1/4", 1), "has seeds 0..8 in 4 shards"),
        (second.replacen("\"build\":\"", "\"build\":\"0", 1), "the same file of the simulator"),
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
fn slurm_runs_the_shipped_script() {
    let folder = Folder::new("slurm");
    let Some(slurm) = Slurm::start(&folder.0) else {
        return skipped(
            "the script for Slurm: its daemons are not installed (Debian: slurmctld slurmd slurm-client munge)",
        );
    };
    let script = shipped("slurm.sh");
    let job =
        slurm.command("sbatch", &["--parsable", script.to_str().expect("the path is text"), SEEDS, "8"]);
    let after = format!("--dependency=afterany:{job}");
    let merge = format!("--wrap={SIMULATOR} merge shard-*.jsonl");
    slurm.command("sbatch", &[&after, "--output=report.txt", &merge]);
    slurm.wait();
    let report = fs::read_to_string(folder.0.join("report.txt")).expect("the last job wrote the report");
    assert!(report.contains("added up over 8 of 8 shards"), "{report}");
    assert_same_hunt(&report);
}

#[test]
fn parallel_runs_the_shipped_script() {
    let version = Command::new("parallel").arg("--version").output();
    if !version.is_ok_and(|version| version.stdout.starts_with(b"GNU parallel")) {
        return skipped("the script for GNU parallel, which is not installed (Debian: parallel)");
    }
    let folder = Folder::new("parallel");
    let mut script = Command::new(shipped("parallel.sh"));
    script.args([":", SEEDS, "8"]).env("RAFT_SIM", SIMULATOR).env("HOME", &folder.0).current_dir(&folder.0);
    let ended = Ended::of(&mut script);
    assert_eq!(ended.code, Some(0), "{}", ended.err);
    assert_same_hunt(&ended.out);
}

/// Runs the command of the manifest as the pods do: what it prints is the log of a pod.
#[test]
fn the_pods_of_kubernetes_print_their_shards() {
    let manifest = fs::read_to_string(shipped("kubernetes.yaml")).expect("the manifest can be read");
    let (_, script) = manifest.split_once("- |\n").expect("the command is a block");
    let indent = script.len() - script.trim_start().len();
    let script = script.lines().take_while(|line| line.len() - line.trim_start().len() == indent);
    let script = script.map(str::trim_start).collect::<Vec<_>>().join("\n");
    let folder = Folder::new("kubernetes");
    let programs = Path::new(SIMULATOR).parent().expect("the simulator is in a folder").display();
    let path = format!("{programs}:{}", std::env::var("PATH").unwrap_or_default());
    let files: Vec<String> = (0..8).map(|index| format!("shard-{index}.jsonl")).collect();
    for (index, file) in files.iter().enumerate() {
        let mut pod = Command::new("sh");
        pod.args(["-c", &script]).current_dir(&folder.0).env("PATH", &path);
        pod.envs([("SEEDS", SEEDS), ("SHARDS", "8"), ("JOB_COMPLETION_INDEX", &index.to_string())]);
        let ended = Ended::of(&mut pod);
        assert_eq!(ended.code, Some(0), "{}{}", ended.out, ended.err);
        folder.write(file, &ended.out);
    }
    let merged = folder.merge(&files.iter().map(String::as_str).collect::<Vec<_>>());
    assert_eq!(merged.code, Some(0), "{}", merged.err);
    assert_same_hunt(&merged.out);
}

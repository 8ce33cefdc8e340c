//! What the tests of the program `raft-sim` share.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use serde_json::Value;

pub(crate) const SIMULATOR: &str = env!("CARGO_BIN_EXE_raft-sim");

/// What a command left behind.
pub(crate) struct Ended {
    pub(crate) code: Option<i32>,
    pub(crate) out: String,
    pub(crate) err: String,
}

/// Runs the program as `cargo sim` does, in the checkout.
pub(crate) fn raft_sim(arguments: &[&str]) -> Ended {
    let package = env!("CARGO_MANIFEST_DIR");
    Ended::of(Command::new(SIMULATOR).args(arguments).current_dir(package).env("CARGO_MANIFEST_DIR", package))
}

impl Ended {
    pub(crate) fn of(command: &mut Command) -> Ended {
        let ended = command.output().unwrap_or_else(|error| panic!("{command:?}: {error}"));
        let Output { status, stdout, stderr } = ended;
        let text = |bytes: Vec<u8>| String::from_utf8(bytes).expect("commands print text");
        Ended { code: status.code(), out: text(stdout), err: text(stderr) }
    }

    #[track_caller]
    pub(crate) fn exits(self, code: i32) -> Ended {
        assert_eq!(self.code, Some(code), "{}{}", self.out, self.err);
        self
    }

    #[track_caller]
    pub(crate) fn assert_refused(&self, words: &[&str]) {
        assert_eq!(self.code, Some(2), "{}{}", self.out, self.err);
        assert!(!self.err.contains("panicked"), "{}", self.err);
        for word in words {
            assert!(self.err.contains(word), "no `{word}` in: {}", self.err);
        }
    }

    #[track_caller]
    pub(crate) fn assert_says(&self, words: &[&str]) {
        for word in words {
            assert!(self.out.contains(word), "no `{word}` in: {}{}", self.out, self.err);
        }
    }

    /// The first line that begins so.
    #[track_caller]
    pub(crate) fn line(&self, start: &str) -> &str {
        let line = self.out.lines().map(str::trim_start).find(|line| line.starts_with(start));
        line.unwrap_or_else(|| panic!("no line begins with `{start}`: {}{}", self.out, self.err))
    }

    pub(crate) fn last_line(&self) -> &str {
        self.out.lines().next_back().unwrap_or_default()
    }
}

/// A folder of one test, removed at its end.
pub(crate) struct Folder(pub(crate) PathBuf);

impl Folder {
    pub(crate) fn new(name: &str) -> Folder {
        // Not in the target folder, whose path may be too long for Munge's socket.
        Folder::within(&std::env::temp_dir(), name)
    }

    pub(crate) fn within(parent: &Path, name: &str) -> Folder {
        let path = parent.join(format!("raft-sim-{}-{name}", std::process::id()));
        fs::create_dir_all(&path).expect("the folder for temporary files can be written");
        Folder(path)
    }

    pub(crate) fn path(&self, file: &str) -> String {
        self.0.join(file).to_str().expect("the path is text").to_owned()
    }

    /// Returns the path of the file.
    pub(crate) fn write(&self, file: &str, content: impl AsRef<[u8]>) -> String {
        fs::write(self.0.join(file), content).expect("the folder for temporary files can be written");
        self.path(file)
    }

    pub(crate) fn read(&self, file: &str) -> String {
        fs::read_to_string(self.0.join(file)).unwrap_or_else(|error| panic!("{file}: {error}"))
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// The path of a file that release 0.1.0 wrote, from the folder of the package.
pub(crate) fn released(file: &str) -> String {
    released_by("b0c71e6", file)
}

pub(crate) fn released_text(file: &str) -> String {
    text_released_by("b0c71e6", file)
}

/// The same, for the release of any commit.
pub(crate) fn released_by(commit: &str, file: &str) -> String {
    format!("tests/released/{commit}/{file}")
}

pub(crate) fn text_released_by(commit: &str, file: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(released_by(commit, file));
    fs::read_to_string(path).unwrap_or_else(|error| panic!("{file}: {error}"))
}

pub(crate) fn json(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|error| panic!("{error}: {text:.200}"))
}

/// Writes the small walk of seed 0, which passes.
pub(crate) fn short_run(folder: &Folder) -> String {
    let mut plan = serde_json::json!(raft_sim::Plan::of_seed(0));
    plan["walks"].as_array_mut().expect("the walks are a list").truncate(1);
    folder.write("short.json", plan.to_string())
}

/// Writes a walk that shows a known defect, and so makes no progress.
pub(crate) fn failing_run(folder: &Folder) -> String {
    folder.write("failing.json", include_str!("../../bugs/defects/quiet-cluster-ignores-damage.json"))
}

/// Writes the results of a whole hunt, in which these seeds failed: each with its kind and its rule.
pub(crate) fn failed_hunt(folder: &Folder, failures: &[(&str, &str)]) -> String {
    let text = released_text("shard-failed.jsonl");
    let [header, failure, totals] = Vec::from_iter(text.lines())[..] else { panic!("it has three lines") };
    let failures = failures.iter().map(|(kind, oracle)| {
        let mut line = json(failure);
        (line["failure"]["kind"], line["failure"]["oracle"]) = ((*kind).into(), (*oracle).into());
        format!("{line}\n")
    });
    folder.write("failed.jsonl", format!("{header}\n{}{totals}\n", String::from_iter(failures)))
}

/// Makes the file of a whole hunt say that many seeds reached nothing.
pub(crate) fn erase_coverage(file: &str) {
    let text = fs::read_to_string(file).expect("the results can be read");
    let (before, totals) = text.trim_end().rsplit_once('\n').expect("a header, and totals");
    let mut totals = json(totals);
    let missed = |name: &str| (name.to_owned(), serde_json::json!({ "times": 0, "seeds": 0 }));
    totals["totals"]["counters"] = crate::house::measured_counters().map(missed).collect();
    totals["totals"].as_object_mut().expect("the totals are an object").remove("effects");
    totals["totals"]["seeds"] = 400.into();
    fs::write(file, format!("{before}\n{totals}\n")).expect("the results can be written");
}

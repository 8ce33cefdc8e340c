//! Recorded histories, each with the verdict that is known for it.

use std::path::{Path, PathBuf};

use raft_check::{FileModel, Verdict, check_file};

use crate::length::short_or_full;

fn data() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/histories")
}

#[test]
fn long_every_recorded_history_gets_its_verdict() {
    let table = std::fs::read_to_string(data().join("verdicts.tsv")).unwrap();
    let mut count = 0;
    let is_taken = |line: &&str| short_or_full(!line.contains("-10k"), true);
    for line in table.lines().skip(1).filter(is_taken) {
        let fields: Vec<&str> = line.split('\t').collect();
        let [file, model, expected] = fields[..] else { panic!("three columns: {line}") };
        let model: FileModel = model.parse().unwrap();
        let report = check_file(data().join(file), model).unwrap();
        let got = match &report.verdict {
            Verdict::Linearizable { .. } => "ok",
            Verdict::Violation(_) => "illegal",
            Verdict::Unknown { .. } => "unknown",
        };
        assert_eq!(got, expected, "{line}\n{report}");
        count += 1;
    }
    assert!(count >= short_or_full(64, 70), "only {count} histories");
}

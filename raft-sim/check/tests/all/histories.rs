//! Recorded histories, each with the verdict that is known for it.
//!
//! # The files in `tests/data/histories`
//! `jepsen/*.log` (model `etcd`: one register, initially nil). One event a line, order in the file is real-time order. A line is
//! `INFO  jepsen.util - P  :T  :F  V` with any white space between the fields; other lines are ignored. P is a process, T one of
//! `invoke ok fail info`, F one of `read write cas`.
//!
//! | line | meaning |
//! |---|---|
//! | `:invoke :read nil`, `:invoke :write N`, `:invoke :cas [A B]` | a call; one open operation a process |
//! | `:ok :read nil`, `:ok :read N` | the read saw nothing, or N |
//! | `:ok :write N`, `:ok :cas [A B]` | done |
//! | `:fail :cas [A B]` | failed for certain: the value was not A |
//! | `:fail :read :timed-out` | no result: drop it |
//! | `:info :write :timed-out`, `:info :cas :timed-out` | unknown outcome: pending for ever; the process is not used again |
//!
//! Values repeat, so the unique-value fast path does not apply.
//!
//! `kv/*.txt` and `synthetic/*.txt` (model `kv`: strings by key, each initially empty). One EDN map a line:
//! `{:process P, :type :invoke, :f :get, :key "K", :value nil}`, then `{:process P, :type :ok, :f :get, :key "K", :value "V"}`;
//! `:put` sets and `:append` concatenates, with the argument on both lines. No escapes inside strings. A call without a return (`e-`
//! files) is pending for ever. Model `kv-nopart` is the same without partitioning by key.

use std::path::{Path, PathBuf};

use raft_check::{HistoryFile, Verdict};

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
        let report = HistoryFile::read(data().join(file), model.parse().unwrap()).unwrap().check();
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

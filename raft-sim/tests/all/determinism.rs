//! One seed, one execution: twice in one process, in debug and release, with and without a trace, on one job or many.

use std::path::Path;
use std::process::Command;

use raft_sim::run::{RunOptions, run_seed};

use crate::length::short_or_full;

/// Seeds, the hashes of their configurations, and their fingerprints, which debug and release builds must both meet, on
/// every platform. Another hash means that the swarm draws another run; the same hash and another fingerprint mean that
/// the same run goes another way.
///
/// A change that is meant to alter traces updates them: the test prints the new table. Its commit message says that
/// fingerprints change and why, since seeds in old reports then show other runs. A change that is not meant to (a
/// refactoring, a new dependency, a compiler) and alters one is wrong.
const FINGERPRINTS: [(u64, u64, u64); 12] = [
    (0, 0x3577_c3d4_0990_3974, 0xf154_4168_d082_bbc5),
    (1, 0x9f8c_55a8_7941_6938, 0x460d_0264_06ca_4e51),
    (2, 0x5a9d_2ec9_96f1_4063, 0xa708_def4_e144_a5ed),
    (3, 0x07ef_ba94_42bf_ab5e, 0xda20_e44b_f39b_32c0),
    (4, 0x3959_21e8_14ea_3347, 0x12d4_90ef_758c_73e7),
    (5, 0x2e65_0058_c0ae_1534, 0x049f_8a27_af79_0b50),
    (6, 0x60e3_85c6_105b_b895, 0x0774_95c1_eba5_e8e4),
    (7, 0x8355_37c7_db0b_2701, 0x17ab_e31c_2a78_f35d),
    (8, 0x253b_d4f5_0d78_a810, 0x2b63_3b82_a6dd_c13a),
    (9, 0x7d79_b616_709c_dc13, 0x4890_cde2_85db_68db),
    (1000003, 0x60ae_b0d1_fba4_1ec1, 0x9878_1cc3_8a3b_5352),
    (u64::MAX, 0xe9d8_87aa_1c79_7965, 0xeae5_2fb2_55f9_2dba),
];

#[test]
fn fingerprints_are_the_committed_ones() {
    let found = FINGERPRINTS.map(|(seed, ..)| {
        let report = run_seed(seed, &RunOptions::default());
        (seed, report.configuration_hash, report.fingerprint)
    });
    let row = |(seed, configuration, fingerprint)| {
        format!("    ({seed}, {}, {}),\n", literal(configuration), literal(fingerprint))
    };
    let table: String = found.into_iter().map(row).collect();
    assert!(found == FINGERPRINTS, "traces have changed; if that is meant, the table is now\n{table}");
}

/// As it stands in the table.
fn literal(number: u64) -> String {
    let digits: String = [48, 32, 16, 0].map(|shift| format!("_{:04x}", number >> shift & 0xffff)).concat();
    format!("0x{}", &digits[1..])
}

#[test]
fn a_seed_runs_the_same_twice_and_a_trace_changes_nothing() {
    for seed in [11, 12] {
        let plain = run_seed(seed, &RunOptions::default());
        let traced = run_seed(seed, &RunOptions { trace: true, ..RunOptions::default() });
        let again = run_seed(seed, &RunOptions { trace: true, ..RunOptions::default() });
        assert_eq!(plain.fingerprint, traced.fingerprint);
        assert_eq!((&plain.counts, plain.events), (&traced.counts, traced.events));
        assert_eq!((traced.fingerprint, &traced.counts), (again.fingerprint, &again.counts));
        assert_eq!(traced.trace, again.trace);
        assert_eq!(plain.to_json(), traced.to_json());
        assert!(plain.trace.records.is_empty() && traced.trace.records.len() > 1_000);
    }
}

#[test]
fn a_setup_that_was_printed_and_read_again_runs_the_same() {
    let first = run_seed(5, &RunOptions::default());
    let json = serde_json::to_string(&first.setup).expect("a setup is plain data");
    let setup = serde_json::from_str(&json).expect("what was printed can be read");
    let again = run_seed(5, &RunOptions { setup: Some(setup), ..RunOptions::default() });
    assert_eq!((first.fingerprint, first.configuration_hash), (again.fingerprint, again.configuration_hash));
}

#[cfg(feature = "cli")]
#[test]
fn long_one_job_and_many_find_the_same() {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("jobs-{}", std::process::id()));
    std::fs::create_dir_all(&folder).expect("the folder for tests can be written");
    let seeds = short_or_full(4, 12);
    let run = |jobs: &str| {
        let file = folder.join(format!("{jobs}.jsonl"));
        let status = Command::new(env!("CARGO_BIN_EXE_raft-sim"))
            .args(["run", "--seeds", &format!("0..{seeds}"), "--jobs", jobs, "--json"])
            .arg(&file)
            .output()
            .expect("the simulator starts")
            .status;
        assert!(status.success(), "{status}");
        std::fs::read(file).expect("the simulator wrote its results")
    };
    let (one, many) = (run("1"), run("4"));
    assert_eq!(one.iter().filter(|byte| **byte == b'\n').count(), seeds);
    assert!(one == many, "the number of jobs changes the results");
    std::fs::remove_dir_all(folder).expect("the folder for tests can be removed");
}

#[test]
fn two_runs_that_differ_are_a_failure_with_a_command_that_shows_it() {
    let mut first = run_seed(1, &RunOptions { events_max: Some(100), ..RunOptions::default() });
    first.compare(&first.clone());
    assert_eq!(first.failure_line(), None);
    first.compare(&run_seed(1, &RunOptions { events_max: Some(200), ..RunOptions::default() }));
    let line = first.failure_line().expect("they differ");
    assert!(line.contains("[nondeterminism]") && line.ends_with("cargo sim diff 1 1"), "{line}");
}

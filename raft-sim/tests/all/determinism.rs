//! One seed, one execution: twice in one process, in debug and release, with and without a trace, on one job or many.

use std::path::Path;
use std::process::Command;

use raft_sim::run::{RunOptions, run_plan, run_seed};

use crate::length::short_or_full;

/// Seeds, the hashes of their configurations, and their fingerprints, which debug and release builds must both meet, on
/// every platform. Another hash means that the seed generates another plan; the same hash and another fingerprint mean that
/// the same run goes another way.
///
/// A change that is meant to alter traces updates them: the test prints the new table. Its commit message says that
/// fingerprints change and why, since seeds in old reports then show other runs. A change that is not meant to (a
/// refactoring, a new dependency, a compiler) and alters one is wrong.
const FINGERPRINTS: [(u64, u64, u64); 12] = [
    (0, 0x1830_1136_63d5_aade, 0x4cd1_eb71_f9a6_ae71),
    (1, 0xcb16_028c_4bd8_6fc0, 0xe97b_97ec_fa39_7406),
    (2, 0xb4b1_8c65_886d_8c97, 0x4bbc_e16f_63ac_c034),
    (3, 0x65a8_b52d_53a0_3a65, 0x28a0_bb25_8fa1_3c3b),
    (4, 0xe5a0_1f84_f8dc_613f, 0x2e96_51e8_df5b_d524),
    (5, 0xb63b_4115_d9d0_3c7f, 0xd1dd_29ba_7162_083d),
    (6, 0x2219_4178_06db_a64a, 0x95d4_1706_dda4_db31),
    (7, 0x30e4_765c_e6f9_8df1, 0xd3a9_29b1_f95f_78d3),
    (8, 0x0740_368e_9820_cb05, 0xa6e9_bad5_2cf0_a355),
    (9, 0x754e_237a_9ec0_7675, 0xf178_004c_cc84_dd10),
    (1_000_003, 0x7c1a_f38f_d50d_61e8, 0x2c53_b029_402e_d56e),
    (u64::MAX, 0x5b54_d51b_6fe9_4677, 0x359d_860e_f1e8_e778),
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
fn a_plan_that_was_printed_and_read_again_runs_the_same() {
    let first = run_seed(5, &RunOptions::default());
    let plan = serde_json::from_str(&first.plan().to_text()).expect("what was printed can be read");
    let again = run_plan(&plan, &RunOptions::default());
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
    let mut first = run_seed(1, &RunOptions::default());
    first.compare(&first.clone());
    assert_eq!(first.failure_line(), None);
    first.compare(&run_seed(2, &RunOptions::default()));
    let line = first.failure_line().expect("they differ");
    assert!(line.contains("[nondeterminism]") && line.ends_with("cargo sim diff 1 1"), "{line}");
}

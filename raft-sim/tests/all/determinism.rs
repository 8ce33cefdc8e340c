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
    (0, 0x2c51_1092_2db2_c23b, 0xff99_5fef_2951_c9b8),
    (1, 0x7c5b_99ef_fc3b_88f8, 0x5e28_48dd_40ad_ef03),
    (2, 0x65d5_c633_723a_2801, 0x1401_1de8_1c89_4623),
    (3, 0xa600_889c_ca48_d860, 0x5ea6_b8e3_fbf1_d588),
    (4, 0x8f4a_a82d_cad5_7c39, 0xe63a_a398_2a15_aba4),
    (5, 0x5b5a_38fc_f057_1afc, 0xc867_21e7_81a1_156c),
    (6, 0xc3e4_9b90_0ae2_05aa, 0x7581_443a_8fbd_1513),
    (7, 0xc14e_8699_b32c_4ef6, 0x74c1_96e0_290f_63e7),
    (8, 0xe8c4_55ee_3baa_5d38, 0x7d85_2d83_fbad_171f),
    (9, 0x307c_5c8d_a060_9cd8, 0x81c0_c8a5_dd3a_80a6),
    (1_000_003, 0xe9e8_d8f2_438d_242e, 0xe7d3_cb40_d412_74da),
    (u64::MAX, 0x9c8c_bf88_8b66_096b, 0x604e_823c_70fc_a163),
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
        let traced = run_seed(seed, &RunOptions::traced());
        let again = run_seed(seed, &RunOptions::traced());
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

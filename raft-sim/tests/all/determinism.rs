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
    (0, 0xffc2_f333_34c2_ccc7, 0x121d_2cd1_4c4e_5966),
    (1, 0x8cc4_9c91_3558_b998, 0x5f8c_6642_eba0_03c3),
    (2, 0x7efe_a6d4_0326_4adc, 0x362e_6015_9e65_8831),
    (3, 0x7b38_8fea_53fc_32e3, 0x15b8_ff4a_261e_cd51),
    (4, 0x543a_795c_9b8f_d5d0, 0xa788_d706_86ae_23f9),
    (5, 0x3eb2_f59b_c43c_4226, 0x2fea_aee4_5704_7f3c),
    (6, 0xcb4c_75b6_7745_992f, 0xa482_006a_2590_05cf),
    (7, 0x9ab9_bf4f_d33c_805e, 0xf0f8_8588_2d5f_22e1),
    (8, 0x7401_530e_9dde_0998, 0x0d46_c482_7b50_4853),
    (9, 0x918c_1695_75da_30ab, 0x5b4b_445a_5089_aff7),
    (1000003, 0x51c0_c1c4_4421_3574, 0x47f7_6845_25d7_77a0),
    (u64::MAX, 0x7e68_9e12_8776_df82, 0x4610_f746_3a86_542d),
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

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
    (0, 0x66f1_85a3_2aaf_757d, 0x2316_8136_bb75_9161),
    (1, 0xdfb2_f3bb_1ea1_428b, 0x5ce3_e4f9_ac6a_9c88),
    (2, 0x91cb_b430_720b_6e2b, 0x5c22_c35c_5493_7239),
    (3, 0xde6e_51ef_25b1_302e, 0x4cdf_5662_ca91_76ad),
    (4, 0x4c8b_955a_e056_04be, 0xeeb4_d9b1_78fa_2fb1),
    (5, 0x2c72_ba9d_3feb_22e9, 0x8ebc_e856_2d4a_f3ee),
    (6, 0x1785_bc85_1cd8_22d0, 0x5d99_2cf7_cdb3_2c6c),
    (7, 0x1436_bb14_dd73_f8d0, 0xa2d4_d53f_eddf_8c6b),
    (8, 0xb417_abac_1dc2_8ecf, 0x1671_8667_d35b_22dd),
    (9, 0x9828_cbd9_ad2e_0ad3, 0xe60f_5f9c_d2c8_7768),
    (1000003, 0x3e3f_a511_3fb0_6e95, 0x4a17_4494_90ed_21e8),
    (18446744073709551615, 0x3d75_feb1_145f_7d3a, 0x4b34_1c80_bf6d_b4be),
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

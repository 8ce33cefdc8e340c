//! A short hunt with `cargo sim run`: all oracles, and, if it is long enough, the gates.
//!
//! `cargo mutants` (the slow form of `cargo xtask mutants`) runs it on a core with one change after the other, as `.cargo/mutants.toml` says. The environment variable
//! `RAFT_SIM_SEEDS` sets the number of seeds.

use std::process::Command;

#[test]
fn long_the_first_seeds_keep_all_rules() {
    let is_full = std::env::var_os("RAFT_TESTS").is_some_and(|form| form == "full");
    let seeds: u64 = std::env::var("RAFT_SIM_SEEDS")
        .map_or(if is_full { 60 } else { 16 }, |text| text.parse().expect("a number of seeds"));
    let mut hunt = Command::new(env!("CARGO_BIN_EXE_raft-sim"));
    let result = hunt.args(["run", "--until-caught", "--seeds", &format!("0..{seeds}")]).output();
    let result = result.expect("the simulator runs");
    let (report, failures) =
        (String::from_utf8_lossy(&result.stdout), String::from_utf8_lossy(&result.stderr));
    assert!(result.status.success(), "{}\n{report}{failures}", result.status);
}

//! The tests of raft-sim's library and program, in one program: each further one would compile the generic
//! simulator again. Only `tests/hunt.rs` stands apart, since `cargo mutants` builds it for every mutant.

#[path = "../../../fuzz/src/lib.rs"]
pub mod fuzz;

mod bugs;
mod check_brute_force;
mod check_edn;
mod check_histories;
mod check_traps;
mod cli;
mod determinism;
mod explore;
mod faults;
mod fleet;
mod fuzz_bytes;
mod fuzz_regressions;
mod host;
mod leases;
mod long_commands;
mod marks;
mod membership;
mod page;
mod readme;
mod regressions;
mod runs;
mod shrink;
mod swarm;
mod why;
mod wrong_machines;
mod your_state_machine;

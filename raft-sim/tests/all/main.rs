//! The tests of raft-sim's library and program, in one program: each further one would compile the generic
//! simulator again. Only `tests/hunt.rs` stands apart, since `cargo mutants` builds it for every mutant.
//!
//! The program is named `simulations`. It takes minutes, so `cargo test` leaves it out and `cargo test-slow` runs it.

mod check_edn;
#[cfg(feature = "cli")]
mod cli;
#[cfg(feature = "cli")]
mod contract;
mod correct_machines;
mod determinism;
#[cfg(feature = "cli")]
mod fleet;
mod house;
mod in_groups;
mod length;
mod long_commands;
#[cfg(unix)]
mod modes;
mod page;
mod plans;
#[cfg(feature = "cli")]
mod presets;
#[cfg(feature = "cli")]
mod program;
mod readme;
mod redb;
mod regressions;
#[cfg(feature = "cli")]
mod released;
#[cfg(feature = "cli")]
mod reports;
mod runs;
mod shrink;
mod stores;
mod subjects;
mod sum;
mod time;
mod tutorial;
mod walks;
mod why;
mod wrong_machines;
mod your_state_machine;

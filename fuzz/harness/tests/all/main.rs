//! The tests that use the fuzz targets, in one program: each further program would be linked anew.

mod check_brute_force;
mod fuzz_bytes;
mod fuzz_regressions;
#[path = "../../../../raft-sim/tests/all/length.rs"]
mod length;
mod link;
mod shared_log;

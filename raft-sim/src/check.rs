//! The linearizability checker: all of the crate `raft-check`, which builds without the simulator.
//!
//! [`check`] decides whether a [`History`] is linearizable. The source is in `raft-sim/check/`.

pub use raft_check::*;

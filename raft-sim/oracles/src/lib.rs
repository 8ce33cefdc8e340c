//! The oracles of safety, and the replay of a recorded node under them.
//!
//! This crate may use `raft-core` alone: it knows no simulated world, so `raft-kv` builds none.

pub mod failure;
#[doc(hidden)]
pub mod invariants;
pub mod oracle;
pub mod recording;
pub mod settled;

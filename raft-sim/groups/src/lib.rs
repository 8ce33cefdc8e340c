//! A deterministic world for nodes of many groups. `docs/groups-testing.md` has its faults and its rules.
//!
//! ```text
//! script.rs    the stages of a run, and its loop
//!    |- load.rs, operator.rs, faults.rs     act on the cluster
//!    `- cluster.rs                          a host for each `Groups`, with disks and links; tells the judge what happens
//!          |- hosted.rs, service.rs         any state machine, and its clients
//!          `- judge.rs <- medium.rs         the rules; the bytes that survive a power loss
//! ```

mod cluster;
mod env;
mod faults;
mod hosted;
mod judge;
mod keys;
mod load;
mod medium;
mod operator;
mod plan;
mod progress;
mod script;
mod service;

pub use env::Report;
pub use hosted::Hosted;
pub use plan::{Plan, Wishes};
pub use script::run;
pub use service::{Ended, Request, Service, Wish};

/// Runs a seed with the built-in store of keys. The story has all messages and disk operations of the `detailed` microseconds.
#[must_use]
pub fn run_seed(seed: u64, detailed: Option<std::ops::Range<u64>>) -> Report {
    run(&Plan::built_in(seed), &mut keys::Keys::new(seed), detailed)
}

/// The names of the rules that this world adds to the oracles.
pub const RULES: &[&str] = &[
    "availability",
    "busy-loop",
    "catching-up",
    "copies",
    "core",
    "disk-operation",
    "drain",
    "exactly-once",
    "intact-datagram",
    "log-length",
    "memory",
    "moves",
    "needless-waking",
    "only-the-hit",
    "quiet",
    "recovery-refused",
    "removed",
    "repair",
    "set-back",
    "spread",
    "stopped",
    "store-calls",
    "succession",
    "tickets",
    "violation",
];

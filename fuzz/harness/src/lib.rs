//! What the fuzz targets do with their inputs, as plain functions: cargo-fuzz calls them with new inputs, and
//! `cargo test -p fuzz-harness` with those that once failed (`tests/all/fuzz_regressions.rs`, on stable).
//!
//! Each takes any bytes, and panics if something that must hold does not.
//!
//! Inputs consist of pieces of fixed length, and missing bytes at the end mean that nothing special happens. So a mutation changes one thing
//! and moves nothing else. In `cluster`, a byte changes one step, and the trace before that step stays the same.
//!
//! # What the targets check
//! No target may panic. In addition:
//!
//! - `wire_decode`: A decoded message encodes to the same bytes, and has no other encoding. Forged packets keep a link's invariants
//!   and its limits on memory.
//! - `link`: There is no busy loop, and memory is bounded. No more bytes are sent than messages, timers and packets account for. An honest
//!   path delivers only what was sent, with entries in order. On a good path, the link carries messages again, and then falls silent.
//! - `core_steps`: The core's invariants hold. Terms never fall, and a node votes once in a term over all its starts. No message promises
//!   anything that is not durable or that the leader has not confirmed. Each commit has a quorum. Entries are applied in order and once, and
//!   not between a request for a snapshot and its restore. Only written entries are discarded. A sent piece of a snapshot equals the written
//!   one, and is within the window. Each proposal, read and membership change ends once. The voters change only through joint
//!   configurations, one at a time. A follower that has lost everything catches up, and a membership change ends, in a bounded time.
//! - `journal_recover`: Synced data survives a power loss. A changed byte is repaired, refused, or cut off with abstention, and never loses
//!   data silently. A second recovery gives the same result.
//! - `shared_log`: Each group has its log from before or after the interrupted batch. A group that has lost entries abstains, and keeps only
//!   entries that it once had. One damaged sector affects only groups with bytes in or beside it. The files stay within twice the live
//!   bytes and six segments.
//! - `checker`: All algorithms agree with brute force, and each counterexample is real.
//! - `history_read`: An error names a line of the file. The same text in UTF-16 gives the same verdict or error.
//! - `cluster`: All rules of the shuffled schedule hold, and the cluster makes progress after the faults are healed.
//!
//! # Starting inputs
//! A leader that sends a snapshot is many steps away from a fresh node, so `core_steps` has compound steps, such as "become leader" and
//! "leave a follower behind". `core_steps/situations.rs` lists the situations that they should reach, and a test checks that the committed
//! inputs reach each of them. `seeds/core_steps/leader-*`, `members-*` and `state-*` were made for that purpose, and so was
//! `seeds/journal_recover/snapshot-*`. Keep these files when you minimise the others.
//!
//! # Speed
//!
//! One input can run thousands of steps, and libFuzzer's default bookkeeping then takes most of the time. `.ci/fuzz` avoids
//! that with these settings:
//!
//! - `-s none` and `-O` turn off checks for `unsafe` code, because the workspace has none. Without a sanitizer, stable Rust is enough.
//! - `--no-trace-compares` stops libFuzzer from guessing magic numbers, because the inputs have none.
//! - `-entropic=0` turns off an expensive scheduler. `core_steps` keeps it, because its inputs differ widely in cost.
//!
//! The cost of a `shared_log` input grows with the square of its length, so use `-max_len=1024` only in long runs.

pub mod checker;
pub mod cluster;
pub mod core_steps;
pub mod disk;
pub mod history_read;
pub mod journal_recover;
pub mod link;
pub mod shared_log;
mod storage;
pub mod wire_decode;

/// A target's name, and what it does with an input.
pub type Target = (&'static str, fn(&[u8]));

/// All targets.
pub const TARGETS: [Target; 8] = [
    ("checker", checker::run),
    ("cluster", cluster::run),
    ("core_steps", core_steps::run),
    ("history_read", history_read::run),
    ("journal_recover", journal_recover::run),
    ("link", link::run),
    ("shared_log", shared_log::run),
    ("wire_decode", wire_decode::run),
];

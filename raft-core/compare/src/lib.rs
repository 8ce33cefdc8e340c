//! raft-core beside raft-rs 0.7 and noraft 0.7: the same loop, the same work, in one process.
//!
//! - `cargo run --release --manifest-path raft-core/compare/Cargo.toml`: times. Add `-- --quick` for a short run,
//!   `-- --json` for one object a line.
//! - the same with `--bin counts`: allocations, messages and bytes, which are the same on every run.
//! - the same with `--bin groups`: 10,000 idle groups.
//! - the same with `--bin work`: a fixed amount of our work, for counters of instructions.
//! - the same with `--features openraft --bin whole`: `Replica` beside openraft 0.10. Its module comment has the method.
//!
//! What is compared: nodes of one cluster in one thread; messages are passed as values, ready to be encoded; a window
//! of proposals is kept outstanding at the leader; pre-vote and check-quorum are on; an append carries 64 KiB at most
//! and 64 of them may be under way; the log is compacted every [`COMPACT_EVERY`] entries.
//! - Ours hands every write out as a `Persist` and learns of it by a `Durable`, with the durability tracker between them. The disk
//!   itself is absent: the write is dropped.
//! - raft-rs is in its best mode: protobuf with `Bytes`, `batch_append`, `skip_bcast_commit`; proposals are given as
//!   `Bytes` in a message, since `RawNode::propose` would copy them; its `MemStorage` is its log, as our log is ours.
//!   Its entries are persisted in the `Ready` loop that its documentation shows.
//! - noraft has no pre-vote, check-quorum or limit on appends under way. Its host stores the commands: see its module.
//!
//! Payloads are clones of one `Bytes`: no copy on either side.
//!
//! Neither side encodes or decodes messages. Our `commit_notices` is off, which corresponds to `skip_bcast_commit`.
//!
//! # Where the time goes
//! `perf record target/release/speed --only raft-core 3 16 WINDOW 3` records a profile.
//!
//! - With a window of 1, each entry needs 4 messages, 3 writes, 3 batches to apply and 17 polls. The profile is flat, and about a fifth of
//!   the instructions belong to the benchmark's loop.
//! - With wide windows, an entry is copied three times in three nodes: once out of the leader's log, for its disk, both followers and its
//!   state machine together, and once into each follower's log. A copy clones a reference count, and not the bytes. Over a real network, a
//!   follower gets its entries from its decoder instead, but the other savings remain.
//! - With 256 B and a window of 1,024, an append of 64 KiB holds a fifth of the window. A follower then copies five appends into one write.

use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

pub mod cluster;
pub mod frame;
pub mod lockstep;
#[cfg(feature = "cores")]
pub mod noraft;
pub mod ours;
#[cfg(feature = "cores")]
pub mod raft_rs;
pub mod replica;
pub mod table;
pub mod tally;

/// Entries between two compactions; as many are kept behind the applied one.
pub const COMPACT_EVERY: u64 = 4_096;
/// Bytes of entries in one append, at most.
pub const APPEND_BYTES_MAX: u64 = 64 << 10;
/// The most appends that raft-rs has under way to one follower. This library limits only their bytes.
pub const WINDOW_APPENDS_MAX: usize = 64;
/// A tick is a fifth of a heartbeat interval and a thirtieth of an election timeout, on both sides.
pub const HEARTBEAT_TICKS: u64 = 5;
/// See [`HEARTBEAT_TICKS`].
pub const ELECTION_TICKS: u64 = 30;
/// So long that it never comes: for measurements of an idle node.
pub const NEVER_TICKS: u64 = 1 << 30;

/// The CPU time of this thread: what others run on the machine takes none of it.
pub fn cpu_time() -> Duration {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    Duration::new(time.tv_sec.unsigned_abs(), time.tv_nsec as u32)
}

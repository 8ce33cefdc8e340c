//! raft-rs, unmodified, as a subject of the simulator. `README.md` has the findings.
//!
//! One host drives three published versions, each through a thin adapter.
//!
//! # The seeds of the findings
//! Run `cargo run -p subject-raft-rs -- VERSION FEATURES --events 3000`, with `--seeds N..N+1` to go straight to a seed, or with
//! `--replay raft-rs/plans/FILE` for the shrunk run.
//!
//! | plan | features | rule | first seed |
//! |---|---|---|--:|
//! | `0.7.0-stale-read` | `+follower-reads` | `stale-read` | 0 |
//! | `0.7.0-priority-panic` | `+priorities +empty-start` | `panic` | 3 |
//! | `0.7.0-lower-term` | `+changes-without-pre-vote` | `liveness` | 133 |
//! | `0.7.0-requested-snapshot` | `+request-snapshot` | `liveness` | 667 |
//! | `0.7.0-priority-standstill` | `+priorities` | `liveness` | 58 |
//! | `0.6.0-requested-snapshot` | `+request-snapshot` | `panic` | 11 |
//! | `0.4.0-forgotten-vote` | `+empty-start` | `vote-once` | 45 |
//! | `0.4.0-lost-read` | `+follower-reads` | `slow-answer` | 2 |
//! | `0.4.0-commit-unknown` | `+changes` | `liveness` | 590 |
//! | `0.4.0-follower-commits` | `+changes` | `leader-completeness` | 1,125 |
//!
//! The stale read also occurs in 0.6.0 and 0.4.0, and the panic in 0.6.0. The stale read needs the step `OldAnswers`, which cuts a leader off
//! and delivers its last 32 datagrams again.
//!
//! With the default features, no seed fails among 500 short runs of 0.7.0. 0.3.0 and 0.4.3 are not run, because they cannot share a lock
//! file with these versions.

mod host;
mod library;
mod storage;
mod variant;

pub use variant::{Feature, Variant, Version};

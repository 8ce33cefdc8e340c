//! The quick tests of `raft-kv` with real processes, which `cargo test` runs. The slow ones are the modules of `main.rs`.
#![cfg(feature = "kv")]
#![allow(clippy::unwrap_used, clippy::disallowed_types, reason = "tests of real processes, in real time")]

mod backups;
mod day_two;
mod demo;
mod http_refusals;
mod lines;
mod starting;
#[allow(dead_code, unused_imports, reason = "the modules of `main.rs` use the rest")]
mod support;

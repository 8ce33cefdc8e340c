//! `raft-kv` from the outside: real processes, sockets and files, used as a person would use them.
//! These are the slow tests, which `cargo test-slow` runs. The quick ones are the modules of `basics.rs`.
//!
//! Tests run side by side (`support/gate.rs`), each on ports of its own. A test with `long_` in its name runs
//! in a short form; `RAFT_TESTS=full cargo test -p raft-net --test kv long_` runs the full forms.
#![cfg(feature = "kv")]
#![allow(clippy::unwrap_used, clippy::disallowed_types, reason = "tests of real processes, in real time")]

mod advice;
mod alerts;
mod bad_member;
mod clients;
mod command_line;
mod conditions;
mod containers;
mod contract;
mod copies;
mod cures;
mod disasters;
mod downtime;
mod epoch;
mod far_apart;
mod feature_level;
mod full_disks;
mod health;
mod hostile;
mod http_forms;
mod impostor;
mod json_output;
mod known_forms;
mod limits;
mod links;
mod members;
mod names;
mod overload;
mod page;
mod pipelining;
mod positions;
mod quota;
mod reads;
mod recording;
mod released;
mod rivals;
mod routine;
mod safety;
mod saved_files;
mod secrets;
mod status;
mod support;
mod surroundings;
mod torture;
mod truthful;
mod upgrade;
mod watches;

//! What the tests and the benchmarks of `raft-kv` share: clusters of processes, clients and a network.
#![allow(dead_code, reason = "each benchmark uses its part of this")]

pub(crate) mod cluster;
#[path = "../../../tests/common/mod.rs"]
pub(crate) mod common;
pub(crate) mod connection;
pub(crate) mod dice;
pub(crate) mod disk;
pub(crate) mod gate;
pub(crate) mod namespaces;
pub(crate) mod relay;
pub(crate) mod watcher;
pub(crate) mod writers;

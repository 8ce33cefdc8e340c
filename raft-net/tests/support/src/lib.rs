//! What the tests and benchmarks of raft-net and raft-kv share.
#![allow(missing_docs, clippy::unwrap_used, reason = "helpers of tests, which fail where they can't go on")]

pub mod archives;
pub mod certificates;
pub mod connection;
pub mod form;
pub mod nodes;
pub mod packets;
pub mod pages;
pub mod ports;
pub mod secure_world;
pub mod tls_caller;
pub mod transports;
pub mod waiting;

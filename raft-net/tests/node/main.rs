//! The library as its users see it: nodes in this process, on real sockets and files.
#![allow(clippy::unwrap_used, reason = "a test that can't go on fails there")]

mod cluster;
mod disk_damage;
mod disk_every_operation;
mod faults;
mod membership;
mod memory;
mod own_process;
mod recording;
mod secure_hostile;
mod secure_recovery;
mod secure_sessions;
mod secure_world;
mod snapshots;
mod support;

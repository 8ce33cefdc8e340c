//! The library as its users see it: nodes in this process, on real sockets and files.
//!
//! No test here may spawn a process. Until its `exec`, the child would hold the sockets and the directory
//! locks of the other tests' nodes, and a node that restarts just then would be refused.
#![allow(clippy::unwrap_used, reason = "a test that can't go on fails there")]

mod backups;
mod client;
mod cluster;
mod comparisons;
mod disk_damage;
mod disk_every_operation;
mod faults;
mod feed;
mod forced_bootstrap;
mod leaders;
mod membership;
mod metrics;
mod on_disk;
mod one_member;
mod peers;
mod quick;
mod reads;
mod recording;
mod references;
mod released;
mod retries;
mod scrub;
mod secure_hostile;
mod secure_recovery;
mod secure_sessions;
mod sequence;
mod slow;
mod snapshots;
mod succession;
mod taken_away;
mod tls_credentials;
mod tls_guards;
mod tls_renewal;
mod transport_custom;
mod tutorial;
mod types;
mod unknown_outcomes;
mod versions;

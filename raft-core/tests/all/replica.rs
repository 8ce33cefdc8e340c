//! Whole members: core, journal, sessions, forwarding and a state machine, without faults of the disk.

// What is not as the test expects fails the test, wherever it happens.
#![allow(clippy::unwrap_used, clippy::wildcard_enum_match_arm)]

mod cluster;
mod detached;
mod detached_recording;
mod dice;
mod digests;
mod expiry;
mod joining;
mod recording;
mod rounds;
mod scrub;
mod settling;
mod single;
mod snapshots;
mod time;
mod whole_nodes;
mod world;

pub(crate) use dice::Dice;

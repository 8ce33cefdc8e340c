//! The tests of raft-core's public interface, in one program: each further program would be linked anew.

// Whatever a test does not expect fails it, and a test that looks for one variant says nothing of the others.
#![allow(clippy::unwrap_used, clippy::wildcard_enum_match_arm)]

mod abstaining_votes;
mod cluster;
mod deployments;
mod length;
mod node;
mod odd_input;
mod quorum;
mod readme;
mod replica;
mod rng;
mod wire;

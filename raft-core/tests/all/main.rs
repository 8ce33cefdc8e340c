//! The tests of raft-core's public interface, in one program: each further program would be linked anew.

mod abstaining_votes;
mod deployments;
mod length;
mod odd_input;
mod quorum;
mod readme;
mod replica;
mod wire;

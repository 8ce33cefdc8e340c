//! The rules. Each owns its state, sees facts and a read-only view, and can change nothing else.

pub(crate) mod raft;

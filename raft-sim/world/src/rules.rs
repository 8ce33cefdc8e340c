//! The invariants that hold for any Raft. They judge what a [`Subject`](crate::subject::Subject) reports.

pub(crate) mod raft;

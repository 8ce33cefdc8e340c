//! Calls that must not fail. The host has nothing to go on with, so it asks for the breach.

use std::fmt::{Debug, Display};

use raft_core::RestoreError;
use raft_core::journal::DiskOp;
use raft_sim_oracles::failure::{Breach, FailureKind};

use crate::disk_ops::describe;

/// A process does not start from what crashes have left.
pub(crate) fn refused(node: usize, error: &dyn Display) -> Breach {
    broken("recovery-refused", node, &format!(" can't start: {error}"))
}

/// A recovery refuses a disk that a process has just used.
pub(crate) fn refused_intact(node: usize, error: &RestoreError) -> Breach {
    broken("recovery-refused", node, &format!(" can't start from an intact disk: {error}"))
}

/// An operation is not valid on the files that there are.
pub(crate) fn invalid_op(node: usize, op: &DiskOp, error: &dyn Debug) -> Breach {
    broken("disk-operation", node, &format!(": {}: {error:?}", describe(op)))
}

/// A frozen state can't be encoded.
pub(crate) fn unwritten(node: usize, error: &dyn Display) -> Breach {
    broken("snapshot", node, &format!(" can't write its snapshot: {error}"))
}

fn broken(rule: &str, node: usize, rest: &str) -> Breach {
    Breach::new(FailureKind::Invariant, rule, format!("n{}{rest}", node + 1)).at(node)
}

//! The roles of a node (Raft §5.1). Each role has a file with its data and its methods. The data ends with the role.

use serde::{Deserialize, Serialize};

use super::candidate::{Candidate, PreCandidate};
use super::follower::Follower;
use super::leader::Leader;
use crate::action::RoleName;

/// A node's role.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[allow(
    clippy::large_enum_variant,
    reason = "a node has one role, and a box would slow each message to a leader"
)]
#[repr(u8)] // With the tag first, a follower uses only the beginning.
pub(super) enum Role {
    Follower(Follower),
    PreCandidate(PreCandidate),
    Candidate(Candidate),
    Leader(Leader),
}

impl Role {
    pub(super) fn name(&self) -> RoleName {
        match self {
            Role::Follower(_) => RoleName::Follower,
            Role::PreCandidate(_) => RoleName::PreCandidate,
            Role::Candidate(_) => RoleName::Candidate,
            Role::Leader(_) => RoleName::Leader,
        }
    }

    /// This node's data as a follower.
    ///
    /// # Panics
    /// If it has another role: a defect of this crate.
    pub(super) fn expect_follower(&mut self) -> &mut Follower {
        match self {
            Role::Follower(follower) => follower,
            Role::PreCandidate(_) | Role::Candidate(_) | Role::Leader(_) => {
                panic!("the node is a {:?}, not a follower", self.name())
            }
        }
    }
}

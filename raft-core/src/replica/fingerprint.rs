//! Tells the retry of a command from another command that reuses its request number.
//!
//! The member that accepts a command computes its fingerprint, and puts it into the log entry. So all members store the same fingerprint
//! and reach the same verdict, even if they run different versions of the user's program.

use serde::{Deserialize, Serialize};

/// Identifies the content of a command in a session.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Fingerprint {
    /// The newest version of the command type in the program that accepted the command.
    pub(super) known_version: u8,
    /// The version in which the command is stored, which is the oldest one that can hold it.
    pub(super) stored_version: u8,
    /// The result of [`hash_value`](crate::hash::hash_value) for the command in `stored_version`.
    #[serde(with = "postcard::fixint::le")]
    pub(super) hash: u64,
}

impl Fingerprint {
    /// Whether the two commands are certainly different.
    ///
    /// One program always stores equal commands in the same version. Two programs may not, for example if `downgrade` returns `None`.
    /// Their hashes can't be compared then, so the later command counts as a retry.
    pub(super) fn conflicts_with(self, other: Fingerprint) -> bool {
        if self.stored_version == other.stored_version {
            self.hash != other.hash
        } else {
            self.known_version == other.known_version
        }
    }
}

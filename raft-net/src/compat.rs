//! What is kept only for programs and data of earlier releases. New code uses none of it.
//!
//! # Upgrading from the early release, b2acc02
//!
//! This release cannot be upgraded node by node, because the sessions of old and new nodes diverge.
//!
//! 1. Stop **all** nodes, and copy each data directory, because the migration cannot be undone.
//! 2. Start all nodes with 0.1.1 or later. Each node migrates its directory, which needs space for a second copy of the
//!    snapshot and the log. After a crash, start the node again.
//! 3. Raise the feature level, which is 0 after the migration.
//!
//! Renamed items still compile. A program needs these changes, and the compiler points out a few more:
//!
//! - Handle the new actions `Receive` and `ChangeEnded`. Snapshot chunks arrive with `Receive`, not in `Write::chunks`.
//! - Pass a fresh random seed at each start of a replica, because the seed tells two copies of a disk apart.
//! - Rename `shelf_bytes_max` to `reorder_bytes_max`. Replace `Check::options` with `nodes`, `clients`, `events` and
//!   `faults`.
//!
//! Clients of raft-kv need these changes:
//!
//! - Use the new command-line client, because the old `incr` reports an error although the command was applied.
//! - Send `Accept: application/json` to `POST /command`, which otherwise answers with text.
//! - In the line protocol, end each request with a newline, and match only the prefix `Ok:`, because a write answers
//!   `Ok: Appended at N`.
//! - Expect `DEL` to answer with a new version, and `serve` to create a missing data directory.
//! - Send `POST /shutdown` either no body or JSON. Its `stopping` field is a list of nodes.

use std::path::Path;

use raft_core::compat::Translate;
use raft_core::journal::JournalConfig;
use raft_core::replica::StateMachine;

use crate::directory::{FoundAnew, found_anew_with};
use crate::{DirectoryError, Node, NodeConfig, StartError};

/// The names that [`crate::directory`] had in commit b2acc02.
pub(crate) mod directory {
    use std::path::Path;

    use raft_core::NodeId;

    use crate::directory::{FoundingRecord, MemberRecord, bootstrap, generate};
    use crate::error::DirectoryError;

    #[doc(hidden)]
    #[deprecated(note = "use `generate`")]
    pub fn mint(directory: &Path, id: NodeId) -> Result<MemberRecord, DirectoryError> {
        generate(directory, id)
    }

    #[doc(hidden)]
    #[deprecated(note = "use `bootstrap`")]
    pub fn found(directory: &Path, founding: &FoundingRecord) -> Result<(), DirectoryError> {
        bootstrap(directory, founding)
    }
}

/// As [`Node::start`]. If that migrates a directory of b2acc02, `translate` may give each command of its log
/// other bytes: `raft-kv` has a command whose answer was another one there.
///
/// # Errors
/// As [`Node::start`].
pub async fn start_translating<S>(
    config: NodeConfig,
    state: S,
    translate: Translate,
) -> Result<Node<S>, StartError>
where
    S: StateMachine + Send + 'static,
    S::Command: Send,
    S::Response: Send,
    S::Query: Send,
    S::Answer: Send,
{
    Node::start_with(config, state, crate::transport::Noise, Some(translate)).await
}

/// As [`found_anew`](crate::directory::found_anew), and as [`start_translating`].
///
/// # Errors
/// As [`found_anew`](crate::directory::found_anew).
pub fn found_anew_translating(
    directory: &Path,
    config: &JournalConfig,
    translate: Translate,
) -> Result<FoundAnew, DirectoryError> {
    found_anew_with(directory, config, Some(translate))
}

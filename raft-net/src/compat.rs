//! What is kept only for programs and data of earlier releases. New code uses none of it.

use std::path::Path;

use raft_core::compat::Translate;

use crate::error::DirectoryError;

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

/// Migrates a directory of b2acc02 before a node starts from it, and lets `translate` give each command of its
/// log other bytes. Any other directory stays as it is. [`Node::start`](crate::Node::start) migrates by itself;
/// only `raft-kv` needs this.
///
/// # Errors
/// As at a start.
pub fn migrate_translating(directory: &Path, translate: Translate<'_>) -> Result<(), DirectoryError> {
    crate::directory::migration::translating(directory, translate)
}

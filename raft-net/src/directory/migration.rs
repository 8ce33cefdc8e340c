//! Directories of early version 1, of commit b2acc02.
//!
//! The journal's recovery migrates its own files. The small files come after them.
//!
//! # Upgrading from b2acc02
//!
//! Copy each data directory before the first start, because the migration cannot be undone. It needs space for a second
//! copy of the snapshot and the log. After a crash, start the node again.
//!
//! The compiler points out the changes that a program needs, except for one: pass a fresh random seed at each start of
//! a replica, because the seed tells two copies of a disk apart.
//!
//! Clients of raft-kv need these changes:
//!
//! - Use the new command-line client, because the old `incr` reports an error although the command was applied.
//! - Send `Accept: application/json` to `POST /command`, which otherwise answers with text.
//! - In the line protocol, end each request with a newline, and match only the prefix `Ok:`, because a write answers
//!   `Ok: Appended at N`.
//! - Expect `DEL` to answer with a new version, and `serve` to create a missing data directory.
//! - Send `POST /shutdown` either no body or JSON. Its `stopping` field is a list of nodes.

use super::*;

/// Whether the small files are not migrated yet.
pub(super) fn is_early(directory: &Path) -> bool {
    read::either(directory, MEMBERS, |text| text.parse::<FoundingRecord>().map(|_| record::is_early(text)))
        .unwrap_or(false)
}

/// Writes the small files in their present form. The journal must be migrated.
pub(super) fn finish(
    directory: &Path,
    (member, key): (Member, &PrivateKey),
    founding: &FoundingRecord,
) -> Result<(), DirectoryError> {
    write_twice(directory, PRIVATE_KEY, Zeroizing::new(record::private_key_text(member, key)).as_bytes())?;
    write_twice(directory, MEMBERS, founding.to_string().as_bytes())?;
    tracing::info!(directory = %directory.display(), "migrated from early version 1; the feature level is 0");
    Ok(())
}

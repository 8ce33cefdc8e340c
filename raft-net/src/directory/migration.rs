//! Directories of early version 1, of commit b2acc02.
//!
//! The journal's recovery migrates its own files. The small files come after them.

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

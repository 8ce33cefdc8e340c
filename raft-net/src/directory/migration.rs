//! Directories of early version 1, of commit b2acc02.
//!
//! The journal's recovery migrates its own files. `members` comes last: as long as it has the early form, a
//! start goes through the migration again.

use super::*;

/// Whether a directory is not migrated yet.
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

/// Migrates a directory before a node starts from it, if it needs that, and lets `translate` give each command
/// of its log other bytes.
pub(crate) fn translating(directory: &Path, translate: Translate<'_>) -> Result<(), DirectoryError> {
    if !is_early(directory) {
        return Ok(());
    }
    let lock = lock::take(directory)?;
    let start = |reader: &DataReader| {
        raft_core::compat::recover_translating(JournalConfig::default(), reader, OnDamage::Abstain, translate)
    };
    let Inspected { key, founding, recovery, .. } = inspect_with(directory, start, |_, _| Ok(()))?;
    if let Some((file, offset)) = &recovery.report().damaged_at {
        tracing::warn!(
            file,
            offset,
            "the log is damaged; the node abstains until its peers have repaired it"
        );
    }
    let mut files = DataFiles::new(directory.to_path_buf(), lock, Faults::default())
        .map_err(|error| failed(directory, "open", error))?;
    disk::perform(&mut files, recovery.ops())
        .map_err(|what| failed(directory, "migrate", io::Error::other(what)))?;
    finish(directory, (recovery.identity().member, &key), &founding)
}

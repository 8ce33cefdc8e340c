//! Tells the files of a node from others in the same directory.

/// The small files beside the journal that a start needs. Each has a second copy, and one of the two is enough.
pub(crate) const TWICE: [&str; 3] = ["private-key", "members", "cluster-secret"];
/// The second copy of a file has its name and this.
pub(crate) const COPY: &str = ".copy";

/// What file systems, storage servers and version control put into a directory that people call empty.
const OF_VOLUME: &[&str] = &[
    "lost+found",
    "aquota.user",
    "aquota.group",
    ".snapshot",
    ".snapshots",
    ".zfs",
    ".DS_Store",
    ".fseventsd",
    ".Spotlight-V100",
    ".Trashes",
    "System Volume Information",
    ".gitkeep",
    ".keep",
];

/// Whether the journal makes files with this name.
pub(crate) fn is_of_journal(name: &str) -> bool {
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let is_numbered = |prefix: &&str| name.strip_prefix(prefix).is_some_and(is_number);
    ["segment-", "snapshot-", "epoch-"].iter().any(is_numbered)
        || ["identity", "founding", "migration"].contains(&name)
        || raft_core::journal::read::HARD_STATE_FILES.contains(&name)
}

/// Whether a new volume may have an entry with this name. NFS keeps a removed file as `.nfs…` while it is open.
pub(crate) fn is_of_volume(name: &str) -> bool {
    OF_VOLUME.contains(&name) || name.starts_with(".nfs") || name.starts_with(".Trash-")
}

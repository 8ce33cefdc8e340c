//! Measures how much room the disk has left.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io, thread};

use raft_node::Space;
use tokio::sync::watch;

/// How often the room is measured. A fast disk takes some ten MiB meanwhile.
const EVERY: Duration = Duration::from_millis(100);
/// A removed snapshot gives its room back a moment later. So the best of so many measurements counts.
const REMEMBERED: usize = 4;

/// Starts a thread that measures. That can take long on a disk that hangs, so it has a thread of its own, which ends soon after the
/// receiver is dropped.
pub(crate) fn watch(directory: PathBuf) -> io::Result<watch::Receiver<Space>> {
    let (sender, receiver) = watch::channel(Space::UNKNOWN);
    thread::Builder::new().name(String::from("raft-room")).spawn(move || {
        let mut latest = VecDeque::new();
        while !sender.is_closed() {
            if let Some(free) = free_bytes(&directory) {
                latest.truncate(REMEMBERED - 1);
                latest.push_front(free.saturating_add(snapshot_bytes(&directory)));
                sender.send_replace(Space {
                    free,
                    without_snapshots: latest.iter().copied().fold(0, u64::max),
                });
            }
            thread::sleep(EVERY);
        }
    })?;
    Ok(receiver)
}

/// The room that is free for this user. None if the file system does not tell: ramfs, a tmpfs without a limit and many FUSE file
/// systems report a size of 0.
pub(super) fn free_bytes(directory: &Path) -> Option<u64> {
    let disk = rustix::fs::statvfs(directory).ok()?;
    (disk.f_blocks > 0 && disk.f_frsize > 0).then(|| disk.f_bavail.saturating_mul(disk.f_frsize))
}

fn snapshot_bytes(directory: &Path) -> u64 {
    let files = fs::read_dir(directory).into_iter().flatten().flatten();
    let snapshots = files.filter(|file| file.file_name().as_encoded_bytes().starts_with(b"snapshot-"));
    snapshots.filter_map(|file| Some(file.metadata().ok()?.len())).sum()
}

//! A small disk for a node's data directory: a tmpfs that the test mounts, fills and frees again.

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Bytes that are written at once to fill a disk.
const PIECE: usize = 256 << 10;

/// The disk, until it is dropped.
pub(crate) struct SmallDisk(PathBuf);

impl SmallDisk {
    /// Puts a data directory on a disk of its own. This process must have a mount namespace.
    pub(crate) fn under(data: &Path, mib: u64) -> SmallDisk {
        let before = data.with_extension("before");
        std::fs::rename(data, &before).unwrap();
        std::fs::create_dir(data).unwrap();
        let size = format!("size={mib}m");
        assert!(succeeds(Command::new("mount").args(["-t", "tmpfs", "-o", &size, "tmpfs"]).arg(data)));
        assert!(succeeds(Command::new("cp").arg("-a").arg(before.join(".")).arg(data)));
        std::fs::remove_dir_all(&before).unwrap();
        SmallDisk(data.to_path_buf())
    }

    /// Takes all room but about so many bytes.
    pub(crate) fn fill(&self, left: u64) {
        let mut ballast = File::create(self.ballast()).unwrap();
        // The node may take the rest meanwhile.
        while fs4::available_space(&self.0).unwrap() > left && ballast.write_all(&[1; PIECE]).is_ok() {}
    }

    /// Gives back what [`fill`](SmallDisk::fill) took.
    pub(crate) fn free(&self) {
        std::fs::remove_file(self.ballast()).unwrap();
    }

    fn ballast(&self) -> PathBuf {
        self.0.join("ballast")
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        if super::cluster::is_kept() {
            succeeds(Command::new("cp").arg("-a").arg(&self.0).arg(self.0.with_extension("kept")));
        }
        succeeds(Command::new("umount").arg(&self.0));
    }
}

fn succeeds(command: &mut Command) -> bool {
    command.output().is_ok_and(|output| output.status.success())
}

//! Notices that a data directory is a file copy, which may be out of date. The core decides what follows from that.
//!
//! The file `origin` contains its own birth time, which no copying program can set. A copy of the file therefore has the
//! wrong content, whereas `mv`, `chown` and a remount change nothing. The node replaces the file by a new one at each
//! start, and once a second while it writes. So old content that is written over the existing file is wrong too.
//!
//! Inode numbers are not used, because file systems reuse them at once, and some change them at each mount.
//!
//! The file is never synced. A crash leaves the old file, the new one, or an empty one, and none of them looks like a copy.

use std::fs::{self, File, Metadata, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;
use std::thread;
use std::time::{Duration, UNIX_EPOCH};

pub(crate) const NAME: &str = "origin";
/// The next file, before it replaces the current one.
pub(crate) const TEMPORARY: &str = "origin.new";
/// The shortest time between two replacements in a running node.
pub(super) const RENEW_EVERY: Duration = Duration::from_secs(1);
/// Longer than a step of the clock that the kernel uses for files.
const CLOCK_STEP: Duration = Duration::from_millis(25);

/// Returns the birth time of a file, since the Unix epoch.
type Birth<'a> = &'a dyn Fn(&Metadata) -> Option<Duration>;

/// Whether the directory is known to be a copy. The caller must hold its lock.
pub(crate) fn is_copy(directory: &Path) -> bool {
    stores_birth_times(directory) && is_copy_by(directory, &birth)
}

/// Replaces the file, which declares this directory to be the original.
pub(super) fn renew(directory: &Path) -> io::Result<()> {
    if stores_birth_times(directory) { renew_by(directory, &birth) } else { Ok(()) }
}

fn is_copy_by(directory: &Path, birth: Birth<'_>) -> bool {
    let path = directory.join(NAME);
    let has_other_birth = || {
        let recorded: u128 = fs::read_to_string(&path).ok()?.strip_suffix('\n')?.parse().ok()?;
        let metadata = fs::metadata(&path).ok()?;
        let changed =
            Duration::new(metadata.ctime().try_into().ok()?, metadata.ctime_nsec().try_into().ok()?);
        // A birth after the last change was made up, for example when the file system was mounted.
        birth(&metadata).filter(|born| *born <= changed).map(|born| born.as_nanos() != recorded)
    };
    has_other_birth() == Some(true) && !is_birth_unstable(directory, birth).unwrap_or(false)
}

fn renew_by(directory: &Path, birth: Birth<'_>) -> io::Result<()> {
    let temporary = directory.join(TEMPORARY);
    let mut file = create(&temporary)?;
    let written = match birth(&file.metadata()?) {
        Some(born) => file.write_all(format!("{}\n", born.as_nanos()).as_bytes()),
        None => Ok(()),
    };
    written
        .and_then(|()| fs::rename(&temporary, directory.join(NAME)))
        .inspect_err(|_| _ = fs::remove_file(&temporary))
}

/// Whether a file's birth time changes with its content or its permissions, as it does where the time is only emulated.
fn is_birth_unstable(directory: &Path, birth: Birth<'_>) -> io::Result<bool> {
    let path = directory.join(TEMPORARY);
    let mut file = create(&path)?;
    let before = birth(&file.metadata()?);
    thread::sleep(CLOCK_STEP);
    file.write_all(b"\n")?;
    file.set_permissions(Permissions::from_mode(0o600))?;
    drop(file);
    let after = birth(&fs::metadata(&path)?);
    fs::remove_file(&path)?;
    Ok(before != after)
}

fn create(path: &Path) -> io::Result<File> {
    File::options().create(true).truncate(true).write(true).mode(0o600).open(path)
}

fn birth(metadata: &Metadata) -> Option<Duration> {
    metadata.created().ok()?.duration_since(UNIX_EPOCH).ok()
}

/// Whether the file system is known to report the same birth times after a remount. FAT, FUSE and network file systems may not.
#[cfg(target_os = "linux")]
fn stores_birth_times(directory: &Path) -> bool {
    const EXT4: u32 = 0xEF53;
    const XFS: u32 = 0x5846_5342;
    const BTRFS: u32 = 0x9123_683E;
    const ZFS: u32 = 0x2FC1_2FC1;
    const F2FS: u32 = 0xF2F5_2010;
    const BCACHEFS: u32 = 0xCA45_1A4E;
    const TMPFS: u32 = 0x0102_1994;
    const OVERLAY: u32 = 0x794C_7630;
    let known = [EXT4, XFS, BTRFS, ZFS, F2FS, BCACHEFS, TMPFS, OVERLAY];
    rustix::fs::statfs(directory).is_ok_and(|system| known.contains(&(system.f_type as u32)))
}

#[cfg(not(target_os = "linux"))]
fn stores_birth_times(_: &Path) -> bool {
    true
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::*;

    /// Whether a directory passes for a copy after a change of permissions, with these birth times before and after.
    fn raises_alarm(before: Birth<'_>, after: Birth<'_>) -> bool {
        let directory = tempfile::tempdir().unwrap();
        renew_by(directory.path(), before).unwrap();
        thread::sleep(CLOCK_STEP);
        fs::set_permissions(directory.path().join(NAME), Permissions::from_mode(0o640)).unwrap();
        thread::sleep(CLOCK_STEP);
        is_copy_by(directory.path(), after)
    }

    #[test]
    fn missing_or_unstable_birth_times_raise_no_alarm() {
        let none = |_: &Metadata| None;
        let last_change = |it: &Metadata| Some(Duration::new(it.ctime() as u64, it.ctime_nsec() as u32));
        let now = |_: &Metadata| SystemTime::now().duration_since(UNIX_EPOCH).ok();
        assert!(!raises_alarm(&birth, &birth));
        assert!(!raises_alarm(&none, &none));
        assert!(!raises_alarm(&none, &birth));
        assert!(!raises_alarm(&birth, &none));
        assert!(!raises_alarm(&last_change, &last_change));
        assert!(!raises_alarm(&now, &now));
    }

    #[test]
    fn another_stable_birth_time_shows_a_copy() {
        let [earlier, later] = [1, 2].map(|seconds| move |_: &Metadata| Some(Duration::from_secs(seconds)));
        assert!(raises_alarm(&earlier, &later));
    }

    #[test]
    fn a_missing_or_incomplete_file_raises_no_alarm() {
        let directory = tempfile::tempdir().unwrap();
        assert!(!is_copy(directory.path()));
        for text in ["", "17", "\0\0\0"] {
            fs::write(directory.path().join(NAME), text).unwrap();
            assert!(!is_copy(directory.path()), "{text:?}");
        }
    }
}

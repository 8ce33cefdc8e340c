//! The files of users: paths as people write them, texts as they save them, and new files that survive a crash.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use clap::builder::{PathBufValueParser, TypedValueParser};

/// The most bytes of a configuration, a token, a secret or a record.
const TEXT_BYTES_MAX: u64 = 1 << 20;
/// The permissions of users who are neither the owner nor in the group.
const OTHERS: u32 = 0o007;

/// The cure for an error of [`check_private`].
pub(crate) const MAKE_PRIVATE: &str =
    "run chmod 600 on it, and replace its content if others may have read it";

/// The parser of each path on the command line.
pub(crate) fn path_parser() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().map(of_argument)
}

/// The text of a short file.
pub(crate) fn read_text(file: &Path) -> io::Result<String> {
    raft_text::read(file, TEXT_BYTES_MAX)
}

/// Refuses a file with a token or a secret that every user may read or write. Access for a group is somebody's decision, and is how
/// systemd and container platforms hand a file to a service.
pub(crate) fn check_private(file: &Path) -> Result<(), String> {
    let mode =
        fs::metadata(file).ok().filter(fs::Metadata::is_file).map_or(0, |file| file.permissions().mode());
    if mode & OTHERS == 0 {
        return Ok(());
    }
    Err(format!("{} is open to all users of this machine (mode {:o})", file.display(), mode & 0o777))
}

/// Takes all permissions on a directory from other users. One that `mkdir` or a volume has provided may let them replace its files.
pub(crate) fn close_to_others(directory: &Path) -> io::Result<()> {
    let mode = fs::metadata(directory)?.permissions().mode();
    if mode & OTHERS == 0 {
        return Ok(());
    }
    fs::set_permissions(directory, fs::Permissions::from_mode(mode & !OTHERS))
}

/// The lines of a text that are not blank, without the white space around them.
pub(crate) fn lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines().map(str::trim).filter(|line| !line.is_empty())
}

/// A path that is relative to a folder, with the home directory for `~`. Release 0.1.0 made a folder of that name, which still counts.
pub(crate) fn expand(folder: &Path, path: &Path) -> PathBuf {
    let literal = folder.join(path);
    match (path.strip_prefix("~"), std::env::home_dir()) {
        (Ok(rest), Some(home)) if !literal.exists() => home.join(rest),
        _ => literal,
    }
}

/// A path of the command line. A shell leaves the `~` of `--data=~/data` as it is.
pub(crate) fn of_argument(path: PathBuf) -> PathBuf {
    expand(Path::new(""), &path)
}

/// Whether two paths mean one file, which need not exist yet.
pub(crate) fn is_same(one: &Path, other: &Path) -> bool {
    let real = |path: &Path| {
        let in_real_folder = || Some(folder_of(path).canonicalize().ok()?.join(path.file_name()?));
        path.canonicalize().ok().or_else(in_real_folder)
    };
    real(one).is_some_and(|one| Some(one) == real(other))
}

/// A file that gets its name only when it is complete and durable, and only if no other file has that name. If it is dropped before,
/// nothing stays behind.
pub(crate) struct NewFile {
    pub(crate) file: File,
    part: PathBuf,
    path: PathBuf,
}

impl NewFile {
    pub(crate) fn create(path: &Path, mode: u32) -> io::Result<NewFile> {
        let part = folder_of(path)
            .join(format!("raft-kv.{:08x}.part", getrandom::u32().unwrap_or(std::process::id())));
        let file = File::options().write(true).create_new(true).mode(mode).open(&part)?;
        Ok(NewFile { file, part, path: path.to_owned() })
    }

    pub(crate) fn finish(self) -> io::Result<()> {
        self.file.sync_all()?;
        if self.path.symlink_metadata().is_ok() {
            return Err(io::Error::new(ErrorKind::AlreadyExists, "it exists already; choose another name"));
        }
        fs::rename(&self.part, &self.path)?;
        File::open(folder_of(&self.path))?.sync_all()
    }
}

impl Drop for NewFile {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.part);
    }
}

/// Writes a [`NewFile`] with these permissions.
pub(crate) fn write_new(path: &Path, mode: u32, bytes: &[u8]) -> io::Result<()> {
    let mut new = NewFile::create(path, mode)?;
    new.file.write_all(bytes)?;
    new.finish()
}

/// Durably appends to a file, which it creates for this user alone.
pub(crate) fn append(path: &Path, text: &str) -> io::Result<()> {
    let mut file = File::options().append(true).create(true).mode(0o600).open(path)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    File::open(folder_of(path))?.sync_all()
}

/// The directory that contains a file.
pub(crate) fn folder_of(path: &Path) -> &Path {
    path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

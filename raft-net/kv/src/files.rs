//! The files of users: paths as people write them, texts as they save them, and new files that survive a crash.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

/// The most bytes of a configuration, a token, a secret or a record.
const TEXT_BYTES_MAX: u64 = 1 << 20;

/// A short text in UTF-8 or UTF-16, with or without a byte order mark.
pub(crate) fn read_text(file: &Path) -> io::Result<String> {
    raft_check::text::read_up_to(file, TEXT_BYTES_MAX)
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

/// A new file. It gets its name when it is whole and durable, and is removed if it is dropped before.
pub(crate) struct NewFile {
    /// The file, open for writing.
    file: File,
    /// Its name until then.
    part: PathBuf,
    path: PathBuf,
}

impl NewFile {
    /// Begins a file with these permissions.
    fn begin(path: &Path, mode: u32) -> io::Result<NewFile> {
        let part = folder_of(path)
            .join(format!("raft-kv.{:08x}.part", getrandom::u32().unwrap_or(std::process::id())));
        let file = File::options().write(true).create_new(true).mode(mode).open(&part)?;
        Ok(NewFile { file, part, path: path.to_owned() })
    }

    /// Gives it its name, unless another file has that.
    fn finish(self) -> io::Result<()> {
        self.file.sync_all()?;
        if self.path.symlink_metadata().is_ok() {
            return Err(io::Error::new(
                io::ErrorKind::AlreadyExists,
                "it exists already; choose another name",
            ));
        }
        fs::rename(&self.part, &self.path)?;
        File::open(folder_of(&self.path))?.sync_all()
    }

    /// Writes a whole file.
    pub(crate) fn write(path: &Path, mode: u32, bytes: &[u8]) -> io::Result<()> {
        let mut new = NewFile::begin(path, mode)?;
        new.file.write_all(bytes)?;
        new.finish()
    }
}

impl Drop for NewFile {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.part);
    }
}

fn folder_of(path: &Path) -> &Path {
    path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

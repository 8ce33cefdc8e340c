//! A file in the root's directory that names the log of this machine's groups.
//!
//! Without it, a disk that is not mounted would look like a node without groups. A new root directory has no such file, and so adopts the log
//! that it finds. That is how groups outlive a forced bootstrap, a restore or a replacement of the root.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;

use raft_groups::Recovery;

use crate::config::GroupsConfig;
use crate::error::StartError;

const NAME: &str = "groups-owner";

pub(crate) struct Marker {
    file: PathBuf,
    directory: PathBuf,
    /// The member for which the log was created, as text. None if the file does not exist or is damaged.
    owner: Option<String>,
    /// The file exists, and its content is lost. It then proves only that there was a log.
    is_damaged: bool,
}

impl Marker {
    /// Also fails if the directory of the groups must exist, and does not.
    pub(crate) fn read(config: &GroupsConfig) -> Result<Marker, StartError> {
        let file = config.root.directory.join(NAME);
        let (owner, is_damaged) = match File::open(&file).map(io::read_to_string) {
            Ok(Ok(text)) => (Some(text.trim().to_owned()), false),
            Ok(Err(error)) => {
                tracing::warn!(file = %file.display(), %error, "this file is damaged, and is written again");
                (None, true)
            }
            Err(error) if error.kind() == ErrorKind::NotFound => (None, false),
            Err(error) => {
                return Err(StartError::system(format!("{} can't be read: {error}", file.display())));
            }
        };
        let marker = Marker { file, directory: config.directory.clone(), owner, is_damaged };
        if marker.exists() && !marker.directory.exists() { Err(marker.mismatch()) } else { Ok(marker) }
    }

    fn exists(&self) -> bool {
        self.owner.is_some() || self.is_damaged
    }

    /// Fails unless the log is the one that this root has run with.
    pub(crate) fn check(&self, recovery: &Recovery) -> Result<(), StartError> {
        let is_other = self.owner.as_ref().is_some_and(|owner| *owner != recovery.owner().to_string());
        if is_other || (self.exists() && recovery.is_new()) { Err(self.mismatch()) } else { Ok(()) }
    }

    /// Names a log that is durable. A full disk must not prevent the start, so a failure is only logged, and the next start tries again.
    pub(crate) fn write(&self, recovery: &Recovery) {
        if self.owner.is_none()
            && let Err(error) = self.replace(&format!("{}\n", recovery.owner()))
        {
            tracing::warn!(file = %self.file.display(), %error, "a missing directory of the groups would not be noticed");
        }
    }

    fn replace(&self, text: &str) -> io::Result<()> {
        let temporary = self.file.with_extension("new");
        let mut file =
            File::options().write(true).create(true).truncate(true).mode(0o600).open(&temporary)?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        fs::rename(temporary, &self.file)?;
        File::open(self.file.with_file_name("."))?.sync_all()
    }

    fn mismatch(&self) -> StartError {
        StartError::LogMissing { directory: self.directory.clone(), marker: self.file.clone() }
    }
}

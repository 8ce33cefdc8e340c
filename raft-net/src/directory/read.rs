//! Reads the files of a data directory, and changes nothing.

use super::*;

/// The journal's files, and their names.
pub(super) fn journal(directory: &Path) -> Result<(DataReader, Vec<String>), DirectoryError> {
    let reader = DataReader::new(directory.to_path_buf(), OURS);
    match reader.names() {
        Ok(names) => Ok((reader, names)),
        Err(ReadFailed::Missing) => Err(DirectoryError::NotInitialised(directory.to_path_buf())),
        Err(ReadFailed::Failed(what)) => Err(failed(directory, "list", io::Error::other(what))),
    }
}

/// Whether the journal's identity was written. Other files may be left from an interrupted `bootstrap`.
pub(super) fn is_initialised(directory: &Path) -> Result<bool, DirectoryError> {
    let (reader, _) = journal(directory)?;
    match Recovery::start(JournalConfig::default(), &reader, OnDamage::Refuse) {
        Err(RestoreError::NotInitialised) => Ok(false),
        Ok(_) | Err(_) => Ok(true),
    }
}

pub(super) fn members(directory: &Path) -> Result<FoundingRecord, DirectoryError> {
    either(directory, MEMBERS, str::parse)
}

/// The content of a small file, from whichever copy is whole.
pub(super) fn either<T>(
    directory: &Path,
    name: &str,
    parse: impl Fn(&str) -> Result<T, String>,
) -> Result<T, DirectoryError> {
    // An error comes with whether the file is intact.
    let read = |file: String| {
        let path = directory.join(&file);
        let text = Zeroizing::new(text(directory, &path).map_err(|error| (error, false))?);
        if let Some(version) = record::unknown_version(&text) {
            let is_intact = record::is_intact(&text);
            let or_damaged = if is_intact { "" } else { ", or the file is damaged" };
            let what = format!(
                "format version {version} is not known to this version{or_damaged}; start the version that \
                 wrote it, or a later one"
            );
            let (directory, error) = (directory.to_path_buf(), RestoreError::Unsupported { file, what });
            return Err((DirectoryError::Restore { directory, error }, is_intact));
        }
        parse(&text).map_err(|what| (DirectoryError::Damaged { path, what }, false))
    };
    // The first one was written first, so it is never older. What a later version wrote must not give way to a
    // copy from before it.
    match read(name.to_owned()) {
        Ok(content) => Ok(content),
        Err((error, true)) => Err(error),
        Err((error, false)) => {
            read(name.to_owned() + COPY).map_err(|(second, is_intact)| if is_intact { second } else { error })
        }
    }
}

fn text(directory: &Path, path: &Path) -> Result<String, DirectoryError> {
    let bytes = fs::read(path).map_err(|error| {
        let is_missing = error.kind() == ErrorKind::NotFound;
        if is_missing && is_unused(directory) {
            DirectoryError::NotInitialised(directory.to_path_buf())
        } else if is_missing {
            DirectoryError::Damaged { path: path.to_path_buf(), what: String::from("the file is missing") }
        } else {
            failed(path, "read", error)
        }
    })?;
    String::from_utf8(bytes).map_err(|_| DirectoryError::Damaged {
        path: path.to_path_buf(),
        what: String::from("the file is not text"),
    })
}

/// Whether no journal was begun here. The files of others do not make a directory one of a node.
pub(super) fn is_unused(directory: &Path) -> bool {
    match journal(directory) {
        Ok((_, files)) => !files.iter().any(|name| names::is_of_journal(name)),
        Err(error) => matches!(error, DirectoryError::NotInitialised(_)),
    }
}

//! The files that commands write.

use std::fs::{self, File, OpenOptions};
use std::io::Write as _;
use std::path::{Path, PathBuf};

use serde::Serialize;

/// A file to write later. Until then, an older file with this name stays as it is.
pub struct Output {
    path: PathBuf,
    /// A device or a pipe. It stays open: the reader of a pipe would take its closing for the end.
    stream: Option<File>,
}

impl Output {
    /// Checks that the file can be written. So a wrong path is reported before a long run, and not after it.
    pub fn at(path: &Path) -> Result<Output, String> {
        // A link stays a link.
        let mut output =
            Output { path: path.canonicalize().unwrap_or_else(|_| path.to_owned()), stream: None };
        let stream = if is_stream(path) {
            OpenOptions::new().append(true).open(path).map(Some)
        } else {
            File::create(output.beside()).and_then(|_| fs::remove_file(output.beside())).map(|()| None)
        };
        output.stream = stream.map_err(|error| refused(&output.path, &error))?;
        Ok(output)
    }

    /// Whether a second write would follow the first one, and not replace it.
    pub(crate) fn is_stream(&self) -> bool {
        self.stream.is_some()
    }

    /// Writes the whole file. If that fails, an older file is still there.
    pub fn write(&self, text: &str) -> Result<(), String> {
        let written = if let Some(mut stream) = self.stream.as_ref() {
            stream.write_all(text.as_bytes())
        } else {
            let written = fs::write(self.beside(), text);
            let renamed = written.and_then(|()| fs::rename(self.beside(), &self.path));
            renamed.inspect_err(|_| drop(fs::remove_file(self.beside())))
        };
        written.map_err(|error| refused(&self.path, &error))
    }

    fn beside(&self) -> PathBuf {
        let mut name = self.path.clone().into_os_string();
        name.push(format!(".{}.new", std::process::id()));
        name.into()
    }
}

/// A file that grows by one JSON value on each line. Each line is written at once, so an interrupted command leaves all earlier lines.
pub(crate) struct JsonLines(File, PathBuf);

impl JsonLines {
    pub(crate) fn create(path: &Path) -> Result<JsonLines, String> {
        Ok(JsonLines(File::create(path).map_err(|error| refused(path, &error))?, path.to_owned()))
    }

    pub(crate) fn write(&mut self, line: &impl Serialize) -> Result<(), String> {
        let text = serde_json::to_string(line).map_err(std::io::Error::from);
        text.and_then(|text| self.0.write_all((text + "\n").as_bytes()))
            .map_err(|error| refused(&self.1, &error))
    }
}

/// The message for a file that cannot be written.
pub(crate) fn refused(path: &Path, error: &std::io::Error) -> String {
    format!("can't write {}: {error}; name a file in a folder that exists and has free space", path.display())
}

/// Whether this is no plain file. The standard output counts as none, even if the shell has sent it to one.
fn is_stream(path: &Path) -> bool {
    ["/dev/stdout", "/dev/stderr", "/dev/fd"].iter().any(|open| path.starts_with(open))
        || fs::metadata(path).is_ok_and(|found| !found.is_file())
}

/// Refuses names that would make one file overwrite another: the input, and all outputs.
pub(crate) fn check_distinct<'a>(files: impl IntoIterator<Item = Option<&'a Path>>) -> Result<(), String> {
    let mut seen: Vec<PathBuf> = Vec::new();
    for file in files.into_iter().flatten().filter(|file| !is_stream(file)) {
        let file =
            file.canonicalize().or_else(|_| std::path::absolute(file)).unwrap_or_else(|_| file.to_owned());
        if seen.contains(&file) {
            return Err(format!("{} is named twice: each file needs a name of its own", file.display()));
        }
        seen.push(file);
    }
    Ok(())
}

/// A name as a shell takes it.
pub(crate) fn quoted(name: &str) -> String {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-_./=+:,@%".contains(letter);
    if !name.is_empty() && name.chars().all(is_plain) {
        return name.to_owned();
    }
    format!("'{}'", name.replace('\'', "'\\''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn folder(name: &str) -> PathBuf {
        let folder = std::env::temp_dir().join(format!("raft-sim-output-{name}-{}", std::process::id()));
        fs::create_dir_all(&folder).expect("the folder for temporary files can be written");
        folder
    }

    #[test]
    fn an_older_file_stays_until_the_new_one_is_written() {
        let folder = folder("older");
        let file = folder.join("page.html");
        fs::write(&file, "old").expect("it can be written");
        let output = Output::at(&file).expect("it can be written");
        assert_eq!(fs::read_to_string(&file).expect("it is there"), "old");
        output.write("new").expect("it can be written");
        assert_eq!(fs::read_to_string(&file).expect("it is there"), "new");
        assert_eq!(fs::read_dir(&folder).expect("it is there").count(), 1, "nothing is left beside it");
        fs::remove_dir_all(folder).expect("it is ours");
    }

    #[test]
    fn a_wrong_path_is_reported_at_once() {
        let missing = Path::new("/there/is/no/such/folder/page.html");
        assert!(Output::at(missing).is_err_and(|error| error.contains("can't write /there/is/no")));
        assert!(Output::at(&std::env::temp_dir()).is_err(), "a folder is no file");
    }

    #[test]
    fn names_are_distinct() {
        let name = |name: &'static str| Some(Path::new(name));
        assert!(check_distinct([name("a"), name("b"), None, None]).is_ok());
        assert!(check_distinct([name("a"), None, name("a")]).is_err());
        assert!(check_distinct([name("/dev/null"), name("/dev/null")]).is_ok(), "a device takes everything");
    }

    #[test]
    fn names_are_quoted_for_a_shell() {
        assert_eq!(
            ["seed-7.json", "my run.json", "it's"].map(quoted),
            ["seed-7.json", "'my run.json'", "'it'\\''s'"]
        );
    }
}

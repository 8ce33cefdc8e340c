//! Removes a file without holding up the log. To free gigabytes at once takes seconds, in which other syncs of that disk wait too.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::thread;

/// So many bytes are freed between two syncs.
const STEP_BYTES: u64 = 16 << 20;

/// Removes the name at once. A new thread frees the room, which a file keeps while it is open.
pub(super) fn remove(path: &Path, opened: Option<File>) -> io::Result<()> {
    let opened = unlink(path, opened)?;
    // If no thread can be started, the file is closed here.
    let _ =
        thread::Builder::new().name(String::from("raft-remove")).spawn(move || opened.as_ref().map(shrink));
    Ok(())
}

/// One thread that frees the room of all files of a directory. It ends with the last clone.
#[cfg(feature = "groups")]
#[derive(Clone, Debug)]
pub(super) struct Remover(std::sync::mpsc::SyncSender<File>);

#[cfg(feature = "groups")]
impl Remover {
    /// So many files wait for the thread. A further one is closed at once.
    const WAITING_MAX: usize = 16;

    pub(super) fn start() -> io::Result<Remover> {
        let (sender, files) = std::sync::mpsc::sync_channel(Remover::WAITING_MAX);
        let free = move || files.iter().for_each(|file| _ = shrink(&file));
        thread::Builder::new().name(String::from("groups-remove")).spawn(free)?;
        Ok(Remover(sender))
    }

    /// As [`remove`], but the file may be missing.
    pub(super) fn remove(&self, path: &Path, opened: Option<File>) -> io::Result<()> {
        // The next operation needs the space of the log's reserve, so that is freed at once.
        let is_reserve =
            path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"reserve-"));
        match unlink(path, opened) {
            Ok(Some(_)) if is_reserve => {}
            Ok(Some(file)) => _ = self.0.try_send(file),
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            Ok(None) | Err(_) => {}
        }
        Ok(())
    }
}

fn unlink(path: &Path, opened: Option<File>) -> io::Result<Option<File>> {
    let opened = opened.or_else(|| File::options().write(true).open(path).ok());
    fs::remove_file(path)?;
    Ok(opened)
}

/// Whether a file has no name left. It may be shrinking then, so its end says nothing.
pub(super) fn is_removed(file: &File) -> bool {
    file.metadata().is_ok_and(|metadata| metadata.nlink() == 0)
}

/// Leaves the last step to the closing. A file that somebody has given a second name stays whole.
fn shrink(file: &File) -> io::Result<()> {
    let mut bytes = file.metadata()?.len();
    while bytes > STEP_BYTES && is_removed(file) {
        bytes -= STEP_BYTES;
        file.set_len(bytes)?;
        file.sync_data()?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_shrinks_only_once_it_has_no_name() {
        let directory = tempfile::tempdir().unwrap();
        let [first, second] = ["first", "second"].map(|name| directory.path().join(name));
        let file = File::create(&first).unwrap();
        file.set_len(3 * STEP_BYTES + 1).unwrap();
        fs::hard_link(&first, &second).unwrap();
        let lengths = [first, second].map(|name| {
            fs::remove_file(name).unwrap();
            shrink(&file).unwrap();
            file.metadata().unwrap().len()
        });
        assert_eq!(lengths, [3 * STEP_BYTES + 1, 1]);
    }
}

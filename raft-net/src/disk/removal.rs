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
    let opened = opened.or_else(|| File::options().write(true).open(path).ok());
    fs::remove_file(path)?;
    // If no thread can be started, the file is closed here.
    let _ =
        thread::Builder::new().name(String::from("raft-remove")).spawn(move || opened.as_ref().map(shrink));
    Ok(())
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

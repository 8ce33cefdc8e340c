//! Runs a job of the scrubber, and finds out what its result allows.

use std::io::{self, ErrorKind};
use std::path::Path;

use raft_core::journal::{ScrubJob, Scrubbed, repair_copies};
use rustix::io::Errno;

use super::files::{DataFiles, DataReader, read_failed};
use super::{perform, room, uncached};

/// The result of a job.
pub(crate) struct ScrubReport {
    pub(crate) scrubbed: Scrubbed,
    /// A read has failed, but not because of the file.
    pub(crate) is_inconclusive: bool,
    /// The room on the disk, if the file system tells.
    pub(crate) free_bytes: Option<u64>,
}

pub(super) fn run(reader: &DataReader, job: &ScrubJob) -> ScrubReport {
    let mut is_inconclusive = false;
    let scrubbed = job.run(&mut |file, offset, count| {
        let read = reader.uncached(file, offset, count);
        is_inconclusive |= read.as_ref().is_err_and(|error| !is_of_file(error));
        read.map_err(read_failed)
    });
    ScrubReport { scrubbed, is_inconclusive, free_bytes: room::free_bytes(reader.directory()) }
}

/// Replaces each damaged copy of a small file, as a start would. Otherwise the other copy could be lost before the next start.
pub(super) fn repair_small_files(files: &mut DataFiles, repair: fn(&Path)) -> Result<(), String> {
    if files.is_closed() {
        return Ok(());
    }
    let (directory, activity) = (files.directory().to_path_buf(), files.activity());
    activity.during(|| repair(&directory));
    let mut read = |file: &str, offset, count| {
        activity.during(|| uncached::read(&directory.join(file), offset, count)).map_err(read_failed)
    };
    match repair_copies(&mut read) {
        Ok(ops) if ops.is_empty() => {}
        Ok(ops) => {
            tracing::warn!(directory = %directory.display(), "a copy of the identity or the hard state was damaged, and is written again");
            perform(files, &ops)?;
        }
        Err(error) => {
            tracing::error!(%error, "scrubbing can't check or repair a small file, so this node may not start again")
        }
    }
    Ok(())
}

/// Whether the file is gone, or the medium or a checksum of the file system has failed.
pub(super) fn is_of_file(error: &io::Error) -> bool {
    #[cfg(target_os = "linux")]
    let damage = [Errno::IO, Errno::BADMSG, Errno::UCLEAN, Errno::NODATA, Errno::ILSEQ];
    #[cfg(not(target_os = "linux"))]
    let damage = [Errno::IO, Errno::BADMSG];
    error.kind() == ErrorKind::NotFound
        || Errno::from_io_error(error).is_some_and(|errno| damage.contains(&errno))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lack_of_descriptors_memory_or_rights_is_no_damage() {
        let errors =
            [Errno::MFILE, Errno::NFILE, Errno::NOMEM, Errno::ACCESS, Errno::IO, Errno::BADMSG, Errno::NOENT];
        assert_eq!(
            errors.map(|errno| is_of_file(&errno.into())),
            [false, false, false, false, true, true, true]
        );
    }
}

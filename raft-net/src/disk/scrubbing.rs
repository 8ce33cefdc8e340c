//! Runs a job of the scrubber, and finds out what its result allows.

use std::io::{self, ErrorKind};

use raft_core::journal::{ScrubJob, Scrubbed};
use rustix::io::Errno;

use super::files::{DataReader, read_failed};
use super::room;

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

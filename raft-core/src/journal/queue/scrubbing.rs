//! What a journal knows for a scrub: which files count.

use super::Journal;
use crate::journal::scrub::{Cursor, DamagedFile, LogFile, ScrubJob};
use crate::journal::sector::identity_digest;
use crate::journal::snapshot;

impl Journal {
    /// The next piece of a round, or the first one of a new round. None at its end. A file that was removed meanwhile is left out.
    pub(crate) fn plan_scrub(&self, at: Option<Cursor>) -> Option<ScrubJob> {
        let first = LogFile::Snapshot(self.base.file);
        let at =
            at.unwrap_or(Cursor { file: first, offset: 0, batch: 0, last_segment: self.position.segment });
        let identity_digest = identity_digest(self.identity);
        if let Some(snapshot) = self.snapshot().filter(|_| at.file == first) {
            return Some(ScrubJob {
                identity_digest,
                at,
                end: snapshot::file_bytes(snapshot.length),
                is_open: false,
            });
        }
        let place = self.segments.partition_point(|segment| LogFile::Segment(segment.number) < at.file);
        let segment = self.segments.get(place).filter(|segment| segment.number <= at.last_segment)?;
        // The batch under way may still have to create it.
        if self.under_way.is_some() && segment.first_batch > self.synced_to {
            return None;
        }
        let (file, end) = (LogFile::Segment(segment.number), self.synced_to + 1);
        let at = if at.file == file && at.offset > 0 {
            at
        } else {
            Cursor { file, offset: 0, batch: segment.first_batch, ..at }
        };
        let end = self.segments.get(place + 1).map_or(end, |next| next.first_batch.min(end));
        let is_open = segment.number == self.position.segment && self.under_way.is_none();
        Some(ScrubJob { identity_digest, at, end, is_open })
    }

    /// Whether a job has read what the journal has there: it has not removed the file since, nor written to the place.
    pub(crate) fn confirms(&self, damaged: &DamagedFile) -> bool {
        let is_used = match damaged.file {
            LogFile::Snapshot(serial) => self.is_current(serial),
            LogFile::Segment(number) => self.segments.iter().any(|segment| segment.number == number),
        };
        is_used && damaged.before_batch.is_none_or(|batch| batch > self.position.last_batch)
    }

    /// Whether this is the file of the current snapshot.
    pub(crate) fn is_current(&self, serial: u64) -> bool {
        self.snapshot().is_some() && serial == self.base.file
    }
}

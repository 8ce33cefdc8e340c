//! How long a batch may be.
//!
//! A write that does not fit waits in its replica's queue, which costs about as much again as the rest of its command. So a batch should
//! hold a round of all busy groups. But a vote waits for the batch under way, so the limit grows only while the disk is quick.

use raft_core::Span;

/// The limit starts here, and never falls below.
const BYTES_MIN: usize = 1 << 20;
/// A batch should take at most this part of an election timeout.
const TIMEOUT_SHARE: u64 = 8;

#[derive(Debug)]
pub(super) struct BatchLimit {
    pub(super) bytes: usize,
    pub(super) bytes_max: usize,
    /// The batch under way has at least half of the limit. A shorter one says little about the disk's bandwidth.
    is_reached: bool,
}

impl BatchLimit {
    /// It grows to half a segment at most, because longer batches would leave more of each segment empty, and need a larger reserve.
    pub(super) fn new(setting: usize, segment_bytes: usize) -> BatchLimit {
        let bytes_max = setting.min(BYTES_MIN.max(segment_bytes / 2));
        BatchLimit { bytes: BYTES_MIN.min(bytes_max), bytes_max, is_reached: false }
    }

    pub(super) fn note_begun(&mut self, bytes: usize) {
        self.is_reached = bytes >= self.bytes / 2;
    }

    pub(super) fn note_done(&mut self, took: Span, election_timeout: Span) {
        let allowed = election_timeout.0 / TIMEOUT_SHARE;
        if took.0 > allowed {
            self.bytes = (self.bytes / 2).max(BYTES_MIN).min(self.bytes_max);
        } else if self.is_reached && took.0 <= allowed / 4 {
            self.bytes = (self.bytes * 2).min(self.bytes_max);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    /// Returns the limit in MiB after each of five batches. Each fills `percent` of the limit, and the disk writes `rate` MiB per second.
    fn limits(limit: &mut BatchLimit, percent: usize, rate: u64) -> [usize; 5] {
        [(); 5].map(|()| {
            let bytes = limit.bytes / 100 * percent;
            limit.note_begun(bytes);
            limit.note_done(Span(bytes as u64 * 1_000_000 / (rate << 20)), Span::from_millis(1_000));
            limit.bytes / MIB
        })
    }

    #[test]
    fn it_grows_with_full_batches_on_a_quick_disk_and_falls_on_a_slow_one() {
        let mut limit = BatchLimit::new(64 * MIB, 16 * MIB);
        assert_eq!(limits(&mut limit, 10, 1_000), [1; 5]);
        assert_eq!(limits(&mut limit, 100, 1_000), [2, 4, 8, 8, 8]);
        assert_eq!(limits(&mut limit, 100, 20), [4, 2, 2, 2, 2]);
        assert_eq!(limits(&mut limit, 100, 1), [1; 5]);
    }

    #[test]
    fn a_low_setting_is_never_exceeded() {
        let mut limit = BatchLimit::new(4_096, 16 * MIB);
        for rate in [1_000, 1] {
            limit.note_begun(4_096);
            limit.note_done(Span(1_000_000 / rate), Span::from_millis(1_000));
            assert_eq!(limit.bytes, 4_096);
        }
    }
}

//! Has the log and the snapshot read again, and reports their damage.

use raft_core::Instant;

use super::Engine;
use crate::disk::Jobs;
use crate::disk::scrubbing::ScrubReport;
use crate::status::ScrubFigures;

impl Engine {
    pub(super) fn begin_scrub(&mut self, now: Instant, jobs: &Jobs) {
        if let Some(job) = self.scrubber.poll(now, &self.replica) {
            jobs.scrub(job);
        }
    }

    pub(super) fn end_scrub(&mut self, now: Instant, report: ScrubReport) {
        let ScrubReport { scrubbed, is_inconclusive, free_bytes } = report;
        self.scrubbed.bytes += scrubbed.bytes();
        match self.scrubber.finish(now, scrubbed, &self.replica) {
            None => {}
            Some(unread) if is_inconclusive => {
                tracing::warn!(%unread, "a file was not checked; the next round tries again")
            }
            Some(damaged) => {
                self.scrubbed.damaged_files += 1;
                // A segment for which there is no room would stop the node.
                if free_bytes.is_some_and(|free| free / 2 < self.room.segment_bytes()) {
                    tracing::error!(%damaged, "a file is damaged; make room on the disk for its repair, and do not restart before");
                } else {
                    tracing::error!(%damaged, "a file is damaged, and a new snapshot replaces it; check the disk");
                    self.replica.repair(&damaged);
                }
            }
        }
        self.counters.scrubbed(self.scrubbed);
    }

    pub(super) fn scrub_figures(&self) -> ScrubFigures {
        ScrubFigures { rounds: self.scrubber.rounds(), ..self.scrubbed }
    }
}

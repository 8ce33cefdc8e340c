//! Has the log and the snapshot read again, and reports their damage.

use raft_core::Instant;
use raft_core::journal::Scrubbed;

use super::Engine;
use crate::disk::Jobs;
use crate::status::ScrubFigures;

impl Engine {
    pub(super) fn begin_scrub(&mut self, now: Instant, jobs: &Jobs) {
        if let Some(job) = self.scrubber.poll(now, &self.replica) {
            jobs.scrub(job);
        }
    }

    pub(super) fn end_scrub(&mut self, now: Instant, scrubbed: Scrubbed) {
        self.scrubbed.bytes += scrubbed.bytes();
        if let Some(damaged) = self.scrubber.finish(now, scrubbed)
            && self.replica.repair(&damaged)
        {
            self.scrubbed.damaged_files += 1;
            tracing::error!(%damaged, "a file is damaged, and a new snapshot replaces it; check the disk");
        }
        self.counters.scrubbed(self.scrubbed);
    }

    pub(super) fn scrub_figures(&self) -> ScrubFigures {
        ScrubFigures { rounds: self.scrubber.rounds(), ..self.scrubbed }
    }
}

//! Sets a deployment up, and starts its further faults.

use super::Host;
use crate::counts::Tally;
use crate::env::Event;
use crate::failure::Breach;
use crate::schedule::nodes_of;
use crate::swarm::{Further, Settings};

impl Host<'_, '_> {
    /// Before the first event.
    pub(super) fn deploy(&mut self) {
        self.env.counts.tally_many(Tally::LargeClusters, (self.env.setup.voters > 7).into());
        self.env.counts.tally_many(Tally::FarLinks, (self.env.deployment.far != 0).into());
        self.env.counts.tally_many(Tally::LongLinks, (self.env.round_trip() > 100_000).into());
        self.env
            .counts
            .tally_many(Tally::DefaultSettings, (self.env.setup.settings == Settings::default()).into());
        let has_learners = self.env.deployment.learners != 0 || self.env.deployment.absent_learners > 0;
        self.env.counts.tally_many(Tally::FoundingLearners, has_learners.into());
        for fault in 0..self.env.deployment.faults.len() {
            self.env.plan(self.env.deployment.faults[fault].at, Event::Further { fault: fault as u32 });
        }
        self.begin_steady_load();
        self.size_disks(self.env.deployment.disk_bytes);
        let prefers_far = |node: usize| self.scene().priority(node) > 0;
        let is_too_far = self.env.deployment.far_distance > self.env.setup.settings.election_timeout;
        self.env.counts.tally_many(
            Tally::FarPriorities,
            (is_too_far && nodes_of(self.env.deployment.far).any(prefers_far)).into(),
        );
        self.env
            .counts
            .tally_many(Tally::LongSegments, (self.env.setup.settings.segment_bytes >= 16 << 20).into());
    }

    fn route(&mut self, distance: u64) {
        self.env.network.route(distance, self.env.deployment.far, self.env.deployment.far_distance);
    }

    /// A further fault strikes, unless the run is closing.
    pub(super) fn further_fault(&mut self, number: u32) -> Result<(), Breach> {
        if self.env.is_closing() {
            return Ok(());
        }
        let what = self.env.deployment.faults[number as usize].what;
        self.env.trace(None, what.words(), String::new);
        self.env.struck = self.env.struck.max(self.env.now);
        match what {
            Further::Reroute(distance) => {
                self.env.counts.tally(Tally::Reroutes);
                self.route(distance);
            }
            Further::FoundAnew(node) => self.found_in_chaos(usize::from(node) % self.cluster.nodes.len())?,
            Further::SkipRecall => self.faults.skips_recall = true,
            Further::SpreadWrongState => self.spread_wrong_state()?,
        }
        Ok(())
    }
}

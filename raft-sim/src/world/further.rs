//! Sets a deployment up, and starts its further faults.

use super::{Event, World};
use crate::counts::Tally;
use crate::failure::Failure;
use crate::machine::Machine;
use crate::schedule::nodes_of;
use crate::swarm::{Deployment, Further, Settings};
use crate::workload::Workload;

impl<S: Machine, W: Workload<S>> World<S, W> {
    /// Before the first event.
    pub(super) fn deploy(&mut self) {
        self.route(self.deployment.distance);
        self.counts.tally_many(Tally::LargeClusters, (self.setup.voters > 7).into());
        self.counts.tally_many(Tally::FarLinks, (self.deployment.far != 0).into());
        self.counts.tally_many(Tally::LongLinks, (self.round_trip() > 100_000).into());
        self.counts.tally_many(Tally::DefaultSettings, (self.setup.settings == Settings::default()).into());
        let has_learners = self.deployment.learners != 0 || self.deployment.absent_learners > 0;
        self.counts.tally_many(Tally::FoundingLearners, has_learners.into());
        for fault in 0..self.deployment.faults.len() {
            self.plan(self.deployment.faults[fault].at, Event::Further { fault: fault as u32 });
        }
        self.begin_steady_load();
        self.size_disks(self.deployment.disk_bytes);
        let prefers_far = |node: usize| self.priority(node) > 0;
        let is_too_far = self.deployment.far_distance > self.setup.settings.election_timeout;
        self.counts.tally_many(
            Tally::FarPriorities,
            (is_too_far && nodes_of(self.deployment.far).any(prefers_far)).into(),
        );
        self.counts.tally_many(Tally::LongSegments, (self.setup.settings.segment_bytes >= 16 << 20).into());
    }

    fn route(&mut self, distance: u64) {
        self.network.route(distance, self.deployment.far, self.deployment.far_distance);
    }

    /// A further fault strikes, unless the run is closing.
    pub(super) fn further_fault(&mut self, number: u32) -> Result<(), Failure> {
        if self.is_closing() {
            return Ok(());
        }
        let what = self.deployment.faults[number as usize].what;
        self.trace(None, what.words(), String::new);
        self.struck = self.struck.max(self.now);
        match what {
            Further::Reroute(distance) => {
                self.counts.tally(Tally::Reroutes);
                self.route(distance);
            }
            Further::FoundAnew(node) => self.found_in_chaos(usize::from(node) % self.nodes.len())?,
            Further::SkipRecall => self.skips_recall = true,
            Further::SpreadWrongState => self.spread_wrong_state()?,
        }
        Ok(())
    }

    /// Whether nothing ever gives a reason for a repeat or a second election.
    pub(super) fn is_faultless(&self) -> bool {
        let Deployment { faults, catch_up_bytes, steady, steady_reads, apply_time, .. } = &self.deployment;
        self.setup.is_faultless(self.deployment.longest_distance())
            && faults.is_empty()
            && (*catch_up_bytes, *steady, *steady_reads, *apply_time) == (0, 0, 0, 0)
            && self.deployment.disk_bytes.is_none()
            && !self.deployment.has_flaky_disks
    }
}

//! How fast a run was, in virtual time. No rule depends on these numbers, and collecting them does not change the run.

use std::collections::VecDeque;

use crate::trace::worlds::Metrics;
use crate::world::{MACHINES_MAX, SECOND};

/// A process lags if it has not applied a command that another one applied this long ago.
const LAG_MAX: u64 = SECOND;

/// Collects the [`Metrics`] during a run.
#[derive(Default)]
pub(super) struct Meter {
    metrics: Metrics,
    paused_since: u64,
    /// The applied index of each machine.
    applied: [u64; MACHINES_MAX],
    /// The highest index that any machine has applied.
    newest: u64,
    /// The time and the value of `newest` at each sample of the last [`LAG_MAX`].
    samples: VecDeque<(u64, u64)>,
}

impl Meter {
    pub(super) fn note_done(&mut self, now: u64, asked: u64) {
        self.metrics.latencies.push(now - asked);
        self.metrics.longest_pause = self.metrics.longest_pause.max(now - self.paused_since);
        self.paused_since = now;
    }

    pub(super) fn note_fault_end(&mut self, now: u64) {
        self.paused_since = now;
    }

    pub(super) fn note_applied(&mut self, machine: usize, index: u64) {
        (self.applied[machine], self.newest) = (index, self.newest.max(index));
    }

    /// Adds the time since the previous sample to [`Metrics::lagging`] if one of the `running` machines lags now.
    pub(super) fn sample(&mut self, now: u64, mut running: impl Iterator<Item = usize>) {
        let previous = self.samples.back().map_or(now, |(time, _)| *time);
        self.samples.push_back((now, self.newest));
        if let Some((_, due)) = self.samples.pop_front_if(|(time, _)| *time + LAG_MAX <= now)
            && running.any(|machine| self.applied[machine] < due)
        {
            self.metrics.lagging += now - previous;
        }
    }

    pub(super) fn finish(self, now: u64, last_term: u64) -> Metrics {
        let mut metrics = Metrics { last_term, ..self.metrics };
        metrics.latencies.sort_unstable();
        metrics.longest_pause = metrics.longest_pause.max(now - self.paused_since);
        metrics
    }
}

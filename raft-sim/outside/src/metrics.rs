//! How fast a run was, in virtual time. No rule depends on these numbers, and collecting them does not change the run.

use std::collections::VecDeque;

use crate::SECOND;
use crate::plan::MACHINES_MAX;

/// A process lags if it has not applied a command that another one applied this long ago.
const LAG_MAX: u64 = SECOND;

/// The performance of a run. Times are in microseconds.
#[derive(Clone, Debug, Default)]
pub struct Metrics {
    /// The latency of each completed request, in ascending order.
    pub latencies: Vec<u64>,
    /// The longest time without a completed request. The time starts again when a fault ends, so that it shows how long the cluster
    /// takes to recover rather than how long the fault lasts.
    pub longest_pause: u64,
    /// The total time in which some process was more than a second behind in applying commands. After a follower's restart, this is
    /// the time that it takes to catch up.
    pub lagging: u64,
    /// The bytes of all datagrams that were sent, without headers and before the plan's `byte_weight` is applied.
    pub bytes_sent: u64,
    /// The datagrams that were dropped because the queue of their sender's line was full.
    pub queue_drops: u64,
    /// The last term that had a leader.
    pub last_term: u64,
}

impl Metrics {
    /// The latency that this percentage of the completed requests did not exceed, or 0 if no request was completed.
    #[must_use]
    pub fn latency(&self, percent: usize) -> u64 {
        let rank = (self.latencies.len() * percent.min(100)).div_ceil(100);
        self.latencies.get(rank.saturating_sub(1)).copied().unwrap_or(0)
    }
}

/// Collects the [`Metrics`] during a run.
#[derive(Default)]
pub(crate) struct Meter {
    metrics: Metrics,
    paused_since: u64,
    /// The applied index of each machine.
    applied: [u64; MACHINES_MAX],
    /// The highest index of a command that any machine has applied.
    newest: u64,
    /// The time and the value of `newest` at each sample of the last [`LAG_MAX`].
    samples: VecDeque<(u64, u64)>,
}

impl Meter {
    pub(crate) fn note_datagram(&mut self, bytes: u64, is_dropped: bool) {
        self.metrics.bytes_sent += bytes;
        self.metrics.queue_drops += u64::from(is_dropped);
    }

    pub(crate) fn note_done(&mut self, now: u64, asked: u64) {
        self.metrics.latencies.push(now - asked);
        self.metrics.longest_pause = self.metrics.longest_pause.max(now - self.paused_since);
        self.paused_since = now;
    }

    pub(crate) fn note_fault_end(&mut self, now: u64) {
        self.paused_since = now;
    }

    pub(crate) fn note_applied(&mut self, machine: usize, index: u64) {
        (self.applied[machine], self.newest) = (index, self.newest.max(index));
    }

    pub(crate) fn note_restored(&mut self, machine: usize, index: u64) {
        self.applied[machine] = index;
    }

    /// Adds the time since the previous sample to [`Metrics::lagging`] if one of the `running` machines lags now.
    pub(crate) fn sample(&mut self, now: u64, mut running: impl Iterator<Item = usize>) {
        let previous = self.samples.back().map_or(now, |(time, _)| *time);
        self.samples.push_back((now, self.newest));
        if let Some((_, due)) = self.samples.pop_front_if(|(time, _)| *time + LAG_MAX <= now)
            && running.any(|machine| self.applied[machine] < due)
        {
            self.metrics.lagging += now - previous;
        }
    }

    pub(crate) fn finish(self, now: u64, last_term: u64) -> Metrics {
        let mut metrics = Metrics { last_term, ..self.metrics };
        metrics.latencies.sort_unstable();
        metrics.longest_pause = metrics.longest_pause.max(now - self.paused_since);
        metrics
    }
}

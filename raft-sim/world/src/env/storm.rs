//! What a storm changes in the environment: clients fall silent, and single jobs of a process lag while all else goes on.

use super::{Env, Event};
use crate::choices::Stream;
use crate::counts::Tally;

/// The kinds of work that a host does beside each other: batches, its own snapshot, an incoming one, reads, and the work of its applier.
pub(crate) const ACTIVITIES: usize = 5;

/// The other nodes than the focus are struck so many times less often. Most rare states of a node need a cluster that works.
pub(crate) const ELSEWHERE: u32 = 8;

/// The number of the cut that a storm makes and mends again and again. The faults of a schedule have lower ones.
pub(crate) const FLAP: u32 = u32::MAX / 2 + 1;

/// The storm under way. `replicas/faults/storms.rs` has its strikes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Storm {
    pub(crate) stream: Stream,
    /// The node that suffers most.
    pub(crate) focus: usize,
    /// Links, disks and state machines are so many times as quick.
    pub(crate) pace: u64,
    /// Clients and loads send only what a strike asks of them.
    pub(crate) is_silent: bool,
    /// By activity: so many of a million of its steps lag.
    pub(crate) lag_ppm: [u32; ACTIVITIES],
    /// Other files often take the room that an incoming snapshot needs.
    pub(crate) is_cramped: bool,
    /// The shortest and the longest time of a lag or a fault.
    pub(crate) spans: (u64, u64),
    /// The events of the run at its beginning.
    pub(crate) since: u64,
}

impl Event {
    /// The node and the activity whose step ends.
    #[allow(clippy::wildcard_enum_match_arm, reason = "the others end no job")]
    fn activity(self) -> Option<(usize, usize)> {
        match self {
            Event::DiskDone { node, .. } => Some((node.into(), 0)),
            Event::WritingDone { node, .. } => Some((node.into(), 1)),
            Event::ReceivingDone { node, .. } => Some((node.into(), 2)),
            Event::ReadDone { node, .. } => Some((node.into(), 3)),
            Event::WorkDone { node, .. } => Some((node.into(), 4)),
            _ => None,
        }
    }
}

impl Env {
    /// The time that something takes now, if it usually takes so long.
    pub(crate) fn quickened(&self, span: u64) -> u64 {
        self.storm.map_or(span, |storm| span.div_ceil(storm.pace))
    }

    pub(crate) fn is_silent(&self) -> bool {
        self.storm.is_some_and(|storm| storm.is_silent)
    }

    /// Whether an incoming snapshot finds no room now, if it needs some.
    pub(crate) fn is_cramped(&mut self) -> bool {
        let storm = self
            .storm
            .filter(|storm| storm.is_cramped && matches!(self.present, Event::ReceivingDone { .. }));
        storm.is_some_and(|storm| self.choices.below(storm.stream, 3) == 2)
    }

    /// Whether the step of a job does not end yet. Its event is planned again then.
    #[inline]
    pub(crate) fn lags(&mut self, event: Event) -> bool {
        let (Some(storm), Some((node, activity))) = (self.storm, event.activity()) else { return false };
        let lagging = &mut self.machines[node].condition.lagging;
        let has_lagged = *lagging >> activity & 1 == 1;
        *lagging &= !(1 << activity);
        let ppm = storm.lag_ppm[activity] / if node == storm.focus { 1 } else { ELSEWHERE };
        if has_lagged || !self.choices.chance(storm.stream, ppm) {
            return false;
        }
        *lagging |= 1 << activity;
        let until = self.now + self.choices.log_uniform(storm.stream, storm.spans.0, storm.spans.1);
        self.struck = self.struck.max(until);
        self.counts.tally(Tally::Lags);
        self.trace(Some(node), "lag", || format!("{event:?}"));
        self.plan(until, event);
        true
    }

    /// The steps that lag at a node end now, if they are of these activities.
    pub(crate) fn end_lags(&mut self, node: usize, activities: u8) {
        let ending = self.machines[node].condition.lagging & activities;
        if ending != 0 {
            let ends = |(of, activity): (usize, usize)| of == node && ending >> activity & 1 == 1;
            self.queue.move_to(self.now, |event| event.activity().is_some_and(ends));
        }
    }

    /// The storm is over, if there is one.
    pub(crate) fn end_storm(&mut self) {
        for node in 0..self.machines.len() {
            self.end_lags(node, u8::MAX);
            self.machines[node].condition.lagging = 0;
        }
        (self.network.is_near, self.network.pace) = (false, 1);
        self.network.mend(FLAP);
        let since = self.storm.take().map_or(self.events, |storm| storm.since);
        self.counts.tally_many(Tally::StormEvents, self.events - since);
    }
}

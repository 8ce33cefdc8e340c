//! A machine: a disk and a clock that outlive its processes, and the faults that it has.

use super::{Env, Event};
use crate::choices::{Choices, PPM, Stream};
use crate::counts;
use crate::disk::{Loss, VirtualDisk};
use crate::swarm::Setup;
use crate::trace::What;

/// The machine of one node.
#[derive(Clone, Debug)]
#[doc(hidden)]
pub struct Machine {
    pub disk: VirtualDisk,
    pub clock: Clock,
    /// For the disk's latency, and for the effects of a crash.
    pub(crate) disk_stream: Stream,
    /// For the times of crashes.
    pub(crate) crash_stream: Stream,
    /// Counts the processes that have ended. Events for an old generation are void.
    pub generation: u32,
    pub condition: Condition,
}

/// The present faults of a node's machine.
#[derive(Clone, Debug, Default)]
#[doc(hidden)]
pub struct Condition {
    pub paused_until: u64,
    pub stalled_until: u64,
    /// Until then, other files leave the node only `room` bytes.
    pub full_until: u64,
    pub room: u64,
    pub(crate) slow_until: u64,
    pub(crate) slow_factor: u32,
    pub sync_error: bool,
    pub(crate) write_error: bool,
    /// The node stays down for ever.
    pub(crate) abandoned: bool,
}

/// How a process ends. It stays down for `down`, or for a time that is drawn.
#[derive(Clone, Copy, Debug)]
#[doc(hidden)]
pub enum Crash {
    /// Killed; the cache survives.
    Kill { down: Option<u64> },
    /// The machine loses power.
    PowerLoss { down: Option<u64> },
    /// One of the two.
    Drawn,
}

impl Machine {
    pub(super) fn new(setup: &Setup, choices: &mut Choices, node: usize) -> Machine {
        let disk_stream = choices.stream("disk", node as u64, 0);
        let offset = choices.below(disk_stream, 1 << 40);
        Machine {
            disk: VirtualDisk::default(),
            clock: Clock::new(offset, setup.clock_ppm.get(node).copied().unwrap_or(0)),
            disk_stream,
            crash_stream: choices.stream("crash", node as u64, 0),
            generation: 0,
            condition: Condition::default(),
        }
    }

    /// Until then, other files take all of the disk that this node does not use now, but `spare` bytes.
    pub(crate) fn fill_disk(&mut self, until: u64, spare: u64) {
        (self.condition.full_until, self.condition.room) = (until, self.disk.used() + spare);
    }

    /// How much longer everything takes now, in multiples of the usual time.
    pub(crate) fn slowness(&self, now: u64) -> u64 {
        if now < self.condition.slow_until { u64::from(self.condition.slow_factor) } else { 0 }
    }
}

impl Env {
    /// Whether a crash takes the power, and for how long the node stays down, unless that is still to be drawn.
    pub(crate) fn draw_crash(&mut self, node: usize, crash: Crash) -> (bool, Option<u64>) {
        match crash {
            Crash::Kill { down } => (false, down),
            Crash::PowerLoss { down } => (true, down),
            Crash::Drawn => {
                (self.choices.chance(self.machines[node].crash_stream, self.setup.crash.power_ppm), None)
            }
        }
    }

    /// Whether a process crashes now, at a place with this probability. After the chaos none does.
    pub(crate) fn crashes(&mut self, node: usize, ppm: u32) -> bool {
        !self.is_closing() && self.choices.chance(self.machines[node].crash_stream, ppm)
    }

    /// The process of a node ends, perhaps with the power. The next one starts after `down`, or after a time that is drawn.
    pub(crate) fn end_process(&mut self, node: usize, loses_power: bool, down: Option<u64>) {
        self.counts.hit(if loses_power { counts::POWER_LOSSES } else { counts::KILLS });
        let loss = loses_power.then(|| self.lose_power(node));
        self.record(Some(node), || match loss {
            Some(Loss { sectors, names }) => What::PowerLost { sectors, names },
            None => What::Killed,
        });
        self.trace.forget(node);
        self.machines[node].generation += 1;
        let condition = &mut self.machines[node].condition;
        condition.paused_until = 0;
        let down = down.unwrap_or_else(|| self.draw_down(node));
        self.plan_start(node, down);
    }

    /// A process starts on a node after so long, unless another one does before.
    pub(crate) fn plan_start(&mut self, node: usize, after: u64) {
        let generation = self.machines[node].generation;
        self.plan(self.now + after, Event::Start { node: node as u8, generation });
    }

    /// How long a process stays down. After the chaos, the time is short.
    pub(crate) fn draw_down(&mut self, node: usize) -> u64 {
        let (timeout, one) = (self.setup.election_timeout, &self.machines[node]);
        let down = 1 + self.choices.exponential(one.crash_stream, self.setup.crash.down);
        if self.is_closing() { down.min(timeout) } else { down }
    }

    fn lose_power(&mut self, node: usize) -> Loss {
        let Env { machines, choices, counts, .. } = self;
        let Machine { disk, disk_stream, .. } = &mut machines[node];
        // Now and then, all unsynced data is lost, or none. If each sector were drawn alone, long losses would be rare.
        let bias = choices.below(*disk_stream, 4);
        let loss = disk.power_loss(&mut || match bias {
            0 => false,
            3 => true,
            _ => choices.below(*disk_stream, 2) == 1,
        });
        counts.add("unsynced sectors lost", loss.sectors);
        counts.add("unsynced creations and removals lost", loss.names);
        loss
    }
}

/// A clock with its own rate and offset. Its reading only grows.
#[derive(Clone, Copy, Debug)]
#[doc(hidden)]
pub struct Clock {
    offset: i64,
    /// How much faster than true time the clock runs, in parts per million.
    ppm: i32,
}

impl Clock {
    /// A clock that shows `offset` at first, and runs `ppm` parts per million faster than true time.
    pub fn new(offset: u64, ppm: i32) -> Clock {
        Clock { offset: offset as i64, ppm }
    }

    fn rate(self) -> u128 {
        (1_000_000 + i64::from(self.ppm)).max(1) as u128
    }

    /// The reading at a true time.
    pub(crate) fn at(self, now: u64) -> u64 {
        // In two parts, since a division of 128 bits is slow.
        let rate = self.rate() as u64;
        (now / PPM * rate + now % PPM * rate / PPM).saturating_add_signed(self.offset)
    }

    /// The first true time at which the reading is at least `shown`.
    pub(crate) fn when(self, shown: u64) -> u64 {
        let span = (i128::from(shown) - i128::from(self.offset)).max(0) as u128;
        let (scaled, rate) = (span * 1_000_000, self.rate());
        match u64::try_from(scaled) {
            Ok(scaled) => scaled.div_ceil(rate as u64),
            Err(_) => scaled.div_ceil(rate).min(u128::from(u64::MAX)) as u64,
        }
    }

    /// The length of a span of true time, measured by this clock.
    pub fn span(self, span: u64) -> u64 {
        (u128::from(span) * self.rate() / 1_000_000) as u64
    }

    pub(crate) fn jump(&mut self, by: u64) {
        self.offset += by as i64;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_shows_a_time_at_when_and_not_before() {
        for ppm in [0, 100_000, -100_000, 37] {
            let clock = Clock::new(2_000, ppm);
            for shown in [5_000, 5_001, 77_777, 1_000_000_007, 1 << 50] {
                let when = clock.when(shown);
                assert!(clock.at(when) >= shown);
                assert!(when == 0 || clock.at(when - 1) < shown);
            }
        }
    }
}

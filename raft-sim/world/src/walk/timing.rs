//! The timed schedule: latency, bandwidth and disk speed order the inputs, and the clocks move from one input or timer to the next.

use raft_core::journal::DiskOp;
use raft_core::message::Message;

use super::host::Cluster;
use super::inputs::Input;
use super::rules::Verdict;
use super::settings::{HEARTBEAT, MACHINES_MAX};
use crate::dice::Dice;
use crate::disk_ops::is_sync;
use crate::steps::{Move, Timing};

/// What a message needs on the wire beside its entries or its chunk.
const HEADER_BYTES: u64 = 100;
/// After a step, the cluster gets at most this many replication cycles to finish what the step has begun.
const CYCLES_AFTER_STEP: u64 = 12;

/// The network and the disks of a timed walk.
#[derive(Clone, Copy)]
pub(super) struct Hardware {
    pub(super) timing: Timing,
    /// By machine: when all that it has sent so far has left it.
    lines: [u64; MACHINES_MAX],
    /// The machines at a second site, as bits, and the latency between the two sites.
    far_site: (u8, u64),
}

/// Requests that arrive at a steady rate, whether or not the earlier ones were answered.
#[derive(Clone, Copy)]
pub(super) struct Load {
    next_at: u64,
    interval: u64,
    left: u64,
}

impl Timing {
    /// About the time that a command needs from its proposal to its commit.
    pub(super) fn cycle(self) -> u64 {
        2 * (self.latency_us + self.jitter_us) + 4 * self.sync_us + self.apply_us
    }
}

impl Hardware {
    pub(super) fn new(timing: Timing) -> Hardware {
        Hardware { timing, lines: [0; MACHINES_MAX], far_site: (0, 0) }
    }

    pub(super) fn with_far_site(self, machines: u8, latency: u64) -> Hardware {
        Hardware { far_site: (machines, latency), ..self }
    }

    /// When a message or a datagram arrives that is sent now. Only jitter lets it overtake an earlier one.
    pub(super) fn arrival(
        &mut self,
        now: u64,
        (from, to): (usize, usize),
        input: &Input,
        jitter: Option<&mut Dice>,
    ) -> u64 {
        let Timing { latency_us, jitter_us, bytes_per_second, .. } = self.timing;
        self.lines[from] = self.lines[from].max(now) + time_for(wire_bytes(input), bytes_per_second);
        let (far, distance) = self.far_site;
        let latency = if (far >> from ^ far >> to) & 1 == 1 { distance } else { latency_us };
        self.lines[from] + latency + jitter.map_or(0, |d| d.below(jitter_us + 1))
    }

    /// How long a job takes. Timers, polls and the reports of jobs take no time.
    #[allow(clippy::wildcard_enum_match_arm, reason = "the others are no jobs")]
    pub(super) fn duration(&self, input: &Input, d: &mut Dice) -> u64 {
        let Timing { sync_us, disk_bytes_per_second, apply_us, .. } = self.timing;
        let mut around = |usual: u64| usual / 2 + d.below(usual + 1);
        match input {
            Input::Batch(ops) | Input::Receive(ops) | Input::Write(ops, _) => {
                let syncs = ops.iter().filter(|op| is_sync(op)).count() as u64;
                around(syncs * sync_us) + time_for(written_bytes(ops), disk_bytes_per_second)
            }
            Input::Load(_) | Input::Scrubbed(_) => around(sync_us / 2),
            Input::Work(_) => around(apply_us),
            Input::Start => around(4 * sync_us),
            _ => 0,
        }
    }
}

fn time_for(bytes: u64, per_second: u64) -> u64 {
    bytes * 1_000_000 / per_second
}

fn written_bytes(ops: &[DiskOp]) -> u64 {
    ops.iter().map(|op| if let DiskOp::Write { bytes, .. } = op { bytes.len() as u64 } else { 0 }).sum()
}

#[allow(clippy::wildcard_enum_match_arm, reason = "all other messages are short")]
fn wire_bytes(input: &Input) -> u64 {
    let body = match input {
        Input::Datagram(_, bytes) => bytes.len() as u64,
        Input::Message(envelope) => match &envelope.message {
            Message::Append(append) => append.entries.iter().map(|entry| entry.size()).sum(),
            Message::SnapshotChunk(chunk) => chunk.bytes.len() as u64,
            _ => 0,
        },
        _ => 0,
    };
    HEADER_BYTES + body
}

impl Cluster<'_> {
    pub(super) fn is_timed(&self) -> bool {
        self.inputs.hardware.is_some()
    }

    /// Moves the clocks to the next input that is under way, unless it is due after `end`. Returns whether they have moved.
    pub(super) fn advance_to_next_input(&mut self, end: u64) -> Result<bool, super::rules::End> {
        match self.inputs.next_due().filter(|due| self.is_timed() && *due <= end) {
            Some(due) => self.advance(due).map(|()| true),
            None => Ok(false),
        }
    }

    /// The latest time to which the inputs that follow a step may move the clocks.
    pub(super) fn end_of_step(&self) -> u64 {
        self.log.now + self.inputs.hardware.map_or(0, |it| CYCLES_AFTER_STEP * it.timing.cycle())
    }

    /// Handles all inputs, timers and arriving requests up to this time.
    pub(super) fn run_until(&mut self, end: u64) -> Verdict {
        while self.log.now < end {
            self.flow_until(u64::MAX, self.log.now)?;
            self.advance(self.inputs.next_due().map_or(end, |due| due.min(end)))?;
        }
        Ok(())
    }

    /// Moves the clocks to this time, or to an earlier timer or request.
    fn advance(&mut self, latest: u64) -> Verdict {
        let timers = (0..self.nodes.len()).filter_map(|node| self.next_timer(node));
        let next = timers.chain(self.load.map(|load| load.next_at)).fold(latest, u64::min);
        self.note_partition();
        self.log.now = next.max(self.log.now + 1);
        self.inputs.set_time(self.log.now);
        self.note_partition();
        (0..self.nodes.len()).for_each(|node| self.request_tick(node));
        self.poll_embedded()?;
        self.send_load()
    }

    /// When a node needs its next tick, unless a tick or a poll is already among the inputs.
    fn next_timer(&self, node: usize) -> Option<u64> {
        let process = self.nodes[node].process.as_ref().filter(|it| !it.awaits_tick && !it.awaits_poll)?;
        let left = process.node.next_tick().0.saturating_sub(self.reading(node).0).min(HEARTBEAT);
        // A fast clock reaches the timer earlier, and a slow one needs a further move.
        Some(self.log.now + left - left * self.settings.drift.gain_ppm(node) / 1_000_000)
    }

    /// Begins a steady load of up to a few hundred requests. A calm ends it.
    pub(super) fn begin_load(&mut self, d: &mut Dice) {
        let Some(hardware) = self.inputs.hardware else { return };
        let interval = hardware.timing.cycle() * d.octaves(6) / 8;
        self.load = Some(Load { next_at: self.log.now, interval, left: 8 * d.octaves(5) });
        self.log.counts.hit("steady loads");
    }

    fn send_load(&mut self) -> Verdict {
        let Some(load) = self.load.take_if(|load| load.next_at <= self.log.now) else { return Ok(()) };
        if self.inputs.is_calm() {
            return Ok(());
        }
        let next_at = self.log.now + self.dice.below(2 * load.interval);
        self.load = (load.left > 1).then_some(Load { next_at, left: load.left - 1, ..load });
        let any = self.dice.place(self.nodes.len());
        let node = self.leader().filter(|_| self.dice.one_in(2)).unwrap_or(any);
        self.flooded += u64::from(self.application.is_none());
        let what = self.dice.pick(&[Move::Commands, Move::Commands, Move::Query, Move::Call, Move::Read]);
        if self.application.is_some() {
            self.operate_once(node)
        } else if matches!(what, Move::Call | Move::Read) {
            self.call(what, node)
        } else {
            self.ask(what, node)
        }
    }

    /// Performs a check that needs every answer before any timer, as under the shuffled schedule.
    pub(super) fn without_latency(&mut self, check: impl FnOnce(&mut Self) -> Verdict) -> Verdict {
        let hardware = self.inputs.hardware.take();
        let verdict = check(self);
        self.inputs.hardware = hardware;
        self.inputs.set_time(self.log.now);
        verdict
    }
}

//! The clocks of a walk move, and its nodes get their ticks.

use raft_core::Instant;
use raft_core::message::Message;
use raft_core::replica::ReplicaAction;
use raft_node::{Readings, Space};

use super::host::{Cluster, FreeSpace, Machine};
use super::inputs::Input;
use super::rules::{Verdict, broken};
use super::settings::{HEARTBEAT, SET_BACK};
use crate::disk_ops::{SNAPSHOTS, bytes_of};
use crate::steps::Fault;

/// One move of a clock in this many has a tick that is just too early.
const EARLY_ODDS: u64 = 3;

impl Cluster<'_> {
    /// The clocks have moved, so nodes may need a tick.
    pub(super) fn request_ticks(&mut self, jump: Option<u64>) -> Verdict {
        for node in 0..self.nodes.len() {
            jump.map_or(Ok(()), |span| self.tick_early(node, span))?;
            self.request_tick(node);
        }
        self.poll_embedded()
    }

    /// When a node needs its next tick, unless a tick or a poll is already among the inputs.
    pub(super) fn timer_of(&self, node: usize) -> Option<u64> {
        let process = self.nodes[node].process.as_ref().filter(|it| !it.awaits_tick && !it.awaits_poll)?;
        let left = process.next_tick.0.saturating_sub(self.reading(node).0).min(HEARTBEAT);
        // A fast clock reaches the timer earlier, and a slow one needs a further move.
        Some(self.world.log.now + left - left * self.settings.drift.gain_ppm(node) / 1_000_000)
    }

    /// Performs a check that needs every answer before any timer, as under the shuffled schedule.
    pub(super) fn without_latency(&mut self, check: impl FnOnce(&mut Self) -> Verdict) -> Verdict {
        let hardware = self.world.inputs.hardware.take();
        let verdict = check(self);
        self.world.inputs.hardware = hardware;
        self.world.inputs.set_time(self.world.log.now);
        verdict
    }

    /// A node gets a tick if it has asked for one, or if its clock has gone back since.
    pub(super) fn request_tick(&mut self, node: usize) {
        let (now, has_bad_clock) = (self.reading(node), self.rules.has_bad_clock(node));
        let Some(process) = self.nodes[node].process.as_mut().filter(|it| !it.awaits_tick) else { return };
        let is_far = |due: Instant| due.0 > now.0 + SET_BACK / 2;
        let has_gone_back = has_bad_clock
            && process.ticked_at != now
            && process.node.replica().next_tick().is_some_and(is_far);
        let is_known = self.settings.timing.is_some() && !process.awaits_poll;
        let next_tick = if is_known { process.next_tick } else { process.node.next_tick() };
        if has_gone_back || next_tick <= now {
            process.awaits_tick = true;
            self.world.add(node, Input::Tick);
        }
    }

    pub(super) fn tick(&mut self, node: usize) -> Verdict {
        let (now, has_bad_clock) = (self.reading(node), self.rules.has_bad_clock(node));
        let elapsed = self.elapsed(node);
        let Machine { process: Some(process), space, disk, .. } = &mut self.nodes[node] else {
            return Ok(());
        };
        (process.awaits_tick, process.ticked_at) = (false, now);
        let limits = process.settings.limits;
        let replica = process.node.replica_mut();
        let (before, is_due) =
            (replica.raft().status().role, replica.next_tick().is_some_and(|due| due <= now));
        // The node relies on a monotonic clock, as raft-net has one. The replica must also bear a clock that goes back.
        if has_bad_clock {
            replica.tick(now);
        }
        let (faults, low) = (&self.world.inputs.faults, limits.reserve_bytes / 2);
        let measured = faults.free_bytes(node, disk);
        let free = match space {
            FreeSpace::Full => 0,
            FreeSpace::Low => low,
            FreeSpace::Ample if faults.has(node, Fault::DiskLow) => low,
            FreeSpace::Ample => measured.unwrap_or(u64::MAX),
        };
        let snapshots = measured.map_or(0, |_| bytes_of(disk, SNAPSHOTS));
        let space = Space { free, without_snapshots: free + snapshots };
        let (operations, abandoned) = (&process.operations.map(|it| Some(it?.0)), &process.abandoned);
        process.node.tick(now, Readings { space, operations }, &|call| !abandoned.contains(&call));
        let is_hung = process.operations.iter().flatten().any(|(_, hangs_at)| *hangs_at <= elapsed);
        // The node learns of more space only when it next looks at its disk.
        process.has_met_full_disk |= measured.is_some();
        self.rules.node_ticked(
            node,
            free == 0 || process.has_met_full_disk,
            process.node.is_stalled(),
            is_hung,
        )?;
        if is_due || has_bad_clock {
            self.rules.ticked(node, before, process.node.replica().raft(), elapsed)?;
        }
        Ok(())
    }

    /// The last `span` microseconds have passed. A tick within them, just before the replica is due, must have no effect.
    fn tick_early(&mut self, node: usize, span: u64) -> Verdict {
        let now = self.reading(node);
        // After a clock has gone back, `next_tick` may be late, and any tick may have an effect.
        let is_checked =
            self.is_audited() && self.settings.timing.is_none() && !self.rules.has_bad_clock(node);
        let process = self.nodes[node].process.as_mut().filter(|it| !it.awaits_tick && !it.awaits_poll);
        let Some(process) = process.filter(|_| is_checked) else { return Ok(()) };
        let replica = process.node.replica_mut();
        let early = replica.next_tick().map_or(now, |due| now.min(Instant(due.0 - 1)));
        if early.0 <= now.0 - span || !self.world.dice.one_in(EARLY_ODDS) {
            return Ok(());
        }
        self.world.log.counts.hit("early ticks in walks");
        replica.tick(early);
        // A recorder that begins a new recording has work of its own.
        let is_recorded = self.settings.recorded == Some(node);
        let what = match replica.poll_action() {
            // A leader whose disk has stalled looks for a successor at any tick, and relies on its heartbeats instead of a timer.
            Some(ReplicaAction::Send(envelope))
                if matches!(envelope.message, Message::TimeoutNow(_)) && !replica.is_disk_idle() =>
            {
                self.act_for_replica(node, ReplicaAction::Send(envelope))?;
                return self.poll_soon(node);
            }
            Some(ReplicaAction::Send(envelope)) => format!("sends {}", envelope.message.name()),
            Some(ReplicaAction::Reply(..)) => "ends a request".to_owned(),
            Some(_) => "acts".to_owned(),
            None if !is_recorded && replica.poll_work().is_some() => "runs its state machine".to_owned(),
            None => return Ok(()),
        };
        broken("early-tick", node, &format!("{what} at a tick before it is due"))
    }
}

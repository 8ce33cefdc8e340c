//! The clocks of a walk move, and its nodes get their ticks.

use raft_core::Instant;
use raft_node::{Readings, Space};

use super::host::{Cluster, FreeSpace, Machine};
use super::inputs::Input;
use super::rules::{Verdict, broken};
use super::settings::{HEARTBEAT, SET_BACK};

/// One move of a clock in this many has a tick that is just too early.
const EARLY_ODDS: u64 = 3;

impl Cluster<'_> {
    /// This many heartbeat intervals pass.
    pub(super) fn wait(&mut self, beats: u64) -> Verdict {
        if self.is_timed() {
            self.run_until(self.log.now + beats * HEARTBEAT)?;
            return self.flow_until(u64::MAX, self.log.now);
        }
        for _ in 0..beats {
            // Candidates must get their ticks one by one.
            let parts = if self.leader().is_some() { 1 } else { 4 };
            for _ in 0..parts {
                self.pass(HEARTBEAT / parts)?;
                self.flow(u64::MAX)?;
            }
        }
        Ok(())
    }

    /// The clocks move: under the timed schedule from event to event, and otherwise at once.
    pub(super) fn pass(&mut self, span: u64) -> Verdict {
        if self.is_timed() {
            return self.run_until(self.log.now + span);
        }
        self.note_partition();
        self.log.now += span;
        self.note_partition();
        for node in 0..self.nodes.len() {
            self.tick_early(node, span)?;
            self.request_tick(node);
        }
        self.poll_embedded()
    }

    /// A node gets a tick if it has asked for one, or if its clock has gone back since.
    pub(super) fn request_tick(&mut self, node: usize) {
        let (now, has_bad_clock) = (self.reading(node), self.rules.has_bad_clock(node));
        let Some(process) = self.nodes[node].process.as_mut().filter(|it| !it.awaits_tick) else { return };
        let is_far = |due: Instant| due.0 > now.0 + SET_BACK / 2;
        let has_gone_back = has_bad_clock
            && process.ticked_at != now
            && process.node.replica().next_tick().is_some_and(is_far);
        if has_gone_back || process.node.next_tick() <= now {
            process.awaits_tick = true;
            self.inputs.add(node, Input::Tick, &mut self.dice);
        }
    }

    pub(super) fn tick(&mut self, node: usize) -> Verdict {
        let (now, has_bad_clock) = (self.reading(node), self.rules.has_bad_clock(node));
        let elapsed = self.elapsed(node);
        let Machine { process: Some(process), space, .. } = &mut self.nodes[node] else { return Ok(()) };
        (process.awaits_tick, process.ticked_at) = (false, now);
        let limits = process.settings.limits;
        let replica = process.node.replica_mut();
        let (before, is_due) =
            (replica.raft().status().role, replica.next_tick().is_some_and(|due| due <= now));
        // The node relies on a monotonic clock, as raft-net has one. The replica must also bear a clock that goes back.
        if has_bad_clock {
            replica.tick(now);
        }
        let free = match space {
            FreeSpace::Ample => u64::MAX,
            FreeSpace::Low => limits.reserve_bytes / 2,
            FreeSpace::Full => 0,
        };
        let (space, operations) = (Space { free, without_snapshots: free }, &[process.batch.map(|it| it.0)]);
        process.node.tick(now, Readings { space, operations }, &|_| true);
        let is_hung = process.batch.is_some_and(|(_, began)| began + limits.stop_after.0 <= elapsed);
        self.rules.node_ticked(node, free == 0, process.node.is_stalled(), is_hung)?;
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
        if early.0 <= now.0 - span || !self.dice.one_in(EARLY_ODDS) {
            return Ok(());
        }
        self.log.counts.hit("early ticks in walks");
        replica.tick(early);
        // A recorder that begins a new recording has work of its own.
        let is_recorded = self.settings.recorded == Some(node);
        if replica.poll_action().is_some() || (!is_recorded && replica.poll_work().is_some()) {
            return broken("early-tick", node, "acts at a tick before it is due");
        }
        Ok(())
    }
}

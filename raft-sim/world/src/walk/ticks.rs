//! The clocks of a walk move, and its nodes get their ticks.

use raft_core::Instant;

use super::host::Cluster;
use super::inputs::Input;
use super::rules::{Verdict, broken};
use super::settings::{HEARTBEAT, SET_BACK};

/// One move of a clock in so many has a tick that is just too early.
const EARLY_ODDS: u64 = 3;

impl Cluster<'_> {
    /// So many heartbeat intervals pass.
    pub(super) fn wait(&mut self, beats: u64) -> Verdict {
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

    /// The clocks move. A node gets a tick if it has asked for one, or if its clock has gone back since.
    pub(super) fn pass(&mut self, span: u64) -> Verdict {
        self.note_partition();
        self.log.now += span;
        self.note_partition();
        for node in 0..self.nodes.len() {
            let now = self.reading(node);
            let Some(process) = self.nodes[node].process.as_mut().filter(|it| !it.awaits_tick) else {
                continue;
            };
            let due = process.replica.next_tick();
            let has_gone_back = due.is_some_and(|due| due.0 > now.0 + SET_BACK / 2);
            let early = due.map_or(now, |due| now.min(Instant(due.0 - 1)));
            if !process.awaits_poll
                && !has_gone_back
                && early.0 > now.0 - span
                && self.dice.one_in(EARLY_ODDS)
                // After a clock has gone back, `next_tick` may be late, and any tick may have an effect.
                && !self.rules.has_bad_clock(node)
            {
                self.log.counts.hit("early ticks in walks");
                process.replica.tick(early);
                // A recorder that begins a new recording has work of its own.
                let is_recorded = node == self.settings.recorded;
                let replica = &mut process.replica;
                if replica.poll_action().is_some() || (!is_recorded && replica.poll_work().is_some()) {
                    return broken("early-tick", node, "acts at a tick before it is due");
                }
            }
            if has_gone_back || process.replica.next_tick().is_some_and(|due| due <= now) {
                process.awaits_tick = true;
                self.inputs.add(node, Input::Tick, &mut self.dice);
            }
        }
        (0..self.nodes.len()).try_for_each(|node| self.poll_links(node))
    }
}

//! A server that became a voter learns it late, and its vote is needed.
//!
//! A leader uses a new configuration as soon as its log has it (Raft §6), and may fail before the new voter hears of it. The others then
//! need the vote of a server that does not know that it has one. Near the end of some runs with an operator, this is arranged: a server is
//! to become a voter and receives no entries from that moment on, the healed core has as few other voters as possible, and the leader
//! restarts.

use super::Host;
use crate::counts::Effect;
use crate::env::Crash;
use crate::failure::Breach;
use crate::schedule::{Change, Shape, kinds, nodes_of};

/// The number of the order and of the cut. The faults of a schedule have lower ones.
const FAULT: u32 = u32::MAX - 1;
/// The messages that carry configurations.
const NEWS: u32 = 1 << kinds::APPEND | 1 << kinds::CHUNK;

/// How far this is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum LateNews {
    /// It was not yet time.
    #[default]
    Early,
    /// This run goes without.
    Never,
    /// The next new voter is the one.
    Awaited,
    /// This node became a voter and receives no entries.
    Kept(usize),
}

impl Host<'_, '_> {
    /// Near the end of the chaos, the operator of some runs wants one more voter, which is not to hear of it.
    ///
    /// # Errors
    /// An oracle or a check failed.
    pub(crate) fn want_late_news(&mut self) -> Result<(), Breach> {
        let is_time = self.env.events >= self.env.setup.events / 8 * 7 && self.env.setup.has_changes();
        if self.faults.late_news != LateNews::Early || !is_time {
            return Ok(());
        }
        let stream = self.env.choices.stream("late-news", 0, 0);
        if self.env.choices.below(stream, 2) == 0 {
            self.faults.late_news = LateNews::Never;
            return Ok(());
        }
        self.faults.late_news = LateNews::Awaited;
        let node = self.env.choices.below(stream, self.cluster.nodes.len() as u64) as u8;
        self.order_change(FAULT, Change::AddVoter(node), self.env.setup.horizon)
    }

    /// A leader has a new configuration. If a new voter does not know of it, that voter receives no entries from now on.
    pub(super) fn keep_news(&mut self, leader: usize) {
        if self.faults.late_news != LateNews::Awaited || self.env.is_closing() {
            return;
        }
        let Some(node) =
            (0..self.cluster.nodes.len()).find(|node| *node != leader && self.is_unaware(leader, *node))
        else {
            return;
        };
        self.env.trace(Some(node), "late news", String::new);
        self.faults.late_news = LateNews::Kept(node);
        let cut =
            (0..self.cluster.nodes.len()).map(|from| if from == node { 0 } else { 1 << node }).collect();
        self.env.network.cut(FAULT, Shape::Kinds, cut, NEWS);
        // Nothing is calm until the healing.
        self.env.struck = u64::MAX;
    }

    /// Whether a node is a voter by the log of another one, and does not know it.
    fn is_unaware(&self, other: usize, node: usize) -> bool {
        let votes = |of: usize| {
            let running = self.cluster.nodes[of].running()?;
            Some(running.replica.raft().configuration().is_voter(self.cluster.members[node]))
        };
        votes(other) == Some(true) && votes(node) == Some(false)
    }

    /// The voter that does not know it, when the core is drawn.
    pub(super) fn late_voter(&self) -> Option<usize> {
        let LateNews::Kept(node) = self.faults.late_news else { return None };
        (0..self.cluster.nodes.len()).any(|other| self.is_unaware(other, node)).then_some(node)
    }

    /// The leaders of the healed core that know of the new voter restart, and need its vote.
    pub(super) fn need_late_voter(&mut self, core: u16, node: usize) -> Result<(), Breach> {
        self.env.counts.add(Effect::LateVoters);
        for leader in nodes_of(core).filter(|other| self.is_unaware(*other, node)).collect::<Vec<_>>() {
            if self.cluster.nodes[leader].running().is_some_and(|running| running.leads) {
                let down = Some(self.env.setup.settings.heartbeat_interval);
                self.crash(leader, Crash::Kill { down })?;
            }
        }
        Ok(())
    }
}

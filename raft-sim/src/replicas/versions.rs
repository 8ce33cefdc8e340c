//! Nodes that run different versions: an earlier one, which knows only the feature level 0, and a newer one. While everything strikes, the
//! operator starts the nodes with the newer version, one by one, and raises the feature level of the cluster. And it goes all the way back: it
//! lowers the level, waits until no log needs the newer version, and starts the nodes with the earlier one.
//!
//! An earlier version is the same core with a lower [`feature_level`](raft_core::Config::feature_level). Here, it gets no message of a kind
//! that it would not know, and must not meet a command that it does not know.

use raft_core::{FeatureLevel, Index, MembershipRefused, Raft, Refused};

use super::Host;
use super::records::decided;
use crate::cluster::versions::EARLIER;
use crate::counts::Effect;
use crate::env::{Crash, Event};
use crate::failure::Breach;
use crate::marks::Situation;
use crate::rules::fact::Fact;
use crate::schedule::nodes_of;

/// One time in so many the operator does not wait: it raises the level although some nodes run the earlier version, or starts an earlier
/// version although the logs need the newer one.
const HASTY: u64 = 16;
/// One time in so many the operator starts another node with the wanted version. So the cluster works with two versions for a while.
const NEXT: u64 = 8;
/// One time in so many the operator takes a raise back at once: it starts all other nodes with the earlier version before the level is
/// committed. None of them can learn the level from a committed entry, so each meets it in the log.
const TAKEN_BACK: u64 = 4;

impl Host<'_, '_> {
    /// The operator takes the next step to a version on all nodes, and to its feature level. Returns whether all is done.
    pub(super) fn change_version(
        &mut self,
        fault: u32,
        leader: Option<usize>,
        to: FeatureLevel,
    ) -> Result<bool, Breach> {
        let level = leader
            .and_then(|leader| Some(self.cluster.nodes[leader].running()?.replica.raft().feature_level()));
        let others: Vec<usize> =
            (0..self.cluster.nodes.len()).filter(|node| self.cluster.versions.of(*node) != to).collect();
        let is_all = others.is_empty();
        let is_hasty = self.env.choices.below(self.faults.operator_stream, HASTY) == HASTY - 1;
        let is_next = self.env.choices.below(self.faults.operator_stream, NEXT) == NEXT - 1;
        let is_due = if to == EARLIER {
            (level == Some(to) && self.do_logs_without(to)?) || is_hasty
        } else {
            !is_hasty
        };
        if !others.is_empty() && is_due {
            if is_next {
                let node = self.env.choices.pick(self.faults.operator_stream, &others);
                self.install(node, to)?;
            }
        } else if let Some(leader) = leader.filter(|_| level != Some(to)) {
            self.ask_for_level(fault, leader, to)?;
        }
        Ok(is_all && level == Some(to))
    }

    /// Whether a version that knows only this level could start from the disk of each member. Members that keep newer entries take snapshots.
    fn do_logs_without(&mut self, level: FeatureLevel) -> Result<bool, Breach> {
        let needs = |node: &usize| {
            let running = self.cluster.nodes[*node].running();
            running.is_none_or(|running| running.replica.raft().needed_feature_level() > level)
        };
        let members = self.cluster.members_of(self.env.all());
        let needing: Vec<usize> = nodes_of(members).filter(needs).collect();
        for node in &needing {
            self.ask_for_snapshot(*node)?;
        }
        Ok(needing.is_empty())
    }

    /// A node starts with another version.
    fn install(&mut self, node: usize, version: FeatureLevel) -> Result<(), Breach> {
        self.env.counts.add(if version == EARLIER { Effect::Downgrades } else { Effect::Upgrades });
        self.replace_version(node, version);
        let down = Some(self.env.setup.settings.heartbeat_interval);
        if self.cluster.nodes[node].is_down() { Ok(()) } else { self.crash(node, Crash::Kill { down }) }
    }

    fn replace_version(&mut self, node: usize, version: FeatureLevel) {
        self.env.trace(Some(node), "version", || format!("knows {version} now"));
        self.cluster.versions.install(node, version);
        let all = self.env.all();
        if [0, all].contains(&(self.cluster.versions.newer & all)) {
            self.watch.ended(Situation::Versions, 0);
        } else {
            self.watch.overlaps.begin(Situation::Versions, 0);
        }
    }

    /// Asks a leader for another feature level.
    fn ask_for_level(&mut self, fault: u32, leader: usize, to: FeatureLevel) -> Result<(), Breach> {
        let now = self.scene().reading(leader);
        let Some(running) = self.cluster.nodes[leader].running_mut() else { return Ok(()) };
        let present = running.replica.raft().configuration().clone();
        let answer = running.replica.change_feature_level(now, to);
        self.env.trace(Some(leader), "feature level", || format!("to {to}: {}", decided(&answer)));
        match answer {
            Ok(id) => {
                self.env.counts.add(if to == EARLIER { Effect::LevelsLowered } else { Effect::LevelsRaised });
                self.note_change(fault, leader, id, &present, false);
                self.cluster.versions.is_raised |= to > EARLIER;
                self.check(Fact::LevelAccepted { node: leader, present: &present, to })?;
                if to > EARLIER { self.take_back(leader) } else { Ok(()) }
            }
            Err(Refused::Membership(MembershipRefused::OldVersion(_))) => {
                self.env.counts.add(Effect::LevelsRefused);
                Ok(())
            }
            Err(why) => {
                self.refused_operation(&why);
                Ok(())
            }
        }
    }

    /// A leader has begun to raise the level. Sometimes, all others go back to the earlier version before they have heard of it.
    fn take_back(&mut self, leader: usize) -> Result<(), Breach> {
        if self.env.choices.below(self.faults.operator_stream, TAKEN_BACK) != TAKEN_BACK - 1 {
            return Ok(());
        }
        let others = (0..self.cluster.nodes.len()).filter(|node| *node != leader);
        others.into_iter().try_for_each(|node| self.install(node, EARLIER))
    }

    /// An earlier version does not start from its disk, or has stopped, since the feature level was raised. The operator starts the newer one,
    /// but a supervisor may restart the earlier one before.
    /// Returns whether that is the reason.
    pub(super) fn is_too_old(&mut self, node: usize) -> bool {
        let is_reason = self.cluster.versions.is_raised && self.cluster.versions.of(node) == EARLIER;
        if is_reason {
            self.env.counts.add(Effect::OldVersionsStopped);
            if self.env.is_closing() || self.env.choices.below(self.faults.operator_stream, 2) == 0 {
                self.replace_version(node, FeatureLevel::LATEST);
            }
        }
        is_reason
    }

    /// Whether a node of the earlier version met a command of the newer one because it got the log from its beginning: it joined, or had lost
    /// its log.
    pub(super) fn began_too_old(&mut self, node: usize) -> bool {
        let is_damaged = self.cluster.nodes[node].damaged;
        let begins = |raft: &Raft| {
            let (at, known) = &raft.configurations()[0];
            *at == Index(0) && (known.voters.is_empty() || is_damaged)
        };
        let begins = self.cluster.nodes[node].running().is_some_and(|running| begins(running.replica.raft()));
        begins && self.is_too_old(node)
    }

    /// The process of a node ended before it could run.
    pub(super) fn start_again(&mut self, node: usize) {
        self.cluster.oracles.crashed(node);
        self.watch.crashed(node);
        self.env.machines[node].generation += 1;
        let (down, generation) = (self.env.draw_down(node), self.env.machines[node].generation);
        self.env.plan(self.env.now + down, Event::Start { node: node as u8, generation });
    }
}

//! Nodes that run different versions: an earlier one, which knows only the feature level 0, and a newer one. While everything strikes, the
//! operator starts the nodes with the newer version, one by one, and raises the feature level of the cluster. And it goes all the way back: it
//! lowers the level, waits until no log needs the newer version, and starts the nodes with the earlier one.
//!
//! An earlier version is the same core with a lower [`feature_level`](raft_core::Config::feature_level). Here, it gets no message of a kind
//! that it would not know, and must not meet a command that it does not know.

use raft_core::message::Message;
use raft_core::{FeatureLevel, Index, MembershipRefused, Raft, Refused};

use super::Host;
use super::records::decided;
use crate::counts::Effect;
use crate::env::Crash;
use crate::env::Event;
use crate::failure::{Breach, FailureKind};
use crate::marks::Situation;
use crate::schedule::nodes_of;

/// The level that the earlier version knows.
const EARLIER: FeatureLevel = FeatureLevel(0);
/// One time in so many the operator does not wait: it raises the level although some nodes run the earlier version, or starts an earlier
/// version although the logs need the newer one.
const HASTY: u64 = 16;
/// One time in so many the operator starts another node with the wanted version. So the cluster works with two versions for a while.
const NEXT: u64 = 8;
/// One time in so many the operator takes a raise back at once: it starts all other nodes with the earlier version before the level is
/// committed. None of them can learn the level from a committed entry, so each meets it in the log.
const TAKEN_BACK: u64 = 4;

/// The versions of the nodes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Versions {
    /// The nodes that run the newer version, as bits.
    newer: u16,
    /// The nodes that have ever run it.
    once: u16,
    /// The feature level was raised, perhaps by a leader that lost its entry.
    is_raised: bool,
}

impl Versions {
    pub(super) fn new(is_old: bool) -> Versions {
        let newer = if is_old { 0 } else { u16::MAX };
        Versions { newer, once: newer, is_raised: !is_old }
    }

    /// The latest feature level that a node knows.
    pub(super) fn of(self, node: usize) -> FeatureLevel {
        if self.newer >> node & 1 == 1 { FeatureLevel::LATEST } else { EARLIER }
    }

    fn install(&mut self, node: usize, level: FeatureLevel) {
        if level == EARLIER {
            self.newer &= !(1 << node);
        } else {
            self.newer |= 1 << node;
            self.once |= 1 << node;
        }
    }
}

/// The first feature level in which a message is sent.
fn level_of(message: &Message) -> FeatureLevel {
    let is_newer = matches!(message, Message::Quiesce(_) | Message::Wake(_));
    if is_newer { FeatureLevel::QUIESCENCE } else { EARLIER }
}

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
        let is_hasty = self.env.choices.below(self.cluster.operator_stream, HASTY) == HASTY - 1;
        let is_next = self.env.choices.below(self.cluster.operator_stream, NEXT) == NEXT - 1;
        let is_due = if to == EARLIER {
            (level == Some(to) && self.do_logs_without(to)?) || is_hasty
        } else {
            !is_hasty
        };
        if !others.is_empty() && is_due {
            if is_next {
                let node = self.env.choices.pick(self.cluster.operator_stream, &others);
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
            self.cluster.watch.ended(Situation::Versions, 0);
        } else {
            self.cluster.watch.overlaps.begin(Situation::Versions, 0);
        }
    }

    /// Asks a leader for another feature level.
    fn ask_for_level(&mut self, fault: u32, leader: usize, to: FeatureLevel) -> Result<(), Breach> {
        let now = self.reading(leader);
        let Some(running) = self.cluster.nodes[leader].running_mut() else { return Ok(()) };
        let present = running.replica.raft().configuration().clone();
        let answer = running.replica.change_feature_level(now, to);
        self.env.trace(Some(leader), "feature level", || format!("to {to}: {}", decided(&answer)));
        match answer {
            Ok(id) => {
                self.env.counts.add(if to == EARLIER { Effect::LevelsLowered } else { Effect::LevelsRaised });
                self.note_change(fault, leader, id, &present, false);
                self.cluster.versions.is_raised |= to > EARLIER;
                let members = self.cluster.members.iter().enumerate();
                let mut named = members.filter(|(_, member)| present.names(**member)).map(|(node, _)| node);
                match named.find(|node| to > EARLIER && self.cluster.versions.once >> node & 1 == 0) {
                    None if to > EARLIER => self.take_back(leader),
                    None => Ok(()),
                    Some(node) => {
                        let what =
                            format!("n{} raises the level, and n{} never knew it", leader + 1, node + 1);
                        Err(Breach::new(FailureKind::Invariant, "feature-level", what))
                    }
                }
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
        if self.env.choices.below(self.cluster.operator_stream, TAKEN_BACK) != TAKEN_BACK - 1 {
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
            if self.env.is_closing() || self.env.choices.below(self.cluster.operator_stream, 2) == 0 {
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
        self.cluster.watch.crashed(node);
        self.env.machines[node].generation += 1;
        let (down, generation) = (self.env.draw_down(node), self.env.machines[node].generation);
        self.env.plan(self.env.now + down, Event::Start { node: node as u8, generation });
    }

    /// Nobody may send what the earlier version does not know, unless its log has the newer level. And the earlier version does not go on with
    /// a log that got the newer level.
    pub(super) fn check_level(&self, node: usize, message: &Message) -> Result<(), Breach> {
        let known = self.cluster.versions.of(node);
        // A damaged node may begin with the founding configuration although the level was lowered since.
        let is_newer = |raft: &Raft| {
            let later = raft.configurations().iter().filter(|(at, _)| *at > Index(0));
            later.into_iter().any(|(_, configuration)| configuration.feature_level > known)
        };
        if known == EARLIER
            && self.cluster.nodes[node].running().is_some_and(|running| is_newer(running.replica.raft()))
        {
            let what = format!("n{} knows {known}, and goes on with a log that needs more", node + 1);
            return Err(Breach::new(FailureKind::Invariant, "feature-level", what));
        }
        let level = level_of(message);
        let has_level =
            |raft: &Raft| raft.configurations().iter().any(|(_, known)| known.feature_level >= level);
        if level == EARLIER
            || self.cluster.nodes[node].running().is_none_or(|running| has_level(running.replica.raft()))
        {
            return Ok(());
        }
        let what = format!("n{} sends {}, which the earlier version does not know", node + 1, message.name());
        Err(Breach::new(FailureKind::Invariant, "feature-level", what))
    }

    /// Whether the version of a node can read a message. A sender may not know yet that the level was lowered.
    pub(super) fn can_read(&self, node: usize, message: &Message) -> bool {
        level_of(message) <= self.cluster.versions.of(node)
    }

    /// Whether all of these nodes may fall quiet.
    pub(super) fn may_sleep(&self, nodes: u16) -> bool {
        let level = |node: usize| {
            self.cluster.nodes[node].running().map(|running| running.replica.raft().feature_level())
        };
        nodes_of(nodes).all(|node| level(node) >= Some(FeatureLevel::QUIESCENCE))
    }
}

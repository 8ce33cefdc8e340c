//! Nodes whose whole disk is set back to an older state, as by a restored backup or a virtual machine's snapshot.
//!
//! The other members remember what the node has promised, and it must not promise anything before it has asked them. If one of them
//! has heard more, the node marks its disk, and starts again like a node with a damaged disk.
//!
//! Nobody can notice what only nodes know that are down or cut off. Such a node goes on, and so does the run, under an
//! [exemption](crate::exemptions). But if a member that has heard more has answered, a stop is due.

use raft_core::journal::{OnDamage, Recovery};
use raft_core::message::{Envelope, Message, VoteDecision};
use raft_core::replica::StopReason;
use raft_core::{FeatureLevel, LogId, Member, Nonce, Restored, Term};

use super::Host;
use crate::cluster::node::SetBack;
use crate::counts::{Effect, Tally};
use crate::disk::VirtualDisk;
use crate::env::{Crash, Event};
use crate::exemptions::Exemption;
use crate::failure::{Breach, FailureKind, blame};
use crate::marks::Situation;
use crate::rules::fact::Fact;
use crate::schedule::Target;

/// One disk of so many is cloned, and not set back.
const CLONED: u64 = 4;

/// A copy of a node's disk.
#[derive(Clone, Debug)]
pub(crate) struct Copy {
    fault: u32,
    node: usize,
    member: Member,
    disk: VirtualDisk,
    is_damaged: bool,
}

impl Host<'_, '_> {
    /// Copies the disks of these nodes. The copies replace the disks when the fault ends.
    pub(super) fn copy_disks(&mut self, fault: u32, target: Target, until: u64) {
        for node in self.targets(target) {
            if !self.scene().may_damage(node) {
                self.env.counts.add(Effect::SetBacksSkipped);
                continue;
            }
            let (member, disk) = (self.cluster.members[node], self.env.machines[node].disk.clone());
            self.faults.copies.push(Copy {
                fault,
                node,
                member,
                disk,
                is_damaged: self.cluster.nodes[node].damaged,
            });
        }
        self.env.plan(until, Event::FaultEnds { fault });
    }

    /// The copies of this fault replace the disks of their nodes, unless the others could not do without those.
    pub(super) fn set_disks_back(&mut self, fault: u32) -> Result<(), Breach> {
        let (ours, others) =
            std::mem::take(&mut self.faults.copies).into_iter().partition(|copy: &Copy| copy.fault == fault);
        self.faults.copies = others;
        let ours: Vec<Copy> = ours;
        for Copy { node, member, disk, is_damaged, .. } in ours {
            let one = &self.env.machines[node];
            let is_same = self.cluster.members[node] == member;
            let is_spared = self.scene().may_damage(node)
                && self.scene().may_strike(node, VoteDecision::GrantedUnchecked);
            if self.env.is_closing() || !is_same || !is_spared || one.condition.abandoned {
                self.env.counts.add(Effect::SetBacksSkipped);
                continue;
            }
            self.crash(node, Crash::Kill { down: None })?;
            self.cluster.nodes[node].rolled_back = self.env.machines[node].generation;
            // Mostly, copying a disk takes longer than any datagram.
            if !self.scene().is_reckless() {
                self.env.network.silence(node);
            }
            let is_cloned = self.env.choices.below(self.env.fault_stream, CLONED) == 0
                && !self.cluster.nodes[node].damaged;
            self.env.trace(Some(node), if is_cloned { "cloned" } else { "set back" }, String::new);
            self.env.counts.add(Effect::SetBacks);
            self.env.counts.tally_many(Tally::DamagedSetBack, self.cluster.nodes[node].damaged.into());
            self.cluster.oracles.set_back(node);
            if is_cloned {
                self.start_twin(node)?;
            } else {
                (self.env.machines[node].disk, self.cluster.nodes[node].rot_unread) = (disk, is_damaged);
                if is_damaged {
                    self.env.counts.tally(Tally::DamagedBackups);
                    self.cluster.oracles.rotted(node);
                }
            }
            (self.cluster.nodes[node].damaged, self.cluster.nodes[node].was_set_back) = (true, true);
            self.cluster.nodes[node].repeats_boots = true;
            self.cluster.nodes[node].set_back = Some(Box::new(SetBack { is_cloned, ..SetBack::default() }));
            self.note_quorum();
            self.watch.overlaps.begin(Situation::SetBack, node);
        }
        Ok(())
    }

    /// A process starts from this disk, which may be an old one.
    pub(super) fn note_old_start(&mut self, node: usize, restored: &Restored) {
        let Some(set_back) = &mut self.cluster.nodes[node].set_back else { return };
        set_back.term = restored.hard_state().term;
        // A sole voter needs nobody, and sends nothing that would show that it goes on.
        if restored.configuration().voters.iter().eq([self.cluster.members[node]]) {
            self.go_on(node);
        }
    }

    /// A node has taken a message. One of a leader says that the leader's disk has the committed entries.
    pub(super) fn note_promise(
        &mut self,
        (from, to): (usize, usize),
        message: Option<(Term, raft_core::Index)>,
    ) {
        if let Some(set_back) = &mut self.cluster.nodes[from].set_back {
            set_back.promised |= 1 << to;
        }
        let Some(raft) = self.cluster.nodes[to].running().map(|running| running.replica.raft()) else {
            return;
        };
        let Some((term, commit)) = message.filter(|(term, _)| *term == raft.term()) else { return };
        let is_followed = raft.leader() == Some(self.cluster.members[from])
            && raft.configuration().names(self.cluster.members[from]);
        let is_own = raft.id_at(commit).is_some_and(|entry| entry.term == term);
        let is_promise = is_followed && is_own && raft.feature_level() >= FeatureLevel::DURABLE_COMMITS;
        self.update_view(to);
        if is_promise && self.scene().commit_of(to) >= commit {
            self.cluster.oracles.took(
                self.cluster.members[to],
                self.cluster.members[from],
                LogId { term, index: commit },
            );
        }
    }

    /// A message of a node's process with this generation arrives. If a rollback came in between, the node can't know of its promise.
    pub(super) fn note_late_promise(&mut self, from: usize, generation: u32, message: &Message) {
        if generation < self.cluster.nodes[from].rolled_back && message.promised_term().is_some() {
            self.env.counts.tally(Tally::LatePromises);
            self.excuse_all(Exemption::UnnoticedRollback);
        }
    }

    /// A member tells a node what it has heard of it.
    pub(super) fn note_told(&mut self, (from, to): (usize, usize), envelope: &Envelope) {
        let Message::RecallAnswer(answer) = &envelope.message else { return };
        let Some(running) = self.cluster.nodes[to].running() else { return };
        let (boot, last) = (running.replica.raft().boot(), self.scene().end_of(to));
        if !self.cluster.oracles.is_answer_to(to, answer.nonce) || envelope.to_boot != boot {
            return; // An earlier start had asked.
        }
        let Some(set_back) = &mut self.cluster.nodes[to].set_back else { return };
        set_back.told |= 1 << from;
        // Nobody remembers what a member promised that is removed.
        if !answer.configuration.names(self.cluster.members[to]) || set_back.promised >> from & 1 == 1 {
            return;
        }
        if set_back.goes_on {
            return self.cluster.oracles.told_late(to, from, LogId { term: set_back.term, index: last });
        }
        let has_heard_twin = self.has_heard_twin(from, to);
        self.cluster.oracles.told(to, from, has_heard_twin);
        if answer.nonce != Nonce(0) && !self.rules.promises.has_waited(self.scene(), to) {
            self.cluster.oracles.named(to, &answer.configuration);
        }
    }

    /// A node sends a message. If its disk was set back, anything but the rollback check shows that it goes on.
    pub(super) fn check_going_on(&mut self, node: usize, message: &Message) -> Result<(), Breach> {
        if self.cluster.nodes[node].set_back.is_none() {
            return Ok(());
        }
        self.check(Fact::SentAfterRollback { node, message })?;
        if matches!(message, Message::Recall(_) | Message::RecallAnswer(_) | Message::StateDigest(_)) {
            return Ok(());
        }
        self.cluster.oracles.goes_on(node).map_err(blame(node))?;
        self.go_on(node);
        Ok(())
    }

    fn go_on(&mut self, node: usize) {
        let others = self.cluster.members_of(self.env.all()) & !(1 << node);
        let Some(set_back) = self.cluster.nodes[node].set_back.as_mut().filter(|set_back| !set_back.goes_on)
        else {
            return;
        };
        set_back.goes_on = true;
        let (is_told, is_cloned) = (others & !set_back.told == 0, set_back.is_cloned);
        self.env.counts.add(if is_told { Effect::SetBacksWithoutLoss } else { Effect::SetBacksUnnoticed });
        self.cluster.nodes[node].damaged = false; // It votes like any other.
        self.watch.ended(Situation::SetBack, node);
        if !is_cloned {
            self.excuse_all(Exemption::UnnoticedRollback);
        }
    }

    pub(super) fn recovery_of(&self, disk: &VirtualDisk, node: usize) -> Result<Recovery, Breach> {
        let config = self.env.setup.settings.journal();
        Recovery::start(config, disk, OnDamage::Refuse).map_err(|error| {
            let what = format!("n{} can't start from an intact disk: {error}", node + 1);
            Breach::new(FailureKind::Invariant, "recovery-refused", what).at(node)
        })
    }

    /// A node has stopped itself. That is right if its disk was set back. Faults of disks are other causes, and whoever injects one
    /// expects it.
    pub(super) fn note_stop(&mut self, node: usize) -> Result<(), Breach> {
        let reason =
            self.cluster.nodes[node].running().and_then(|running| running.replica.stopped().cloned());
        // A sole voter stops before it has said that it leads.
        let is_stateless = self.cluster.nodes[node]
            .running()
            .is_some_and(|running| running.replica.raft().is_leader() && running.replica.is_damaged());
        if is_stateless && matches!(reason, Some(StopReason::Snapshot { .. })) {
            self.env.counts.tally(Tally::DamagedLeadersStopped);
            return self.crash(node, Crash::Kill { down: None });
        }
        let Some(
            reason @ (StopReason::SetBack { .. }
            | StopReason::Differs { .. }
            | StopReason::OldVersion { .. }
            | StopReason::Undecodable { .. }
            | StopReason::EpochOver { .. }
            | StopReason::Contradicted { .. }),
        ) = reason
        else {
            return Ok(());
        };
        self.env.trace(Some(node), "stopped", || reason.to_string());
        if self.note_end_of_epoch(node, &reason) {
            return self.crash(node, Crash::Kill { down: None });
        }
        let is_old = matches!(reason, StopReason::OldVersion { .. }) && self.is_too_old(node);
        if is_old || matches!(reason, StopReason::Undecodable { .. }) && self.began_too_old(node) {
            return self.crash(node, Crash::Kill { down: None });
        }
        if matches!(reason, StopReason::Differs { .. }) {
            return self.stopped_for_difference(node);
        }
        // A member that was down until now may have heard a boot number that the node has taken again since.
        if matches!(reason, StopReason::SetBack { .. }) && self.cluster.nodes[node].repeats_boots {
            (self.cluster.nodes[node].damaged, self.cluster.nodes[node].was_set_back) = (true, true);
            self.note_quorum();
        }
        // It may stop again: other members may have heard of higher boots.
        if !self.cluster.nodes[node].was_set_back || !matches!(reason, StopReason::SetBack { .. }) {
            let what = format!("n{} stopped: {reason}", node + 1);
            return Err(Breach::new(FailureKind::Invariant, "stopped", what).at(node));
        }
        let is_news = self.cluster.nodes[node].set_back.take().is_some();
        self.watch.ended(Situation::SetBack, node);
        self.env.counts.add_many(Effect::SetBacksNoticed, is_news.into());
        self.crash(node, Crash::Kill { down: None })
    }
}

//! Nodes lose their whole disks. Such a node comes back as a new member with an empty directory.

use raft_core::message::VoteDecision;
use raft_core::{Configuration, Incarnation, Member};

use super::World;
use super::headway::Headway;
use super::lifecycle::Crash;
use crate::counts::Effect;
use crate::failure::Failure;
use crate::machine::Machine;
use crate::marks::{Mark, Situation};
use crate::node::{Node, initialised};
use crate::schedule::Target;
use crate::workload::Workload;

/// The incarnations of a node differ by this much.
const NEXT: u64 = 0x100;

impl<S: Machine, W: Workload<S>> World<S, W> {
    /// The directory of a node is lost, unless the others could not do without it. Returns whether one is lost.
    pub(super) fn wipe(&mut self, target: Target, down: u64) -> Result<bool, Failure> {
        let mut is_lost = false;
        for node in self.targets(target) {
            if !self.may_strike(node, VoteDecision::Refused) {
                self.counts.add(Effect::WipesSkipped);
                continue;
            }
            self.watch.marks.see(Mark::WipedInChange, self.operator.is_busy());
            self.crash(node, Crash::Kill { down: Some(down) })?;
            self.ruin(node)?;
            self.replace_disk(node);
            self.note_quorum();
            is_lost = true;
        }
        Ok(is_lost)
    }

    /// A node whose process is down gets an empty disk, and is a new member.
    pub(super) fn replace_disk(&mut self, node: usize) {
        let Member { id, incarnation } = self.members[node];
        let member = Member { id, incarnation: Incarnation(incarnation.0 + NEXT) };
        self.trace(Some(node), "wipe", || format!("is {member} now"));
        self.counts.add(Effect::Wiped);
        self.members[node] = member;
        self.roll.forget(node);
        self.waste.replaced(node);
        let (now, leaders) = (self.now, self.nodes.iter_mut().filter_map(Node::running_mut));
        leaders
            .filter_map(|leader| leader.office.as_mut())
            .for_each(|office| office.note_replaced(node, now));
        self.oracles.replaced(node, member);
        self.watch.overlaps.cancel(Situation::Abstention, node);
        self.watch.overlaps.cancel(Situation::Rollback, node);
        self.watch.overlaps.cancel(Situation::SetBack, node);
        self.watch.overlaps.begin(Situation::Renewal, node);
        let (epoch, one) = (self.epochs[self.epochs.len() - 1], &mut self.nodes[node]);
        one.disk = initialised(&self.setup, epoch, member, &Configuration::default());
        one.forget_damage();
        one.headway = Headway::default();
        one.headway.restart(self.now);
    }
}

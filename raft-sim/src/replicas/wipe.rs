//! Nodes lose their whole disks. Such a node comes back as a new member with an empty directory.

use raft_core::message::VoteDecision;
use raft_core::{Configuration, Incarnation, Member};

use super::Host;
use crate::cluster::node::initialised;
use crate::counts::Effect;
use crate::env::Crash;
use crate::failure::Breach;
use crate::marks::{Mark, Situation};
use crate::rules::fact::Fact;
use crate::schedule::Target;

/// The incarnations of a node differ by this much.
const NEXT: u64 = 0x100;

impl Host<'_, '_> {
    /// The directory of a node is lost, unless the others could not do without it. Returns whether one is lost.
    pub(super) fn wipe(&mut self, target: Target, down: u64) -> Result<bool, Breach> {
        let mut is_lost = false;
        for node in self.targets(target) {
            if !self.scene().may_strike(node, VoteDecision::Refused) {
                self.env.counts.add(Effect::WipesSkipped);
                continue;
            }
            self.watch.marks.see(Mark::WipedInChange, self.cluster.changes.is_busy());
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
        let Member { id, incarnation } = self.cluster.members[node];
        let member = Member { id, incarnation: Incarnation(incarnation.0 + NEXT) };
        self.env.trace(Some(node), "wipe", || format!("is {member} now"));
        self.env.counts.add(Effect::Wiped);
        self.cluster.members[node] = member;
        self.cluster.roll.forget(node);
        self.note(Fact::Replaced { node });
        self.cluster.oracles.replaced(node, member);
        self.watch.overlaps.cancel(Situation::Abstention, node);
        self.watch.overlaps.cancel(Situation::Rollback, node);
        self.watch.overlaps.cancel(Situation::SetBack, node);
        self.watch.overlaps.begin(Situation::Renewal, node);
        let (epoch, one) =
            (self.cluster.epochs[self.cluster.epochs.len() - 1], &mut self.cluster.nodes[node]);
        self.env.machines[node].disk = initialised(&self.env.setup, epoch, member, &Configuration::default());
        one.forget_damage();
    }
}

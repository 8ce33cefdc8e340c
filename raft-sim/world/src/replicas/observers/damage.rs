//! Follows the damage of each disk, from its fault until it is durably repaired.

use raft_core::replica::StopReason;

use super::Audit;
use crate::counts;
use crate::marks::Situation;
use crate::rules::fact::{Fact, Until};

impl Audit<'_, '_> {
    /// What the rules must know before they see this fact.
    #[inline(always)]
    pub(super) fn explain_damage(&mut self, fact: Fact<'_>) {
        let nodes = &mut self.cluster.nodes;
        match fact {
            Fact::Damaged { node, until, .. } => self.note_damage(node, until),
            Fact::LogLost { node } => nodes[node].has_lost_log = true,
            // A crash may come between the mark of a node that noticed a rollback and its stop.
            Fact::Recovers { node, restored, .. }
                if restored.hard_state().abstaining && nodes[node].repeats_boots =>
            {
                nodes[node].damaged = true;
                self.note_quorum();
            }
            // A member that was down until now may have heard a boot number that the node has taken again since.
            Fact::Stopped { node, reason: StopReason::SetBack { .. } } if nodes[node].repeats_boots => {
                (nodes[node].damaged, nodes[node].was_set_back) = (true, true);
                self.note_quorum();
            }
            Fact::Rests { node, .. } if nodes[node].damaged => self.note_repair(node),
            _ => {}
        }
    }

    /// What follows from a fact that has broken no rule.
    #[inline(always)]
    pub(super) fn follow_damage(&mut self, fact: Fact<'_>) {
        let nodes = &mut self.cluster.nodes;
        match fact {
            Fact::Recovered { node, restored, .. } => {
                nodes[node].rot_unread = false;
                nodes[node].abstained |= restored.hard_state().abstaining;
            }
            Fact::Crashed { node } => nodes[node].rotten.clear(),
            Fact::DirectorySynced { node } => self.note_removed_files(node),
            Fact::DiskFailed { node, why } => nodes[node].was_full = why == counts::FULL_DISKS,
            _ => {}
        }
    }

    fn note_damage(&mut self, node: usize, until: Until<'_>) {
        let one = &mut self.cluster.nodes[node];
        self.env.counts.sometimes("disks damaged again before their repair", one.damaged);
        (one.damaged, one.has_lost_log) = (true, true);
        one.rot_unread |= !matches!(until, Until::Restart);
        if let Until::ReadOrRemoved(file) = until {
            one.rotten.push(file.to_owned());
        }
        self.note_quorum();
    }

    /// A node whose damage is durably repaired may be damaged again, or another node instead.
    fn note_repair(&mut self, node: usize) {
        if self.rollbacks.is_unnoticed(node)
            || self.cluster.nodes[node].rot_unread
            || !self.scene().is_at_peace(node)
        {
            return;
        }
        let one = &mut self.cluster.nodes[node];
        (one.damaged, one.was_set_back) = (false, false);
        if std::mem::take(&mut one.abstained) {
            self.env.counts.hit("abstentions cleared");
            self.watch.ended(Situation::Abstention, node);
        }
    }

    /// A node has removed files. Without those that decayed under it, its disk is whole, and each start must find it so.
    fn note_removed_files(&mut self, node: usize) {
        let (one, disk) = (&mut self.cluster.nodes[node], &self.env.machines[node].disk);
        let has_found = one.running().is_some_and(|running| running.has_found_damage);
        if has_found && !one.rotten.is_empty() && one.rotten.iter().all(|file| disk.durable(file).is_none()) {
            one.rotten.clear();
            one.rot_unread = false;
            self.env.counts.hit("disks that were whole again after a scrub");
        }
    }
}

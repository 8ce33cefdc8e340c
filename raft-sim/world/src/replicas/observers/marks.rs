//! Finds the named situations.

use raft_core::message::{Envelope, Message};
use raft_core::replica::Outcome;
use raft_core::{ChangeOutcome, Raft, ReadBasis, RoleChange, RoleName, Status};

use super::Audit;
use crate::cluster::node::Node;
use crate::counts::Counter;
use crate::marks::Situation;
use crate::rules::fact::{Fact, Input, Order};
use crate::schedule::nodes_of;

/// What may be there when a leader answers alone.
const LEASE_OVERLAPS: [(Situation, Counter); 4] = [
    (Situation::Installation, "a leader answered under its lease while a snapshot came in somewhere"),
    (Situation::Abstention, "a leader answered under its lease while a node abstained"),
    (Situation::Renewal, "a leader answered under its lease while a wiped disk was replaced"),
    (Situation::Versions, "a leader answered under its lease among nodes of two versions"),
];

impl Audit<'_, '_> {
    #[inline(always)]
    pub(super) fn mark(&mut self, fact: Fact<'_>) {
        let (watch, changes) = (&mut *self.watch, &self.cluster.changes);
        match fact {
            Fact::Recovered { node, restored, .. } => {
                watch.started(node);
                if restored.hard_state().abstaining {
                    watch.overlaps.begin(Situation::Abstention, node);
                }
            }
            Fact::Crashes { node } if self.cluster.leads(node) => watch
                .marks
                .sometimes("a leader crashed while it changed the members", changes.waits_for(1 << node)),
            Fact::Crashed { node } => watch.crashed(node),
            Fact::Moved { node, by, before } => self.mark_move(node, by, before),
            Fact::ClockWentBack { node } => watch.overlaps.cancel(Situation::Transfer, node),
            Fact::Sent { node, envelope: envelope @ Envelope { message: Message::TimeoutNow(_), .. } } => {
                self.mark_handover(node, envelope)
            }
            Fact::Took { node, envelope, before, .. } => self.mark_message(node, envelope, before),
            Fact::Asked { node, is_query: true, .. } => self.mark_query(node),
            Fact::Replied { node, outcome: Outcome::Answer(_, ReadBasis::Lease), .. } => {
                self.mark_lease(node)
            }
            Fact::Replied { outcome: Outcome::Expired, .. } => watch.marks.sometimes(
                "a command came too late for its session while the members changed",
                changes.is_busy(),
            ),
            Fact::RoleAnnounced { node, change } => self.mark_role(node, change),
            Fact::Ordered { node, order: Order::Transfer(_), refusal: None } => watch.marks.sometimes(
                "a leader was asked to hand over while it changed the members",
                changes.waits_for(1 << node),
            ),
            Fact::Ordered { node, order: Order::Members(_) | Order::Level(_), refusal: None } => {
                watch.overlaps.begin(Situation::Change, node)
            }
            Fact::Configures { node } => self.mark_configurations(node),
            Fact::Configured { node, is_other } => self.mark_members(node, is_other),
            Fact::ChangeEnded { node, outcome, .. } => self.mark_change(node, outcome),
            Fact::VersionInstalled { .. } => {
                let all = self.env.all();
                if [0, all].contains(&(self.cluster.versions.newer & all)) {
                    watch.ended(Situation::Versions, 0);
                } else {
                    watch.overlaps.begin(Situation::Versions, 0);
                }
            }
            Fact::Wipes { .. } => {
                watch.marks.sometimes("a disk was wiped while the members changed", changes.is_busy())
            }
            Fact::Replaced { node } => {
                for over in [Situation::Abstention, Situation::Rollback, Situation::SetBack] {
                    watch.overlaps.cancel(over, node);
                }
                watch.overlaps.begin(Situation::Renewal, node);
            }
            _ => {}
        }
    }

    fn mark_move(&mut self, node: usize, by: Input, before: &Status) {
        let Some(running) = self.cluster.nodes[node].running() else { return };
        let after = &running.replica.raft().status();
        match by {
            Input::Tick => self.watch.ticked(before, after),
            Input::BatchDone => self.watch.batch_done(before, after),
            Input::ReceiveDone => {
                if after.snapshot.index > before.snapshot.index {
                    self.watch.marks.sometimes(
                        "a snapshot was installed while the members changed",
                        self.cluster.changes.is_busy(),
                    );
                }
                self.watch.installed(node, before, after);
            }
        }
    }

    fn mark_handover(&mut self, node: usize, envelope: &Envelope) {
        let (is_removed, is_above) =
            (self.scene().is_removed(node), self.scene().is_above(envelope.to, node));
        self.watch.marks.sometimes("a removed leader handed over", is_removed);
        self.watch.marks.sometimes("a leader gave way to a voter with a higher priority", is_above);
    }

    fn mark_message(&mut self, node: usize, envelope: &Envelope, before: &Status) {
        let Some(raft) = self.cluster.nodes[node].running().map(|it| it.replica.raft()) else { return };
        self.watch.took(node, envelope, before, raft);
    }

    fn mark_query(&mut self, node: usize) {
        if self.cluster.nodes[node].running().is_some_and(|running| running.replica.raft().is_leader()) {
            let is_replaced = self.scene().is_replaced(node);
            self.watch
                .marks
                .sometimes("a read was asked of a leader when a newer one had committed", is_replaced);
        }
    }

    fn mark_lease(&mut self, node: usize) {
        let (marks, overlaps) = (&mut self.watch.marks, &self.watch.overlaps);
        marks.sometimes(
            "a leader answered under its lease while it changed the members",
            overlaps.has(Situation::Change, node),
        );
        marks.sometimes(
            "a leader answered under its lease after it was asked to hand over",
            overlaps.has(Situation::Transfer, node),
        );
        LEASE_OVERLAPS
            .into_iter()
            .for_each(|(situation, mark)| marks.sometimes(mark, overlaps.is_there(situation)));
    }

    fn mark_role(&mut self, node: usize, change: &RoleChange) {
        let running = self.cluster.nodes[node].running();
        let Some(elected) = running.filter(|it| change.role == RoleName::Leader && !it.leads) else { return };
        let mut others =
            self.cluster.nodes.iter().filter_map(Node::running).map(|other| other.replica.raft());
        let has_older = others.any(|other| other.is_leader() && other.term() < change.term);
        let configuration = elected.replica.raft().configuration();
        self.watch
            .marks
            .sometimes("a leader was elected under a joint configuration", configuration.is_joint());
        self.watch.marks.sometimes(
            "a leader was elected that its own configuration does not let vote",
            !configuration.is_voter(self.cluster.members[node]),
        );
        self.watch.elected(elected.replica.raft(), has_older);
    }

    fn mark_configurations(&mut self, node: usize) {
        let Some(log) = self.cluster.raft(node).map(Raft::configurations) else { return };
        let ((_, before), (_, latest)) = (&self.cluster.roll.latest[node], &log[log.len() - 1]);
        if self.cluster.roll.is_truncated(node, log) {
            self.watch.marks.sometimes("a joint configuration was removed from a log", before.is_joint());
            self.watch.marks.sometimes(
                "a new feature level was removed from a log",
                before.feature_level != latest.feature_level,
            );
            self.watch.ended(Situation::Rollback, node);
        }
    }

    fn mark_members(&mut self, node: usize, is_other: bool) {
        if is_other {
            self.watch.overlaps.cancel(Situation::Rollback, node);
            self.watch.overlaps.begin(Situation::Rollback, node);
        }
        for (other, member) in self.cluster.members.iter().enumerate() {
            if self.cluster.roll.committed.1.names(*member)
                && self.watch.overlaps.has(Situation::Renewal, other)
            {
                self.watch.ended(Situation::Renewal, other);
            }
        }
    }

    fn mark_change(&mut self, node: usize, outcome: ChangeOutcome) {
        let abstains = |node: usize| self.scene().view(node).is_some_and(|view| view.abstains);
        let has_abstainer = nodes_of(self.cluster.members_of(self.env.all())).any(abstains);
        self.watch.marks.sometimes("a change of the members ended while a member abstained", has_abstainer);
        if outcome == ChangeOutcome::Done {
            self.watch.ended(Situation::Change, node);
        }
        self.watch.overlaps.cancel(Situation::Change, node);
    }
}

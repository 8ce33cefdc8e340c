//! Nodes report errors and refuse orders. One that no fault explains is a violation, which fails the run at its end.

use raft_core::message::{Envelope, Message};
use raft_core::{Limit, MembershipRefused, Refused, Violation};

use super::Audit;
use crate::counts;
use crate::rules::fact::{Fact, Order};

impl Audit<'_, '_> {
    #[inline(always)]
    pub(super) fn hear_reports(&mut self, fact: Fact<'_>) {
        match fact {
            Fact::Took { node, result: Err(violation), .. } => self.reported(node, violation),
            Fact::Ordered { order, refusal: Some(why), .. } => self.refused(order, why),
            Fact::Sent { node, envelope: Envelope { message: Message::Forward(_), .. } }
                if !self.env.setup.settings.forwarding =>
            {
                self.violates(node, " forwards a command, although forwarding is off")
            }
            // The settings are drawn so that no message is too large.
            Fact::Unencodable { node, message, error } => {
                self.violates(node, &format!(": {} can't be encoded: {error:?}", message.name()))
            }
            Fact::RepliedTwice { node, ticket } => {
                self.violates(node, &format!(" replied to {ticket:?} twice"))
            }
            Fact::SettingsRefused { node, error } => {
                self.violates(node, &format!(" refuses its settings: {error}"))
            }
            _ => {}
        }
    }

    fn violates(&mut self, node: usize, how: &str) {
        self.env.note_violation(Some(node), || format!("n{}{how}", node + 1));
    }

    /// A core reports that a peer broke the protocol. The faults here cause only misaddressed and old messages.
    fn reported(&mut self, node: usize, violation: &Violation) {
        match violation {
            Violation::Misaddressed => self.env.counts.hit("misaddressed messages refused"),
            Violation::BootWentBack { .. } => self.env.counts.hit(counts::OTHER_VIOLATIONS),
            // Two incarnations of a node: one of them is no member, and does not know it.
            Violation::Stranger(_) if self.env.has_changes => {
                self.env.counts.hit("messages of earlier incarnations refused")
            }
            // A late digest may be from before that node stopped.
            Violation::StatesDiffer { .. } if self.cluster.has_diverged => {}
            // The operator could not reach it to raise the limit.
            Violation::SnapshotTooLarge { .. }
                if self.cluster.has_raised_limit && self.scene().reachable() >> node & 1 == 0 => {}
            // A node whose log is damaged starts from any snapshot that is whole, also from one that it had refused as too long.
            Violation::SnapshotTooLarge { .. }
                if self.scene().snapshot_limit().is_some()
                    && self.cluster.nodes.iter().any(|one| one.has_lost_log) => {}
            Violation::Stranger(_)
            | Violation::MalformedSnapshot(_)
            | Violation::SnapshotDigest(_)
            | Violation::SnapshotTooLarge { .. }
            | Violation::ImpossibleBoot { .. }
            | Violation::ImpossibleTerm(_)
            | Violation::MalformedEntries(_)
            | Violation::TwoLeaders { .. }
            | Violation::CommittedConflict { .. }
            | Violation::LeaderRewrote { .. }
            | Violation::AcknowledgedBeyondLog(_)
            | Violation::StatesDiffer { .. }
            | Violation::NotForTheCore => {
                self.env.note_violation(Some(node), || format!("n{}: {violation}", node + 1));
            }
        }
    }

    /// Counts a refusal by its reason.
    fn refused(&mut self, order: Order<'_>, why: &Refused) {
        let effect = match why {
            _ if matches!(order, Order::Members(_)) && self.scene().is_overfilled(why) => return,
            Refused::Membership(MembershipRefused::OldVersion(_)) if matches!(order, Order::Level(_)) => {
                "feature levels not raised: a member does not know the new one"
            }
            Refused::Membership(MembershipRefused::UnderWay) => {
                "membership changes refused: another one is under way"
            }
            Refused::Membership(MembershipRefused::NotReady) => {
                "membership changes refused: the leader is new"
            }
            Refused::Membership(MembershipRefused::NoQuorum) => {
                "membership changes refused: too few voters heard"
            }
            Refused::Membership(MembershipRefused::TooLate) => "membership changes cancelled too late",
            Refused::Busy(Limit::Handover) => "membership changes refused: the leadership is handed over",
            Refused::NoSuccessor => "leaders without the wanted successor",
            // The host learns of a new role with the next action.
            Refused::NotLeader(_) | Refused::Stopped => {
                "operations asked of a node that had just stepped down"
            }
            Refused::Membership(
                MembershipRefused::NoVoters
                | MembershipRefused::Twice(_)
                | MembershipRefused::TooLarge
                | MembershipRefused::OldVersion(_),
            )
            | Refused::Busy(_)
            | Refused::TooLarge { .. }
            | Refused::TimedOut
            | Refused::LeaderChanged
            | Refused::Snapshot(_)
            | Refused::Leads
            | Refused::SoleVoter
            | Refused::Unreadable(_)
            | Refused::Unencodable => {
                self.env.note_violation(None, || format!("an operation was refused: {why}"));
                return;
            }
        };
        self.env.counts.hit(effect);
    }
}

//! What a follower reports about itself, and what its leader makes of that. The leadership policy and membership changes use it.
//!
//! A long log is not enough to lead, or to be needed for each commit: the member must also apply the log, and have free disk space. A
//! member is *unfit* while it receives or restores a snapshot, while its state machine is behind, and while its disk is low.
//!
//! An unfit member sends a [`FitnessReport`] with about each heartbeat, and a fit member sends its priority now and
//! then, if it has one. Reports expire, so a member that reports nothing is fit and has no priority. The expiry also keeps a
//! member that is fit only for moments from counting as fit.
//!
//! A learner is also unfit while it is *unready*: until it has applied what was committed when it first heard a leader, and has
//! compared its state. That ends only once, so it needs no expiry. Each answer carries the flag, and the learner answers as soon as
//! it is ready, so that adding a member waits for no timer.

use serde::{Deserialize, Serialize};

use super::follower::Follower;
use super::leader::Leader;
use super::progress::Progress;
use super::role::Role;
use super::{Node, Raft};
use crate::message::{Fitness, FitnessReport, Message};
use crate::types::{Index, Instant, Member, Span};

/// A follower reports its priority this often, in election timeouts. The leader believes it for one timeout longer.
const CLAIM_TIMEOUTS: u64 = 8;

/// The last report of a follower, as its leader keeps it.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Report {
    fitness: Option<Fitness>,
    until: Instant,
}

impl Report {
    pub(super) fn priority(self, node: &Node) -> u8 {
        self.fitness.filter(|_| node.now < self.until).map_or(0, Fitness::priority)
    }
}

impl Fitness {
    pub(super) fn priority(self) -> u8 {
        match self {
            Fitness::Unfit => 0,
            Fitness::Fit { priority } => priority,
        }
    }
}

/// How well the state machine keeps up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Lag {
    #[default]
    None,
    /// A new command would wait for the 32nd part of `proposal_timeout`.
    Behind,
    /// It would wait for an eighth and an election timeout, and the state machine has had no rest for as long. A follower that is as slow
    /// has said so by then.
    Far,
}

impl Raft {
    /// Sets `lag`. `wait` is the expected delay of a new command, and `busy` the time since the state machine was last idle.
    pub(crate) fn note_lag(&mut self, wait: Span, busy: Span) {
        let (timeout, node) = (self.node.config.proposal_timeout.0, &mut self.node);
        node.lag = if wait.min(busy) > node.far() {
            Lag::Far
        } else if wait.0 > timeout / 32 {
            Lag::Behind
        } else {
            Lag::None
        };
    }

    pub(crate) fn is_unready(&self) -> bool {
        self.node.is_unready
    }

    /// Says whether this node is unready. A follower that has become ready repeats its last acknowledgement, to tell its leader.
    pub(crate) fn set_unready(&mut self, is_unready: bool) {
        let has_become_ready = core::mem::replace(&mut self.node.is_unready, is_unready) && !is_unready;
        if let Role::Follower(follower) = &mut self.role
            && has_become_ready
            && follower.acknowledged > Index(0)
            && !self.node.configuration().is_voter(self.node.identity.member)
        {
            follower.repeat_owed = true;
            self.node.expect_anything();
        }
    }

    /// Whether this node leads, and a voter has not answered it for an election timeout.
    #[doc(hidden)]
    #[must_use]
    pub fn has_silent_voter(&self) -> bool {
        matches!(&self.role, Role::Leader(leader) if leader.has_silent_voter(&self.node))
    }

    /// Whether this node leads, and a member can help it to commit: the member answers, is fit, and has a quick disk.
    #[doc(hidden)]
    #[must_use]
    pub fn can_count_on(&self, member: Member) -> bool {
        let (Role::Leader(leader), node) = (&self.role, &self.node) else { return false };
        // A hung disk acknowledges nothing, so the round trips that `is_prompt` goes by do not show it.
        let is_recent = |at| node.now.since(at) < node.far();
        let advances =
            |peer: &Progress| peer.matched >= node.log.last().index || peer.advanced.is_some_and(is_recent);
        let is_well =
            leader.is_heard(node, member) && leader.is_fit(node, member) && !leader.is_slow(node, member);
        is_well && leader.peer(member).is_none_or(advances)
    }

    /// What the leader has committed, as far as this node knows.
    pub(crate) fn leader_commit(&self) -> Index {
        if let Role::Follower(follower) = &self.role { follower.leader_commit } else { self.node.commit }
    }

    /// Whether this node leads and its state machine is behind, while another voter keeps up with the same commands.
    pub(crate) fn is_outrun(&self) -> bool {
        let (Role::Leader(leader), node) = (&self.role, &self.node) else { return false };
        let keeps_up = |voter| {
            voter != node.identity.member && leader.is_fit(node, voter) && leader.is_heard(node, voter)
        };
        node.is_behind() && node.configuration().voters.iter().any(keeps_up)
    }
}

impl Node {
    /// A leader that is behind for so long hands over.
    pub(super) fn far(&self) -> Span {
        Span((self.config.proposal_timeout.0 / 8).saturating_add(self.config.election_timeout.0))
    }

    #[inline(always)]
    pub(super) fn is_unfit(&self) -> bool {
        self.is_behind() || self.is_disk_low || self.applying.is_replaced()
    }

    #[inline(always)]
    pub(super) fn is_behind(&self) -> bool {
        self.lag != Lag::None || self.is_unready
    }

    /// Whether this node is unfit for a reason that being unready does not explain.
    #[inline(always)]
    pub(super) fn must_report_unfit(&self) -> bool {
        self.lag != Lag::None || self.is_disk_low || (self.applying.is_replaced() && !self.is_unready)
    }
}

impl Follower {
    /// Tells the leader that this node is unfit, with about each of its heartbeats.
    #[cold]
    pub(super) fn report_unfit(&mut self, node: &Node) {
        if self.report_at <= node.now {
            (self.report_at, self.report_owed) =
                (node.now.plus(Span(node.config.heartbeat_interval.0 / 2)), Some(Fitness::Unfit));
        }
    }

    /// When this node next reports its priority. Only a node with a priority does.
    pub(super) fn claim_due(&self, node: &Node) -> Option<Instant> {
        (node.config.priority > 0 && self.leader.is_some()).then_some(self.claim_at)
    }

    /// Reports the priority if it is time. The first time passes unused: a new leader first gets the logs equal.
    pub(super) fn tick_claim(&mut self, node: &Node) {
        if self.claim_due(node).is_some_and(|due| due <= node.now) {
            let is_first =
                core::mem::replace(&mut self.claim_at, node.after_timeouts(CLAIM_TIMEOUTS)) == Instant(0);
            if !is_first && node.reports_priority() && self.confirmed >= self.leader_commit {
                self.report_owed.get_or_insert(Fitness::Fit { priority: node.config.priority });
            }
        }
    }

    /// The report leaves before the answer on which the leader may act.
    #[inline]
    pub(super) fn poll_report(&mut self, node: &Node) -> Option<(Member, Message)> {
        let (leader, fitness) = (self.leader?.member, self.report_owed.take()?);
        Some((leader, Message::FitnessReport(FitnessReport { term: node.hard_state.term, fitness })))
    }
}

impl Leader {
    pub(super) fn handle_fitness(&mut self, node: &Node, from: Member, fitness: Fitness) {
        let is_unfit = fitness == Fitness::Unfit;
        let until = node.after_timeouts(if is_unfit { 1 } else { CLAIM_TIMEOUTS + 1 });
        // Reports have no order, so one with a priority may be a late copy. It must not make an unfit voter fit, even for a moment: that
        // is enough for a membership change to make the voter necessary.
        if (is_unfit || self.is_fit(node, from))
            && let Some(peer) = self.peer_mut(from)
        {
            peer.report = Report { fitness: Some(fitness), until };
        }
    }

    /// The longest round trip to a voter with a higher priority; zero if there is none.
    pub(super) fn claimants_round_trip(&self, node: &Node) -> Span {
        let claimants = self.peers.iter().filter(|(member, peer)| {
            peer.report.priority(node) > node.config.priority && node.configuration().voters.contains(*member)
        });
        claimants.map(|(_, peer)| peer.round_trip.link()).max().unwrap_or_default()
    }

    pub(super) fn has_silent_voter(&self, node: &Node) -> bool {
        self.quiet_from.is_none()
            && node.configuration().voters.iter().any(|voter| !self.is_heard(node, voter))
    }

    /// Whether a member's disk has been quick, as far as this leader has seen.
    pub(super) fn is_prompt(&self, node: &Node, member: Member) -> bool {
        let timeout = node.config.election_timeout;
        match self.peer(member) {
            Some(peer) => peer.round_trip.worst().0 <= timeout.0 + peer.round_trip.link().0,
            None => node.durability.last_took() <= timeout,
        }
    }

    /// Whether a member's disk is known to be slow now. A leader that refuses all commands measures nothing new, so one
    /// acknowledgement that a loss has delayed must not count for ever.
    pub(super) fn is_slow(&self, node: &Node, member: Member) -> bool {
        let is_stale = |peer: &Progress| peer.matched >= node.log.last().index && peer.is_untimed(node);
        !self.is_prompt(node, member) && !self.peer(member).is_some_and(is_stale)
    }

    /// A peer is fit again once it answers, an election timeout after its last report.
    pub(super) fn is_fit(&self, node: &Node, member: Member) -> bool {
        if member == node.identity.member {
            return !self.is_unfit;
        }
        self.peer(member).is_some_and(|peer| {
            peer.is_ready != Some(false)
                && (peer.report.fitness != Some(Fitness::Unfit) || peer.report.until <= peer.heard)
        })
    }
}

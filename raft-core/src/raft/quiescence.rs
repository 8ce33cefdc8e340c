//! Idle clusters without heartbeats, for hosts with thousands of clusters. See [`Config::quiescence`](crate::Config::quiescence).
//!
//! 1. A leader that has nothing to do sends [`Message::Quiesce`] in place of heartbeats. A follower that has nothing to do either falls
//!    quiet, and says so in its answer.
//! 2. Once all followers are quiet, the leader falls quiet too. From then on nobody sends anything, and nobody needs a tick.
//! 3. The time of a quiet node stands still. So when it wakes, all its timers go on where they stopped: it does not campaign at once, and
//!    takes nobody for silent.
//! 4. Whatever is news wakes a node: a request of its host, a question, a restart of a member. A leader that wakes begins a round of
//!    heartbeats, and that wakes its followers. A follower that wakes tells its leader ([`Message::Wake`]). If the leader stays silent, the
//!    follower starts a pre-vote, which wakes the others. If it can't campaign, for example as a learner, it tells them to wake. A learner or a node
//!    that abstains repeats that until it hears a leader. A removed server wakes nobody, and is told of its removal.
//!
//! So a cluster that is quiet does not notice that its leader is gone, until somebody wants something from it. A host that knows it says
//! so: [`Raft::handle_leader_gone`].
//!
//! A quiet leader has no lease, since its clock does not tell how much time has passed.

use alloc::vec::Vec;

use super::follower::Follower;
use super::leader::Leader;
use super::progress::Progress;
use super::role::Role;
use super::{Node, Raft, Sender};
use crate::entry::last_id;
use crate::message::{Append, Heartbeat, Message, Wake};
use crate::types::{Boot, Instant, Member, Round};

/// The round of a [`Message::NotMember`] that answers a [`Message::Wake`]. No pre-vote has it.
pub(super) const WAKE_ROUND: Round = Round(0);

impl Raft {
    /// Whether this node is quiescent: it sends no messages, and needs no tick until the next event.
    #[must_use]
    pub fn is_quiet(&self) -> bool {
        self.node.is_quiet
    }

    /// Wakes a quiescent node, and through it the cluster. Call this ahead of an expected request. Methods that make a
    /// request wake the node themselves.
    #[inline]
    pub fn wake(&mut self, now: Instant) {
        self.node.advance(now);
        self.node.is_wanted = self.node.config.quiescence;
        if self.node.is_quiet {
            self.rouse(false);
        }
    }

    /// Wakes a quiet node. A follower tells its leader, unless a present leader woke it.
    pub(super) fn rouse(&mut self, is_led: bool) {
        if !core::mem::take(&mut self.node.is_quiet) {
            return;
        }
        if let Role::Leader(leader) = &mut self.role {
            leader.quiet_from = None;
            leader.heartbeat_due = self.node.now.plus(self.node.config.heartbeat_interval);
            leader.begin_round(&self.node);
            leader.awake_from = leader.round;
            leader.quorum_heard = leader.quorum_heard(&self.node).plus(leader.round_trip(&self.node));
        } else if let Some(leader) = self.leader().filter(|_| !is_led) {
            self.node.send_wake(leader);
        }
    }

    /// This node can't campaign, and its leader is silent: those that can campaign may be quiet.
    pub(super) fn wake_others(&mut self) {
        if self.node.must_wake_others() {
            self.node.is_wanted = false;
            let me = self.node.identity.member;
            let others: Vec<Member> =
                self.node.configuration().members().filter(|other| *other != me).collect();
            others.into_iter().for_each(|other| self.node.send_wake(other));
            if let Role::Follower(follower) = &mut self.role {
                follower.election_deadline = self.node.random_deadline();
            }
        }
    }

    /// Tells a server that it was removed. A learner sends no pre-votes, so it has no other way to find out.
    pub(super) fn refuse_wake(&mut self, from: Sender) {
        if let Some(answer) = self.node.not_member(from.member, WAKE_ROUND).filter(|_| !self.is_silent()) {
            self.node.hold(self.node.durability.term_write(), &from, answer);
        }
    }

    /// Whether a message tells a quiet node anything new. What its cluster said before it fell quiet may still arrive late or twice.
    pub(super) fn is_news(&self, from: Sender, message: &Message) -> bool {
        let is_present = message.term() == self.node.hard_state.term;
        match (&self.role, message) {
            (Role::Follower(_), Message::Quiesce(_)) => !is_present,
            (Role::Follower(follower), Message::Heartbeat(m)) => !is_present || m.round > follower.round,
            (Role::Follower(follower), Message::Append(Append { round, previous, entries, .. })) => {
                !is_present || *round > follower.round || last_id(*previous, entries) > self.node.log.last()
            }
            (Role::Follower(follower), Message::SnapshotChunk(m)) => {
                !is_present || m.round > follower.round || m.snapshot.last.index > self.node.commit
            }
            (Role::Leader(leader), Message::HeartbeatAnswer(_) | Message::AppendAcknowledgement(_)) => {
                !is_present || leader.peer(from.member).is_none_or(|peer| peer.boot != from.boot)
            }
            (Role::Leader(_), Message::FitnessReport(m)) => m.fitness.priority() > self.node.config.priority,
            _ => true,
        }
    }
}

impl Leader {
    /// A round of heartbeats is due. Returns whether the leader falls quiet instead.
    pub(super) fn falls_quiet(&mut self, node: &mut Node) -> bool {
        if !self.is_idle(node) {
            self.quiet_from = None;
            return false;
        }
        let first = *self.quiet_from.get_or_insert(self.round.next());
        node.is_quiet =
            self.peers.iter().all(|(member, peer)| peer.quiet >= first || node.does_without(*member));
        if node.is_quiet {
            self.lease.forget_rounds();
        }
        node.is_quiet
    }

    /// Whether neither this leader nor any other member has anything to do or to learn.
    fn is_idle(&self, node: &Node) -> bool {
        let last = node.log.last().index;
        // Nobody would learn that an unfit member can serve again.
        let has_all = |(member, peer): &(Member, Progress)| {
            peer.matched == last && self.is_heard(node, *member) && self.is_fit(node, *member)
        };
        node.config.quiescence
            && node.is_settled()
            && node.last_at_round == last
            && node.commit == last
            && node.durability.log_durable() == last
            && !node.configuration().is_joint()
            && node.is_needed_voter()
            && self.peers.iter().all(|peer| has_all(peer) || node.does_without(peer.0))
            && self.reads.len() == 0
            && self.change.is_none()
            && self.handover.is_none()
            && self.trouble(node).is_none()
            && self.requesters.is_empty()
    }
}

impl Follower {
    /// The leader has nothing to do, and will send nothing more.
    pub(super) fn handle_quiesce(&mut self, node: &mut Node, m: &Heartbeat) {
        // What comes twice may have been sent before somebody woke this node.
        let is_new = m.round > self.round;
        self.handle_heartbeat(node, m);
        let has_all = self.confirmed >= m.commit && node.log.last().index == m.commit;
        // Who has a priority asks for the leadership again and again. In its sleep it could not.
        let may_sleep = node.config.quiescence && node.config.priority == 0 && !node.is_unfit();
        node.is_quiet = node.is_quiet || (is_new && has_all && may_sleep && node.is_settled());
    }
}

impl Node {
    /// Whether the silence of its leader makes this node wake the others, if it can't campaign. The questions of a rollback check do so too.
    pub(super) fn must_wake_others(&self) -> bool {
        let is_learner =
            || self.configuration().learners.contains(self.identity.member) && !self.is_outside();
        let depends = || self.hard_state.abstaining || is_learner();
        (self.is_wanted || (self.config.quiescence && depends())) && !self.is_recalling()
    }

    pub(super) fn send_wake(&mut self, to: Member) {
        let to = Sender { member: to, boot: Boot(0) };
        self.hold(self.durability.nothing(), &to, Message::Wake(Wake { term: self.hard_state.term }));
    }

    /// A cluster by itself falls quiet only with all its members: nobody would notice the return of one.
    #[cfg(not(feature = "groups"))]
    pub(super) fn does_without(&self, _: Member) -> bool {
        false
    }

    /// Whether nothing here needs the time.
    fn is_settled(&self) -> bool {
        self.applying.applied == self.commit
            && !self.applying.is_damaged()
            && self.durability.oldest_submitted().is_none()
            && self.proposals.len() == 0
            && self.reads.len() == 0
            && !self.must_recall()
            && self.repair.under_way().is_none()
            && self.set_back.is_none()
    }
}

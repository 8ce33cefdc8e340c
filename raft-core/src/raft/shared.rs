//! A core at a host of many groups. That host tells it which nodes are *present*, and passes on no message of another one. So a group falls
//! quiet without its absent members. Presence decides only who is awake, and never what is safe.

use alloc::sync::Arc;

use super::follower::Answer;
use super::progress::{Mode, Progress};
use super::role::Role;
use super::sending::lacks_commit;
use super::{Node, Raft};
use crate::message::Envelope;
use crate::types::{Instant, Member, NodeId, Span};
use crate::write::Durable;

/// What a replica does when all its writes have become durable, if no other event comes first.
#[derive(Debug, Default)]
#[allow(clippy::large_enum_variant, reason = "the large one is the most frequent")]
pub enum AfterSync {
    /// Anything. It must be told at once.
    #[default]
    Unknown,
    /// Nothing: it leads, and still waits for its followers.
    Nothing,
    /// It only sends this acknowledgement.
    Send(Envelope),
}

#[doc(hidden)]
impl Raft {
    /// Whether a quiet node has something to do, if these other nodes are present: it has lost its leader, or a member is back that has
    /// missed something. Without a majority, nothing can be done.
    #[must_use]
    pub fn must_wake(&self, present: &[NodeId]) -> bool {
        let node = &self.node;
        let is_there = |member: Member| present.contains(&member.id);
        let has_work = match &self.role {
            Role::Leader(leader) => {
                let lags =
                    |peer: &Progress| peer.matched < node.commit || Some(peer.quiet) < leader.quiet_from;
                leader.peers.iter().any(|(member, peer)| is_there(*member) && lags(peer))
            }
            Role::Follower(_) | Role::PreCandidate(_) | Role::Candidate(_) => {
                !self.leader().is_some_and(is_there)
            }
        };
        let must_ask = |member: &Member| is_there(*member) && node.configuration().names(*member);
        (has_work || node.unrecalled().iter().any(must_ask)) && node.has_majority(present)
    }

    pub(crate) fn handle_presence(&mut self, now: Instant, present: &Arc<[NodeId]>) {
        self.node.advance(now);
        self.node.present = Some(Arc::clone(present));
        if self.must_wake(present) {
            self.rouse(false);
        }
        if let Some(leader) = self.leader().filter(|leader| self.node.does_without(*leader)) {
            self.handle_leader_gone(now, leader);
        }
    }

    pub(crate) fn begin_at(&mut self, now: Instant) {
        (self.node.reading, self.node.delays_notices) = (now, true);
    }

    /// Whether a commit notice waits for the next append. Call it when no action is left to poll.
    #[must_use]
    #[inline]
    pub fn has_delayed_notice(&self) -> bool {
        matches!(&self.role, Role::Leader(leader) if leader.peers.iter().any(|(_, peer)| lacks_commit(&self.node, peer)))
    }

    pub(crate) fn send_notices(&mut self) {
        if let Role::Leader(leader) = &mut self.role {
            leader.hurry_notices(self.node.commit);
            self.node.expect_anything();
        }
    }

    /// Lets time pass before the first event. The rollback check and the election timer begin afterwards, but the time counts towards
    /// the promises of the previous process: not to help an election for a timeout, and to honour its lease grants.
    pub(crate) fn pass_silence(&mut self, silence: Span) {
        self.node.now = self.node.now.plus(silence);
        self.node.begin_recall();
        self.role.expect_follower().election_deadline = self.node.random_deadline();
    }

    /// A member that has never run has made no promise, so it needs no rollback check, and may vote at once.
    pub(crate) fn begin_as_founder(&mut self) {
        (self.node.recall, self.node.leader_heard) = (None, None);
    }

    pub(crate) fn ask_membership(&mut self, now: Instant, other: Member) {
        self.node.advance(now);
        if self.node.stopped.is_none() && !self.is_silent() {
            self.node.send_wake(other);
        }
    }

    /// A follower without a leader campaigns at a random moment within `spread` after its promises have ended.
    pub(crate) fn campaign_early(&mut self, spread: Span) {
        let node = &mut self.node;
        if let Role::Follower(follower) = &mut self.role
            && follower.leader.is_none()
        {
            let sticky_until =
                node.leader_heard.map_or(node.now, |heard| heard.plus(node.config.election_timeout));
            let from = sticky_until.max(node.grants.until).max(node.campaigns_from());
            let jitter = Span(node.jitter.draw().checked_rem(spread.0).unwrap_or(0));
            follower.election_deadline = follower.election_deadline.min(from.plus(jitter));
            node.expect_anything();
        }
    }

    pub(crate) fn knows_presence(&self, present: &Arc<[NodeId]>) -> bool {
        self.node.present.as_ref().is_some_and(|known| Arc::ptr_eq(known, present))
    }

    /// Whether any configuration of the log names this node.
    #[must_use]
    pub fn was_member(&self) -> bool {
        self.node.configurations.names(self.node.identity.member)
    }

    /// The voter that the leadership policy picks for a host that wishes to move this leadership. `load` returns none for a node that
    /// should not get it, and the lowest load wins among equally good voters. Only a leader that `is_leaving` interrupts a membership change.
    #[must_use]
    pub fn successor_for(&self, load: &dyn Fn(NodeId) -> Option<u64>, is_leaving: bool) -> Option<Member> {
        let (Role::Leader(leader), node) = (&self.role, &self.node) else { return None };
        let cost = |voter: Member| load(voter.id).filter(|_| leader.accepts_wish(node, voter, is_leaving));
        leader
            .best_successor(node, &cost)
            .filter(|_| (is_leaving || leader.change.is_none()) && leader.handover.is_none())
    }

    /// Whether this node leads a configuration that is committed and not joint, and a majority has answered it since it last woke.
    #[must_use]
    pub fn leads_settled_members(&self) -> bool {
        let (Role::Leader(leader), node) = (&self.role, &self.node) else { return false };
        let (at, members) = node.configurations.latest();
        node.commit >= leader.term_start.max(*at)
            && !members.is_joint()
            && !node.is_quiet
            && members.is_quorum(|member| leader.has_answered(node, member))
    }

    /// A member that waits for a snapshot which this leader has not taken yet. Voters come first.
    #[must_use]
    pub fn snapshot_awaited_by(&self) -> Option<Member> {
        let (Role::Leader(leader), node) = (&self.role, &self.node) else { return None };
        let behind =
            leader.peers.iter().filter(|(_, peer)| node.waits_for_copy(peer)).map(|(member, _)| *member);
        let all = behind.chain(leader.requesters.iter().map(|requester| requester.member));
        all.min_by_key(|member| !node.configuration().is_voter(*member))
    }

    #[must_use]
    pub fn is_sending_snapshot(&self) -> bool {
        self.snapshot_receiver().is_some()
    }

    /// A member to which this node is sending its snapshot. Voters come first.
    #[must_use]
    pub fn snapshot_receiver(&self) -> Option<Member> {
        let Role::Leader(leader) = &self.role else { return None };
        let peers = leader.peers.iter().map(|(member, peer)| (*member, peer));
        let all = peers.chain(leader.requesters.iter().map(|it| (it.member, &it.progress)));
        let receivers =
            all.filter(|(_, peer)| matches!(peer.mode, Mode::Snapshot(_))).map(|(member, _)| member);
        receivers.min_by_key(|member| !self.configuration().is_voter(*member))
    }

    #[must_use]
    pub fn is_receiving_snapshot(&self) -> bool {
        self.is_receiving()
    }

    /// Whether nothing is under way here but the replication of commands by a known leader.
    pub(crate) fn is_steady(&self) -> bool {
        let node = &self.node;
        let has_plain_role = match &self.role {
            Role::Leader(leader) => leader.has_no_step(node) && !self.is_sending_snapshot(),
            Role::Follower(follower) => follower.leader.is_some() && node.config.priority == 0,
            Role::PreCandidate(_) | Role::Candidate(_) => false,
        };
        has_plain_role
            && !node.is_quiet
            && node.configurations.latest().0 <= node.applying.applied
            && node.repair.under_way().is_none()
            && self.memory().read_back == 0
    }

    /// Call it when no action is left to poll. It changes nothing, and asks the same functions that decide after the sync.
    #[inline]
    pub(crate) fn after_sync(&self) -> AfterSync {
        let (node, last) = (&self.node, self.node.log.last().index);
        let only_entries_wait = node.durability.hard_state_is_durable()
            && node.durability.submitted_last() == Some(last)
            && !node.durability.has_held()
            && node.commit <= node.durability.log_durable()
            && node.recall.is_none()
            && node.set_back.is_none()
            && node.repair.under_way().is_none()
            && !node.applying.is_replaced();
        match &self.role {
            _ if !only_entries_wait => AfterSync::Unknown,
            Role::Leader(leader) if leader.agreed(node, last) <= node.commit && leader.has_no_step(node) => {
                AfterSync::Nothing
            }
            Role::Follower(follower) => match follower.answer_when_durable(node, last) {
                Some((to, Answer::Acknowledgement(matched))) => {
                    AfterSync::Send(follower.acknowledgement(node, to, matched))
                }
                Some(_) | None => AfterSync::Unknown,
            },
            Role::Leader(_) | Role::PreCandidate(_) | Role::Candidate(_) => AfterSync::Unknown,
        }
    }

    /// The writes are durable, and the host has acted on [`after_sync`](Raft::after_sync). A follower's acknowledgement passes the usual
    /// assertions now, and is dropped, since the host has sent it.
    pub(crate) fn note_durable(&mut self, then: Instant, done: Durable) {
        self.node.advance(then);
        self.node.durability.handle_durable(self.node.now, done);
        if let Role::Follower(follower) = &mut self.role {
            let Some((to, answer @ Answer::Acknowledgement(_))) = follower.due_answer(&self.node) else {
                panic!("the acknowledgement that the host has sent is due");
            };
            _ = follower.send_answer(&self.node, to, answer);
        }
    }

    #[inline]
    pub(crate) fn evict_used(&mut self) {
        let mut used = self.node.applying.applied.min(self.node.durability.log_durable());
        if let Role::Leader(leader) = &self.role {
            used = leader.peers.iter().fold(used, |used, (_, peer)| used.min(peer.matched));
        }
        self.node.log.evict_through(used);
    }

    /// Keeps only the entries in memory that can't be read back. A leader needs its uncommitted ones.
    pub(crate) fn evict_all(&mut self) {
        let durable = self.node.durability.log_durable();
        self.node.log.evict(if self.is_leader() { durable.min(self.node.commit) } else { durable }, 0);
        self.node.shrink_to_fit();
    }
}

impl Node {
    /// Whether a member is absent, and a majority is not.
    pub(super) fn does_without(&self, member: Member) -> bool {
        let does = |present: &[NodeId]| !present.contains(&member.id) && self.has_majority(present);
        member != self.identity.member && self.present.as_deref().is_some_and(does)
    }

    fn has_majority(&self, present: &[NodeId]) -> bool {
        self.configuration()
            .is_quorum(|member| member == self.identity.member || present.contains(&member.id))
    }
}

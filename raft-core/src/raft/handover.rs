//! Leadership transfer (thesis §3.10): the leader stops taking proposals, waits until its successor has the whole log, and asks it to
//! campaign at once. If no new leader comes within an election timeout and a round trip, the leader goes on.
//!
//! An entry that the leader appends while the successor's requests for votes are under way costs the successor the election, and the
//! cluster its leader. So after it has asked, the leader waits for more than a round trip.
//!
//! A leader also hands over when it was removed, when a voter with a higher priority asks for the leadership, when its disk stands
//! still while those of the others get on, and when its state machine is damaged or far behind. `fitness.rs` says to whom.

use serde::{Deserialize, Serialize};

use super::fitness::Lag;
use super::follower::Follower;
use super::leader::Leader;
use super::progress::Progress;
use super::role::Role;
use super::{Node, Raft, Sender, StopCause};
use crate::error::{Limit, Refused, Violation};
use crate::message::{Claim, Message, TimeoutNow};
use crate::types::{Index, Instant, Member, NodeId, Span};

/// A follower with a priority asks for the leadership this often, in election timeouts. A leader that does not give way has the same
/// priority, or waits for something.
const CLAIM_TIMEOUTS: u64 = 8;
/// Each leadership that a node loses doubles that time, this often at most. A node whose disk stalls only under a leader's load would
/// otherwise cost an election again and again.
pub(super) const CLAIM_DOUBLINGS_MAX: u8 = 8;
/// A leader whose disk stands still hands over after this many quarters of the time after which it must step down. A batch that begins a
/// segment has six syncs, and takes less.
const STALL_QUARTERS: u64 = 3;
/// A leader whose state machine is damaged tries to hand over this often, in election timeouts. One try takes about one of them.
const RELIEF_TIMEOUTS: u64 = 4;
/// After so many tries it stops: the others may have no state either, and a restart rebuilds its own from its disk.
const RELIEFS_MAX: u8 = 2;

/// A transfer under way. It ends with the leadership.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Handover {
    to: Member,
    /// When a leader that leaves steps down.
    deadline: Instant,
    /// When one that stays takes proposals again.
    held_until: Instant,
    /// When the successor was last asked to campaign.
    asked: Option<Instant>,
    /// The leader steps down at the deadline, whether or not there is a new leader.
    is_last: bool,
    /// The reason is the leader's disk. Once the disk gets on, the successor is not asked again.
    is_for_disk: bool,
    /// Nobody has named the successor. Until it is asked, a better one may take its place.
    is_own_choice: bool,
    /// A successor that has become unfit meanwhile is not asked.
    needs_fit: bool,
}

impl Raft {
    /// Hands the leadership over to a voter, or to the best one: it can serve, and has the longest log. Meanwhile this node takes no proposals: for an
    /// election timeout and a round trip, or a little longer if the successor has only just caught up. The end is an
    /// [`Action::RoleChanged`](crate::Action::RoleChanged), or nothing if the transfer fails. Another call replaces the successor.
    ///
    /// # Errors
    /// [`Refused::NotLeader`], [`Refused::Stopped`], or [`Refused::NoSuccessor`] if the server is no other voter, was not heard within an
    /// election timeout, or waits for the repair of its disk or of its state machine. Also if this node's state machine keeps up
    /// and the server can't serve: it installs a snapshot, its state machine is behind, or its disk is low.
    pub fn transfer_leadership(&mut self, now: Instant, to: Option<NodeId>) -> Result<(), Refused> {
        self.begin_handover(now, to, false)
    }

    fn begin_handover(&mut self, now: Instant, to: Option<NodeId>, is_last: bool) -> Result<(), Refused> {
        let (node, leader) = self.expect_leader(now)?;
        // Another request does not put off the end of a leader that gives up, or was removed.
        let end = leader.leaves_at(node);
        let is_last = is_last || end.is_some();
        let needs_fit =
            !is_last && node.lag == Lag::None && !node.applying.is_replaced() && !node.applying.is_damaged();
        let next = leader.plan_handover(node, to).filter(|next| !needs_fit || leader.is_fit(node, next.to));
        let next = next.ok_or(Refused::NoSuccessor)?;
        leader.handover =
            Some(Handover { is_last, needs_fit, deadline: end.unwrap_or(next.deadline), ..next });
        Ok(())
    }

    /// Gives the leadership up: like [`transfer_leadership`](Raft::transfer_leadership) to the best successor, but this node follows
    /// after an election timeout even if the successor was not elected. It also goes if no other voter can serve.
    ///
    /// # Errors
    /// See [`transfer_leadership`](Raft::transfer_leadership).
    pub fn step_down(&mut self, now: Instant) -> Result<(), Refused> {
        self.begin_handover(now, None, true)
    }

    /// The host knows that this leader is gone: its connection was refused, or its machine was removed. A follower of it then votes at
    /// once, and campaigns within a heartbeat interval instead of an election timeout. The next message of the leader undoes this. It
    /// has no effect on nodes in other roles, and on followers of another leader. It has none at all while this node has leases on
    /// ([`Config::lease_drift_ppm`](crate::Config::lease_drift_ppm)) or a lease may still rest on it, so a wrong report can't break a lease.
    pub fn handle_leader_gone(&mut self, now: Instant, leader: Member) {
        self.node.advance(now);
        if self.leader() == Some(leader) {
            self.rouse(false);
        }
        if let Role::Follower(follower) = &mut self.role
            && follower.leader.is_some_and(|known| known.member == leader)
            && self.node.config.lease_drift_ppm.is_none()
            && !self.node.is_bound_by_grant()
        {
            self.node.leader_heard = None;
            let jitter = Span(self.node.jitter.draw() % self.node.config.heartbeat_interval.0);
            follower.election_deadline = follower.election_deadline.min(self.node.now.plus(jitter));
        }
    }

    /// The leader asks this node to succeed it. A node that may not campaign ignores that. So does one whose state is damaged: it
    /// would hand over at once, perhaps back to a leader that has no state either.
    pub(super) fn handle_timeout_now(&mut self, from: Sender) -> Result<(), Violation> {
        self.follow(from)?;
        if self.node.may_campaign() && !self.node.applying.is_damaged() {
            self.start_election(true);
        }
        Ok(())
    }
}

impl Leader {
    fn plan_handover(&self, node: &Node, to: Option<NodeId>) -> Option<Handover> {
        let is_wanted = |member: &Member| {
            to.is_none_or(|to| to == member.id)
                && *member != node.identity.member
                && !self.is_requester(*member)
                && !self.peer(*member).is_some_and(Progress::is_under_repair)
                && self.is_heard(node, *member)
        };
        let voters = node.configuration().voters.iter().filter(is_wanted);
        let rank = |member: &Member| {
            (
                self.is_fit(node, *member),
                self.has_answered(node, *member),
                self.peer(*member).map(|peer| peer.matched),
            )
        };
        let (is_own_choice, to) = (to.is_none(), voters.max_by_key(rank)?);
        let deadline = node.now.plus(node.config.election_timeout);
        let held_until = deadline.plus(self.distance(node, to));
        Some(Handover {
            to,
            deadline,
            held_until,
            asked: None,
            is_last: false,
            is_for_disk: false,
            is_own_choice,
            needs_fit: false,
        })
    }

    /// A leader that is new or was quiet learns only now who answers.
    pub(super) fn choose_again(&mut self, node: &Node) {
        let Some(handover) = self.handover.filter(|it| it.is_own_choice && it.asked.is_none()) else {
            return;
        };
        let standing = |member| (self.is_fit(node, member), self.has_answered(node, member));
        if let Some(best) =
            self.plan_handover(node, None).filter(|best| standing(best.to) > standing(handover.to))
        {
            self.handover = Some(Handover { to: best.to, ..handover });
        }
    }

    /// The round trip to a successor. One that is further away than an election timeout is not worth waiting for.
    fn distance(&self, node: &Node, to: Member) -> Span {
        self.peer(to).map_or(Span(0), |peer| peer.round_trip.link()).min(node.config.election_timeout)
    }

    /// When the transfer under way ends.
    fn handover_end(&self, node: &Node, handover: Handover) -> Instant {
        self.leaves_at(node).unwrap_or(handover.held_until)
    }

    /// When a leader whose disk stands still begins to look for a successor. That is before it must step down: then the others need not
    /// wait for an election timeout.
    pub(super) fn stall_handover_at(&self, node: &Node) -> Option<Instant> {
        let since = node.durability.no_progress_since().filter(|_| !node.is_sole_voter())?;
        Some(since.plus(Span(node.disk_timeout().0 / 4 * STALL_QUARTERS)))
    }

    #[inline]
    pub(super) fn is_stalled(&self, node: &Node) -> bool {
        self.stall_handover_at(node).is_some_and(|at| at <= node.now)
    }

    /// Hands over if this node can't do a leader's work, and another can: its disk stands still, or its state machine is damaged.
    pub(super) fn hand_over_if_unfit(&mut self, node: &mut Node) {
        if self.handover.is_some() {
            return;
        }
        if node.applying.is_damaged() && self.relief_due <= node.now {
            if self.reliefs == RELIEFS_MAX || node.is_sole_voter() {
                return node.stop(StopCause::Damaged);
            }
            self.reliefs += 1;
            // Between two tries, this leader takes proposals: a successor that does not answer must not stop the cluster.
            self.relief_due = node.now.plus(Span(RELIEF_TIMEOUTS * node.config.election_timeout.0));
            self.handover = self.plan_handover(node, None);
        } else if self.is_stalled(node) && self.is_outpaced(node) {
            let planned = self.plan_handover(node, None);
            self.handover = planned.map(|handover| Handover { is_for_disk: true, ..handover });
        }
    }

    /// Hands over if the state machine or the disk is far behind, and that of a voter is not.
    pub(super) fn hand_over_if_behind(&mut self, node: &Node) {
        // Commands are admitted as others end, so a disk that is too slow for the load still catches up now and then.
        let rounds = u16::try_from(node.far().0 / node.config.heartbeat_interval.0)
            .unwrap_or(u16::MAX)
            .saturating_add(2);
        self.trailed = self.trailed.saturating_add_signed(if self.trails(node) { 1 } else { -1 }).min(rounds);
        let is_far = node.lag == Lag::Far || self.trailed == rounds;
        if !is_far || self.handover.is_some() || node.now < self.yield_at {
            return;
        }
        // One that lacks the entry at which this node stands may be as slow, and not know it yet.
        let next = node.commit.min(node.applying.applied.next());
        let is_better = |to| self.is_fit(node, to) && self.peer(to).is_some_and(|peer| peer.matched >= next);
        let planned = self.plan_handover(node, None).filter(|handover| is_better(handover.to));
        self.handover = planned.map(|handover| Handover { needs_fit: true, ..handover });
        if self.handover.is_some() {
            self.yield_at = node.now.plus(Span(RELIEF_TIMEOUTS * node.config.election_timeout.0));
        }
    }

    /// Whether a write has waited for an election timeout, or follows one that has, while a majority without this node has most of what this disk lacks.
    fn trails(&self, node: &Node) -> bool {
        let middle = node.durability.log_durable().0.midpoint(node.log.last().index.0);
        node.oldest_write()
            .is_some_and(|age| age.max(node.durability.last_took()) > node.config.election_timeout)
            && self.agreed(node, Index(0)).0 > middle
    }

    /// Whether a majority without this node has made durable what this node's disk has not. Otherwise the next leader would be no better
    /// off, or could not be elected: all disks are slow, or this node's vote is needed.
    fn is_outpaced(&self, node: &Node) -> bool {
        self.agreed(node, Index(0)) >= node.durability.oldest_log_through()
    }

    /// A voter with a higher priority gets the leadership if it has all committed entries. One that is too far away for an election
    /// does not: each of its claims would leave the cluster without a leader for a while.
    pub(super) fn handle_claim(&mut self, node: &Node, from: Sender, m: &Claim) {
        if m.priority == 0 {
            return self.note_unfit(node, from.member);
        }
        let is_voter = node.configuration().voters.contains(from.member);
        let has_all = self.peer(from.member).is_some_and(|peer| peer.matched >= node.commit);
        let is_free = self.handover.is_none() && self.change.is_none();
        if m.priority > u16::from(node.config.priority) && is_voter && has_all && is_free {
            self.claimant = Some(from.member);
            if self.claimants_round_trip() < node.config.election_timeout {
                self.handover = self.plan_handover(node, Some(from.member.id));
            }
        }
    }

    /// How far away the voter is that last had a claim to the leadership; zero if none had.
    pub(super) fn claimants_round_trip(&self) -> Span {
        self.claimant.and_then(|member| self.peer(member)).map_or(Span(0), |peer| peer.round_trip.link())
    }

    /// Whether the successor of the transfer under way was asked to campaign.
    pub(super) fn has_asked_successor(&self) -> bool {
        self.handover.is_some_and(|handover| handover.asked.is_some())
    }

    /// A proposal would keep the successor from having the whole log.
    pub(super) fn check_handover(&self) -> Result<(), Refused> {
        if self.handover.is_some() { Err(Refused::Busy(Limit::Handover)) } else { Ok(()) }
    }

    /// A leader that is no voter hands over: its removal is committed (thesis §4.2.2), or it was a learner.
    pub(super) fn hand_over_if_no_voter(&mut self, node: &Node) {
        if !node.is_needed_voter() && self.handover.is_none() {
            self.handover = self.plan_handover(node, None);
        }
    }

    /// When a leader steps down that was removed, or that gives up: its successor has had its time, or there is none.
    pub(super) fn leaves_at(&self, node: &Node) -> Option<Instant> {
        let is_last = self.handover.is_some_and(|handover| handover.is_last);
        let must_leave = is_last || !node.is_needed_voter();
        must_leave.then(|| self.handover.map_or(node.now, |handover| handover.deadline))
    }

    /// When the successor's requests for votes should have come.
    fn answer_due(&self, node: &Node, handover: &Handover) -> Option<Instant> {
        Some(handover.asked?.plus(self.distance(node, handover.to)).plus(node.config.retransmit_after))
    }

    /// Ends a transfer that took too long, or whose reason is gone.
    pub(super) fn expire_handover(&mut self, node: &Node) {
        // A message may come between the deadline and its tick. That tick must still find the deadline.
        if self.handover.is_none() || self.leaves_at(node).is_some() {
            return;
        }
        let is_stalled = self.is_stalled(node);
        let is_asked =
            |handover: &Handover| self.answer_due(node, handover).is_some_and(|due| node.now < due);
        self.handover = self.handover.filter(|handover| {
            let is_needed = !handover.is_for_disk || is_stalled || is_asked(handover);
            is_needed && node.now < handover.held_until
        });
    }

    /// When the transfer ends, or when its request must be repeated.
    pub(super) fn handover_deadline(&self, node: &Node) -> Option<Instant> {
        let handover = self.handover?;
        let again = handover.asked.map(|asked| asked.plus(node.config.retransmit_after));
        let answer = self.answer_due(node, &handover).filter(|_| handover.is_for_disk);
        // If it is overdue, the request waits for the successor's log, and no longer for the time.
        let coming = again.into_iter().chain(answer).filter(|at| *at > node.now);
        Some(coming.fold(self.handover_end(node, handover), Instant::min))
    }

    /// The request to campaign, once the successor has the whole log.
    pub(super) fn poll_handover(&mut self, node: &Node) -> Option<(Member, Message)> {
        // A transfer that took too long ends with the next tick, and asks nobody any more.
        let handover = self.handover.filter(|handover| node.now < self.handover_end(node, *handover))?;
        let Handover { to, asked, is_for_disk, mut held_until, .. } = handover;
        let answered = node.now.plus(self.distance(node, to));
        let is_asked = asked.is_some_and(|asked| {
            node.now < asked.plus(node.config.retransmit_after) || answered > held_until
        });
        let is_behind = self.peer(to).is_none_or(|peer| peer.matched < node.log.last().index)
            || ((handover.is_own_choice || handover.needs_fit) && !self.has_answered(node, to))
            || (handover.needs_fit && asked.is_none() && !self.is_fit(node, to));
        if is_asked || is_behind || (is_for_disk && !self.is_stalled(node)) {
            return None;
        }
        if asked.is_none() {
            held_until = held_until.max(answered.plus(Span(node.config.election_timeout.0 / 2)));
        }
        assert!(to != node.identity.member, "a leader asks another member");
        self.handover = Some(Handover { asked: Some(node.now), held_until, ..handover });
        self.lease.is_given_up = true;
        Some((to, Message::TimeoutNow(TimeoutNow { term: node.hard_state.term })))
    }
}

impl Follower {
    /// When this node next asks for the leadership. Only a node with a priority does.
    pub(super) fn claim_due(&self, node: &Node) -> Option<Instant> {
        (node.config.priority > 0 && self.leader.is_some()).then_some(self.claim.0)
    }

    /// Asks for the leadership if it is time. The first time passes unused: a new leader first gets the logs equal.
    pub(super) fn tick_claim(&mut self, node: &Node) {
        if self.claim_due(node).is_some_and(|due| due <= node.now) {
            let is_first = self.claim.0 == Instant(0);
            let wait = (CLAIM_TIMEOUTS * node.config.election_timeout.0) << node.leaderships_lost;
            let is_ready = node.may_campaign() && !node.is_unfit() && self.confirmed >= self.leader_commit;
            self.claim = (node.now.plus(Span(wait)), !is_first && is_ready);
        }
    }

    pub(super) fn poll_claim(&mut self, node: &Node) -> Option<(Member, Message)> {
        let leader = self.leader?.member;
        let claim = Claim { term: node.hard_state.term, priority: node.config.priority.into() };
        core::mem::take(&mut self.claim.1).then_some((leader, Message::Claim(claim)))
    }
}

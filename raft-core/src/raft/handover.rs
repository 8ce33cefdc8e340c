//! Leadership transfer (thesis §3.10): the leader stops taking proposals, waits until its successor has the whole log, and asks it to
//! campaign at once. If no new leader comes within an election timeout and a round trip, the leader goes on.
//!
//! An entry that the leader appends while the successor's requests for votes are under way costs the successor the election, and the
//! cluster its leader. So after it has asked, the leader waits for more than a round trip.
//!
//! That wait lasts three and a half election timeouts at most. After the handover, a follower asks the former leader
//! what became of the commands that it had forwarded. It waits an election timeout for the answers, but only one
//! heartbeat interval if the term ended without a handover, because that leader is probably dead. Without an answer,
//! the outcome is unknown.
//!
//! `leadership.rs` decides when a leader hands over by itself, and to whom.

use serde::{Deserialize, Serialize};

use super::leader::Leader;
use super::leadership::{Health, LeadershipEnd, LeaveReason};
use super::role::Role;
use super::{Node, Raft, Sender};
use crate::error::{Limit, Refused, Violation};
use crate::message::{Message, TimeoutNow};
use crate::types::{Instant, Member, NodeId, Span};

/// A leader whose disk stands still hands over after this many quarters of the time after which it must step down. A batch that begins a
/// segment has six syncs, and takes less.
const STALL_QUARTERS: u64 = 3;

/// A transfer under way. It ends with the leadership.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Handover {
    to: Member,
    reason: LeaveReason,
    /// When a leader that leaves steps down.
    deadline: Instant,
    /// When one that stays takes proposals again.
    held_until: Instant,
    /// When the successor was last asked to campaign.
    asked: Option<Instant>,
    /// The leader steps down at the deadline, whether or not there is a new leader.
    is_last: bool,
    /// Nobody has named the successor. Until it is asked, a better one may take its place.
    is_own_choice: bool,
    /// A successor that has become unfit meanwhile is not asked.
    needs_fit: bool,
}

impl Raft {
    /// Transfers the leadership to the voter `to`. With `None`, the successor is the voter with the longest log among
    /// those that can serve clients.
    ///
    /// During the transfer, this node refuses proposals. That lasts for up to an election timeout plus a round trip, or
    /// a little longer if the successor has only just caught up. A successful transfer ends in an
    /// [`Action::RoleChanged`](crate::Action::RoleChanged), and a failed transfer produces no action. A second call
    /// replaces the successor.
    ///
    /// # Errors
    /// [`Refused::NotLeader`], [`Refused::Stopped`], or [`Refused::NoSuccessor`] in these cases:
    /// - The server is this node, or is not a voter.
    /// - The server has not replied within an election timeout.
    /// - The server is waiting for the repair of its disk or its state machine.
    /// - This node's state machine keeps up with the log, and the server can't serve clients: it is installing a
    ///   snapshot, its state machine lags, or its disk space is low.
    pub fn transfer_leadership(&mut self, now: Instant, to: Option<NodeId>) -> Result<(), Refused> {
        self.request_handover(now, to, LeaveReason::Requested)
    }

    fn request_handover(
        &mut self,
        now: Instant,
        to: Option<NodeId>,
        reason: LeaveReason,
    ) -> Result<(), Refused> {
        let (node, leader) = self.expect_leader(now)?;
        // Another request does not put off the end of a leader that gives up, or was removed.
        let end = leader.leaves_at(node);
        let is_last = reason == LeaveReason::SteppedDown || end.is_some();
        let needs_fit =
            !is_last && !node.is_behind() && !node.applying.is_replaced() && !node.applying.is_damaged();
        let is_wanted =
            |voter: Member| to.is_none_or(|to| to == voter.id) && (!needs_fit || leader.is_fit(node, voter));
        let successor = leader.best_successor(node, &|voter| is_wanted(voter).then_some(0));
        let handover = leader.begin_handover(node, successor.ok_or(Refused::NoSuccessor)?, reason);
        (handover.is_last, handover.needs_fit, handover.is_own_choice) = (is_last, needs_fit, to.is_none());
        handover.deadline = end.unwrap_or(handover.deadline);
        if is_last && end.is_none() {
            // Members often stop together, so only a voter that answers from now on is asked.
            leader.begin_round(node);
            leader.awake_from = leader.round;
        }
        Ok(())
    }

    /// Gives up the leadership.
    ///
    /// This works like [`transfer_leadership`](Raft::transfer_leadership) to the best successor, with two differences.
    /// This node becomes a follower after an election timeout even if the successor was not elected, and it accepts a
    /// successor that can't serve clients yet.
    ///
    /// # Errors
    /// See [`transfer_leadership`](Raft::transfer_leadership).
    pub fn step_down(&mut self, now: Instant) -> Result<(), Refused> {
        self.request_handover(now, None, LeaveReason::SteppedDown)
    }

    /// The successor and the reason of the handover under way, once that successor has answered this leader.
    #[doc(hidden)]
    #[must_use]
    pub fn handover(&self) -> Option<(Member, LeaveReason)> {
        let Role::Leader(leader) = &self.role else { return None };
        leader.handover.filter(|it| leader.has_answered(&self.node, it.to)).map(|it| (it.to, it.reason))
    }

    /// Reports that a leader is known to be gone, for example because a connection to it was refused or its machine was
    /// removed.
    ///
    /// A follower of that leader then grants votes immediately, and starts an election within a heartbeat interval
    /// instead of an election timeout. The next message from the leader undoes this. The call has no effect on nodes in
    /// other roles, or on followers of another leader. It also has no effect while this node has leases on
    /// ([`Config::lease_drift_ppm`](crate::Config::lease_drift_ppm)) or a lease that it granted may still be running,
    /// so a wrong report can't break a lease.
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
            if self.node.leader_heard.take().is_some() {
                self.node.usual_deadline = follower.election_deadline;
            }
            let jitter = Span(self.node.jitter.draw() % self.node.config.heartbeat_interval.0);
            follower.election_deadline = follower.election_deadline.min(self.node.now.plus(jitter));
        }
    }

    /// The leader asks this node to succeed it. A node that may not campaign ignores that. So does one whose state is damaged: it
    /// would hand over at once, perhaps back to a leader that has no state either.
    pub(super) fn handle_timeout_now(&mut self, from: Sender) -> Result<(), Violation> {
        self.follow(from)?;
        if self.node.may_campaign() && !self.node.applying.is_damaged() {
            self.node.forget_reach_of(from.member);
            self.start_election(true);
        }
        Ok(())
    }
}

impl Leader {
    pub(super) fn begin_handover(&mut self, node: &Node, to: Member, reason: LeaveReason) -> &mut Handover {
        let deadline = node.now.plus(node.config.election_timeout);
        self.handover.insert(Handover {
            to,
            reason,
            deadline,
            held_until: deadline.plus(self.distance(node, to)),
            asked: None,
            is_last: false,
            is_own_choice: reason.health() < Health::Fit,
            needs_fit: reason.health() > Health::Unable,
        })
    }

    /// A leader that is new or was quiet learns only now who answers.
    pub(super) fn choose_again(&mut self, node: &Node) {
        let Some(handover) = self.handover.filter(|it| it.is_own_choice && it.asked.is_none()) else {
            return;
        };
        let state = |member| (self.is_fit(node, member), self.has_answered(node, member));
        if let Some(to) = self.best_successor(node, &|voter| (state(voter) > state(handover.to)).then_some(0))
        {
            self.handover = Some(Handover { to, ..handover });
        }
    }

    /// The end of this leadership. If no successor was asked, the reason is `otherwise`.
    pub(super) fn leadership_end(&self, node: &Node, otherwise: LeaveReason) -> LeadershipEnd {
        let handover = self.handover.filter(|handover| handover.asked.is_some() || handover.is_last);
        LeadershipEnd {
            term: node.hard_state.term,
            reason: handover.map_or(otherwise, |handover| handover.reason),
            successor: handover.filter(|handover| handover.asked.is_some()).map(|handover| handover.to),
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

    /// Whether the successor of the transfer under way was asked to campaign.
    pub(super) fn has_asked_successor(&self) -> bool {
        self.handover.is_some_and(|handover| handover.asked.is_some())
    }

    /// A proposal would keep the successor from having the whole log.
    pub(super) fn check_handover(&self) -> Result<(), Refused> {
        if self.handover.is_some() { Err(Refused::Busy(Limit::Handover)) } else { Ok(()) }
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
    pub(super) fn expire_handover(&mut self, node: &mut Node) {
        // A message may come between the deadline and its tick. That tick must still find the deadline.
        let Some(handover) = self.handover.filter(|_| self.leaves_at(node).is_none()) else { return };
        if handover.held_until <= node.now {
            self.handover = None;
            node.begin_probation(handover.to);
        } else if self.has_recovered(node, &handover) && self.answer_due(node, &handover) <= Some(node.now) {
            self.handover = None;
        }
    }

    /// Whether the disk works again that has caused a handover. The successor is then not asked again.
    fn has_recovered(&self, node: &Node, handover: &Handover) -> bool {
        handover.reason == LeaveReason::StalledDisk && !self.is_stalled(node)
    }

    /// When the transfer ends, or when its request must be repeated.
    pub(super) fn handover_deadline(&self, node: &Node) -> Option<Instant> {
        let handover = self.handover?;
        let again = handover.asked.map(|asked| asked.plus(node.config.retransmit_after));
        let answer = self.answer_due(node, &handover).filter(|_| handover.reason == LeaveReason::StalledDisk);
        // If it is overdue, the request waits for the successor's log, and no longer for the time.
        let coming = again.into_iter().chain(answer).filter(|at| *at > node.now);
        Some(coming.fold(self.handover_end(node, handover), Instant::min))
    }

    /// The request to campaign, once the successor has the whole log.
    pub(super) fn poll_handover(&mut self, node: &Node) -> Option<(Member, Message)> {
        // A transfer that took too long ends with the next tick, and asks nobody any more.
        let handover = self.handover.filter(|handover| node.now < self.handover_end(node, *handover))?;
        let Handover { to, asked, mut held_until, .. } = handover;
        let answered = node.now.plus(self.distance(node, to));
        let is_asked = asked.is_some_and(|asked| {
            node.now < asked.plus(node.config.retransmit_after) || answered > held_until
        });
        let is_behind = self.peer(to).is_none_or(|peer| peer.matched < node.log.last().index)
            || ((handover.is_own_choice || handover.needs_fit) && !self.has_answered(node, to))
            || (handover.needs_fit && asked.is_none() && !self.is_fit(node, to));
        if is_asked || is_behind || self.has_recovered(node, &handover) {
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

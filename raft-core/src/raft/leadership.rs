//! The policy that decides who should lead. `handover.rs` carries its decisions out, and `docs/explanation/design.md` describes it for users.
//!
//! Each voter has a [`Rank`]. At each heartbeat, the leader hands over to the best voter if that voter ranks strictly higher than the
//! leader itself. A strict order has no cycles, so the leadership stays in place while the ranks do. One back-off, [`Probations`], slows
//! down the retries of a failed handover and the return of a voter that has left. It never keeps a leader in bad health from leaving.
//!
//! A follower reports its own rank with a [`FitnessReport`](crate::message::FitnessReport) (see `fitness.rs`). The host adds facts that the core can't
//! observe, such as a low disk or a cut link, but it never ranks successors.
//!
//! # Health
//!
//! The times below are those of the default settings.
//!
//! - A leader *must leave* if it has been removed, the host has called `step_down`, its disk has stalled, or its state
//!   machine is damaged. Any voter ranks higher.
//! - A leader is *unfit* if its disk is nearly full, or if its state machine, or its disk compared with those of a
//!   majority, has been far behind for 1.55 s: an eighth of `proposal_timeout` plus an election timeout.
//! - A follower is unfit (`fitness.rs`) once a new command would wait for its state machine for a 32nd of
//!   `proposal_timeout`.
//!
//! A leader tolerates more lag than a follower, so a command that is slow on all members moves nothing. A single query
//! that blocks the leader for 1.55 s does move the leadership. To keep a flood of queries from driving out each leader
//! in turn, a leader that is behind its followers gives queries only a sixteenth of its time.
//!
//! Unless the leader must leave, a successor must also answer, keep up with the log, and be less than an election
//! timeout away. Priorities move nothing during a membership change. Unfit members still vote and campaign.
//!
//! # Stalled disks
//!
//! A write can be old because it waited behind others, or because the disk makes no progress. Only the second case
//! makes a leader step down (`leader.rs`). Shortly before that, the leader looks for a successor, so that nobody waits
//! for an election timeout. It does so only if a majority without it has made durable what its own disk has not, which
//! proves that their disks are ahead. Otherwise a cluster whose disks are all slow would keep changing leaders, and
//! with two voters the successor would need the vote of the stalled disk.
//!
//! # Probation
//!
//! A voter is *on probation* after a handover to it has failed, after it has given up the leadership for its health,
//! for its links or by `step_down`, and after it has lost the leadership without a handover although it has a priority.
//! Meanwhile its priority does not move the leadership, and it is the last choice of the leader whose handover failed.
//! If it left for its health or its links, its reach does not count either. The first probation lasts 30 s and each
//! repetition four times as long, up to 32 minutes. Probations outlast terms, but not restarts. A lost election is
//! forgiven when the host newly reports that the voter reaches more members than its leader.
//!
//! A leader that has handed over for such a reason delays its next campaign by three election timeouts, so that it does
//! not win the leadership back if its successor fails.
//!
//! # Partial partitions
//!
//! A leader may be unable to commit with the voters that it reaches, because one of them has a nearly full or hung
//! disk. It then hands over to any fit voter that reaches a majority without those voters, even one that is on
//! probation or reaches no more voters than the leader.

use alloc::vec::Vec;
use core::cmp::Reverse;
use core::fmt;

use serde::{Deserialize, Serialize};

use super::fitness::Lag;
use super::leader::Leader;
use super::progress::Progress;
use super::{Node, Raft};
use crate::stop::StopReason;
use crate::types::{Index, Instant, Member, Span, Term};

/// The first probation, in election timeouts. Each repetition makes it four times as long.
const PROBATION_TIMEOUTS: u64 = 100;
/// The most repetitions that lengthen a probation. The longest one lasts 32 minutes with the default settings.
const REPETITIONS_MAX: u32 = 3;
/// A leader that is not fit waits for only this many election timeouts before it tries the same successor again.
const URGENT_PROBATION_TIMEOUTS: u64 = 4;
/// A probation is forgotten after this many times its length.
const MEMORY_LENGTHS: u64 = 5;
/// How long [`Raft::handle_outreached`] counts, in election timeouts. raft-node repeats its report every eight.
const OUTREACHED_TIMEOUTS: u64 = 20;
/// A leader whose state machine is damaged stops after this many election timeouts. The others may have no state either, and a restart
/// rebuilds its own from its disk.
const DAMAGED_TIMEOUTS: u64 = 8;
/// A node that should not lead delays its campaigns by this many election timeouts. That covers two pre-votes of the other voters.
const PRECEDENCE_TIMEOUTS: u64 = 3;

/// Why a leader has given up or lost its leadership.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum LeaveReason {
    /// The host called [`Raft::transfer_leadership`].
    Requested,
    /// The host called [`Raft::step_down`], for example because it is about to stop.
    SteppedDown,
    /// The leader is no longer a voter.
    Removed,
    /// Its disk has stopped finishing writes.
    StalledDisk,
    /// Its state machine is damaged.
    DamagedState,
    /// Its state machine is far behind the log.
    SlowStateMachine,
    /// Its disk writes have repeatedly taken longer than an election timeout, while a majority was far ahead.
    SlowDisk,
    /// Its disk is nearly full.
    LowDisk,
    /// Another voter can reach more voters.
    CutLink,
    /// Another voter has a higher [`priority`](crate::Config::priority).
    Priority,
    /// No majority has answered it for an election timeout.
    NoMajority,
    /// It has learned of a higher term.
    HigherTerm,
}

/// When and why a node stopped being the leader. See [`Raft::last_leadership_end`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LeadershipEnd {
    /// The term that the node has led.
    pub term: Term,
    /// Why it no longer leads.
    pub reason: LeaveReason,
    /// The voter that it has asked to take over, if any. Another voter may have won the election.
    pub successor: Option<Member>,
}

/// How well a voter could lead. The fields are compared in their order, and more is better.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    health: Health,
    /// The voter can reach more voters than the leader can.
    reaches_more: bool,
    priority: u8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Health {
    /// It must not go on leading, so any voter is a better leader.
    Unable,
    /// It serves clients badly or not at all, so a fit voter is a better leader.
    Unfit,
    Fit,
}

impl LeaveReason {
    /// Whether the same would probably happen if the node led again. A removed node campaigns only if nobody else can be elected.
    fn is_own_weakness(self) -> bool {
        self == Self::CutLink || (self.health() < Health::Fit && self != Self::Removed)
    }

    /// The health of a leader that leaves for this reason.
    pub(super) fn health(self) -> Health {
        match self {
            Self::SteppedDown | Self::Removed | Self::StalledDisk | Self::DamagedState => Health::Unable,
            Self::SlowStateMachine | Self::SlowDisk | Self::LowDisk => Health::Unfit,
            Self::Requested | Self::CutLink | Self::Priority | Self::NoMajority | Self::HigherTerm => {
                Health::Fit
            }
        }
    }
}

impl fmt::Display for LeaveReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Requested => "a transfer was requested",
            Self::SteppedDown => "it was asked to step down",
            Self::Removed => "it is no longer a voter",
            Self::StalledDisk => "its disk had stalled",
            Self::DamagedState => "its state machine was damaged",
            Self::SlowStateMachine => "its state machine was far behind",
            Self::SlowDisk => "its disk was far behind those of the others",
            Self::LowDisk => "its disk was nearly full",
            Self::CutLink => "another voter could reach more voters",
            Self::Priority => "another voter has a higher priority",
            Self::NoMajority => "no majority answered it",
            Self::HigherTerm => "another member had begun a later term",
        })
    }
}

impl Raft {
    /// Why this node last stopped being the leader, or `None` if that has not happened since it started.
    ///
    /// Only the former leader knows the reason. To explain the latest leader change, ask every member and take the
    /// result with the highest term.
    #[must_use]
    pub fn last_leadership_end(&self) -> Option<LeadershipEnd> {
        self.node.policy.as_ref()?.last_end
    }

    /// The host has found that this voter can reach more voters than this node can.
    pub(crate) fn handle_outreached(&mut self, now: Instant, voter: Member) {
        self.node.advance(now);
        let (now, until) = (self.node.now, self.node.after_timeouts(OUTREACHED_TIMEOUTS));
        // If it has lost an election before, that was with other links.
        if self.node.outreached_by().all(|known| known != voter) {
            self.node.end_probation(voter);
        }
        let verdicts = &mut self.node.policy.get_or_insert_default().outreached_by;
        verdicts.retain(|(member, until)| *member != voter && now < *until);
        verdicts.push((voter, until));
    }

    /// Whether a voter was lately reported to reach more voters than this node.
    #[doc(hidden)]
    #[must_use]
    pub fn is_outreached(&self) -> bool {
        self.node.outreached_by().next().is_some()
    }

    /// Whether this node should not be offered the leadership now, because its last turn did not last.
    #[doc(hidden)]
    #[must_use]
    pub fn is_on_probation(&self) -> bool {
        let has_given_up = self.last_leadership_end().is_some_and(|end| end.reason.is_own_weakness());
        !self.is_leader() && has_given_up && self.node.is_on_probation()
    }
}

/// What the policy remembers across terms. Most nodes never need it, so it is allocated on demand.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Policy {
    probations: Probations,
    /// The voters that reach more voters than this node, each with the time at which that report expires.
    outreached_by: Vec<(Member, Instant)>,
    /// This node's election timer does not start before this time.
    campaigns_from: Instant,
    last_end: Option<LeadershipEnd>,
}

/// The one back-off of the policy. A voter on probation is not offered the leadership, unless the leader must leave at once.
///
/// A leader puts a successor on probation until it sees that successor lead. Otherwise it would choose a voter that can't be elected
/// again and again. A node also puts itself on probation when it was asked to lead and is not elected, and when it gives up for its
/// health or its links. Otherwise a voter whose disk is slow only under a leader's load would take the leadership back each time, from
/// any leader. The same holds for a voter with a priority that loses the leadership without a handover.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Probations(Vec<Probation>);

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Probation {
    member: Member,
    since: Instant,
    length: Span,
}

impl Probations {
    fn of(&self, member: Member) -> Option<&Probation> {
        self.0.iter().find(|probation| probation.member == member)
    }

    fn begin(&mut self, member: Member, now: Instant, election_timeout: Span) {
        let timeouts = |count: u64| count.saturating_mul(election_timeout.0);
        self.0.retain(|Probation { since, length, .. }| now.since(*since).0 / MEMORY_LENGTHS < length.0);
        let (first, longest) =
            (timeouts(PROBATION_TIMEOUTS), timeouts(PROBATION_TIMEOUTS << (2 * REPETITIONS_MAX)));
        let length = self.of(member).map_or(first, |before| before.length.0.saturating_mul(4).min(longest));
        self.end(member);
        self.0.push(Probation { member, since: now, length: Span(length) });
    }

    fn end(&mut self, member: Member) {
        self.0.retain(|probation| probation.member != member);
    }
}

impl Node {
    pub(super) fn after_timeouts(&self, count: u64) -> Instant {
        self.now.plus(Span(count.saturating_mul(self.config.election_timeout.0)))
    }

    pub(super) fn begin_probation(&mut self, member: Member) {
        self.policy.get_or_insert_default().probations.begin(member, self.now, self.config.election_timeout);
    }

    /// Another member has shown that it can be elected.
    pub(super) fn end_probation(&mut self, member: Member) {
        self.policy.iter_mut().for_each(|policy| policy.probations.end(member));
    }

    /// A leader hands over to this node, so its reach is no reason to give the leadership straight back.
    pub(super) fn forget_reach_of(&mut self, leader: Member) {
        self.policy.iter_mut().for_each(|policy| policy.outreached_by.retain(|(voter, _)| *voter != leader));
    }

    /// When a member's probation ends, if it lasts for at most `timeouts_max` election timeouts. The present time if it has none.
    fn probation_end(&self, member: Member, timeouts_max: u64) -> Instant {
        let longest = Span(timeouts_max.saturating_mul(self.config.election_timeout.0));
        let probation = self.policy.as_ref().and_then(|policy| policy.probations.of(member));
        probation.map_or(self.now, |it| it.since.plus(it.length.min(longest)).max(self.now))
    }

    fn is_on_probation(&self) -> bool {
        self.now < self.probation_end(self.identity.member, u64::MAX)
    }

    fn outreached_by(&self) -> impl Iterator<Item = Member> {
        let verdicts = self.policy.iter().flat_map(|policy| &policy.outreached_by);
        verdicts.filter(|(_, until)| self.now < *until).map(|(voter, _)| *voter)
    }

    /// Whether this follower reports its priority. Health and reach rank above the priority, and its leader may not know of them.
    pub(super) fn reports_priority(&self) -> bool {
        self.may_campaign()
            && !self.is_unfit()
            && !self.is_on_probation()
            && self.outreached_by().next().is_none()
    }

    /// Lets the other voters campaign first.
    pub(super) fn put_off_campaigns(&mut self) {
        let from = self.after_timeouts(PRECEDENCE_TIMEOUTS);
        self.policy.get_or_insert_default().campaigns_from = from;
    }

    pub(super) fn campaigns_from(&self) -> Instant {
        self.policy.as_ref().map_or(self.now, |policy| policy.campaigns_from.max(self.now))
    }

    /// Records that this node stops leading. A leader that has left for its health or its links must not win the next election.
    pub(super) fn note_leadership_end(&mut self, end: LeadershipEnd) {
        self.policy.get_or_insert_default().last_end = Some(end);
        let Some(successor) = end.successor else {
            // Its campaign is not delayed, because no other voter may have the log to be elected.
            if end.reason.is_own_weakness() || self.config.priority > 0 {
                self.begin_probation(self.identity.member);
            }
            return;
        };
        self.begin_probation(successor);
        if end.reason.is_own_weakness() {
            self.begin_probation(self.identity.member);
            self.put_off_campaigns();
        }
    }
}

impl Leader {
    /// Runs the policy. It is called when the leader takes office, and at each heartbeat.
    pub(super) fn review_leadership(&mut self, node: &mut Node) {
        self.score_disk(node);
        if self.handover.is_some() {
            return;
        }
        let trouble = self.trouble(node);
        let has_waited = |timeouts| node.now.since(self.since).0 / timeouts >= node.config.election_timeout.0;
        if node.applying.is_damaged() && (node.is_sole_voter() || has_waited(DAMAGED_TIMEOUTS)) {
            return node.stop(StopReason::Damaged);
        }
        let priority = node.config.priority;
        let own =
            Rank { health: trouble.map_or(Health::Fit, LeaveReason::health), reaches_more: false, priority };
        let has_rival = node.outreached_by().next().is_some()
            || self.peers.iter().any(|(_, peer)| peer.report.priority(node) > priority);
        // The followers of a new leader need time to report how they are.
        if own.health != Health::Unable && !(has_waited(1) && (trouble.is_some() || has_rival)) {
            return;
        }
        let timeouts_max = if trouble.is_some() { URGENT_PROBATION_TIMEOUTS } else { u64::MAX };
        let is_better = |voter| {
            let rank = self.rank(node, voter);
            let is_able = rank.health == Health::Fit && self.is_ready(node, voter);
            rank > own
                && (is_able || own.health == Health::Unable)
                && node.probation_end(voter, timeouts_max) <= node.now
        };
        let Some(to) = self.best_successor(node, &|voter| is_better(voter).then_some(0)) else { return };
        let gain =
            if self.rank(node, to).reaches_more { LeaveReason::CutLink } else { LeaveReason::Priority };
        self.begin_handover(node, to, trouble.unwrap_or(gain));
    }

    /// Hands over without waiting for a heartbeat or a probation, if this leader will soon have to step down in any case.
    pub(super) fn hand_over_if_leaving(&mut self, node: &Node) {
        if self.handover.is_none()
            && let Some(reason) = self.reason_to_leave(node)
            && let Some(to) = self.best_successor(node, &|_| Some(0))
        {
            self.begin_handover(node, to, reason);
        }
    }

    fn reason_to_leave(&self, node: &Node) -> Option<LeaveReason> {
        // Its removal is committed (thesis §4.2.2), or it was elected as a learner.
        if !node.is_needed_voter() && self.change.is_none() {
            return Some(LeaveReason::Removed);
        }
        // Unless a majority without this node is ahead of its disk, the next leader would be no better off, or could not be elected.
        let is_outpaced = || self.agreed(node, Index(0)) >= node.durability.oldest_log_through();
        (self.is_stalled(node) && is_outpaced()).then_some(LeaveReason::StalledDisk)
    }

    /// What keeps this leader from being fit. It tolerates more lag than a follower does, so that a load that slows all members
    /// down moves no leadership.
    pub(super) fn trouble(&self, node: &Node) -> Option<LeaveReason> {
        if node.applying.is_damaged() {
            Some(LeaveReason::DamagedState)
        } else if node.lag == Lag::Far {
            Some(LeaveReason::SlowStateMachine)
        } else if self.slow_disk_score > 0 && self.slow_disk_score == slow_disk_score_max(node) {
            Some(LeaveReason::SlowDisk)
        } else {
            (node.is_disk_low && !node.are_voters_low).then_some(LeaveReason::LowDisk)
        }
    }

    /// Commands are admitted as others end, so even a disk that is too slow for the load catches up now and then. Hence a score.
    fn score_disk(&mut self, node: &Node) {
        let is_slow = |age: Span| age.max(node.durability.last_took()) > node.config.election_timeout;
        let middle = node.durability.log_durable().0.midpoint(node.log.last().index.0);
        self.slow_disk_score =
            if node.oldest_write().is_some_and(is_slow) && self.agreed(node, Index(0)).0 > middle {
                self.slow_disk_score.saturating_add(1).min(slow_disk_score_max(node))
            } else {
                self.slow_disk_score.saturating_sub(1)
            };
    }

    fn rank(&self, node: &Node, voter: Member) -> Rank {
        let is_reported = node.outreached_by().any(|member| member == voter);
        // A priority is not worth the restart of a membership change.
        let peer = self.peer(voter).filter(|_| self.change.is_none());
        Rank {
            health: if self.is_fit(node, voter) { Health::Fit } else { Health::Unfit },
            reaches_more: is_reported && self.has_silent_voter(node) && !self.is_slow(node, voter),
            priority: peer.map_or(0, |peer| peer.report.priority(node)),
        }
    }

    /// Whether a handover to this voter can be expected to succeed at once.
    fn is_ready(&self, node: &Node, voter: Member) -> bool {
        // A voter that lacks the entry at which this state machine stands may be as slow, and not know it yet.
        let next = node.commit.min(node.applying.applied.next());
        let keeps_up = |peer: &Progress| {
            peer.matched >= next || (peer.is_sent_through(node.commit) && self.is_prompt(node, voter))
        };
        let is_near = |peer: &Progress| peer.round_trip.link() < node.config.election_timeout;
        self.has_answered(node, voter) && self.peer(voter).is_some_and(|peer| keeps_up(peer) && is_near(peer))
    }

    /// The one ranking of successors. `cost` returns none for a voter that is out of the question. Otherwise it decides between voters
    /// that are equally good, and the lowest cost wins.
    pub(super) fn best_successor(&self, node: &Node, cost: &dyn Fn(Member) -> Option<u64>) -> Option<Member> {
        // A leader does not know why its predecessors left. So weak leaders pass the leadership around a ring of all equal voters.
        let is_weak = self.trouble(node).is_some() || self.is_stalled(node);
        let candidate = |voter: Member| {
            let peer = self.peer(voter).filter(|peer| !peer.is_under_repair())?;
            let cost = cost(voter).filter(|_| self.is_heard(node, voter) && !self.is_requester(voter))?;
            let rank = self.rank(node, voter);
            let is_there = (rank.health, self.has_answered(node, voter));
            let may_win = (Reverse(node.probation_end(voter, u64::MAX)), self.is_ready(node, voter));
            let is_next = is_weak && voter < node.identity.member;
            Some((is_there, may_win, rank, Reverse(cost), peer.matched, is_next, voter))
        };
        node.configuration().voters.iter().filter_map(candidate).max().map(|(.., voter)| voter)
    }

    /// Whether the policy would leave the leadership with this voter, if the host wished to move it there.
    #[cfg(feature = "groups")]
    pub(super) fn accepts_wish(&self, node: &Node, voter: Member, is_leaving: bool) -> bool {
        let rank = self.rank(node, voter);
        let has_log = self.peer(voter).is_some_and(|peer| peer.matched >= node.commit.max(self.term_start));
        rank.health == Health::Fit && has_log && (is_leaving || rank.priority >= node.config.priority)
    }
}

/// A disk counts as slow once it has lagged for about as long as a state machine may.
fn slow_disk_score_max(node: &Node) -> u16 {
    u16::try_from(node.far().0 / node.config.heartbeat_interval.0).unwrap_or(u16::MAX).saturating_add(2)
}

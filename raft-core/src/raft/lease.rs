//! Reads without a round of messages (thesis §6.4.1), for clusters that trust their clocks.
//!
//! With its answer to a round, a voter may grant a time in which it helps no other candidate (`grant.rs`). While the grants of a
//! majority of each half run, nobody else can be elected. Until then the leader has a lease, and answers its own reads alone.
//!
//! - The leader assumes nothing about the settings of others. It shortens each grant to its own election timeout, after which it
//!   would step down.
//! - The time counts from the beginning of the round, since a follower may have received it at once.
//! - The configuration in force at each read says whose answers count.
//! - A clock that was set back hides how much time has passed: only rounds that begin afterwards count.
//! - The successor that a leader has asked to campaign needs nobody's patience. From then on there is no lease in that term.
//! - Followers ask the leader, and the leader starts a round for them.

use alloc::collections::VecDeque;

use serde::{Deserialize, Serialize};

use super::leader::Leader;
use super::role::Role;
use super::{Node, Raft};
use crate::invariant::{Checked, check};
use crate::types::{Instant, Member, Round, Span};

/// A lease is known to this part of an election timeout: when more rounds begin, only some of their times are kept. It is known to a
/// heartbeat interval at least, because the grants may be much shorter than the leader's own timeout.
const SHARES: u64 = 16;
const PPM: u128 = 1_000_000;

/// When a leader's last rounds began.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Lease {
    /// Ascending. No round that began between two of them is here.
    begun: VecDeque<(Round, Instant)>,
    /// How often the clock had been set back then.
    set_backs: u64,
    /// A successor was asked to campaign.
    pub(super) is_given_up: bool,
}

impl Lease {
    /// Notes that a round begins.
    pub(super) fn begin(&mut self, node: &Node, round: Round) {
        if node.config.lease_drift_ppm.is_none() {
            return;
        }
        if self.set_backs != node.set_backs {
            self.begun.clear();
            self.set_backs = node.set_backs;
        }
        let timeout = node.config.election_timeout;
        while self.begun.front().is_some_and(|(_, at)| node.now.since(*at) >= timeout) {
            self.begun.pop_front();
        }
        let step = node.config.heartbeat_interval.min(Span(timeout.0 / SHARES));
        if self.begun.back().is_none_or(|(_, at)| node.now.since(*at) >= step) {
            self.begun.push_back((round, node.now));
        }
    }

    /// From now on, only later rounds count.
    pub(super) fn forget_rounds(&mut self) {
        self.begun.clear();
    }

    /// A mistake: the rounds seem to have begun later.
    #[cfg(test)]
    pub(super) fn delay(&mut self, to: Instant) {
        self.begun.iter_mut().for_each(|(_, at)| *at = to);
    }

    /// A time at which the round had not begun yet, and close to when it did; none if that was too long ago.
    fn before(&self, round: Round) -> Option<Instant> {
        let later = self.begun.partition_point(|(begun, _)| *begun <= round);
        later.checked_sub(1).map(|last| self.begun[last].1)
    }

    /// For a leader in this round.
    pub(super) fn check_invariants(&self, node: &Node, round: Round) -> Checked {
        check(
            self.begun.iter().is_sorted_by(|a, b| a.0 < b.0 && a.1 <= b.1),
            "the rounds of a lease are in order",
        )?;
        check(
            self.begun.back().is_none_or(|(last, at)| *last <= round && *at <= node.now),
            "a lease counts from rounds that have begun",
        )?;
        check(!node.is_quiet || self.begun.is_empty(), "a quiet leader has no lease")
    }
}

impl Leader {
    /// Until when nobody else can lead, by this node's clock.
    fn lease_end(&self, node: &Node, now: Instant) -> Option<Instant> {
        let drift = u128::from(node.config.lease_drift_ppm?);
        if self.lease.is_given_up || self.lease.set_backs != node.set_backs {
            return None;
        }
        let me = node.identity.member;
        let lasts = |Span(grant)| Span(grant - (u128::from(grant) * drift).div_ceil(PPM) as u64);
        let bound_until = |member: Member| {
            if member == me {
                return Some(now.plus(lasts(node.config.election_timeout)));
            }
            let (round, grant) = self.peer(member)?.grant;
            Some(self.lease.before(round)?.plus(lasts(grant.min(node.config.election_timeout))))
        };
        node.configuration().quorum_value(bound_until)
    }

    /// What follows from a lease, by other records than the times of the rounds.
    pub(super) fn assert_lease(&self, node: &Node) {
        assert!(
            node.log.term_at(node.commit) == Some(node.hard_state.term),
            "a lease begins with the term's first commit"
        );
        assert!(!node.is_quiet, "a lease needs a time that passes");
        assert!(!self.has_asked_successor(), "a lease ends when a successor is asked");
        assert!(
            node.configuration().is_quorum(|member| self.is_heard(node, member)),
            "a lease rests on recent answers of a majority"
        );
    }

    /// Whether this leader may answer a read alone at this time.
    pub(super) fn has_lease(&self, node: &Node, now: Instant) -> bool {
        node.commit >= self.term_start && self.lease_end(node, now).is_some_and(|end| now < end)
    }
}

impl Raft {
    /// Whether this node is the leader and holds a lease at `now`, so that it would answer a read without contacting a
    /// quorum. See [`Config::lease_drift_ppm`](crate::Config::lease_drift_ppm).
    #[must_use]
    pub fn has_lease(&self, now: Instant) -> bool {
        let Role::Leader(leader) = &self.role else { return false };
        let later = self.node.time_at(now);
        self.node.stopped.is_none() && now >= self.node.reading && leader.has_lease(&self.node, later)
    }
}

//! Configurations, single or joint (Raft §6), and the rules for majorities.

mod member_set;
mod target;

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::collections;
use crate::types::{Epoch, FeatureLevel, Member, NodeId, VoteDecision};
pub use member_set::MemberSet;
pub use target::Target;

/// The members of a cluster. A configuration is joint while `outgoing` is not empty. Then every decision needs a majority of
/// `voters` *and* a majority of `outgoing` (Raft §6).
#[derive(Clone, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Configuration {
    /// The members that vote; in a joint configuration, its new half.
    pub voters: MemberSet,
    /// The old half of a joint configuration; otherwise empty.
    pub outgoing: MemberSet,
    /// The members that receive the log and do not vote.
    pub learners: MemberSet,
    /// The address of each member, in the format of the host's transport ("10.0.0.1:7000"). The core never reads it.
    #[serde(deserialize_with = "collections::ascending_map")]
    pub addresses: BTreeMap<Member, String>,
    /// The cluster's epoch. It changes only in [`found_anew`](crate::journal::found_anew).
    pub epoch: Epoch,
    /// The feature level of the cluster: see [`Raft::change_feature_level`](crate::Raft::change_feature_level).
    pub feature_level: FeatureLevel,
}

/// Halves of up to this many voters are counted without allocating.
const INLINE_VOTERS: usize = 9;

impl Configuration {
    /// Creates a non-joint configuration with these voters, at the latest feature level.
    #[must_use]
    pub fn of_voters(voters: impl IntoIterator<Item = Member>) -> Configuration {
        let voters = voters.into_iter().collect();
        Configuration { voters, feature_level: FeatureLevel::LATEST, ..Configuration::default() }
    }

    /// Whether the configuration is joint, so that every decision needs two majorities.
    #[must_use]
    pub fn is_joint(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// Whether the member votes in either half.
    #[must_use]
    pub fn is_voter(&self, member: Member) -> bool {
        self.voters.contains(member) || self.outgoing.contains(member)
    }

    /// Whether the configuration names the member, in any role.
    #[must_use]
    pub fn names(&self, member: Member) -> bool {
        self.is_voter(member) || self.learners.contains(member)
    }

    /// All members in ascending order, each once.
    pub fn members(&self) -> impl Iterator<Item = Member> + '_ {
        let mut all: Vec<Member> = self.voters.iter().chain(&self.outgoing).chain(&self.learners).collect();
        all.sort_unstable();
        all.dedup();
        all.into_iter()
    }

    /// The number of [members](Configuration::members). Each event asks for it, so the usual case does not list them.
    #[inline]
    pub(crate) fn member_count(&self) -> usize {
        if self.is_joint() { self.members().count() } else { self.voters.len() + self.learners.len() }
    }

    /// The current incarnation of a server, if the configuration names it.
    #[must_use]
    pub fn member(&self, id: NodeId) -> Option<Member> {
        // Called for every message: no allocation.
        let mut all = self.voters.iter().chain(&self.outgoing).chain(&self.learners);
        all.find(|member| member.id == id)
    }

    /// Whether the members for which `holds` is true are a majority of each half.
    #[must_use]
    pub fn is_quorum(&self, mut holds: impl FnMut(Member) -> bool) -> bool {
        let mut majority = |half: &MemberSet| {
            let count = half.iter().filter(|member| holds(*member)).count();
            count * 2 > half.len()
        };
        majority(&self.voters) && (self.outgoing.is_empty() || majority(&self.outgoing))
    }

    /// Whether the votes elect a leader: each half needs a majority of granted votes. One
    /// [`GrantedUnchecked`](VoteDecision::GrantedUnchecked) vote may count in a half with an even number of voters, none in
    /// an odd half.
    ///
    /// A leader must have every committed entry (Raft §5.4). A majority acknowledged each of these entries, so it is enough
    /// that one node of that majority compared its log with the candidate's. Two majorities of `2k` voters share at least two
    /// nodes, since `(k + 1) + (k + 1) = 2k + 2`. If one of the two could not compare the logs, the other one did. Two
    /// majorities of an odd half may share only one node, so no unchecked vote counts there.
    ///
    /// A [`GrantedByCopy`](VoteDecision::GrantedByCopy) vote is unchecked too, unless every voter of the half has compared
    /// the logs and granted its vote. The candidate then has the newest log that exists. This lets a cluster elect a leader
    /// after all its directories were copied to new disks.
    #[must_use]
    pub fn elects(&self, mut decision: impl FnMut(Member) -> VoteDecision) -> bool {
        let mut majority = |half: &MemberSet| {
            let (mut checked, mut unchecked, mut copies) = (0, 0, 0);
            for member in half {
                match decision(member) {
                    VoteDecision::Granted => checked += 1,
                    VoteDecision::GrantedUnchecked => unchecked += 1,
                    VoteDecision::GrantedByCopy => copies += 1,
                    VoteDecision::Refused => {}
                }
            }
            let counted = if half.len().is_multiple_of(2) { (unchecked + copies).min(1) } else { 0 };
            (checked + counted) * 2 > half.len() || (copies > 0 && checked + copies == half.len())
        };
        majority(&self.voters) && (self.outgoing.is_empty() || majority(&self.outgoing))
    }

    /// The highest value that a majority of each half has reached. The commit rule uses it.
    ///
    /// Without voters, the result is the default (lowest) value.
    #[must_use]
    pub fn quorum_value<T: Ord + Copy + Default>(&self, mut value: impl FnMut(Member) -> T) -> T {
        let incoming = majority_value(&self.voters, &mut value);
        if self.outgoing.is_empty() {
            incoming
        } else {
            incoming.min(sorted_value(&self.outgoing, &mut value))
        }
    }
}

/// The highest value that a majority of one half has reached. Each acknowledgement asks this, mostly of three or five voters.
#[inline(always)]
fn majority_value<T: Ord + Copy + Default>(half: &MemberSet, value: &mut impl FnMut(Member) -> T) -> T {
    let median = |a: T, b: T, c: T| a.min(b).max(a.max(b).min(c));
    match *half.as_slice() {
        [a] => value(a),
        [a, b, c] => median(value(a), value(b), value(c)),
        [a, b, c, d, e] => {
            let [a, b, c, d, e] = [value(a), value(b), value(c), value(d), value(e)];
            // Neither the lowest nor the highest of four is the median of five.
            median(a.min(b).max(c.min(d)), a.max(b).min(c.max(d)), e)
        }
        _ => sorted_value(half, value),
    }
}

/// The same for any number of voters.
#[inline(never)]
fn sorted_value<T: Ord + Copy + Default>(half: &MemberSet, value: &mut impl FnMut(Member) -> T) -> T {
    let mut inline = [T::default(); INLINE_VOTERS];
    let mut heap = Vec::new();
    let values = match inline.get_mut(..half.len()) {
        Some(values) => values,
        None => {
            heap.resize(half.len(), T::default());
            &mut heap[..]
        }
    };
    for (slot, member) in values.iter_mut().zip(half) {
        *slot = value(member);
    }
    values.sort_unstable_by(|a, b| b.cmp(a));
    values.get(values.len() / 2).copied().unwrap_or_default()
}

//! Compares the states of the members, so that no replica differs from the others for good and unnoticed: because `apply` is not
//! deterministic, a machine's memory is bad, or a data directory was set back.
//!
//! The replicas take their digests after the same entry, and send them to each other. They do so at each multiple of `digest_every`, and
//! at the indexes that the leader announces ([`rounds`]). [`taking`] computes a digest, and [`stability`] prevents false alarms.
//!
//! Each replica judges itself. No leader decides for it, so that the leader is judged too, and a change of the leader loses nothing:
//! 1. What is committed never changes. So correct replicas have equal digests after the same entry, in every term and boot, and a
//!    message is as true late or doubled as it is in time.
//! 2. A replica stops when a majority of each half of the configuration in force has sent it one digest, and its own is another
//!    one. Each member speaks for itself alone, so a single member can't stop another, unless it is the only voter.
//! 3. Without a majority for one digest nobody knows who is wrong. Then nobody stops, and the difference is reported.
//! 4. A restored snapshot replaces the state. The replica forgets the digests of the state before, so no late message about that
//!    state stops it.
//! 5. A leader's snapshot is a copy, and no second opinion: with it, one wrong state would outvote the right one. A replica that got
//!    one sends no digests until it has compared some, and nobody has differed. A restart forgets that the state is a copy.
//!
//! A replica that receives a digest which differs from its own sends its own back once, so that the sender has both. The digest covers the
//! session table too, because members with different limits would answer retries differently.

mod rounds;
mod stability;
mod taking;

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use self::rounds::Rounds;
use self::stability::Stability;
pub(super) use self::taking::Taking;
pub use self::taking::{Comparison, HashJob, Measured};
use super::{Replica, StateMachine, StopReason};
use crate::error::Violation;
use crate::invariant::{Checked, check};
use crate::membership::Configuration;
use crate::message::{Envelope, Message, StateDigest};
use crate::types::{Boot, Index, Instant, LogId, Member};

/// How many digests a replica remembers of each member. A replica that lags further behind is compared once it has caught up.
const KEPT: usize = 64;

/// A copy of a leader's state is a witness once so many of its digests have met equal ones, and the last so many no other one.
const AGREEMENTS: usize = 3;
/// If nobody sends digests, because all states are copies, it is one after so many of its own.
const UNHEARD_MAX: usize = 16;

/// The last digests of each member, this one included.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[repr(C)] // A visit of a group prefetches only the first fields.
pub(super) struct Digests {
    stability: Stability,
    rounds: Rounds,
    members: BTreeMap<Member, Taken>,
    /// The last index of the snapshot that was on the disk at the start.
    started_from: Index,
    /// The state is a copy of a leader's, and no witness yet.
    is_copy: bool,
    /// The entry of the configuration by which the digests were judged.
    judged_by: Option<LogId>,
}

/// The digests that a member took in one boot, in the order of their indexes. Invariant: at most [`KEPT`].
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Taken {
    boot: Boot,
    digests: Vec<StateDigest>,
}

impl Taken {
    fn find(&self, index: Index) -> Result<usize, usize> {
        self.digests.binary_search_by_key(&index, |digest| digest.last.index)
    }

    fn last_index(&self) -> Option<Index> {
        self.digests.last().map(|digest| digest.last.index)
    }
}

/// The result of comparing the digests after one entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    /// Too few voters have sent theirs.
    Open,
    /// A majority of each half has the digest of this replica, or one that does not contradict it.
    Agreed,
    /// A majority of each half has this one instead.
    Outvoted(StateDigest),
    /// No digest can get a majority.
    Split,
}

impl Digests {
    pub(super) fn new(started_from: Index, now: Instant, is_joining: bool) -> Digests {
        Digests { started_from, rounds: Rounds::new(now, is_joining), ..Digests::default() }
    }

    /// A snapshot through this index replaces the state.
    pub(super) fn note_restored(&mut self, last: Index, was_damaged: bool) {
        self.is_copy = was_damaged || last > self.started_from;
    }

    /// Whether the digests of member `own` have been compared for long enough, and nobody has other ones.
    fn is_confirmed(&self, own: Member) -> bool {
        let Some(taken) = self.members.get(&own) else { return false };
        let meets = |ours: &StateDigest, is_equal: bool| {
            let others = self.members.keys().filter(|member| **member != own);
            others
                .filter_map(|other| self.get(*other, ours.last.index))
                .any(|theirs| theirs.contradicts(*ours) != is_equal)
        };
        let is_disputed = taken.digests.iter().rev().take(AGREEMENTS).any(|ours| meets(ours, false));
        let agreements = taken.digests.iter().filter(|ours| meets(ours, true)).count();
        !is_disputed && (agreements >= AGREEMENTS || taken.digests.len() >= UNHEARD_MAX)
    }

    /// Stores a digest. Returns whether it was unknown.
    fn store(&mut self, member: Member, boot: Boot, digest: StateDigest) -> bool {
        let taken = self.members.entry(member).or_default();
        if boot != taken.boot {
            // The member has restarted, and may have another state now.
            *taken = Taken { boot, digests: Vec::new() };
        }
        match taken.find(digest.last.index) {
            Ok(at) => core::mem::replace(&mut taken.digests[at], digest) != digest,
            Err(at) => {
                taken.digests.reserve_exact(1);
                taken.digests.insert(at, digest);
                taken.digests.drain(..taken.digests.len().saturating_sub(KEPT));
                true
            }
        }
    }

    fn get(&self, member: Member, index: Index) -> Option<StateDigest> {
        let taken = self.members.get(&member)?;
        taken.find(index).ok().map(|at| taken.digests[at])
    }

    /// Compares the digest of member `own` with those of the others.
    fn judge(&self, own: Member, ours: StateDigest, configuration: &Configuration) -> Verdict {
        let index = ours.last.index;
        let of = |member| self.get(member, index);
        let all = || self.members.keys().filter_map(|member| of(*member));
        let has_majority =
            |digest: &StateDigest| configuration.is_quorum(|member| of(member) == Some(*digest));
        if let Some(digest) = all().find(has_majority) {
            return if digest.contradicts(ours) { Verdict::Outvoted(digest) } else { Verdict::Agreed };
        }
        // During an upgrade, each member may have another method.
        if !all().any(|one| all().any(|other| one.contradicts(other))) {
            let has_heard_enough = configuration.is_quorum(|member| of(member).is_some());
            return if has_heard_enough { Verdict::Agreed } else { Verdict::Open };
        }
        // A voter that was silent at the index before, too, may be down. It is not waited for.
        let taken =
            self.members.get(&own).and_then(|taken| taken.digests.iter().rfind(|it| it.last.index < index));
        let may_come = |member| {
            of(member).is_none() && taken.is_none_or(|before| self.get(member, before.last.index).is_some())
        };
        let may_win = |digest: StateDigest| {
            configuration.is_quorum(|member| of(member) == Some(digest) || may_come(member))
        };
        if all().any(may_win) { Verdict::Open } else { Verdict::Split }
    }

    /// Frees the digests that a majority has agreed with. A copy needs them to become a witness.
    #[cfg(feature = "groups")]
    pub(super) fn forget_agreed(&mut self) {
        let agreed = self.rounds.agreed();
        if self.is_copy || self.members.is_empty() {
            return;
        }
        self.members.retain(|_, taken| taken.last_index() > Some(agreed));
        if self.members.is_empty() {
            self.members = BTreeMap::new(); // An emptied map keeps its last node.
        }
    }

    pub(super) fn check_invariants(&self) -> Checked {
        self.members.values().try_for_each(|taken| {
            check(taken.digests.len() <= KEPT, "the digests of a member are bounded")?;
            check(
                taken.digests.is_sorted_by(|a, b| a.last.index < b.last.index),
                "the digests of a member are in order",
            )
        })
    }
}

impl<S: StateMachine> Replica<S> {
    /// The state digest that this replica computed after the entry at `index`, if it computed one there recently. See
    /// [`ReplicaConfig::digest_every`](super::ReplicaConfig::digest_every).
    #[must_use]
    pub fn digest_at(&self, index: Index) -> Option<StateDigest> {
        self.digests.get(self.raft.identity().member, index)
    }

    /// Takes the digest of the state after its last entry, and sends it to the other members.
    ///
    /// # Errors
    /// A majority has already sent another digest: this replica must stop.
    pub(super) fn take_digest(&mut self, ours: StateDigest) -> Result<(), StopReason> {
        let (own, ours) = (self.raft.identity().member, self.isolate_if_unstable(ours));
        self.digests.is_copy = self.digests.is_copy && !self.digests.is_confirmed(own);
        self.digests.store(own, self.raft.boot(), ours);
        self.digests.rounds.note_taken(ours.last.index);
        if let Verdict::Outvoted(theirs) = self.compare(ours) {
            return Err(StopReason::Differs { ours, theirs });
        }
        self.send_to_others(ours);
        self.compare_with_leader(ours);
        Ok(())
    }

    /// The state was replaced: its earlier digests say nothing about it.
    pub(super) fn forget_own_digests(&mut self) {
        self.digests.members.remove(&self.raft.identity().member);
        self.digests.rounds.note_replaced();
    }

    /// The index of this replica's newest digest, or 0.
    fn last_digest(&self) -> Index {
        let taken = self.digests.members.get(&self.raft.identity().member);
        taken.and_then(Taken::last_index).unwrap_or_default()
    }

    /// Takes the digest of another member.
    ///
    /// # Errors
    /// It differs from this replica's, and no majority agrees on one.
    pub(super) fn handle_digest(
        &mut self,
        envelope: &Envelope,
        theirs: StateDigest,
    ) -> Result<(), Violation> {
        let (from, configuration) = (envelope.from, self.raft.configuration());
        if !configuration.names(from) {
            return Ok(());
        }
        let own = self.raft.identity().member;
        self.digests.members.retain(|member, _| *member == own || configuration.names(*member));
        let is_new = self.digests.store(from, envelope.from_boot, theirs);
        let Some(ours) = self.digest_at(theirs.last.index) else { return Ok(()) };
        let verdict = self.compare(ours);
        self.compare_with_leader(ours);
        if !ours.contradicts(theirs) {
            return Ok(());
        }
        if is_new {
            // The first copy of ours may be lost, or have come before that member's restart.
            self.send_digest(from, ours);
        }
        match verdict {
            Verdict::Open | Verdict::Agreed => Ok(()),
            Verdict::Outvoted(theirs) => {
                self.stop(StopReason::Differs { ours, theirs });
                Ok(())
            }
            Verdict::Split => Err(Violation::StatesDiffer { member: from, ours, theirs }),
        }
    }

    /// Judges the digests again if the configuration is another one: those that are here may be of a majority now. In an idle cluster
    /// no others come. Returns whether this replica has stopped.
    pub(super) fn judge_by_new_members(&mut self) -> bool {
        let own = self.raft.identity().member;
        if !self.digests.members.contains_key(&own) {
            return false;
        }
        let entry = self.raft.configurations().last().and_then(|(at, _)| self.raft.id_at(*at));
        if core::mem::replace(&mut self.digests.judged_by, entry) == entry {
            return false;
        }
        self.stop_if_outvoted()
    }

    /// Judges all of this replica's digests again. Returns whether it has stopped.
    fn stop_if_outvoted(&mut self) -> bool {
        let taken = self.digests.members.get(&self.raft.identity().member).cloned().unwrap_or_default();
        let reason = taken.digests.into_iter().rev().find_map(|ours| match self.compare(ours) {
            Verdict::Outvoted(theirs) => Some(StopReason::Differs { ours, theirs }),
            Verdict::Open | Verdict::Agreed | Verdict::Split => None,
        });
        reason.map(|reason| self.stop(reason)).is_some()
    }

    /// Judges a digest, and notes an agreement. A difference stays open until the digest is known to be stable.
    fn compare(&mut self, ours: StateDigest) -> Verdict {
        let verdict = self.judge(ours);
        match verdict {
            Verdict::Agreed if self.digests.rounds.note_agreed(ours.last.index) => {
                if self.digests.stability == Stability::Stable {
                    self.digests.stability = Stability::Unchecked;
                }
            }
            Verdict::Outvoted(_) | Verdict::Split if !self.is_trusted(ours) => return Verdict::Open,
            Verdict::Open | Verdict::Agreed | Verdict::Outvoted(_) | Verdict::Split => {}
        }
        verdict
    }

    fn judge(&self, ours: StateDigest) -> Verdict {
        if self.may_lack_data() {
            return Verdict::Open; // It takes the leader's state instead of stopping.
        }
        self.digests.judge(self.raft.identity().member, ours, self.raft.configuration())
    }

    fn send_to_others(&mut self, digest: StateDigest) {
        self.others().into_iter().for_each(|to| self.send_digest(to, digest));
    }

    fn send_digest(&mut self, to: Member, digest: StateDigest) {
        if !self.digests.is_copy && !self.is_joining() {
            self.send(to, Message::StateDigest(digest));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{Incarnation, NodeId, Term};

    const AT: Index = Index(20);

    fn member(id: u64) -> Member {
        Member { id: NodeId(id), incarnation: Incarnation(1) }
    }

    fn digest(index: Index, state: u64) -> StateDigest {
        StateDigest { last: LogId { term: Term(1), index }, state, sessions: 0, method: 0 }
    }

    /// The judgement of member 1, whose state is 6, when these members have sent these states.
    fn judge(configuration: &Configuration, states: &[(u64, u64)]) -> Verdict {
        let mut digests = Digests::default();
        for (id, state) in states {
            digests.store(member(*id), Boot(1), digest(AT, *state));
        }
        digests.judge(member(1), digest(AT, 6), configuration)
    }

    #[test]
    fn a_joint_configuration_needs_both_majorities() {
        let set = |ids: [u64; 3]| ids.map(member).into_iter().collect();
        let joint =
            Configuration { voters: set([1, 2, 3]), outgoing: set([3, 4, 5]), ..Configuration::default() };
        let both = Verdict::Outvoted(digest(AT, 7));
        assert_eq!(judge(&joint, &[(1, 6), (2, 7), (3, 7)]), Verdict::Open, "4 and 5 may decide");
        assert_eq!(judge(&joint, &[(1, 6), (2, 7), (3, 7), (4, 7)]), both);
        assert_eq!(
            judge(&joint, &[(1, 6), (2, 6), (4, 7), (5, 7)]),
            Verdict::Split,
            "a majority against the other"
        );
    }

    #[test]
    fn states_are_compared_only_by_the_same_method_and_sessions_always() {
        let voters = Configuration::of_voters([1, 2, 3].map(member));
        let judge = |others: [StateDigest; 2]| {
            let mut digests = Digests::default();
            for (id, digest) in (1..).zip([digest(AT, 6), others[0], others[1]]) {
                digests.store(member(id), Boot(1), digest);
            }
            digests.judge(member(1), digest(AT, 6), &voters)
        };
        let by = |method| StateDigest { method, ..digest(AT, 7) };
        assert_eq!(judge([by(1), by(1)]), Verdict::Agreed);
        assert_eq!(judge([by(1), by(2)]), Verdict::Agreed);
        assert_eq!(judge([by(0), by(1)]), Verdict::Split);
        let other_sessions = StateDigest { sessions: 1, ..by(1) };
        assert_eq!(judge([other_sessions; 2]), Verdict::Outvoted(other_sessions));
    }

    #[test]
    fn what_a_member_said_before_its_restart_counts_no_more() {
        let mut digests = Digests::default();
        assert!(digests.store(member(2), Boot(1), digest(AT, 7)));
        assert!(!digests.store(member(2), Boot(1), digest(AT, 7)), "a copy");
        assert!(digests.store(member(2), Boot(2), digest(Index(10), 7)));
        assert_eq!(digests.get(member(2), AT), None);
    }

    #[test]
    fn the_last_digests_are_kept_and_no_more() {
        let mut digests = Digests::default();
        let last = KEPT as u64 + 5;
        for index in 1..=last {
            digests.store(member(2), Boot(1), digest(Index(index), 7));
        }
        assert_eq!(digests.members[&member(2)].digests.len(), KEPT);
        assert!(digests.get(member(2), Index(5)).is_none() && digests.get(member(2), Index(last)).is_some());
    }
}

//! Adds, replaces or removes one member.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use raft_core::{Configuration, Member, MemberSet, NodeId, Target};
use serde::{Deserialize, Serialize};

/// A change of one member. Its result does not depend on how often it is made, or on how far an earlier try has come.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Amendment {
    /// The number of the member that goes.
    pub leaving: Option<NodeId>,
    /// The member that comes, with the text of its [`Contact`](crate::Contact). An empty text adds no address, as in a multi-Raft group.
    pub newcomer: Option<(Member, String)>,
    /// The newcomer gets no vote.
    pub is_learner: bool,
}

/// Why a call to add, replace or remove a member failed. It is safe to repeat the call after any of these errors.
// Append-only: the position of a variant is its number on the wire.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
pub enum MemberError {
    /// This existing member already has the new member's id.
    #[error("{0} has the newcomer's number; replace that member, or choose another number")]
    Taken(Member),
    /// There is no voter with this id to replace.
    #[error("{0} is no voter; add the newcomer instead")]
    NoSuchVoter(NodeId),
    /// The newcomer has no address, or its key can't be used.
    #[error("{0}")]
    Contact(String),
    /// The member is the last voter.
    #[error("this is the last voter; add another one first")]
    LastVoter,
    /// Too few of the remaining voters respond, so the cluster would lose its majority.
    #[error("too few of the remaining voters answer; start them, or remove a dead voter first")]
    NoQuorum,
    /// The new member did not catch up within `catch_up_timeout`, or too many of the remaining voters are silent,
    /// lagging or low on disk space.
    #[error(
        "the newcomer did not catch up, or too few voters answered and kept up; check that all run at their addresses \
         and have free disk space, or raise catch_up_timeout"
    )]
    NotCaughtUp,
    /// Somebody called `Node::cancel_change`.
    #[error("the change was cancelled")]
    Cancelled,
    /// The change was refused for another reason, which the text gives.
    #[error("{0}")]
    Refused(String),
    /// No leader has worked on the call for ten election timeouts, and at least ten seconds. The change may still take
    /// effect.
    #[error(
        "no leader answers: this node reaches none, or is no member; the members may change all the same, so repeat \
         the call to be sure"
    )]
    TimedOut,
    /// This node has stopped. The change may still take effect.
    #[error("the node has stopped; repeat the call at another one to be sure")]
    Stopped,
}

impl Amendment {
    /// The members after it.
    pub(crate) fn target(&self, present: &Configuration) -> Result<Target, MemberError> {
        let newcomer = self.newcomer.as_ref().map(|(member, _)| *member);
        let leaves = |member: Member| Some(member.id) == self.leaving && Some(member) != newcomer;
        let others = |set: &MemberSet| -> Vec<Member> {
            set.iter().filter(|member| !leaves(*member) && Some(*member) != newcomer).collect()
        };
        let (mut voters, mut learners) = (others(&present.voters), others(&present.learners));
        if let Some(newcomer) = newcomer {
            if let Some(other) = voters.iter().chain(&learners).find(|other| other.id == newcomer.id) {
                return Err(MemberError::Taken(*other));
            }
            // After an earlier try, the newcomer may have the place already.
            let has_place = present.voters.iter().any(|voter| leaves(voter) || voter == newcomer)
                || (self.leaving == Some(newcomer.id)
                    && present.learners.iter().any(|it| it.id == newcomer.id));
            if let Some(id) = self.leaving.filter(|_| !has_place) {
                return Err(MemberError::NoSuchVoter(id));
            }
            // A late repeat must not undo a promotion.
            let learns = self.is_learner && !present.voters.contains(newcomer);
            if learns { &mut learners } else { &mut voters }.push(newcomer);
        }
        // A member that is there keeps its contact, which may have a note. A learner may be left from a call with a wrong one.
        let is_known = |(member, contact): &(Member, String)| {
            let is_same = |known: &String| known.split(' ').take(2).eq(contact.split(' ').take(2));
            present
                .addresses
                .get(member)
                .is_some_and(|known| is_same(known) || present.voters.contains(*member))
        };
        let addresses: BTreeMap<_, _> =
            self.newcomer.clone().filter(|new| !new.1.is_empty() && !is_known(new)).into_iter().collect();
        Ok(Target { learners: learners.into_iter().collect(), addresses, ..Target::of_voters(voters) }
            .without_leftovers())
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use raft_core::Incarnation;

    use super::*;

    /// 23 is node 2 in incarnation 3.
    fn member(number: u64) -> Member {
        Member { id: NodeId(number / 10), incarnation: Incarnation(number % 10) }
    }

    fn amended(
        (voters, learners): (&[u64], &[u64]),
        leaving: Option<u64>,
        newcomer: Option<u64>,
    ) -> Result<[Vec<u64>; 2], MemberError> {
        let set = |numbers: &[u64]| numbers.iter().copied().map(member).collect();
        let present =
            Configuration { voters: set(voters), learners: set(learners), ..Configuration::default() };
        let newcomer = newcomer.map(|number| (member(number), String::new()));
        let Target { voters, learners, .. } =
            Amendment { leaving: leaving.map(NodeId), newcomer, is_learner: false }.target(&present)?;
        Ok([voters, learners].map(|set| set.iter().map(|it| it.id.0 * 10 + it.incarnation.0).collect()))
    }

    #[test]
    fn an_amendment_has_one_result_before_during_and_after_an_earlier_try() {
        type Members = (&'static [u64], &'static [u64]);
        let cases: [(_, _, [Members; 3]); 4] = [
            (None, Some(31), [(&[11], &[51]), (&[11], &[31, 51]), (&[11, 31], &[51])]),
            (Some(2), Some(31), [(&[11, 21], &[]), (&[11, 21], &[31]), (&[11, 31], &[])]),
            (Some(2), Some(22), [(&[11, 21], &[]), (&[11, 21], &[22]), (&[11, 22], &[])]),
            (Some(2), None, [(&[11, 21], &[51]), (&[11, 21], &[22, 51]), (&[11], &[51])]),
        ];
        for (leaving, newcomer, stages) in cases {
            for stage in stages {
                let expected = [stages[2].0.to_vec(), stages[2].1.to_vec()];
                assert_eq!(
                    amended(stage, leaving, newcomer),
                    Ok(expected),
                    "{leaving:?} {newcomer:?} {stage:?}"
                );
            }
        }
    }

    #[test]
    fn a_learner_that_an_interrupted_call_has_left_blocks_nothing() {
        assert_eq!(amended((&[11, 21], &[22]), None, Some(41)), Ok([vec![11, 21, 41], vec![]]));
        assert_eq!(amended((&[11, 21, 31], &[22]), Some(3), None), Ok([vec![11, 21], vec![]]));
        assert_eq!(amended((&[11], &[21, 22, 51]), None, Some(41)), Ok([vec![11, 41], vec![51]]));
        assert_eq!(amended((&[11], &[41]), None, Some(42)), Err(MemberError::Taken(member(41))));
        for left in [41, 42] {
            assert_eq!(amended((&[11], &[left]), Some(4), Some(42)), Ok([vec![11, 42], vec![]]));
        }
    }

    #[test]
    fn a_learner_keeps_its_note_and_loses_a_wrong_address() {
        let (voters, learners) = ([member(11)].into_iter().collect(), [member(21)].into_iter().collect());
        let addresses = [(member(21), String::from("key 192.0.2.1:1 note"))].into();
        let present = Configuration { voters, learners, addresses, ..Configuration::default() };
        let changed = ["key 192.0.2.1:1", "key 192.0.2.1:2"].map(|contact| {
            let amendment = Amendment {
                leaving: None,
                newcomer: Some((member(21), String::from(contact))),
                is_learner: false,
            };
            amendment.target(&present).unwrap().addresses.len()
        });
        assert_eq!(changed, [0, 1]);
    }

    #[test]
    fn a_newcomer_takes_no_number_or_place_by_mistake() {
        assert_eq!(amended((&[11, 21], &[]), None, Some(22)), Err(MemberError::Taken(member(21))));
        assert_eq!(amended((&[11, 21], &[]), Some(1), Some(22)), Err(MemberError::Taken(member(21))));
        for learners in [&[][..], &[21], &[31]] {
            assert_eq!(
                amended((&[11], learners), Some(2), Some(31)),
                Err(MemberError::NoSuchVoter(NodeId(2)))
            );
        }
    }
}

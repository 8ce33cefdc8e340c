//! Adds, replaces and removes one member, from any node.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use raft_core::replica::StateMachine;
use raft_core::{Configuration, FeatureLevel, Index, Member, MemberSet, NodeId, Target};
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout, timeout_at};

use crate::contact::Contact;
use crate::directory::MemberRecord;
use crate::event_loop::Request;
use crate::handle::{Boxed, Handle};
use crate::node::Node;

/// How often the leader is asked, until the change has ended. Questions and answers may be lost, and the leader may change.
const ASK_EVERY: Duration = Duration::from_millis(100);

/// Why a member was not added, replaced or removed. After each of them it is safe to repeat the call.
// Append-only: the position of a variant is its number on the wire.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum MemberError {
    /// This member has the newcomer's number.
    Taken(Member),
    /// There is no voter of this number to replace.
    NoSuchVoter(NodeId),
    /// The newcomer has no address, or its key can't be used.
    Contact(String),
    /// The member is the last voter.
    LastVoter,
    /// Too few of the remaining voters answer, and the cluster would stand still.
    NoQuorum,
    /// The newcomer did not catch up within `catch_up_timeout`, or too few voters answered in that time.
    NotCaughtUp,
    /// Somebody called [`Node::cancel_change`].
    Cancelled,
    /// It was refused for another reason.
    Refused(String),
    /// This node does not lead, and the cluster has a lower feature level than this, so the leader may not understand the request. If
    /// this node led when the call began, the members may change all the same.
    FeatureLevel(FeatureLevel),
    /// No leader has worked on it for ten election timeouts, or ten seconds if that is longer. The members may change all the same.
    TimedOut,
    /// This node has stopped. The members may change all the same.
    Stopped,
}

impl fmt::Display for MemberError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            MemberError::Taken(member) => {
                write!(f, "{member} has the newcomer's number; replace that member, or choose another number")
            }
            MemberError::NoSuchVoter(id) => write!(f, "{id} is no voter; add the newcomer instead"),
            MemberError::Contact(what) | MemberError::Refused(what) => f.write_str(what),
            MemberError::LastVoter => f.write_str("this is the last voter; add another one first"),
            MemberError::NoQuorum => {
                f.write_str("too few of the remaining voters answer; start them, or remove a dead voter first")
            }
            MemberError::NotCaughtUp => f.write_str(
                "the newcomer did not catch up, or too few voters answered; check that it runs at its address, or raise catch_up_timeout",
            ),
            MemberError::Cancelled => f.write_str("the change was cancelled"),
            MemberError::FeatureLevel(needed) => {
                write!(f, "below feature level {}, only the leader takes this; ask it, or raise the level", needed.0)
            }
            MemberError::TimedOut => f.write_str(
                "no leader answers: this node reaches none, or is no member; the members may change all the same, so repeat the call to be sure",
            ),
            MemberError::Stopped => f.write_str("the node has stopped; repeat the call at another one to be sure"),
        }
    }
}

impl std::error::Error for MemberError {}

/// A change of one member. Its result does not depend on how often it is made, or on how far an earlier try has come.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Amendment {
    pub(crate) leaving: Option<NodeId>,
    /// With the text of its [`Contact`].
    pub(crate) newcomer: Option<(Member, String)>,
}

/// What a leader says of an amendment.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Progress {
    /// It is under way, or waits for a change that is.
    UnderWay,
    /// It is committed, at this index or before.
    Done(Index),
    Failed(MemberError),
}

impl Amendment {
    /// The members after it.
    pub(crate) fn target(&self, present: &Configuration) -> Result<Target, MemberError> {
        let newcomer = self.newcomer.as_ref().map(|(member, _)| *member);
        let leaves = |member: Member| Some(member.id) == self.leaving && Some(member) != newcomer;
        let others = |set: &MemberSet| -> Vec<Member> {
            set.iter().filter(|member| !leaves(*member) && Some(*member) != newcomer).collect()
        };
        let (mut voters, learners) = (others(&present.voters), others(&present.learners));
        if let Some(newcomer) = newcomer {
            if let Some(other) = voters.iter().chain(&learners).find(|other| other.id == newcomer.id) {
                return Err(MemberError::Taken(*other));
            }
            // After an earlier try, the newcomer may have the place already.
            let has_place = present.voters.iter().any(|voter| leaves(voter) || voter == newcomer);
            if let Some(id) = self.leaving.filter(|_| !has_place) {
                return Err(MemberError::NoSuchVoter(id));
            }
            voters.push(newcomer);
        }
        // A member that is there keeps its contact, which may have a note.
        let is_known = |member: &Member| present.addresses.contains_key(member);
        let addresses: BTreeMap<_, _> =
            self.newcomer.clone().filter(|(new, _)| !is_known(new)).into_iter().collect();
        Ok(Target { learners: learners.into_iter().collect(), addresses, ..Target::of_voters(voters) })
    }
}

impl<S> Node<S>
where
    S: StateMachine + Send + 'static,
    S::Command: Send,
    S::Response: Send,
    S::Query: Send,
    S::Answer: Send,
{
    /// Adds a voter, and waits until that is committed. Start the newcomer first, from a directory of
    /// [`directory::prepare`](crate::directory::prepare): it receives the log before it votes. A learner becomes a voter.
    ///
    /// Any member takes this call. It passes it to the leader, and to the next one if the leader changes. Dropping the future does not end
    /// a change that has begun.
    ///
    /// The next leader does not know whether the last one has made the change, and makes it again. So do not begin the opposite change
    /// of a member while a call is open.
    ///
    /// # Errors
    /// [`MemberError`].
    pub async fn add_member(&self, newcomer: &MemberRecord) -> Result<(), MemberError> {
        self.handle.amend(Amendment { leaving: None, newcomer: Some(contact_of(newcomer)?) }).await
    }

    /// Replaces a voter in one change, as [`add_member`](Node::add_member) adds one. The newcomer may have its number.
    ///
    /// # Errors
    /// [`MemberError`].
    pub async fn replace_member(&self, old: NodeId, newcomer: &MemberRecord) -> Result<(), MemberError> {
        self.handle.amend(Amendment { leaving: Some(old), newcomer: Some(contact_of(newcomer)?) }).await
    }

    /// Removes a member, as [`add_member`](Node::add_member) adds one. It may be the leader, or this node. If there is no such member,
    /// nothing changes.
    ///
    /// # Errors
    /// [`MemberError`].
    pub async fn remove_member(&self, id: NodeId) -> Result<(), MemberError> {
        self.handle.amend(Amendment { leaving: Some(id), newcomer: None }).await
    }
}

impl Handle {
    fn amend(&self, amendment: Amendment) -> Boxed<'_, Result<(), MemberError>> {
        Boxed::new(self.ask_until_amended(amendment))
    }

    async fn ask_until_amended(&self, amendment: Amendment) -> Result<(), MemberError> {
        let call = self.next_call();
        let (tell, mut told) = mpsc::channel(8);
        let mut heard = Instant::now();
        while heard.elapsed() < self.patience() {
            let request = Request::Amend { call, amendment: amendment.clone(), tell: tell.clone() };
            self.send(request).await.map_err(|_| MemberError::Stopped)?;
            let again = Instant::now() + ASK_EVERY;
            while let Ok(Some(progress)) = timeout_at(again, told.recv()).await {
                match progress {
                    Progress::UnderWay => heard = Instant::now(),
                    Progress::Done(index) => return self.await_commit(index).await,
                    Progress::Failed(error) => return Err(error),
                }
            }
        }
        Err(MemberError::TimedOut)
    }

    /// Waits until the status of this node shows a change that is done. If this node is cut off, it is done all the same.
    async fn await_commit(&self, index: Index) -> Result<(), MemberError> {
        let mut status = self.watch_status();
        let shown = status.wait_for(|status| status.raft.commit >= index || status.is_removed);
        let _ = timeout(self.patience(), shown).await;
        Ok(())
    }
}

fn contact_of(
    MemberRecord { member, public, address }: &MemberRecord,
) -> Result<(Member, String), MemberError> {
    let address = address.filter(|address| !address.ip().is_unspecified() && address.port() != 0);
    let address = address.ok_or_else(|| {
        MemberError::Contact(format!("the record of {member} needs the address at which the others reach it"))
    })?;
    Ok((*member, Contact { public: *public, address, note: String::new() }.to_string()))
}

#[cfg(test)]
mod tests {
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
            Amendment { leaving: leaving.map(NodeId), newcomer }.target(&present)?;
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

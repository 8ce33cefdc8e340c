//! Adds, replaces and removes one member, from any node.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use raft_core::replica::StateMachine;
use raft_core::{FeatureLevel, Member, NodeId};
use raft_node::{Amendment, Ask, Unamended, Unanswered};
use serde::{Deserialize, Serialize};

use crate::client::{Backend, Client, ClientError, Retry};
use crate::contact::Contact;
use crate::directory::MemberRecord;
use crate::handle::Boxed;
use crate::node::Node;

/// Why a member was not added, replaced or removed. After each of them it is safe to repeat the call.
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
    /// The newcomer did not catch up within `catch_up_timeout`, or too few of the voters that stay can serve: they are silent or behind, or
    /// lack room.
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
                "the newcomer did not catch up, or too few voters answered and kept up; check that all run at their addresses and have room, or raise catch_up_timeout",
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

impl MemberError {
    pub(crate) fn retry(&self) -> Retry {
        use MemberError as Why;
        match self {
            Why::NoQuorum | Why::NotCaughtUp | Why::TimedOut => Retry::Later,
            Why::Stopped | Why::FeatureLevel(_) => Retry::Elsewhere,
            Why::Taken(_)
            | Why::NoSuchVoter(_)
            | Why::Contact(_)
            | Why::LastVoter
            | Why::Cancelled
            | Why::Refused(_) => Retry::Never,
        }
    }
}

/// A member that [`Client::add_member`] and its like add to a group.
///
/// A single group must learn the newcomer's key and address, so give it the `&MemberRecord` from
/// [`directory::prepare`](crate::directory::prepare). A multi-Raft group reaches its members through the root cluster, so give it the
/// `Member` from `GroupNode::join`. A `Member` also suffices to promote a learner of a single group.
#[derive(Clone, Debug)]
pub struct Newcomer(Result<(Member, String), MemberError>);

impl From<Member> for Newcomer {
    fn from(member: Member) -> Newcomer {
        Newcomer(Ok((member, String::new())))
    }
}

impl From<&MemberRecord> for Newcomer {
    fn from(record: &MemberRecord) -> Newcomer {
        Newcomer(contact_of(record))
    }
}

fn error_of(unamended: Unamended) -> MemberError {
    match unamended {
        Unamended::Taken(member) => MemberError::Taken(member),
        Unamended::NoSuchVoter(id) => MemberError::NoSuchVoter(id),
        Unamended::Contact(what) => MemberError::Contact(what),
        Unamended::LastVoter => MemberError::LastVoter,
        Unamended::NoQuorum => MemberError::NoQuorum,
        Unamended::NotCaughtUp => MemberError::NotCaughtUp,
        Unamended::Cancelled => MemberError::Cancelled,
        Unamended::Refused(what) => MemberError::Refused(what),
        Unamended::FeatureLevel(level) => MemberError::FeatureLevel(level),
        Unamended::TimedOut => MemberError::TimedOut,
        Unamended::Stopped => MemberError::Stopped,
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
    /// a change that has begun. But a later call cancels it if its newcomer has not caught up within a client's timeout after the drop,
    /// and sooner if the newcomer is silent or that call removes it.
    ///
    /// The next leader does not know whether the last one has made the change, and makes it again. So do not begin the opposite change
    /// of a member while a call is open.
    ///
    /// # Errors
    /// [`MemberError`].
    pub async fn add_member(&self, newcomer: &MemberRecord) -> Result<(), MemberError> {
        self.amend(None, Some(newcomer.into()), false).await
    }

    /// Adds a learner, as [`add_member`](Node::add_member) adds a voter. It receives the log and serves clients, and has no vote. The call
    /// does not wait until it has caught up. A voter stays one.
    ///
    /// # Errors
    /// [`MemberError`]. Below feature level 3, only the leader takes this call.
    pub async fn add_learner(&self, newcomer: &MemberRecord) -> Result<(), MemberError> {
        self.amend(None, Some(newcomer.into()), true).await
    }

    /// Replaces a voter in one change, as [`add_member`](Node::add_member) adds one. The newcomer may have its number.
    ///
    /// # Errors
    /// [`MemberError`].
    pub async fn replace_member(&self, old: NodeId, newcomer: &MemberRecord) -> Result<(), MemberError> {
        self.amend(Some(old), Some(newcomer.into()), false).await
    }

    /// Removes a member, as [`add_member`](Node::add_member) adds one. It may be the leader, or this node. If there is no such member,
    /// nothing changes.
    ///
    /// # Errors
    /// [`MemberError`].
    pub async fn remove_member(&self, id: NodeId) -> Result<(), MemberError> {
        self.amend(Some(id), None, false).await
    }

    async fn amend(
        &self,
        leaving: Option<NodeId>,
        newcomer: Option<Newcomer>,
        is_learner: bool,
    ) -> Result<(), MemberError> {
        let amended = amend(self.handle.clone(), leaving, newcomer, is_learner).await;
        amended.map_err(
            |error| if let ClientError::Member(error) = error { error } else { MemberError::Stopped },
        )
    }
}

/// These calls work at any member, and go on for as long as a leader works on them, whatever the client's timeout is. Each one fails with
/// [`ClientError::Member`] or [`ClientError::NotMember`], and is safe to repeat. [`Node::add_member`] describes them in full.
///
/// In a multi-Raft group, an abandoned call needs no later one to end: the leader cancels it if its newcomer has not caught up about
/// ten seconds after the future was dropped.
impl<S: StateMachine> Client<S> {
    /// Adds a voter, or promotes a learner, and waits until that is committed. The newcomer receives the log before it votes.
    pub async fn add_member(&self, newcomer: impl Into<Newcomer>) -> Result<(), ClientError> {
        amend(Arc::clone(&self.shared.backend), None, Some(newcomer.into()), false).await
    }

    /// Adds a learner, which receives the log and serves clients, but has no vote. It does not wait until the learner has caught up.
    pub async fn add_learner(&self, newcomer: impl Into<Newcomer>) -> Result<(), ClientError> {
        amend(Arc::clone(&self.shared.backend), None, Some(newcomer.into()), true).await
    }

    /// Replaces the voter on the node `old` in one change.
    pub async fn replace_member(
        &self,
        old: NodeId,
        newcomer: impl Into<Newcomer>,
    ) -> Result<(), ClientError> {
        amend(Arc::clone(&self.shared.backend), Some(old), Some(newcomer.into()), false).await
    }

    /// Removes the member on a node, even the leader or this client's own replica. If there is no such member, nothing changes.
    pub async fn remove_member(&self, id: NodeId) -> Result<(), ClientError> {
        amend(Arc::clone(&self.shared.backend), Some(id), None, false).await
    }
}

fn amend(
    backend: Arc<dyn Backend>,
    leaving: Option<NodeId>,
    newcomer: Option<Newcomer>,
    is_learner: bool,
) -> Boxed<'static, Result<(), ClientError>> {
    Boxed::new(async move {
        let newcomer = newcomer.map(|newcomer| newcomer.0).transpose()?;
        match backend.call(Ask::Amend(Amendment { leaving, newcomer, is_learner }), Duration::MAX).await {
            Ok(_) => Ok(()),
            Err(Unanswered::Unamended(unamended)) => Err(error_of(unamended).into()),
            Err(Unanswered::NotMember) => Err(ClientError::NotMember),
            Err(_) => Err(MemberError::Stopped.into()),
        }
    })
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

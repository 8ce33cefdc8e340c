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

/// Why a call to add, replace or remove a member failed. It is safe to repeat the call after any of these errors.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum MemberError {
    /// This existing member already has the new member's id.
    Taken(Member),
    /// There is no voter with this id to replace.
    NoSuchVoter(NodeId),
    /// The newcomer has no address, or its key can't be used.
    Contact(String),
    /// The member is the last voter.
    LastVoter,
    /// Too few of the remaining voters respond, so the cluster would lose its majority.
    NoQuorum,
    /// The new member did not catch up within `catch_up_timeout`, or too many of the remaining voters are silent,
    /// lagging or low on disk space.
    NotCaughtUp,
    /// Somebody called [`Node::cancel_change`].
    Cancelled,
    /// The change was refused for another reason, which the text gives.
    Refused(String),
    /// This node is not the leader, and it can forward the call only from this feature level on. If this node was the
    /// leader when the call began, the change may still take effect.
    FeatureLevel(FeatureLevel),
    /// No leader has worked on the call for ten election timeouts, and at least ten seconds. The change may still take
    /// effect.
    TimedOut,
    /// This node has stopped. The change may still take effect.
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
                "the newcomer did not catch up, or too few voters answered and kept up; check that all run at their addresses and have free disk space, or raise catch_up_timeout",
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

/// A new member of a group, for [`Client::add_member`] and the other membership calls.
///
/// For a single group, pass the `&MemberRecord` from [`directory::prepare`](crate::directory::prepare), because the
/// group must learn the new member's key and address. For a multi-Raft group, pass the `Member` from `GroupNode::join`,
/// because the root group already has the keys and addresses. A `Member` is also enough to promote a learner of a
/// single group.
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
    /// Adds a voter or promotes a learner, and waits until the change is committed.
    ///
    /// First create the new member's directory with [`directory::prepare`](crate::directory::prepare), and start its
    /// node. The new member catches up as a learner before it gets a vote. You can call this at any member: a follower
    /// passes the call to the leader (from feature level 2 on), and to the next leader after an election.
    ///
    /// # Example
    ///
    /// `node` is a member that runs the `Counter` from the [crate's example](crate).
    ///
    /// ```
    /// # use raft_net::secure::{ClusterSecret, ClusterSecrets};
    /// # use raft_net::{Node, NodeConfig, NodeId, Plain, directory};
    /// # #[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
    /// # struct Counter(u64);
    /// # impl raft_net::PlainMachine for Counter {
    /// #     type Command = u64;
    /// #     type Response = u64;
    /// #     type Query = ();
    /// #     type Answer = u64;
    /// #     fn apply(&mut self, amount: u64) -> u64 { self.0 += amount; self.0 }
    /// #     fn query(&self, (): ()) -> u64 { self.0 }
    /// # }
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let root = tempfile::tempdir()?;
    /// # let path = root.path().join("1");
    /// # directory::initialise_set(&[(NodeId(1), path.clone())])?;
    /// # let sockets = [std::net::UdpSocket::bind("127.0.0.1:0")?, std::net::UdpSocket::bind("127.0.0.1:0")?];
    /// # let (first_address, address) = (sockets[0].local_addr()?, sockets[1].local_addr()?);
    /// # drop(sockets);
    /// # let secret = ClusterSecret::generate()?;
    /// # let config = NodeConfig::new(path, NodeId(1), first_address, ClusterSecrets::from(secret.clone()));
    /// # let node = Node::start(config, Plain(Counter::default())).await?;
    /// # node.client().propose(5).await?;
    /// # let new_path = root.path().join("2");
    /// // At any member: list the current members. Both kinds of record convert to and from text.
    /// let members = node.record().await?;
    ///
    /// // On the new machine: create a data directory, and start the node.
    /// let newcomer = directory::prepare(&new_path, NodeId(2), address, &members, &secret)?;
    /// let mut config = NodeConfig::new(new_path, NodeId(2), address, ClusterSecrets::from(secret));
    /// config.addresses.insert(NodeId(1), first_address);
    /// let new_node = Node::start(config, Plain(Counter::default())).await?;
    ///
    /// // At any member: add it.
    /// node.add_member(&newcomer).await?;
    /// assert_eq!(new_node.client().query(()).await?, 5);
    ///
    /// // To retire a member, remove it and then stop it.
    /// node.remove_member(NodeId(2)).await?;
    /// new_node.shutdown().await;
    /// # node.shutdown().await;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Waiting and cancelling
    ///
    /// The call waits up to `catch_up_timeout` for earlier changes, and as long again for the new member to catch up.
    ///
    /// Dropping the future does not end a change that has begun. The abandoned change continues until it blocks another
    /// membership call. It is then cancelled, but normally not earlier than ten seconds after the drop, so that the new
    /// member can still catch up. It is cancelled sooner if the new member does not answer, or if the other call
    /// removes that member. An interrupted call can leave the new member as a learner: repeat the call, or use
    /// [`remove_member`](Node::remove_member).
    ///
    /// A new leader does not know whether its predecessor completed the change, and makes it again. So do not remove a
    /// member while a call to add it is pending, or the other way round.
    ///
    /// # Errors
    /// Returns a [`MemberError`], after which it is always safe to repeat the call. If no leader answers within a
    /// client's default timeout, the error is [`TimedOut`](MemberError::TimedOut).
    pub async fn add_member(&self, newcomer: &MemberRecord) -> Result<(), MemberError> {
        self.amend(None, Some(newcomer.into()), false).await
    }

    /// Adds a learner, which receives the log and serves clients, but has no vote.
    ///
    /// The steps are those of [`add_member`](Node::add_member), which can promote the learner later. This call does not
    /// wait until the learner has caught up, and it does not demote a voter.
    ///
    /// # Errors
    /// Returns a [`MemberError`]. Below feature level 3, only the leader accepts this call.
    pub async fn add_learner(&self, newcomer: &MemberRecord) -> Result<(), MemberError> {
        self.amend(None, Some(newcomer.into()), true).await
    }

    /// Replaces the voter `old` with a new member, in one membership change.
    ///
    /// Use this when a member has lost its disk. The steps are those of [`add_member`](Node::add_member). The new
    /// member may reuse the id of the old member.
    ///
    /// # Errors
    /// Returns a [`MemberError`], after which it is always safe to repeat the call.
    pub async fn replace_member(&self, old: NodeId, newcomer: &MemberRecord) -> Result<(), MemberError> {
        self.amend(Some(old), Some(newcomer.into()), false).await
    }

    /// Removes a member, and waits until the change is committed. [`add_member`](Node::add_member) has an example.
    ///
    /// The member may be the leader, or this node. If there is no such member, the call succeeds and changes nothing.
    ///
    /// Before the leader removes itself without adding a voter, it checks that at least one remaining voter can reach a
    /// majority of the remaining voters. If it finds no such voter within ten election timeouts (3 seconds by default),
    /// the change is refused with `NoQuorum`. This check needs feature level 3, and a forced change skips it.
    ///
    /// # Errors
    /// Returns a [`MemberError`]: for example, if the member is the last voter, or if too few of the remaining voters
    /// respond.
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

/// You can call the following membership methods at any member. They wait for as long as a leader is working on the
/// change, even beyond the client's timeout. Their only errors are [`ClientError::Member`] and
/// [`ClientError::NotMember`], and they are safe to repeat. [`Node::add_member`] describes them in full.
///
/// In a multi-Raft group, if you drop the future, the leader cancels the change after about ten seconds, unless the new
/// member has caught up.
impl<S: StateMachine> Client<S> {
    /// Adds a voter, or promotes a learner, and waits until that is committed. The newcomer receives the log before it votes.
    pub async fn add_member(&self, newcomer: impl Into<Newcomer>) -> Result<(), ClientError> {
        amend(Arc::clone(&self.shared.backend), None, Some(newcomer.into()), false).await
    }

    /// Adds a learner, which receives the log and serves clients, but has no vote. It does not wait until the learner has caught up.
    pub async fn add_learner(&self, newcomer: impl Into<Newcomer>) -> Result<(), ClientError> {
        amend(Arc::clone(&self.shared.backend), None, Some(newcomer.into()), true).await
    }

    /// Replaces the voter on the node `old` with a new member, in one membership change.
    pub async fn replace_member(
        &self,
        old: NodeId,
        newcomer: impl Into<Newcomer>,
    ) -> Result<(), ClientError> {
        amend(Arc::clone(&self.shared.backend), Some(old), Some(newcomer.into()), false).await
    }

    /// Removes the member on the node `id`, which may be the leader or this client's own replica. If there is no such
    /// member, nothing changes.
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

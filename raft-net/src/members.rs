//! Adds, replaces and removes one member, from any node.

use std::sync::Arc;
use std::time::Duration;

use raft_core::replica::StateMachine;
use raft_core::{Member, NodeId};
use raft_node::{Amendment, Ask, MemberError, Unanswered};

use crate::client::{Backend, Client, ClientError};
use crate::contact::Contact;
use crate::directory::MemberRecord;
use crate::handle::Boxed;
use crate::node::Node;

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
    /// passes the call to the leader, and to the next leader after an election.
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
    /// Returns a [`MemberError`].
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
    /// the change is refused with `NoQuorum`. A forced change skips this check.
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
            Err(Unanswered::Member(error)) => Err(error.into()),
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

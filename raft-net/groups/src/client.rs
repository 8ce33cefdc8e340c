//! A client of one group that applies each command once.

use std::fmt;
use std::sync::Arc;

use raft_core::replica::erased::AnyCommand;
use raft_net::Consistency;
use raft_net::shared::Backend;
use raft_node::{Answer, Ask, ClientId};

use crate::error::CallError;
use crate::group::Group;
use crate::states::Machine;

/// A basic client of one group, which applies each command at most once, and exactly once if its call succeeds. Prefer
/// [`Group::connect`]: its `raft_net::Client` has more methods, and is the same type that an unsharded `Node` returns.
///
/// Clones share one session. The first command opens the session, and dropping the last clone closes it. A client stays
/// on its node even if the group moves to other nodes. To try a command at several nodes, use [`Group::propose_in`].
pub struct Client<S: Machine>(Arc<Shared<S>>);

struct Shared<S: Machine> {
    group: Group<S>,
    id: ClientId,
}

impl<S: Machine> Client<S> {
    pub(crate) fn new(group: Group<S>) -> Client<S> {
        let id = group.next_client();
        Client(Arc::new(Shared { group, id }))
    }

    /// Applies a command once, and returns its response.
    ///
    /// # Errors
    /// Returns an error if the failure is permanent, or if the [timeout](Group::with_timeout) expires during the
    /// retries.
    pub async fn propose(&self, command: S::Command) -> Result<S::Response, CallError> {
        let ask = Ask::Command(self.0.id, AnyCommand::new::<S>(command));
        let Answer::Response(response) = self.0.group.call(ask).await? else {
            unreachable!("a command ends in a response")
        };
        Ok(response.open())
    }

    /// Sends a linearizable query.
    ///
    /// # Errors
    /// The same as for [`propose`](Client::propose).
    pub async fn query(&self, query: S::Query) -> Result<S::Answer, CallError> {
        self.0.group.query(query, Consistency::Linearizable).await
    }
}

impl<S: Machine> Drop for Shared<S> {
    fn drop(&mut self) {
        self.group.close_client(self.id);
    }
}

impl<S: Machine> Clone for Client<S> {
    fn clone(&self) -> Client<S> {
        Client(Arc::clone(&self.0))
    }
}

impl<S: Machine> fmt::Debug for Client<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Client").field(&self.0.group).finish()
    }
}

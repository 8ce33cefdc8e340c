//! A client of one group that applies each command once.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use raft_core::replica::erased::AnyCommand;
use raft_net::Consistency;
use raft_node::{Ask, ClientId};

use crate::engine::{Caller, Engine};
use crate::error::CallError;
use crate::group::Group;
use crate::handle::Effect;
use crate::input::Input;
use crate::states::Machine;

/// As [`raft_net::Client`], for one group at one node: each command is applied at most once, and exactly once if its call succeeds.
///
/// Clones share one session. The first command opens it, and it is closed when the last clone is dropped. A client does not follow a group
/// that moves away: to try a command at several nodes, use [`Group::propose_in`].
pub struct Client<S: Machine>(Arc<Shared<S>>);

struct Shared<S: Machine> {
    group: Group<S>,
    id: ClientId,
}

impl<S: Machine> Client<S> {
    pub(crate) fn new(group: Group<S>) -> Client<S> {
        let id = ClientId(group.handle.last_client.fetch_add(1, Ordering::Relaxed));
        Client(Arc::new(Shared { group, id }))
    }

    /// Applies a command once, and returns its response.
    ///
    /// # Errors
    /// No further try can succeed, or the [time](Group::with_timeout) is over.
    pub async fn propose(&self, command: S::Command) -> Result<S::Response, CallError> {
        let ask = Ask::Command(self.0.id, AnyCommand::new::<S>(command));
        Ok(self.0.group.call_as_client(ask, Effect::Possible, Caller::Command).await?.open())
    }

    /// Sends a linearizable query.
    ///
    /// # Errors
    /// As [`propose`](Client::propose).
    pub async fn query(&self, query: S::Query) -> Result<S::Answer, CallError> {
        self.0.group.query(query, Consistency::Linearizable).await
    }
}

impl<S: Machine> Drop for Shared<S> {
    fn drop(&mut self) {
        let (group, client) = (self.group.id(), self.id);
        let close = move |engine: &mut Engine<S>| {
            let now = engine.now();
            engine.callers.close(&mut engine.groups, now, group, client);
        };
        let _ = self.group.handle.inputs.send(Input::Request(Box::new(close), None));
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

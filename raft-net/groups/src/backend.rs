//! Carries the calls of clients to the service of a group, in the event loop.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use raft_core::Refused;
use raft_groups::GroupError;
use raft_net::shared::{Backend, Boxed, GRACE};
use raft_node::{Ask, ClientId, Unanswered};
use tokio::sync::oneshot;
use tokio::time::sleep;

use crate::engine::{Engine, Served};
use crate::error::CallError;
use crate::group::Group;
use crate::handle::{Effect, PAUSE};
use crate::input::{Input, Request};
use crate::states::Machine;

impl<S: Machine> Group<S> {
    /// Makes a call that may take `limit`. A look at the state is made again while the replica starts.
    pub(crate) async fn serve(&self, ask: Ask, limit: Duration) -> Result<Served, CallError> {
        let began = Instant::now();
        if let Ask::Query(_) = ask {
            self.handle.report_abandoned();
        }
        let mut next = Some(ask);
        while let Some(ask) = next.take() {
            let is_command = matches!(ask, Ask::Command(..));
            let effect =
                if is_command || matches!(ask, Ask::Amend(_)) { Effect::Possible } else { Effect::None };
            let wait = if ask.may_outlast_limit() { Duration::MAX } else { limit.saturating_add(GRACE) };
            next = (!is_command).then(|| ask.clone());
            let exchange = || {
                let (reply, answer) = oneshot::channel();
                let request = Request::Call { group: self.id(), ask, began, limit, reply };
                self.handle.exchange(began, wait, effect, request, answer)
            };
            // Only a call without a time limit would wait for ever for an event loop that hangs. Rare waits are boxed to keep this future small.
            let served = if wait == Duration::MAX {
                let error = if is_command { CallError::UnknownOutcome } else { CallError::Stopped };
                Box::pin(self.handle.unless_stopped(exchange(), error)).await
            } else {
                exchange().await
            };
            match served {
                Err(CallError::Group(GroupError::Starting(_))) if began.elapsed() >= limit => break,
                Err(CallError::Group(GroupError::Starting(_))) => {}
                served => return served,
            }
            Box::pin(sleep(PAUSE)).await;
        }
        Err(CallError::Refused(Refused::TimedOut))
    }
}

impl<S: Machine> Backend for Group<S> {
    fn next_client(&self) -> ClientId {
        ClientId(self.handle.last_client.fetch_add(1, Ordering::Relaxed))
    }

    #[allow(
        clippy::wildcard_enum_match_arm,
        reason = "all others say that the replica or the node has stopped"
    )]
    fn call(self: Arc<Self>, ask: Ask, limit: Duration) -> Boxed<'static, Served> {
        Boxed::new(async move {
            self.serve(ask, limit).await.map_err(|error| match error {
                CallError::Refused(refused) => Unanswered::Refused(refused),
                CallError::UnknownOutcome => Unanswered::Unknown,
                CallError::Left(_) | CallError::Group(GroupError::Unknown(_) | GroupError::Removing(_)) => {
                    Unanswered::NotMember
                }
                _ => Unanswered::Refused(Refused::Stopped),
            })?
        })
    }

    fn close_client(&self, client: ClientId) {
        let group = self.id();
        let close = move |engine: &mut Engine<S>| {
            let now = engine.now();
            engine.callers.services.close(&mut engine.groups, now, group, client);
        };
        let _ = self.handle.inputs.send(Input::Notice(Box::new(close)));
    }
}

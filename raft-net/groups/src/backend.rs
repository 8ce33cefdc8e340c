//! Carries the calls of clients to the service of a group, in the event loop.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use raft_core::Refused;
use raft_groups::GroupError;
use raft_net::shared::{Backend, Boxed, GRACE};
use raft_node::{Ask, ClientId, Unanswered};
use tokio::time::sleep;

use crate::config::span;
use crate::engine::{Engine, Served};
use crate::error::CallError;
use crate::group::Group;
use crate::handle::{Effect, PAUSE};
use crate::input::Input;
use crate::states::Machine;

impl<S: Machine> Group<S> {
    /// Makes a call that may take `limit`. A look at the state is made again while the replica starts.
    pub(crate) async fn serve(&self, ask: Ask, limit: Duration) -> Result<Served, CallError> {
        let began = Instant::now();
        if let Ask::Command(..) = ask {
            let served = self.serve_once(ask, Effect::Possible, began, limit);
            return if limit == Duration::MAX {
                self.handle.unless_stopped(served, CallError::UnknownOutcome).await
            } else {
                served.await
            };
        }
        if let Ask::Query(_) = ask {
            self.handle.report_abandoned();
        }
        loop {
            let effect = if let Ask::Amend(_) = ask { Effect::Possible } else { Effect::None };
            let served = self.serve_once(ask.clone(), effect, began, limit);
            // Only a call without a time limit would wait for ever for an event loop that hangs.
            let served = if ask.may_outlast_limit() || limit == Duration::MAX {
                self.handle.unless_stopped(served, CallError::Stopped).await
            } else {
                served.await
            };
            match served {
                Err(CallError::Group(GroupError::Starting(_))) if began.elapsed() < limit => {
                    sleep(PAUSE).await
                }
                Err(CallError::Group(GroupError::Starting(_))) => {
                    return Err(CallError::Refused(Refused::TimedOut));
                }
                served => return served,
            }
        }
    }

    fn serve_once(
        &self,
        ask: Ask,
        effect: Effect,
        began: Instant,
        limit: Duration,
    ) -> impl Future<Output = Result<Served, CallError>> + Send {
        let (id, left) = (self.id(), move || limit.saturating_sub(began.elapsed()));
        let wait = if ask.may_outlast_limit() { Duration::MAX } else { left().saturating_add(GRACE) };
        self.handle.ask(wait, effect, move |engine, reply| {
            let now = engine.now();
            engine.callers.begin(&mut engine.groups, now, id, (ask, span(left())), reply);
        })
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
        let _ = self.handle.inputs.send(Input::Request(Box::new(close), None));
    }
}

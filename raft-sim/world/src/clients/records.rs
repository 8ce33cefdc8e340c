//! Records what clients do, if the run is recorded.

use raft_core::replica::Outcome;

use super::client::Asking;
use super::{Body, Clients, Reply, Request};
use crate::env::Env;
use crate::erased::{AnswerOf, AskOf};
use crate::trace::{OperationEnd, What};

impl Clients<'_> {
    /// Records that a client calls an operation.
    pub(super) fn record_called(&self, env: &mut Env, client: usize, operation: u64, ask: &AskOf<'_>) {
        env.record(None, || {
            let (key, asks) = self.workload.words(ask, None);
            What::Called { client: client as u32, operation, key, asks }
        });
    }

    /// Records that a client's operation is over.
    pub(super) fn record_ended(
        &self,
        env: &mut Env,
        client: usize,
        asking: &Asking<'_>,
        outcome: OperationEnd,
        answer: Option<&AnswerOf<'_>>,
    ) {
        env.record(None, || {
            let answer = self.workload.words(&asking.ask, answer).1;
            What::Ended { client: client as u32, operation: asking.operation, outcome, answer }
        });
    }

    /// Records that a client's request reaches a node.
    pub(super) fn record_request(&self, env: &mut Env, request: &Request<'_>) {
        env.record(Some(request.node), || {
            let asks = match &request.body {
                Body::Open => "a session".to_owned(),
                Body::Close(_) => "the end of its session".to_owned(),
                Body::Ask(ask, _) => self.workload.words(ask, None).1,
            };
            What::Requested { client: request.asker.0, asks }
        });
    }
}

/// Records a node's answer that does not end an operation.
pub(super) fn record_reply(env: &mut Env, reply: &Reply<'_>) {
    if !env.trace.is_on() {
        return;
    }
    let answer = match &reply.outcome {
        Some(Outcome::Done(_) | Outcome::Answer(..)) => return,
        Some(Outcome::Opened(_)) => "the session is open".to_owned(),
        Some(Outcome::Closed) => "the session is closed".to_owned(),
        Some(Outcome::Lost) => "the request had no effect".to_owned(),
        Some(Outcome::Unknown) => "the outcome is unknown".to_owned(),
        Some(Outcome::Refused(why)) => format!("refused: {why}"),
        Some(Outcome::Expired) => "the session has expired".to_owned(),
        Some(Outcome::Reused) => "its number belongs to another command".to_owned(),
        Some(Outcome::ResponseLost(why)) => format!("the response is lost: {why}"),
        None => "no process listens".to_owned(),
    };
    env.add_record(Some(reply.node), What::Answered { client: reply.asker.0, answer });
}

//! Records what clients do, if the run is recorded.

use super::client::Asking;
use super::{Outcome, Reply, Request};
use crate::env::Env;
use crate::kv::Kv;
use crate::kv::clients::words;
use crate::trace::{OperationEnd, What};
use crate::workload::{AnswerOf, AskOf};

pub(super) fn record_called(env: &mut Env, client: usize, operation: u64, ask: &AskOf<Kv>) {
    env.record(None, || {
        let (key, asks) = words(ask, None);
        What::Called { client: client as u32, operation, key, asks }
    });
}

pub(super) fn record_ended(
    env: &mut Env,
    client: usize,
    asking: &Asking,
    outcome: OperationEnd,
    answer: Option<&AnswerOf<Kv>>,
) {
    env.record(None, || {
        let answer = words(&asking.ask, answer).1;
        What::Ended { client: client as u32, operation: asking.operation, outcome, answer }
    });
}

/// Records that a client's request reaches a node.
pub(super) fn record_request(env: &mut Env, request: &Request) {
    env.record(Some(request.node), || What::Requested {
        client: request.asker.0,
        asks: words(&request.ask, None).1,
    });
}

/// Records a node's answer that does not end an operation.
pub(super) fn record_reply(env: &mut Env, reply: &Reply) {
    let answer = match reply.outcome {
        Outcome::Done(_) => return,
        Outcome::Unknown => "the outcome is unknown",
        Outcome::Refused => "refused",
        Outcome::Down => "no process listens",
    };
    env.record(Some(reply.node), || What::Answered { client: reply.asker.0, answer: answer.to_owned() });
}

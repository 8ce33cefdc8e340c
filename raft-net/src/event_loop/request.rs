//! The requests of handles to the event loop.

use std::time::{Duration, Instant};

use raft_core::replica::erased::{AnyAnswer, AnyCommand, AnyQuery, AnyResponse, Erased};
use raft_core::replica::{Outcome, OutcomeOf, SessionId, SessionRequest};
use raft_core::{ChangeOutcome, Configuration, FeatureLevel, Refused, Target};
use raft_node::{Ask, ChangeError, ClientId, Unanswered};
use tokio::sync::{OwnedSemaphorePermit, oneshot};

use super::applying::Stale;
use super::engine::Engine;
use crate::disk::CallReply;
use crate::error::ProposeError;
use crate::sequence::Sequence;

/// The channel for an answer. Its receiver may be dropped by then, which is not an error.
type Reply<T> = oneshot::Sender<T>;

/// Makes the members that a cluster should have from those that it has.
pub(crate) type Edit = Box<dyn FnOnce(&Configuration) -> Target + Send>;

/// What an administrative call does in the event loop, given the current time. Each one is boxed, so commands and queries have
/// requests of their own.
type Task = Box<dyn FnOnce(&mut Engine, raft_core::Instant) + Send>;

/// A command of a handle.
pub(crate) struct Proposal {
    pub(crate) request: Option<SessionRequest>,
    pub(crate) command: AnyCommand,
    pub(crate) reply: Reply<Result<AnyResponse, ProposeError>>,
}

/// A request of a handle.
pub(crate) enum Request {
    Propose(Proposal),
    ProposeNext(Sequence, Proposal),
    Open {
        reply: Reply<Result<SessionId, ProposeError>>,
    },
    Close {
        session: SessionId,
        reply: Reply<Result<(), ProposeError>>,
    },
    Query {
        query: AnyQuery,
        reply: Reply<Result<AnyAnswer, Refused>>,
    },
    Stale(Stale),
    /// A call for the service. `time` has its beginning, and how long it may take.
    Call {
        ask: Ask,
        time: (Instant, Duration),
        /// For the case that it looks at the state at once.
        permit: Option<OwnedSemaphorePermit>,
        reply: CallReply,
    },
    CloseClients(Vec<ClientId>),
    ChangeMembership {
        edit: Edit,
        reply: Reply<Result<ChangeOutcome, ChangeError>>,
    },
    ChangeFeatureLevel {
        level: FeatureLevel,
        reply: Reply<Result<ChangeOutcome, ChangeError>>,
    },
    Run(Task),
    Shutdown {
        hands_over: bool,
    },
}

impl Request {
    /// Answers that the node has stopped, and that the request had no effect.
    pub(super) fn refuse(self) {
        match self {
            Request::Propose(proposal) | Request::ProposeNext(_, proposal) => {
                drop(proposal.reply.send(Err(ProposeError::Stopped)));
            }
            Request::Open { reply } => drop(reply.send(Err(ProposeError::Stopped))),
            Request::Close { reply, .. } => drop(reply.send(Err(ProposeError::Stopped))),
            Request::Call { reply, .. } => drop(reply.send(Err(Unanswered::Refused(Refused::Stopped)))),
            // The callers of these take a closed channel for that answer.
            Request::Query { .. }
            | Request::Stale(_)
            | Request::CloseClients(_)
            | Request::ChangeMembership { .. }
            | Request::ChangeFeatureLevel { .. }
            | Request::Run(_)
            | Request::Shutdown { .. } => {}
        }
    }
}

/// The channel for the outcome of a ticket.
pub(super) enum Waiter {
    /// With its beginning.
    Propose(Reply<Result<AnyResponse, ProposeError>>, raft_core::Instant),
    Open(Reply<Result<SessionId, ProposeError>>),
    Close(Reply<Result<(), ProposeError>>),
    Query(Reply<Result<AnyAnswer, Refused>>),
}

impl Waiter {
    /// Sends the outcome.
    pub(super) fn answer(self, outcome: OutcomeOf<Erased>) {
        match self {
            Waiter::Propose(reply, _) => {
                let result = if let Outcome::Done(response) = outcome { Ok(response) } else { Err(outcome) };
                drop(reply.send(result.map_err(propose_error)));
            }
            Waiter::Open(reply) => {
                let result = if let Outcome::Opened(session) = outcome { Ok(session) } else { Err(outcome) };
                drop(reply.send(result.map_err(propose_error)));
            }
            Waiter::Close(reply) => {
                let result = if let Outcome::Closed = outcome { Ok(()) } else { Err(outcome) };
                drop(reply.send(result.map_err(propose_error)));
            }
            Waiter::Query(reply) => {
                let result = if let Outcome::Answer(answer, _) = outcome { Ok(answer) } else { Err(outcome) };
                drop(reply.send(result.map_err(query_error)));
            }
        }
    }
}

fn propose_error(outcome: OutcomeOf<Erased>) -> ProposeError {
    match outcome {
        Outcome::Lost => ProposeError::Lost,
        Outcome::Expired => ProposeError::Expired,
        Outcome::Reused => ProposeError::Reused,
        Outcome::ResponseLost(why) => ProposeError::ResponseLost(why),
        Outcome::Refused(Refused::NotLeader(leader)) => ProposeError::NotLeader(leader),
        Outcome::Refused(Refused::Stopped) => ProposeError::Stopped,
        Outcome::Refused(refused) => ProposeError::Refused(refused),
        // The last four belong to other kinds of requests, so the outcome of this one is unknown.
        Outcome::Unknown | Outcome::Done(_) | Outcome::Opened(_) | Outcome::Closed | Outcome::Answer(..) => {
            ProposeError::UnknownOutcome
        }
    }
}

fn query_error(outcome: OutcomeOf<Erased>) -> Refused {
    match outcome {
        Outcome::Refused(refused) => refused,
        Outcome::Lost
        | Outcome::Expired
        | Outcome::Reused
        | Outcome::ResponseLost(_)
        | Outcome::Unknown
        | Outcome::Done(_)
        | Outcome::Opened(_)
        | Outcome::Closed
        | Outcome::Answer(..) => Refused::TimedOut,
    }
}

/// The channel for the end of a call.
pub(super) enum Caller {
    /// With the beginning of a command.
    Call(CallReply, Option<raft_core::Instant>),
    Change(Reply<Result<ChangeOutcome, ChangeError>>),
}

impl Caller {
    /// Whether its future has not been dropped.
    pub(super) fn waits(&self) -> bool {
        match self {
            Caller::Call(reply, _) => !reply.is_closed(),
            Caller::Change(reply) => !reply.is_closed(),
        }
    }
}

//! What requests share that arrived together on one connection. They take effect in their order, as if each had
//! waited for the answer before it, but without a round of the cluster for each:
//!
//! - At the leader, changes in a row enter the log at once, as a [`Sequence`].
//! - Reads in a row share one linearizable copy of the store. It is recent enough for all of them, since all had
//!   arrived before it was asked for.
//! - All else waits for its turn. So does the second try of a change.
//! - If one has waited in vain for a leader, the later ones have waited as long, and wait no more.

use std::future::poll_fn;
use std::sync::{Arc, Mutex};
use std::task::Poll;

use raft_core::RoleName;
use raft_net::{ProposeError, Sequence};

use super::failures::odd;
use super::{Consistency, Service};
use crate::command::RequestId;
use crate::failure::Failure;
use crate::lock::lock;
use crate::store::{Answer, Command, Held, Query, Response, Store};

/// Requests that had all arrived before the first one began.
#[derive(Clone, Default)]
pub(crate) struct Run(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// The place of the first request without an answer.
    due: usize,
    sequence: Sequence,
    /// The place of the last change that was added to `sequence`.
    proposed: Option<usize>,
    /// The copy that a read has used, and the place of that read.
    copy: Option<(Store, usize)>,
    has_waited_in_vain: bool,
    has_unknown: bool,
}

impl Run {
    /// The turn of the request at this place, from 0 on.
    pub(crate) fn turn(&self, place: usize) -> Turn {
        Turn { run: self.clone(), place }
    }

    /// All requests before this place are answered. The caller polls the one at this place next.
    pub(crate) fn advance_to(&self, place: usize) {
        lock(&self.0).due = place;
    }

    /// A request has ended with an unknown outcome. It may still take effect, so no later change is tried from now on.
    pub(crate) fn note_unknown(&self) {
        lock(&self.0).has_unknown = true;
    }
}

/// The place of a request in its run.
#[derive(Clone)]
pub(crate) struct Turn {
    run: Run,
    place: usize,
}

impl Turn {
    /// Whether the next request may begin before this one is answered.
    pub(crate) fn is_proposed(&self) -> bool {
        lock(&self.run.0).proposed == Some(self.place)
    }

    pub(super) fn is_after_unknown(&self) -> bool {
        lock(&self.run.0).has_unknown
    }

    pub(super) fn has_waited_in_vain(&self) -> bool {
        lock(&self.run.0).has_waited_in_vain
    }

    pub(super) fn note_waited_in_vain(&self) {
        lock(&self.run.0).has_waited_in_vain = true;
    }

    /// Waits until all earlier requests are answered. It needs no waker: see [`Run::advance_to`].
    pub(super) async fn wait(&self) {
        poll_fn(|_| if lock(&self.run.0).due < self.place { Poll::Pending } else { Poll::Ready(()) }).await;
    }

    /// The sequence that this change joins. One that is due follows no open change, and so begins a new sequence.
    fn join_sequence(&self) -> Sequence {
        let mut state = lock(&self.run.0);
        if state.due == self.place {
            state.sequence = Sequence::default();
        }
        state.proposed = Some(self.place);
        state.sequence.clone()
    }

    /// The copy of the request just before this one. After any other request, it may be too old.
    fn take_copy(&self) -> Option<Store> {
        lock(&self.run.0).copy.take().filter(|(_, place)| place + 1 == self.place).map(|(copy, _)| copy)
    }
}

impl Service {
    /// Tries a change at once, and waits for its turn. None if it had no effect: then no later change of the run has
    /// had any, so it may be tried again.
    pub(super) async fn try_ahead(
        &self,
        turn: &Turn,
        id: Option<RequestId>,
        command: &Command,
    ) -> Option<Result<Response, ProposeError>> {
        let leads = self.node.watch_status().borrow().raft.role == RoleName::Leader;
        let outcome = (leads && self.is_surveyed() && self.trouble().is_none()).then(|| {
            self.node.propose_next(&turn.join_sequence(), id.map(RequestId::request), command.clone())
        });
        turn.wait().await;
        match outcome?.await {
            result @ (Ok(_)
            | Err(
                ProposeError::UnknownOutcome
                | ProposeError::Expired
                | ProposeError::Reused
                | ProposeError::ResponseLost(_),
            )) => Some(result),
            Err(
                ProposeError::NotLeader(_)
                | ProposeError::Refused(_)
                | ProposeError::Lost
                | ProposeError::Stopped,
            ) => None,
        }
    }

    /// A linearizable read, whose turn it is.
    pub(super) async fn read_in_run(&self, turn: &Turn, key: &str) -> Result<Option<Held>, Failure> {
        let copy = match turn.take_copy() {
            Some(copy) => copy,
            None => {
                let answer = self.query_in(Some(turn), Query::Copy, Consistency::Linearizable).await?;
                let Answer::Copy(copy) = answer else { return Err(odd()) };
                copy
            }
        };
        let held = copy.get(key).cloned();
        lock(&turn.run.0).copy = Some((copy, turn.place));
        Ok(held)
    }
}

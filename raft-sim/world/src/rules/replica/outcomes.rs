//! What a client has asked for is what enters the log, and it is applied at one index at most. An answer says what happened: a command
//! that is done was applied, and one that is refused or lost never is. A session is opened for one client, in one epoch. And a session expires only when the model of the session table says so (`oracle/sessions.rs`).

use raft_core::replica::{Outcome, SessionId, SessionRequest};
use raft_core::{Epoch, Index};
use raft_sim_oracles::failure::{Breach, FailureKind};
use raft_sim_oracles::sorted::Map;

use crate::cluster::Scene;
use crate::counts::Tally;
use crate::machine::Applied;
use crate::rules::fact::Fact;
use crate::rules::notes::Notes;
use crate::workload::OperationHandle;

/// One try of an operation.
#[derive(Clone, Copy, Debug)]
struct Attempt {
    operation: OperationHandle,
    request: Option<SessionRequest>,
    /// The answer that it had no effect.
    denial: Option<&'static str>,
    is_applied: bool,
}

/// All commands that clients have sent.
#[derive(Clone, Debug, Default)]
pub(crate) struct Outcomes {
    /// By their number, from 1 on.
    attempts: Vec<Attempt>,
    /// By client and token.
    open: Map<(u32, u32), u64>,
    /// Where each operation was applied; none if that was in an earlier epoch.
    applied: Map<OperationHandle, Option<Index>>,
    /// Each session, with the epoch of the node that opened it.
    sessions: Map<SessionId, Option<Epoch>>,
}

impl Outcomes {
    /// A client sends a command. Returns the number of the attempt.
    pub(in crate::rules) fn attempt(
        &mut self,
        asker: (u32, u32),
        operation: OperationHandle,
        request: Option<SessionRequest>,
    ) -> u64 {
        self.attempts.push(Attempt { operation, request, denial: None, is_applied: false });
        self.open.insert(asker, self.attempts.len() as u64);
        self.attempts.len() as u64
    }

    /// The cluster is founded anew: what was lost may be in the log that is left.
    fn begin_epoch(&mut self) {
        self.applied.iter_mut().for_each(|(_, index)| *index = None);
        self.attempts
            .iter_mut()
            .for_each(|attempt| attempt.denial = attempt.denial.filter(|denial| *denial != "lost"));
    }

    fn get_mut(&mut self, number: u64) -> Option<&mut Attempt> {
        self.attempts.get_mut(usize::try_from(number.checked_sub(1)?).ok()?)
    }
}

impl Outcomes {
    #[inline(always)]
    pub(in crate::rules) fn see(
        &mut self,
        fact: Fact<'_>,
        scene: Scene<'_>,
        notes: &mut Notes<'_>,
    ) -> Result<(), Breach> {
        match fact {
            Fact::Applied { node, applied } => self.note_applied(scene, notes, node, applied)?,
            Fact::Answers { node, asker, outcome } => self.check_outcome(scene, node, asker, outcome)?,
            Fact::Founded => self.begin_epoch(),
            _ => {}
        }
        Ok(())
    }

    /// A state machine applied a command.
    fn note_applied(
        &mut self,
        scene: Scene<'_>,
        notes: &mut Notes<'_>,
        node: usize,
        applied: &Applied,
    ) -> Result<(), Breach> {
        let Some(attempt) = self.get_mut(applied.attempt) else {
            return Err(untrue(format!("n{} applies a command of a session that never existed", node + 1)));
        };
        let (is_first, Attempt { operation, denial, request, .. }) = (!attempt.is_applied, *attempt);
        attempt.is_applied = true;
        let index = applied.index;
        if let Some(Some(before)) = self.applied.insert(operation, Some(index))
            && before != index
            && !scene.env.setup.has_wrong_answers
        {
            return Err(untrue(format!(
                "n{} applies operation {operation} at {index}, after {before}",
                node + 1
            )));
        }
        // Clients get the high half of a session's id from the epoch.
        let numbers = |it: SessionRequest| (it.session.0 as u32, it.sequence, it.unanswered);
        if is_first
            && let Some(logged) = scene.cluster.oracles.request_at(index)
            && logged.map(numbers) != request.map(numbers)
        {
            return Err(untrue(format!(
                "operation {operation} was asked as {request:?}, and {index} has {logged:?}"
            )));
        }
        notes.tally_many(Tally::LongCommands, u64::from(is_first && applied.padding_bytes >= 16 << 10));
        denial.map_or(Ok(()), |denial| {
            Err(untrue(format!(
                "n{} applies operation {operation} at {}, and it was {denial}",
                node + 1,
                applied.index
            )))
        })
    }

    /// A node answers a request.
    fn check_outcome<R, A>(
        &mut self,
        scene: Scene<'_>,
        node: usize,
        asker: (u32, u32),
        outcome: &Outcome<R, A>,
    ) -> Result<(), Breach> {
        let epoch =
            scene.cluster.nodes[node].running().map(|running| running.replica.raft().identity().epoch);
        if let Outcome::Opened(session) = outcome
            && self.sessions.insert(*session, epoch).is_some()
        {
            return Err(untrue(format!(
                "n{} opens session {}, which another client has",
                node + 1,
                session.0
            )));
        }
        let Some(attempt) = self.open.remove(&asker).and_then(|number| self.get_mut(number)) else {
            return Ok(());
        };
        let Attempt { operation, request, is_applied, .. } = *attempt;
        attempt.denial = match outcome {
            Outcome::Refused(_) => Some("refused"),
            Outcome::Lost => Some("lost"),
            Outcome::Expired => Some("expired"),
            Outcome::Done(_)
            | Outcome::Unknown
            | Outcome::Opened(_)
            | Outcome::Closed
            | Outcome::Answer(..) => None,
        };
        if let Some(denial) = attempt.denial.filter(|_| is_applied) {
            return Err(untrue(format!(
                "n{} says that operation {operation} was {denial}, and it was applied",
                node + 1
            )));
        }
        if matches!(outcome, Outcome::Done(_)) && !self.applied.contains_key(&operation) {
            return Err(untrue(format!(
                "n{} says that operation {operation} is done, and nobody applied it",
                node + 1
            )));
        }
        // The new epoch may have lost what the session did, and may give its id to another client.
        if let (Outcome::Done(_), Some(SessionRequest { session, .. })) = (outcome, request)
            && self.sessions.get(&session).is_some_and(|opened_in| *opened_in != epoch)
        {
            return Err(untrue(format!(
                "n{} serves session {}, which is of another epoch",
                node + 1,
                session.0
            )));
        }
        Ok(())
    }

    /// The request of the command for which a client waits, which has none if it is without a session. None if it waits for no command.
    pub(crate) fn request_of(&self, asker: (u32, u32)) -> Option<Option<SessionRequest>> {
        self.open.get(&asker).map(|number| self.attempts[*number as usize - 1].request)
    }
}

fn untrue(what: String) -> Breach {
    Breach::new(FailureKind::Invariant, "outcome", what)
}

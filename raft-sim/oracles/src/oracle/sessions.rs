//! "The state machine ... tracks the latest serial number processed for each client, along with the associated response", and
//! "servers must agree on when to expire a client's session" (thesis §6.3).
//!
//! A model of the session table reads the committed log. The state machines must have applied exactly the commands that are new to it,
//! and a client may hear that its session has expired only if the model has refused that command.

use std::collections::{BTreeMap, BTreeSet};

use raft_core::replica::SessionRequest;
use raft_core::replica::command::{ReplicaCommand, split_stamp};
use raft_core::{Entry, Index, LogId, Payload};

use super::{Failure, Oracles, holds};

const NAME: &str = "session-table";

/// What an entry does to the table.
#[derive(Clone, Copy, Debug)]
enum Use {
    Nothing,
    Open,
    Close(u64),
    Command(SessionRequest),
}

#[derive(Clone, Debug)]
struct Session {
    id: u64,
    unanswered: u64,
    /// The sequence numbers whose responses are stored.
    responses: Vec<u64>,
}

/// The model, and what it needs to know of the log.
#[derive(Clone, Debug, Default)]
pub(super) struct Sessions {
    /// Without it the model is off. The limit on bytes is kept by entries that close sessions.
    sessions_max: Option<u64>,
    uses: BTreeMap<LogId, Use>,
    /// The commands that were applied.
    responses: BTreeMap<Index, ()>,
    /// The table as of this index; the least recently used session first.
    through: Index,
    table: Vec<Session>,
    /// The commands that the model refused: the low half of the session's id, and the sequence. Clients get the rest from the epoch.
    expired: BTreeSet<(u32, u64)>,
}

impl Sessions {
    /// An entry is on a disk.
    pub(super) fn seen(&mut self, entry: &Entry) {
        let bytes = if let Payload::Command(bytes) = &entry.payload { &bytes[..] } else { &[] };
        let bytes = split_stamp(bytes).map_or(bytes, |(_, command)| command);
        let used = match ReplicaCommand::decode(bytes).ok() {
            Some(ReplicaCommand::Open { .. }) => Use::Open,
            Some(ReplicaCommand::Close { session, .. }) => Use::Close(session.0),
            Some(ReplicaCommand::Command { session: Some(request), .. }) => Use::Command(request),
            Some(ReplicaCommand::Command { session: None, .. }) | None => Use::Nothing,
        };
        self.uses.insert(entry.id(), used);
    }

    /// Takes the next entry. Returns whether its command is to be applied, if it is one of a session.
    fn take(&mut self, used: Use, sessions_max: u64) -> Option<bool> {
        let mut is_applied = None;
        match used {
            Use::Nothing => {}
            Use::Open => {
                self.table.push(Session { id: self.through.0, unanswered: 0, responses: Vec::new() })
            }
            Use::Close(id) => self.table.retain(|session| session.id != id),
            Use::Command(request) => is_applied = Some(self.command(request)),
        }
        while self.table.len() as u64 > sessions_max {
            self.table.remove(0);
        }
        is_applied
    }

    fn command(&mut self, SessionRequest { session: id, sequence, unanswered }: SessionRequest) -> bool {
        let Some(place) = self.table.iter().position(|session| session.id == id.0) else {
            // No client waits for the commands of a session that never existed.
            self.expired.extend((id.0 != 0).then_some((id.0 as u32, sequence)));
            return false;
        };
        let mut session = self.table.remove(place);
        let is_known = session.responses.contains(&sequence);
        session.unanswered = session.unanswered.max(unanswered);
        session.responses.retain(|kept| *kept >= session.unanswered);
        let is_new = !is_known && sequence >= session.unanswered;
        if is_new {
            session.responses.push(sequence);
        } else if !is_known {
            self.expired.insert((id.0 as u32, sequence));
        }
        self.table.push(session);
        is_new
    }
}

impl Oracles {
    /// Turns the model on.
    #[doc(hidden)]
    pub fn limit_sessions(&mut self, sessions_max: u64) {
        self.sessions.sessions_max = Some(sessions_max);
    }

    /// The command at this index was applied.
    #[doc(hidden)]
    pub fn responded(&mut self, index: Index) {
        self.sessions.responses.insert(index, ());
    }

    /// A node that has applied everything through `applied` answers that a session has expired. Returns whether the model knows the log
    /// that far: a sole voter may have entries that were first seen as applied.
    #[doc(hidden)]
    pub fn expired(
        &mut self,
        node: usize,
        applied: Index,
        request: Option<SessionRequest>,
    ) -> Result<bool, Failure> {
        let member = self.models[self.places[node]].member;
        let Oracles { sessions, ghost, .. } = self;
        let Some(sessions_max) = sessions.sessions_max else { return Ok(false) };
        while sessions.through < applied {
            let index = sessions.through.next();
            let id = ghost.committed.get(index).map(|held| LogId { term: held.term, index });
            let Some(used) = id.and_then(|id| sessions.uses.get(&id).copied()) else { return Ok(false) };
            sessions.through = index;
            if let Some(is_due) = sessions.take(used, sessions_max) {
                holds(is_due == sessions.responses.contains_key(&index), NAME, || {
                    let (is, was) =
                        if is_due { ("new", "not applied") } else { ("repeated or expired", "applied") };
                    format!("the command at {index} is {is}, and was {was}")
                })?;
            }
        }
        let is_due = request
            .is_some_and(|request| sessions.expired.contains(&(request.session.0 as u32, request.sequence)));
        holds(is_due, NAME, || {
            format!("{member} answers that {request:?} has expired, and by the log it has not")
        })?;
        Ok(true)
    }
}

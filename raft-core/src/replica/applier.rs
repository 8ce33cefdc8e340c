//! The state machine with its sessions. It knows nothing of Raft, so it can be on another thread than its replica.

use alloc::format;
use core::fmt::Display;

use serde::{Deserialize, Serialize};

use super::command::{Origin, ReplicaCommand, fingerprint, has_logged_expiry, split_session_limit};
use super::digests::Comparison;
use super::sessions::{Claim, Sessions, StoredResponse};
use super::snapshots::RestoredState;
use super::store::{Mark, Owner, StoreError};
use super::time::split_stamp;
use super::types::{LoggedShapes, Program, split_shapes};
use super::{Now, Outcome, OutcomeOf, ReplicaConfig, SessionRequest, StateMachine, StopReason};
use crate::entry::{Entry, Payload};
use crate::message::StateDigest;
use crate::snapshot::Source;
use crate::types::{Index, LogId, Span, Term};

/// What a session adds to a snapshot beside its responses, at most.
const SESSION_BYTES: u64 = 64;

/// Holds the state machine and the sessions of a [detached](super::Replica::detached) replica, and [runs](Applier::run)
/// that replica's work.
#[derive(Clone, Debug)]
pub struct Applier<S> {
    pub(super) state: S,
    pub(super) sessions: Sessions,
    /// The last entry of the state.
    pub(super) last: LogId,
    owner: Owner,
    pub(super) program: Program,
    /// The state has data of a release that recorded no types, and no snapshot has recorded them since.
    pub(super) is_unrecorded: bool,
    /// The last shapes of commands in the applied log are those of this program. Each glance asks for that.
    has_own_shapes: bool,
    /// The store has entries of a batch that is not committed, or has failed. Between two works it can only be the latter.
    is_in_batch: bool,
}

/// The settings that applying depends on.
#[derive(Clone, Copy, Debug)]
pub(super) struct Rules {
    digest_every: u64,
    pub(super) session_bytes_max: u64,
    /// See [`ReplicaConfig::early_session_limits`].
    early_limits: (usize, u64),
}

impl Rules {
    pub(super) fn of(config: &ReplicaConfig) -> Rules {
        let early_limits =
            config.early_session_limits.unwrap_or((config.sessions_max, config.session_bytes_max));
        Rules { digest_every: config.digest_every, session_bytes_max: config.session_bytes_max, early_limits }
    }

    pub(super) fn without_digests(self) -> Rules {
        Rules { digest_every: 0, ..self }
    }

    /// The number of sessions that may be open after this logged command, which opens one.
    pub(super) fn sessions_after(self, logged: &[u8]) -> u64 {
        split_session_limit(logged).0.unwrap_or(self.early_limits.0 as u64)
    }

    /// The bytes of responses that may be stored after this logged command. Only early entries evict; a leader now logs evictions.
    pub(super) fn response_bytes_after(self, logged: &[u8]) -> u64 {
        if has_logged_expiry(logged) { u64::MAX } else { self.early_limits.1 }
    }
}

/// For the client, if an entry has one: the origin of a forwarded command, and the outcome. A new session has the id that the log
/// gives it.
type Decided<R, A> = Option<(Option<Origin>, Outcome<R, A>)>;

/// An entry was applied.
#[derive(Clone, Debug)]
pub(super) struct Applied<R, A> {
    pub(super) id: LogId,
    /// It has a command or a stamp.
    pub(super) is_command: bool,
    /// Its session has kept its command from the state machine.
    pub(super) is_skipped: bool,
    pub(super) outcome: Decided<R, A>,
    pub(super) digest: Option<StateDigest>,
}

/// What a replica knows of the state without asking it.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct Glance {
    pub(super) is_timed: bool,
    /// How long after its time the state wants to be woken.
    pub(super) wake_in: Option<Span>,
    pub(super) logged_shapes: LoggedShapes,
    pub(super) is_unrecorded: bool,
    pub(super) skipped_term: Option<Term>,
    /// About how long a snapshot would be. It is in no image, since a replay need not get the same estimate.
    #[serde(skip)]
    pub(super) snapshot_bytes: Option<u64>,
}

impl<S: StateMachine> Applier<S> {
    pub(super) fn new(content: RestoredState<S>, last: LogId, owner: Owner, program: Program) -> Applier<S> {
        let RestoredState { state, sessions } = content;
        let mut applier = Applier {
            state,
            sessions: Sessions::default(),
            last,
            owner,
            program,
            is_unrecorded: false,
            has_own_shapes: false,
            is_in_batch: false,
        };
        applier.adopt(last, sessions);
        applier
    }

    /// An applier that has applied nothing.
    pub(super) fn empty(state: S, owner: Owner, program: Program) -> Applier<S> {
        let sessions = Sessions::default();
        Applier::new(RestoredState { state, sessions }, LogId::default(), owner, program)
    }

    /// Goes on from a stored session table.
    pub(super) fn adopt(&mut self, last: LogId, sessions: Sessions) {
        let has_no_types = sessions.types().writer.is_none() && last.index > Index(0);
        (self.last, self.sessions) = (last, Applier::<S>::recode(sessions, &self.program));
        self.compare_shapes();
        if has_no_types {
            self.trust();
        }
    }

    /// Call it whenever the logged shapes may have changed.
    fn compare_shapes(&mut self) {
        self.has_own_shapes = self.sessions.types().logged.as_ref() == Some(&self.program.commands);
    }

    /// Takes this program's types for those of data that has none.
    #[cold]
    fn trust(&mut self) {
        self.sessions.types_mut().is_trusted = true;
        self.is_unrecorded = self.state.store().is_none(); // A store records them with its next batch.
    }

    /// A table that an earlier release of the user's program may have written. A member that applies those entries again stores the
    /// responses in the present version of their type, so this one does too.
    pub(super) fn recode(mut sessions: Sessions, program: &Program) -> Sessions {
        sessions.recode(&|bytes| S::RESPONSES.recode(bytes));
        if sessions.types().writer.as_ref() != Some(&program.types) {
            sessions.types_mut().writer = Some(program.types.clone());
        }
        sessions
    }

    /// The state, as applied so far.
    #[must_use]
    pub fn state(&self) -> &S {
        &self.state
    }

    /// The state, for methods that need `&mut`. Changing the replicated state other than through a log entry breaks all
    /// guarantees.
    #[must_use]
    pub fn state_mut(&mut self) -> &mut S {
        &mut self.state
    }

    /// The session table, as applied so far.
    #[must_use]
    pub fn sessions(&self) -> &Sessions {
        &self.sessions
    }

    /// The state and the sessions are applied through this index.
    #[must_use]
    pub fn applied(&self) -> Index {
        self.last.index
    }

    /// A stale read: answers a query from the state as it is.
    ///
    /// # Errors
    /// The store fails, or has failed before. Call [`Replica::handle_applier_failed`](super::Replica::handle_applier_failed).
    pub fn query(&mut self, query: S::Query) -> Result<S::Answer, StoreError> {
        self.check_whole()?;
        match self.state.store() {
            Some(store) => store.query(query).inspect_err(|_| self.note_failure()),
            None => Ok(self.state.query(query)),
        }
    }

    /// Makes a state on disk durable. Call this before a shutdown, so that the next start does not have to apply any
    /// entries again.
    ///
    /// # Errors
    /// The store fails, or has failed before.
    pub fn sync(&mut self) -> Result<(), StoreError> {
        self.check_whole()?;
        self.is_in_batch = true; // A second sync would prove nothing.
        self.state.store().map_or(Ok(()), |store| store.sync())?;
        self.is_in_batch = false;
        Ok(())
    }

    /// The store is never called again.
    pub(super) fn note_failure(&mut self) {
        self.is_in_batch = self.state.store().is_some();
    }

    pub(super) fn check_whole(&self) -> Result<(), StoreError> {
        if self.is_in_batch { Err(StoreError::new("it has failed before")) } else { Ok(()) }
    }

    pub(super) fn freeze(&mut self) -> Result<S::Image, StoreError> {
        match self.state.store() {
            Some(store) => store.freeze(),
            None => Ok(self.state.freeze()),
        }
    }

    /// Applies the next entry. If this version does not understand it, no part of it is applied. So every member of this version
    /// stops at the same entry, in the same state.
    #[inline]
    pub(super) fn apply(
        &mut self,
        entry: &Entry,
        rules: Rules,
    ) -> Result<Applied<S::Response, S::Answer>, StopReason> {
        assert!(entry.index == self.last.index.next(), "the core hands out entries in order, once");
        self.is_in_batch = self.state.store().is_some();
        let mut is_skipped = false;
        let (is_command, outcome) = match &entry.payload {
            Payload::Noop | Payload::Configuration(_) => (false, None),
            Payload::Command(bytes) => (true, self.apply_bytes(entry.id(), bytes, rules, &mut is_skipped)?),
        };
        self.last = entry.id();
        Ok(Applied { id: self.last, is_command, is_skipped, outcome, digest: self.digest(rules)? })
    }

    #[inline]
    fn apply_bytes(
        &mut self,
        at: LogId,
        bytes: &[u8],
        rules: Rules,
        is_skipped: &mut bool,
    ) -> Result<Decided<S::Response, S::Answer>, StopReason> {
        let undecodable = |error: &dyn Display| StopReason::Undecodable { at, what: format!("{error}") };
        if let (Some(shapes), _) = split_shapes(bytes).map_err(|error| undecodable(&error))? {
            let noted = self.sessions.types_mut().note_logged(shapes, at.term, &self.program.commands);
            self.compare_shapes();
            noted.map_err(|what| StopReason::Types { what })?;
        }
        if self.sessions.types().skips(at.term) {
            *is_skipped = true;
            return Ok(Some((None, Outcome::Lost)));
        }
        if self.sessions.types().logged.is_none() && !self.sessions.types().is_trusted {
            self.trust();
        }
        let (stamp, bytes) = split_stamp(bytes).map_err(|error| undecodable(&error))?;
        if stamp.is_some() && bytes.is_empty() {
            return self.advance(at.index, stamp).map(|()| None);
        }
        let command = ReplicaCommand::decode(bytes).map_err(|error| undecodable(&error))?;
        let outcome = match command {
            ReplicaCommand::Open { .. } => {
                let (limit, open) = (rules.sessions_after(bytes), self.sessions.count() as u64);
                // An entry of 0.1 may have no limit. The table then shows that this member would evict more than the others have.
                if split_session_limit(bytes).0.is_none() && open > limit {
                    return Err(undecodable(&format_args!(
                        "release 0.1 logged it while {open} sessions were open; set early_session_limits to the limits that it ran with"
                    )));
                }
                self.advance(at.index, stamp)?;
                Outcome::Opened(self.sessions.open(at.index, limit))
            }
            ReplicaCommand::Close { session, .. } => {
                self.advance(at.index, stamp)?;
                self.sessions.close(session);
                Outcome::Closed
            }
            ReplicaCommand::Command { session, body, .. } => {
                let command = S::COMMANDS.decode(body).map_err(|error| undecodable(&error))?;
                self.advance(at.index, stamp)?;
                match session {
                    None => Outcome::Done(self.execute(at.index, command)?),
                    Some(request) => self.execute_once(at, request, command, bytes, rules, is_skipped)?,
                }
            }
        };
        Ok(Some((command.origin(), outcome)))
    }

    fn advance(&mut self, index: Index, stamp: Option<Span>) -> Result<(), StopReason> {
        let Some(now) = Now::of(&self.state, index, stamp) else { return Ok(()) };
        match self.state.store() {
            Some(store) => store.advance(now)?,
            None => self.state.advance(now),
        }
        Ok(())
    }

    fn execute(&mut self, index: Index, command: S::Command) -> Result<S::Response, StopReason> {
        match self.state.store() {
            Some(store) => Ok(store.apply(index, command)?),
            None => Ok(self.state.apply(index, command)),
        }
    }

    /// Applies a session's command unless it was applied before (thesis §6.3).
    #[inline(never)]
    fn execute_once(
        &mut self,
        at: LogId,
        request: SessionRequest,
        command: S::Command,
        logged: &[u8],
        rules: Rules,
        is_skipped: &mut bool,
    ) -> Result<OutcomeOf<S>, StopReason> {
        let fingerprint = fingerprint(logged);
        let mut claim = self.sessions.claim_command(at.index, request, fingerprint);
        if claim == Claim::Reused && !has_stable_fingerprint::<S>(logged) {
            claim = self.sessions.claim(at.index, request);
        }
        *is_skipped = !matches!(claim, Claim::Fresh);
        match claim {
            Claim::Fresh => {
                let response = self.execute(at.index, command)?;
                let stored = StoredResponse::new(&S::RESPONSES, &response, fingerprint);
                self.sessions.record(request, stored, rules.response_bytes_after(logged));
                Ok(Outcome::Done(response))
            }
            Claim::Duplicate(bytes) => Ok(StoredResponse::decode(&S::RESPONSES, &bytes)
                .map_or_else(Outcome::ResponseLost, Outcome::Done)),
            Claim::Reused => Ok(Outcome::Reused),
            Claim::Expired => Ok(Outcome::Expired),
        }
    }

    /// Ends the store's batch, if one is open.
    pub(super) fn commit(&mut self) -> Result<(), StoreError> {
        if let Some(store) = self.state.store().filter(|_| self.is_in_batch) {
            store.commit(&Mark::new(self.owner, self.last, self.sessions.take_changes()))?;
        }
        self.is_in_batch = false;
        Ok(())
    }

    /// Replaces a state on disk by the rest of a snapshot.
    pub(super) fn install(
        &mut self,
        last: LogId,
        mut sessions: Sessions,
        input: &mut dyn Source,
    ) -> Result<(), StoreError> {
        sessions.types_mut().is_trusted |= sessions.types().writer.is_none();
        let mut sessions = Applier::<S>::recode(sessions, &self.program);
        sessions.follow_changes(true);
        let mark = Mark::new(self.owner, last, sessions.take_changes());
        self.state.store().map_or(Ok(()), |store| store.install(input, &mark))?;
        (self.sessions, self.last) = (sessions, last);
        self.compare_shapes();
        Ok(())
    }

    /// Replaces a state in memory.
    pub(super) fn replace(&mut self, last: LogId, content: RestoredState<S>) {
        *self = Applier::new(content, last, self.owner, self.program.clone());
    }

    /// The digest of the state, if its last entry is a multiple of `digest_every`. The output of `write` takes too long to hash here.
    #[inline]
    pub(super) fn digest(&mut self, rules: Rules) -> Result<Option<StateDigest>, StoreError> {
        // No index is a multiple of 0, which turns the digests off.
        if !self.last.index.0.is_multiple_of(rules.digest_every) {
            return Ok(None);
        }
        self.digest_now()
    }

    #[cold]
    fn digest_now(&mut self) -> Result<Option<StateDigest>, StoreError> {
        self.commit()?;
        let Comparison::Digest { hash, method, .. } = self.state.comparison() else { return Ok(None) };
        Ok(Some(StateDigest { last: self.last, state: hash, sessions: self.sessions.digest(), method }))
    }

    /// All of a glance but the length of a snapshot.
    pub(super) fn glance(&self) -> Glance {
        let logged_shapes = match &self.sessions.types().logged {
            None if self.sessions.types().is_trusted => LoggedShapes::Missing,
            None => LoggedShapes::None,
            Some(_) if self.has_own_shapes => LoggedShapes::Own,
            Some(_) => LoggedShapes::Compatible,
        };
        let glance = Glance {
            logged_shapes,
            skipped_term: self.sessions.types().skipped_term,
            is_unrecorded: self.is_unrecorded && logged_shapes != LoggedShapes::Missing,
            ..Glance::default()
        };
        let Some(time) = self.state.time() else { return glance };
        let wake_in = self.state.wake_at().map(|at| Span(at.as_micros().saturating_sub(time.as_micros())));
        Glance { is_timed: true, wake_in, ..glance }
    }

    pub(super) fn snapshot_bytes(&self) -> Option<u64> {
        let sessions = self.sessions.bytes() + SESSION_BYTES * self.sessions.count() as u64;
        self.state.snapshot_bytes().map(|state| state.saturating_add(sessions))
    }
}

/// A command that writes a hash table as a list has another fingerprint at each try, so a difference does not show a reused number.
#[cold]
fn has_stable_fingerprint<S: StateMachine>(logged: &[u8]) -> bool {
    let Ok(ReplicaCommand::Command { body, .. }) = ReplicaCommand::decode(logged) else { return true };
    S::COMMANDS.has_stable_fingerprint(body)
}

impl From<StoreError> for StopReason {
    fn from(error: StoreError) -> StopReason {
        StopReason::Snapshot { what: format!("the store has failed: {error}") }
    }
}

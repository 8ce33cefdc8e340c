//! Applies a stored snapshot and log to a state machine, without a cluster.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt;

use super::applier::Rules;
use super::command::{ReplicaCommand, fingerprint, split_stamp};
use super::sessions::{Claim, Sessions, StoredResponse};
use super::types::{Program, split_shapes};
use super::{Now, ReplicaConfig, RestoreJob, RestoredState, StateMachine};
use crate::entry::{Entry, Payload};
use crate::journal::{Directory, Files, Journal, JournalConfig, OnDamage, ReadBytes, Recovery, perform};
use crate::load::{LoadRequest, Loaded, Wanted};
use crate::types::{Index, LogId};
use crate::write::Restored;

/// So many bytes of the log are read at once.
const LOAD_BYTES: u64 = 16 << 20;

/// The result of replaying a data directory.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Replayed<S> {
    /// The state after the last entry of the log, committed or not.
    pub state: S,
    /// The last entry that its snapshot covers, if it has one.
    pub snapshot: Option<LogId>,
    /// The number of responses that the sessions in the snapshot have stored.
    pub responses: u64,
    /// How many commands were applied after the snapshot.
    pub commands: u64,
}

/// Why a data directory can't be replayed. Its text says what can't be read, and what to do.
#[derive(Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ReplayError(String);

/// Tests show their errors in this form.
impl fmt::Debug for ReplayError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Replays a data directory, to test that a state machine can still read what an earlier release stored.
///
/// This restores the directory's snapshot, decodes its stored responses, and applies the entire log. Pass the empty
/// state as `state`. `config` provides the session limits.
///
/// Compare the resulting state with the answers of the earlier release, because a changed `apply` or `upgrade` may give
/// old commands a different meaning.
///
/// The directory is copied into memory, and is not changed.
///
/// # Errors
/// The directory is damaged, or the state machine can't read a part of it.
pub fn replay_directory<S: StateMachine>(
    directory: &impl Directory,
    mut state: S,
    config: &ReplicaConfig,
) -> Result<Replayed<S>, ReplayError> {
    let program = Program::of(&mut state, config);
    program.check().map_err(ReplayError)?;
    let mut files = Files::new();
    for name in directory.names().map_err(|error| ReplayError(error.to_string()))? {
        let bytes = crate::journal::read_around_bad_sectors(directory, &name, 0, u64::MAX).map(Into::into);
        files.insert(name.clone(), bytes.map_err(|error| ReplayError(format!("{name}: {error}")))?);
    }
    // Nothing is appended, so the new segment needs no room.
    let journal = JournalConfig { segment_bytes: 64 << 10, ..JournalConfig::default() };
    let recovery =
        Recovery::start(journal, &files, OnDamage::Refuse).map_err(|error| ReplayError(error.to_string()))?;
    perform(&mut files, recovery.ops());
    let (journal, restored) = recovery.finish();
    let read: &mut ReadBytes<'_> = &mut |file, offset, bytes| files.read(file, offset, bytes);

    let snapshot = restored.snapshot().map(|snapshot| snapshot.last);
    let last = snapshot.unwrap_or_default();
    let mut content = match journal.plan_restore() {
        Some(plan) => RestoreJob { plan, last }
            .read(read)
            .map_err(|error| ReplayError(format!("the snapshot of {last} can't be read: {}", error.what)))?,
        None => RestoredState { state, sessions: Sessions::default() },
    };
    let (mut responses, mut commands) = (0, 0);
    for response in content.sessions.responses() {
        let what = || format!("a response in the snapshot of {last}");
        S::RESPONSES.decode(response).map_err(|error| unreadable(what(), error, "`RESPONSES`"))?;
        responses += 1;
    }
    let mut from = last.index.next();
    while from <= restored.last().index {
        for entry in load_entries(&journal, &restored, from, read)? {
            commands += u64::from(apply(&mut content, &program, Rules::of(config), &entry)?);
            from = entry.index.next();
        }
    }
    Ok(Replayed { state: content.state, snapshot, responses, commands })
}

/// Some entries of the log from this one on, and at least one.
pub(super) fn load_entries(
    journal: &Journal,
    restored: &Restored,
    from: Index,
    read: &mut ReadBytes<'_>,
) -> Result<Vec<Entry>, ReplayError> {
    let term_starts = [restored.base()].iter().chain(restored.term_starts()).copied().collect();
    let wanted = Wanted::Entries { from, through: restored.last().index, term_starts, bytes_max: LOAD_BYTES };
    match journal.plan_load(&LoadRequest { number: 0, wanted }).run(read) {
        Loaded::Entries(entries) if !entries.is_empty() => Ok(entries),
        Loaded::Entries(_) | Loaded::Chunk(_) | Loaded::Gone | Loaded::Damaged => {
            Err(ReplayError(format!("{from} can't be read")))
        }
    }
}

/// Applies an entry as a replica does, for whom no client waits. Returns whether the state machine got a command.
fn apply<S: StateMachine>(
    content: &mut RestoredState<S>,
    program: &Program,
    rules: Rules,
    entry: &Entry,
) -> Result<bool, ReplayError> {
    let (RestoredState { state, sessions }, Payload::Command(bytes)) = (content, &entry.payload) else {
        return Ok(false);
    };
    let failed = |error| ReplayError(format!("entry {}: {error}", entry.index));
    if let (Some(shapes), _) = split_shapes(bytes).map_err(failed)? {
        sessions.types_mut().note_logged(shapes, entry.term, &program.commands).map_err(ReplayError)?;
    }
    if sessions.types().skips(entry.term) {
        return Ok(false);
    }
    let (stamp, bytes) = split_stamp(bytes).map_err(failed)?;
    if let Some(now) = Now::of(state, entry.index, stamp) {
        state.advance(now);
    }
    if stamp.is_some() && bytes.is_empty() {
        return Ok(false);
    }
    match ReplicaCommand::decode(bytes).map_err(failed)? {
        ReplicaCommand::Open { .. } => _ = sessions.open(entry.index, rules.sessions_after(bytes)),
        ReplicaCommand::Close { session, .. } => sessions.close(session),
        ReplicaCommand::Command { session, body, .. } => {
            let what = || format!("the command of the entry {}", entry.id());
            let command =
                S::COMMANDS.decode(body).map_err(|error| unreadable(what(), error, "`COMMANDS`"))?;
            if session.is_none_or(|request| sessions.claim(entry.index, request) == Claim::Fresh) {
                let response = state.apply(entry.index, command);
                if let Some(request) = session {
                    let stored = StoredResponse::new(&S::RESPONSES, &response, fingerprint(bytes));
                    sessions.record(request, stored, rules.response_bytes_after(bytes));
                }
                return Ok(true);
            }
        }
    }
    Ok(false)
}

fn unreadable(what: String, error: impl fmt::Display, format: &str) -> ReplayError {
    ReplayError(format!(
        "{what} can't be read ({error}); if its type has changed, keep the old one, implement `Versioned` for the new one, and use \
         `Format::VERSIONED` for {format}"
    ))
}

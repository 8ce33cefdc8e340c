//! Founds a cluster anew, far ahead in the log, so that no index of a lost entry is used again.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::ToString;
use alloc::vec::Vec;
use core::convert::Infallible;
use core::fmt::Display;

use super::command::{ReplicaCommand, decode_all};
use super::sessions::{Claim, Sessions};
use super::snapshots::write_content;
use super::{ReplicaConfig, RestoreJob, RestoredState, StateMachine};
use crate::entry::{Entry, Payload};
use crate::journal::{FoundedAnew, Journal, ReadBytes, found_anew_by};
use crate::load::{LoadRequest, Loaded, Wanted};
use crate::snapshot::{Sink, SourceError};
use crate::types::{Index, LogId};
use crate::write::{Restored, Write};

/// So many bytes of the log are read at once.
const LOAD_BYTES: u64 = 16 << 20;

/// As [`found_anew`](crate::journal::found_anew), for state machines that show indexes to their clients, as versions or fencing
/// tokens. The whole log is applied to `state`, which is the empty state, and replaced by a snapshot that ends at `ahead`. Choose an
/// index that the lost members can't have reached.
///
/// The operations of the recovery are performed, and `read` reads the directory. The returned operations hold the whole snapshot.
///
/// # Errors
/// As for `found_anew`; or the snapshot or the log can't be read; or `ahead` is not after the log.
pub fn found_anew_ahead<S: StateMachine>(
    (journal, restored): (Journal, &Restored),
    random: u64,
    (state, config): (S, &ReplicaConfig),
    ahead: Index,
    read: &mut ReadBytes<'_>,
) -> Result<FoundedAnew, SourceError> {
    if ahead <= restored.last().index {
        return Err(failed(format!("entry {ahead} is not after the log")));
    }
    let image = replay(&journal, restored, state, config, read)?.freeze();
    let content = |out: &mut dyn Sink| write_content(&Sessions::new(0, 0), &|out| S::write(&image, out), out);
    let (mut ops, mut result) = (Vec::new(), Ok(()));
    let install = |journal: &mut Journal, write: &mut Write| {
        let Some(Entry { term, payload: Payload::Configuration(alone), .. }) = write.append.first() else {
            unreachable!("a cluster is founded anew by a configuration")
        };
        let mut collect = |op| {
            ops.push(op);
            Ok::<(), Infallible>(())
        };
        let written =
            journal.plan_snapshot().write(LogId { term: *term, index: ahead }, alone, &content, &mut collect);
        result = written.map(|written| {
            journal.handle_snapshot_written(&written);
            let install = Some(Box::new(written.meta().clone()));
            *write = Write { hard_state: write.hard_state, install, ..Write::default() };
        });
    };
    let mut founded = found_anew_by(journal, restored, random, install).map_err(failed)?;
    result.map_err(failed)?;
    founded.ops.splice(..0, ops);
    Ok(founded)
}

/// The state after the last entry.
fn replay<S: StateMachine>(
    journal: &Journal,
    restored: &Restored,
    state: S,
    config: &ReplicaConfig,
    read: &mut ReadBytes<'_>,
) -> Result<S, SourceError> {
    let (sessions_max, session_bytes_max) = (config.sessions_max, config.session_bytes_max);
    let last = restored.snapshot().map_or(LogId::default(), |snapshot| snapshot.last);
    let mut content = match journal.plan_restore() {
        Some(plan) => RestoreJob { plan, last, sessions_max, session_bytes_max }.read(read)?,
        None => RestoredState { state, sessions: Sessions::new(sessions_max, session_bytes_max) },
    };
    let (mut from, through) = (last.index.next(), restored.last().index);
    while from <= through {
        let term_starts = [restored.base()].iter().chain(restored.term_starts()).copied().collect();
        let wanted = Wanted::Entries { from, through, term_starts, bytes_max: LOAD_BYTES };
        let entries = match journal.plan_load(&LoadRequest { number: 0, wanted }).run(read) {
            Loaded::Entries(entries) if !entries.is_empty() => entries,
            Loaded::Entries(_) | Loaded::Chunk(_) | Loaded::Gone | Loaded::Damaged => {
                return Err(failed(format!("entry {from} can't be read")));
            }
        };
        for entry in entries {
            apply(&mut content, &entry).map_err(|error| failed(format!("entry {}: {error}", entry.index)))?;
            from = entry.index.next();
        }
    }
    Ok(content.state)
}

/// Applies an entry as a replica does, for whom no client waits.
fn apply<S: StateMachine>(content: &mut RestoredState<S>, entry: &Entry) -> Result<(), postcard::Error> {
    let (RestoredState { state, sessions }, Payload::Command(bytes)) = (content, &entry.payload) else {
        return Ok(());
    };
    match ReplicaCommand::decode(bytes)? {
        ReplicaCommand::Open { .. } => _ = sessions.open(entry.index),
        ReplicaCommand::Close { session, .. } => sessions.close(session),
        ReplicaCommand::Command { session: None, body, .. } => {
            drop(state.apply(entry.index, decode_all(body)?))
        }
        ReplicaCommand::Command { session: Some(request), body, .. } => {
            if let Claim::Fresh = sessions.claim(entry.index, request) {
                let response = state.apply(entry.index, decode_all(body)?);
                sessions.record(request, postcard::to_allocvec(&response)?.into());
            }
        }
    }
    Ok(())
}

fn failed(what: impl Display) -> SourceError {
    SourceError { what: what.to_string() }
}

//! Founds a cluster anew, far ahead in the log, so that no index of a lost entry is used again.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::ToString;
use alloc::vec::Vec;
use core::convert::Infallible;
use core::fmt::Display;

use super::replay::replay;
use super::sessions::Sessions;
use super::snapshots::write_content;
use super::{ReplicaConfig, StateMachine};
use crate::entry::{Entry, Payload};
use crate::journal::{FoundedAnew, Journal, ReadBytes, found_anew_by};
use crate::snapshot::{Sink, SourceError};
use crate::types::{Index, LogId};
use crate::write::{Restored, Write};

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
    let image = replay(&journal, restored, state, config, read).map_err(failed)?.state.freeze();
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

fn failed(what: impl Display) -> SourceError {
    SourceError { what: what.to_string() }
}

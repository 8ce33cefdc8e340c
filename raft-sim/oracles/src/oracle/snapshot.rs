//! "Each server takes snapshots independently, covering just the committed entries in its log" (Raft §7). A snapshot covers
//! committed entries only, and is complete before any record depends on it. Each workload checks the state in a snapshot itself.
//!
//! In the oracles' images, a snapshot is the committed log through its last entry. All other properties are therefore checked as
//! if no log were ever compacted.

use raft_core::{Index, LogId, Member, Restored};

use super::durability::Recovered;
use super::ghost::Ghost;
use super::image::{Held, Image, Log, LogChange, last_covered};
use super::medium::Medium;
use super::member_model::MemberModel;
use super::{Failure, Oracles, configuration, fail, holds, words};

const NAME: &str = "snapshot";

/// A member has or sends a snapshot that covers everything through `last`.
pub(crate) fn named(ghost: &Ghost, member: Member, last: LogId) -> Result<(), Failure> {
    let committed = ghost.committed.get(last.index).map(|held| held.term);
    holds(committed == Some(last.term), NAME, || {
        let committed = words::or_none(committed);
        format!(
            "{member} names a snapshot through {last}; the term of the committed entry there: {committed}"
        )
    })
}

/// The committed log through `last`: the entries that a snapshot covers.
pub(crate) fn covered(ghost: &Ghost, member: Member, last: LogId) -> Result<Log, Failure> {
    if last.index == Index(0) {
        return Ok(Log::default());
    }
    named(ghost, member, last)?;
    Ok(ghost.committed.prefix(last.index).unwrap_or_default())
}

/// The whole log of a member: the entries up to `base`, and the entries after it.
pub(crate) fn complete(
    ghost: &Ghost,
    member: Member,
    base: LogId,
    entries: Vec<Held>,
) -> Result<Log, Failure> {
    let mut log = covered(ghost, member, base)?;
    entries.into_iter().for_each(|held| log.push(held));
    Ok(log)
}

/// The log that a recovery gives to the core. The core gets the terms of all entries and the contents of the newest ones. The
/// contents of the others come from the ghost (same index and term), or from the medium if no oracle saw them become durable.
pub(crate) fn log_of(
    ghost: &Ghost,
    member: Member,
    restored: &Restored,
    medium: &Log,
) -> Result<Log, Failure> {
    let mut log = covered(ghost, member, restored.base())?;
    let newest = restored.entries();
    let first = newest.first().map_or(restored.last().index.next(), |entry| entry.index);
    let mut runs = restored.term_starts().iter().peekable();
    let mut term = restored.base().term;
    for index in restored.base().index.0 + 1..first.0 {
        while let Some(run) = runs.next_if(|start| start.index <= Index(index)) {
            term = run.term;
        }
        let id = LogId { term, index: Index(index) };
        let seen = ghost.entries.get(id).map(|known| Held { term, digest: known.digest });
        let held = seen.or(medium.get(id.index).filter(|held| held.term == term));
        log.push(held.unwrap_or(Held { term, digest: 0 }));
    }
    newest.iter().for_each(|entry| log.push(Held::of(entry)));
    Ok(log)
}

/// A recovery ends with that, and `medium` is what the files say: it has the snapshot that was durable, or a newer
/// one. To be judged wherever the log begins: where it has all entries from 1 on, no entry is missing with a snapshot
/// that is lost, and the log alone shows nothing.
pub(crate) fn recovered(
    ghost: &Ghost,
    model: &MemberModel,
    found: &Recovered,
    medium: &Image,
) -> Result<(), Failure> {
    let (member, last) = (found.member, last_covered(&found.snapshot));
    if let Some(snapshot) = &found.snapshot {
        named(ghost, member, last)?;
        configuration::in_snapshot(ghost, member, snapshot)?;
    }
    let base = found.base;
    holds(last.index >= base.index, NAME, || {
        format!("{member} recovers a log that starts after {base}, and a snapshot through {last}")
    })?;
    if model.rotted {
        return Ok(());
    }
    holds(found.snapshot == medium.snapshot, NAME, || {
        let durable = last_covered(&medium.snapshot);
        format!(
            "{member} recovers with a snapshot of {last}; its medium has one of {durable}, or another one"
        )
    })?;
    let before = last_covered(&model.image.snapshot);
    holds(last >= before, NAME, || {
        format!("{member} recovers with a snapshot of {last}; one of {before} was durable")
    })
}

/// A record that depends on a snapshot became durable.
pub(crate) fn durable(model: &MemberModel, change: &LogChange, medium: &impl Medium) -> Result<(), Failure> {
    let (file, snapshot) = match change {
        LogChange::Install(file, snapshot) => (file, snapshot),
        LogChange::Discard(file, discard) => (file, &discard.snapshot),
        LogChange::Truncate(_) | LogChange::Append(_) => return Ok(()),
    };
    // The file was whole when it was written, and may have rotted since.
    if model.rotted {
        return Ok(());
    }
    let Err(what) = model.reader.check_snapshot(medium, *file, snapshot) else { return Ok(()) };
    let (member, last) = (model.member, snapshot.last);
    fail(NAME, format!("{member} rests on the snapshot of {last}, which is not durable: {what}"))
}

impl Oracles {
    /// A replica froze its state for a snapshot through `last`.
    ///
    /// # Errors
    /// That entry is not committed.
    pub fn froze(&mut self, node: usize, last: LogId) -> Result<(), Failure> {
        self.takes_as_committed(self.places[node], last.index)?;
        named(&self.ghost, self.models[self.places[node]].member, last)
    }
}

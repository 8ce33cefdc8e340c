//! "Each server takes snapshots independently, covering just the committed entries in its log" (Raft §7). A snapshot covers
//! committed entries only, is complete before any record depends on it, and contains the state to which its log leads.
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

/// Those of the state, if it has any, and of the sessions.
pub(crate) type Digests = (Option<u64>, u64);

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
    /// A replica froze its state for a snapshot through `last`. `digests` are the digests of the state and of the sessions,
    /// or `None` if a fault has made the state wrong.
    ///
    /// # Errors
    /// This part of the log leads to another state.
    pub fn froze(&mut self, node: usize, last: LogId, digests: Option<Digests>) -> Result<(), Failure> {
        let member = self.models[self.places[node]].member;
        self.takes_as_committed(self.places[node], last.index)?;
        named(&self.ghost, member, last)?;
        agrees(&mut self.ghost, member, last.index, digests)
    }

    /// A snapshot through `applied` became a replica's state. `digests` are as in [`froze`](Oracles::froze).
    ///
    /// # Errors
    /// This part of the log leads to another state, or the snapshot takes the replica back.
    pub fn restored(&mut self, node: usize, applied: Index, digests: Option<Digests>) -> Result<(), Failure> {
        let (ghost, model) = (&mut self.ghost, &mut self.models[self.places[node]]);
        let (member, last) = (model.member, ghost.applied.last_through(model.applied));
        holds(applied >= last, "apply-order", || format!("{member} goes back from {last} to {applied}"))?;
        holds(model.image.log.end() >= applied, NAME, || {
            format!("{member} has the state of {applied}; its medium ends at {}", model.image.log.end())
        })?;
        agrees(ghost, member, applied, digests)?;
        model.applied = applied;
        Ok(())
    }
}

/// One part of the log always leads to the same state.
fn agrees(
    ghost: &mut Ghost,
    member: Member,
    applied: Index,
    digests: Option<Digests>,
) -> Result<(), Failure> {
    let Some(digests) = digests else { return Ok(()) };
    let known = *ghost.frozen.entry(applied).or_insert(digests);
    holds(known == digests, NAME, || {
        format!("{member} has at {applied} the state and sessions {digests:016x?}; another had {known:016x?}")
    })?;
    let replayed = ghost.states.range(..=applied).next_back().map(|(index, state)| (*index, *state));
    // Not every command has a digest. Another command after this one may have changed the state.
    let command = ghost.applied.last_through(applied);
    let replayed = replayed.filter(|(index, _)| *index >= command);
    match (digests.0, replayed) {
        (Some(state), Some((index, replayed))) => holds(state == replayed, NAME, || {
            format!(
                "{member} has state {state:016x} at {applied}; the log through {index} leads to {replayed:016x}"
            )
        }),
        (None, _) | (_, None) => Ok(()),
    }
}

//! The evidence for log matching: the entries that leaders send, and those that become durable.

use raft_core::message::Append;
use raft_core::{LogId, Member, Term};

use super::Failure;
use super::ghost::Ghost;
use super::image::Held;
use crate::invariants::Observed;

const NAME: &str = "log-matching";

/// A leader sends entries.
pub(crate) fn check_append(ghost: &mut Ghost, leader: Member, append: &Append) -> Result<(), Failure> {
    let mut previous = append.previous;
    record_sent(ghost, leader, append.term, previous)?;
    for entry in &append.entries {
        seen(ghost, leader, entry.id(), Held::of(entry), previous)?;
        previous = entry.id();
        record_sent(ghost, leader, append.term, previous)?;
    }
    Ok(())
}

/// "A leader never overwrites or deletes entries in its log" (Leader Append-Only): it never sends two different terms for one
/// index.
pub(crate) fn record_sent(ghost: &mut Ghost, leader: Member, term: Term, id: LogId) -> Result<(), Failure> {
    let earlier = *ghost.term_mut(term).told.entry(id.index).or_insert(id.term);
    super::holds(earlier == id.term, NAME, || {
        format!("{leader}, leader of {term}, sends {id}, but earlier sent that index with {earlier}")
    })
}

/// An entry was sent or became durable.
pub(crate) fn seen(
    ghost: &mut Ghost,
    member: Member,
    id: LogId,
    held: Held,
    previous: LogId,
) -> Result<(), Failure> {
    super::holds(previous.index.next() == id.index && previous.term <= id.term, NAME, || {
        format!("{member} has {id} after {previous}")
    })?;
    Ok(ghost.entries.observe(member, id, Observed { digest: held.digest, previous: Some(previous.term) })?)
}

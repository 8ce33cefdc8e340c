//! Configuration safety: "it must not be possible for two leaders to be elected for the same term" while the cluster changes, so
//! "the cluster first switches to a transitional configuration we call joint consensus; once the joint consensus has been
//! committed, the system then transitions to the new configuration" (Raft §6).
//!
//! The rules are checked when a configuration is seen for the first time, in a leader's message or on its medium:
//! 1. A change of the set of voters goes through a joint configuration. Its outgoing half is the old set, its incoming half is
//!    the new one. So every quorum of a configuration shares a voter with every quorum of the next one.
//! 2. The leader has committed the configuration before it, and an entry of its own term. Without the second condition, two
//!    leaders in turn could each commit a successor of one configuration.
//!
//! Only the operator begins a new epoch, with the one member that is left.
//!
//! Who counts votes and acknowledgements, and by which configuration, is in `in_force.rs`.

use raft_core::message::Envelope;
use raft_core::snapshot::SnapshotMeta;
use raft_core::{Configuration, Entry, LogId, Member, Payload};

use super::ghost::Ghost;
use super::in_force::Appended;
use super::member_model::MemberModel;
use super::{Failure, fail, holds, words};

const NAME: &str = "configuration";

/// A member sent an entry, or has it on its medium. The first member of which this is seen is the leader of the entry's term.
pub(crate) fn seen(ghost: &mut Ghost, leader: &MemberModel, entry: &Entry) -> Result<(), Failure> {
    let Payload::Configuration(new) = &entry.payload else { return Ok(()) };
    let (id, member) = (entry.id(), leader.member);
    if ghost.configurations.contains_key(&id) {
        return Ok(());
    }
    let previous = ghost.latest_of_leader(leader, id.term);
    let Some((previous, old)) = previous.as_ref().and_then(|id| Some((id, ghost.configurations.get(id)?)))
    else {
        return fail(NAME, format!("{member} appends a configuration at {id}, and never received one"));
    };
    let (previous, old) = (*previous, old.configuration.clone());
    holds(new.epoch == old.epoch, NAME, || {
        format!("{member} changes the epoch at {id}, without a forced bootstrap")
    })?;
    holds(is_lawful(&old, new), NAME, || {
        let (new, old) = (words::members(new), words::members(&old));
        format!("{member} appends at {id} {new} after {old}, which is not joint consensus")
    })?;
    holds(ghost.has_committed(leader, id.term, previous, &old), NAME, || {
        format!(
            "{member} appends a configuration at {id} before it committed the one at {previous} and an entry of {}",
            id.term
        )
    })?;
    let reached = ghost.acknowledged(leader, id.term, &old);
    ghost.configurations.insert(id, Appended::new(new, previous, reached));
    Ok(())
}

/// Whether one configuration may follow another one.
fn is_lawful(old: &Configuration, new: &Configuration) -> bool {
    if new.voters.is_empty() {
        return false;
    }
    if new.outgoing.is_empty() {
        return new.voters == old.voters; // Learners and addresses may change, and a joint configuration may end.
    }
    new.outgoing == old.voters && old.outgoing.is_empty()
}

/// A snapshot contains "the latest configuration in the log as of last included index" (Raft §7).
pub(crate) fn in_snapshot(ghost: &Ghost, member: Member, snapshot: &SnapshotMeta) -> Result<(), Failure> {
    let (last, known) = (snapshot.last, &snapshot.configuration);
    let due = ghost.configurations.get(&ghost.latest_in(&ghost.committed, last));
    holds(due.is_some_and(|due| *due.configuration == *known), NAME, || {
        let due = words::or_none(due.map(|due| words::members(&due.configuration)));
        let known = words::members(known);
        format!("{member} has a snapshot through {last} with {known}; as of this entry: {due}")
    })
}

/// A member tells another one that it is removed: the configuration as of this committed entry does not name it.
pub(crate) fn check_removal(ghost: &Ghost, envelope: &Envelope, committed: LogId) -> Result<(), Failure> {
    let (from, to) = (envelope.from, envelope.to);
    let is_committed = ghost.committed.get(committed.index).is_some_and(|held| held.term == committed.term);
    holds(is_committed, NAME, || {
        format!("{from} tells {to} that {committed} is committed, which it is not")
    })?;
    let present = ghost.configurations.get(&ghost.latest_in(&ghost.committed, committed));
    holds(present.is_some_and(|present| !present.configuration.names(to)), NAME, || {
        let present = words::or_none(present.map(|present| words::members(&present.configuration)));
        format!("{from} tells {to} that it is no member as of {committed}; there it is one: {present}")
    })
}

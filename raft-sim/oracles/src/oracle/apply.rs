//! "If a server has applied a log entry at a given index to its state machine, no other server will ever apply a different log
//! entry for the same index" (Raft figure 3); "apply in log order"; only committed entries are applied.
//!
//! The log alone determines which committed commands reach the state machine (duplicates of a session and configurations do not).
//! All members therefore apply one common sequence, from its start in each boot.

use raft_core::Index;

use super::ghost::Ghost;
use super::member_model::MemberModel;
use super::{Failure, fail, holds};

/// A state machine applied a command; the caller has checked that it is committed.
pub(crate) fn applied(
    ghost: &mut Ghost,
    model: &mut MemberModel,
    index: Index,
    digest: u64,
) -> Result<(), Failure> {
    const NAME: &str = "apply-order";
    let member = model.member;
    let last = model.applied.checked_sub(1).and_then(|place| ghost.applied.get(place)).copied();
    let last = last.map_or(Index(0), |(index, _)| index);
    holds(index > last, NAME, || format!("{member} applies {index} after {last}"))?;
    holds(ghost.committed.get(index).is_some(), NAME, || format!("{member} applies {index}, not committed"))?;
    holds(model.image.log.get(index) == ghost.committed.get(index), NAME, || {
        format!("{member} applies {index} before the committed entry is durable there")
    })?;
    match ghost.applied.get(model.applied) {
        None => ghost.applied.push((index, digest)),
        Some((due, _)) if *due != index => {
            let what = format!("{member} applies {index} after {last}; others applied {due} there");
            ghost.skips_differ = true;
            return fail(NAME, what);
        }
        Some((_, due)) if *due != digest => {
            let what = format!("{member} applies {digest:016x} at {index}; another applied {due:016x}");
            return fail("state-machine-safety", what);
        }
        Some(_) => {}
    }
    model.applied += 1;
    Ok(())
}

/// A state machine's digest. Equal logs give equal states.
pub(crate) fn state(
    ghost: &mut Ghost,
    model: &MemberModel,
    applied: Index,
    digest: u64,
) -> Result<(), Failure> {
    let known = *ghost.states.entry(applied).or_insert(digest);
    holds(known == digest, "state-digest", || {
        format!("{} has state {digest:016x} at {applied}; another had {known:016x}", model.member)
    })
}

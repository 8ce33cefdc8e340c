//! A node that starts from a damaged disk has all that it had, or abstains. It keeps its term and its vote, and its repair lasts.

use raft_core::{Index, RestoreError, Restored, Term};
use raft_sim_oracles::failure::{Breach, FailureKind};

use crate::rules::fact::Reread;

#[cold]
pub(super) fn check(node: usize, drill: &Reread) -> Result<(), Breach> {
    // Only the last batch may be torn: each one shows that those before it were synced.
    if let Some(batches @ 2..) = drill.hole {
        let what = format!(
            "on a copy of its disk, n{} takes a sector of zeros for the end of its log, and loses {batches} batches",
            node + 1
        );
        return Err(Breach::new(FailureKind::Invariant, "damaged-start", what));
    }
    let wrong = match &drill.after {
        Err(RestoreError::SoleVoterDamaged { .. }) => None,
        // A host would make a new member of it, with the old name.
        Err(RestoreError::NotInitialised) => Some("takes its directory for a new one".to_owned()),
        Err(_) if drill.is_ruin => None,
        Err(error) => Some(format!("refuses to start ({error})")),
        Ok((_, 1..)) if !drill.is_ruin => Some("has not repaired a damaged copy".to_owned()),
        Ok((after, _)) => difference(&drill.before, after).map(str::to_owned),
    };
    let Some(wrong) = wrong else { return Ok(()) };
    let what = format!("on a copy of its disk, n{} {wrong}, after {}", node + 1, drill.steps);
    Err(Breach::new(FailureKind::Invariant, "damaged-start", what))
}

fn difference(before: &Restored, after: &Restored) -> Option<&'static str> {
    let (had, has) = (before.hard_state(), after.hard_state());
    let has_log = (before.last(), before.term_starts(), before.snapshot())
        == (after.last(), after.term_starts(), after.snapshot());
    // A segment without a needed entry may go, and what its batches knew goes with it.
    let may_forget = before.base() == before.last();
    let knows_all = before.configuration() == after.configuration()
        && (may_forget || before.knowledge() == after.knowledge());
    let commit = after.knowledge().commit.min(after.last().index);
    let terms = term_at(before, commit).zip(term_at(after, commit));
    let promises = [
        (before.identity() == after.identity(), "is another member"),
        (before.boot() < after.boot(), "takes a boot number again"),
        ((had.term, had.vote) == (has.term, has.vote), "has another term or vote"),
        (has.abstaining || !had.abstaining, "abstains no more"),
        (has.abstaining || (has_log && knows_all), "has another log, and does not abstain"),
        (terms.is_none_or(|(had, has)| had == has), "takes a replaced entry for committed"),
    ];
    promises.into_iter().find(|(is_kept, _)| !is_kept).map(|(_, wrong)| wrong)
}

fn term_at(log: &Restored, index: Index) -> Option<Term> {
    let start = log.term_starts().iter().rfind(|start| start.index <= index)?;
    (log.base().index < index && index <= log.last().index).then_some(start.term)
}

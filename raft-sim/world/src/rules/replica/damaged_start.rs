//! A node that starts from a damaged disk has all that it had, or abstains. It keeps its term and its vote, and its repair lasts.

use raft_core::{Config, Epoch, Index, Instant, LogId, Payload, Raft, RestoreError, Restored, Term};
use raft_sim_oracles::failure::{Breach, FailureKind};

use crate::cluster::Scene;
use crate::rules::fact::{Founded, Inspected, Reread};

#[cold]
pub(super) fn check(scene: Scene<'_>, node: usize, drill: &Reread) -> Result<(), Breach> {
    check_commit(scene, node, drill)?;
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
        Err(error)
            if drill.may_refuse
                && (drill.may_abstain || matches!(error, RestoreError::Unsupported { .. })) =>
        {
            None
        }
        Err(error) => Some(format!("refuses to start ({error})")),
        Ok(_) if drill.may_refuse && !drill.may_abstain => {
            Some("starts from a format that it does not know".to_owned())
        }
        Ok((after, _))
            if !drill.may_abstain
                && after.hard_state().abstaining
                && !drill.before.hard_state().abstaining =>
        {
            Some("abstains without any damage".to_owned())
        }
        Ok((_, 1..)) if !drill.may_refuse => Some("has not repaired a damaged copy".to_owned()),
        Ok((after, _))
            if !drill.may_refuse
                && epoch_of(after).zip(epoch_of(&drill.before)).is_some_and(|(has, had)| has != had) =>
        {
            Some("is in another epoch".to_owned())
        }
        Ok((after, _)) => difference(&drill.before, after).map(str::to_owned),
    };
    let of_founding = || drill.founded.as_ref().and_then(founding_mistake);
    let of_tools = drill.inspected.as_ref().filter(|it| !agrees(it));
    let of_tools =
        of_tools.map(|Inspected { log, start, .. }| format!("finds {start:?}, and the tools show {log:?}"));
    let Some(wrong) = wrong.or_else(of_founding).or(of_tools) else { return Ok(()) };
    let what = format!("on a copy of its disk, n{} {wrong}, after {}", node + 1, drill.steps);
    Err(Breach::new(FailureKind::Invariant, "damaged-start", what))
}

/// Damage may bring entries back that a leader had replaced. The node must not take those for committed.
fn check_commit(scene: Scene<'_>, node: usize, drill: &Reread) -> Result<(), Breach> {
    let Ok((after, _)) = &drill.after else { return Ok(()) };
    let commit = after.knowledge().commit.min(after.last().index);
    let terms = term_at(after, commit).zip(scene.cluster.oracles.committed_term(commit));
    if terms.is_none_or(|(own, committed)| own == committed)
        || !drill.is_of_cluster
        || scene.cluster.epochs.len() > 1
    {
        return Ok(());
    }
    let what = format!(
        "on a copy of its disk, n{} takes a replaced entry at {commit} for committed, after {}",
        node + 1,
        drill.steps
    );
    Err(Breach::new(FailureKind::Invariant, "commit-quorum", what))
}

/// The epoch in which a core that starts from this would speak.
fn epoch_of(disk: &Restored) -> Option<Epoch> {
    Raft::new(Config::default(), disk.clone(), Instant(0), 0).ok().map(|raft| raft.identity().epoch)
}

/// An early directory has what its release wrote. Each byte of a command there is its index.
#[cold]
pub(super) fn check_early(
    node: usize,
    written: (LogId, Index),
    command_bytes: usize,
    found: &Result<Restored, RestoreError>,
) -> Result<(), Breach> {
    let is_same = |found: &Restored| {
        let covered = found.snapshot().map_or(Index(0), |snapshot| snapshot.last.index);
        let has_commands = found.entries().iter().all(|entry| match &entry.payload {
            Payload::Command(bytes) => **bytes == vec![entry.index.0 as u8; command_bytes],
            other => *other == Payload::Noop,
        });
        (found.last(), covered) == written && found.hard_state().term == written.0.term && has_commands
    };
    let wrong = match found {
        Ok(found) if is_same(found) => return Ok(()),
        Ok(_) => "finds another log or term in it".to_owned(),
        Err(error) => format!("refuses it ({error})"),
    };
    let what = format!("n{} gets a directory of an early layout, and {wrong}", node + 1);
    Err(Breach::new(FailureKind::Invariant, "damaged-start", what))
}

fn agrees(Inspected { dump, log, start }: &Inspected) -> bool {
    match (log, start) {
        (Ok(shown), Ok(last)) => shown.is_none_or(|shown| shown == *last),
        (Err(error), Err(_)) => dump.trim_end().ends_with(&error.to_string()),
        (Ok(_), Err(_)) | (Err(_), Ok(_)) => false,
    }
}

fn founding_mistake(Founded { kept, report, found }: &Founded) -> Option<String> {
    let wrong = match found {
        Err(error) => &format!("refuses to start ({error})"),
        Ok(found) if found.hard_state().abstaining => "abstains",
        Ok(found) if found.last().index <= kept.index || found.last().term <= kept.term => "has no new entry",
        Ok(found) if found.knowledge().commit > kept.index => {
            "takes entries for committed that it has not kept"
        }
        Ok(_) if kept.index > Index(0) && !report.contains(&kept.to_string()) => {
            "has not told its operator what it keeps"
        }
        Ok(_) => return None,
    };
    Some(format!("founds a cluster and then {wrong}"))
}

fn difference(before: &Restored, after: &Restored) -> Option<&'static str> {
    let (had, has) = (before.hard_state(), after.hard_state());
    let has_log = (before.last(), before.term_starts(), before.snapshot())
        == (after.last(), after.term_starts(), after.snapshot())
        && before.entries().iter().rev().zip(after.entries().iter().rev()).all(|(had, has)| had == has);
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

//! What a drill demands. A node that starts from a damaged disk has all that it had, or abstains. It keeps its term and its vote, and its
//! repair lasts. Each function returns the mistake in words, if there is one.
//!
//! A log without entries may forget its commit index and what it has heard of its peers. Damaged copies of a record must be repaired
//! durably, also if earlier recoveries have crashed.

use raft_core::journal::read::{dump, durable_log};
use raft_core::journal::{JournalConfig, OnDamage, Recovery};
use raft_core::{Config, Epoch, Index, Instant, LogId, Payload, Raft, RestoreError, Restored, Term};

use super::harm::Harm;
use super::view;
use crate::disk::VirtualDisk;

/// What a recovery finds, and how many damaged copies of records it repairs.
pub(super) type Start = Result<(Restored, u64), RestoreError>;

/// Compares a start with what the disk had before the harm.
pub(super) fn of_start(
    before: &Restored,
    after: &Start,
    Harm { may_refuse, may_abstain }: Harm,
) -> Option<String> {
    let is_other_epoch = |after| epoch_of(after).zip(epoch_of(before)).is_some_and(|(has, had)| has != had);
    let mistake = match after {
        Err(RestoreError::SoleVoterDamaged { .. }) => return None,
        // A host would make a new member of it, with the old name.
        Err(RestoreError::NotInitialised) => "takes its directory for a new one",
        Err(error) if may_refuse && (may_abstain || matches!(error, RestoreError::Unsupported { .. })) => {
            return None;
        }
        Err(error) => &format!("refuses to start ({error})"),
        Ok(_) if may_refuse && !may_abstain => "starts from a format that it does not know",
        Ok((after, _))
            if !may_abstain && after.hard_state().abstaining && !before.hard_state().abstaining =>
        {
            "abstains without any damage"
        }
        Ok((_, 1..)) if !may_refuse => "has not repaired a damaged copy",
        Ok((after, _)) if !may_refuse && is_other_epoch(after) => "is in another epoch",
        Ok((after, _)) => difference(before, after)?,
    };
    Some(mistake.to_owned())
}

/// The epoch in which a core that starts from this would speak.
pub(in crate::walk) fn epoch_of(disk: &Restored) -> Option<Epoch> {
    Raft::new(Config::default(), disk.clone(), Instant(0), 0).ok().map(|raft| raft.identity().epoch)
}

/// An early directory has what its release wrote: a log and a snapshot with these ends. Each byte of a command there is its index.
pub(super) fn of_early(
    written: (LogId, Index),
    command_bytes: usize,
    found: &Result<Restored, RestoreError>,
) -> Option<String> {
    let found = match found {
        Ok(found) => found,
        Err(error) => return Some(format!("refuses to migrate ({error})")),
    };
    let covered = found.snapshot().map_or(Index(0), |snapshot| snapshot.last.index);
    let has_commands = found.entries().iter().all(|entry| match &entry.payload {
        Payload::Command(bytes) => **bytes == vec![entry.index.0 as u8; command_bytes],
        other @ (Payload::Noop | Payload::Configuration(_)) => *other == Payload::Noop,
    });
    let is_same =
        (found.last(), covered) == written && found.hard_state().term == written.0.term && has_commands;
    (!is_same).then(|| "migrates to another log or term".to_owned())
}

/// The tools with which an operator inspects a damaged directory say what a start would do.
pub(super) fn of_tools(disk: &VirtualDisk, config: &JournalConfig) -> Option<String> {
    let (dump, log) = (dump(&view(disk)), durable_log(&view(disk)).map(|log| log.last().copied()));
    let start = Recovery::start(config.clone(), disk, OnDamage::Refuse).map(|it| it.finish().1.last());
    let agree = match (&log, &start) {
        (Ok(shown), Ok(last)) => shown.is_none_or(|shown| shown == *last),
        (_, Err(stopped @ RestoreError::Stopped { .. })) => dump.contains(&stopped.to_string()),
        (Err(error), Err(_)) => dump.trim_end().ends_with(&error.to_string()),
        (Ok(_), Err(_)) | (Err(_), Ok(_)) => false,
    };
    (!agree).then(|| format!("finds {start:?}, while the tools show {log:?}"))
}

/// A forced bootstrap has kept the log through `kept`, and has given its operator this report.
pub(super) fn of_founding(kept: LogId, report: &str, first_start: &Start) -> Option<String> {
    let mistake = match first_start.as_ref().map(|(found, _)| found) {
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
    Some(mistake.to_owned())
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

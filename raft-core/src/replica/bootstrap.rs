//! The one way back, after the loss of a cluster: a member begins a new log with a state, as the only voter, far ahead of all indexes
//! that were given out.
//!
//! ```text
//!  snapshot, store and log of a directory ─ ForcedBootstrap ─┐
//!  a backup ───────────────────────────────── restore ───────┼──> a state ──> the snapshot of a new log, without sessions
//!  a state ───────────────────────────────── begin_with ─────┘                (of a store: a mark, and a checkpoint)
//! ```
//!
//! The directory is [marked](crate::journal::Unfinished) from the first change to the last one. `docs/how-to/operations.md` has the procedure.
//!
//! A copy, a damaged survivor and a backup differ only in where the state comes from. Each ends in a new log that begins with that state,
//! at a much higher index. A store is moved there by a mark and a checkpoint, so it needs no space for a copy of itself.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::cell::Cell;
use core::fmt;
use core::ops::Range;
use core::time::Duration;

use super::applier::Rules;
use super::replay::load_entries;
use super::sessions::{LOST_NOTE, Sessions};
use super::snapshots::write_content;
use super::store::{Mark, Misfit, Owner, StoreError};
use super::types::{Program, TypeRecord, check_stored};
use super::work::{Done, Task};
use super::{Applier, Now, ReplicaConfig, RestoreJob, RestoredState, StateMachine, Work};
use crate::entry::Entry;
use crate::error::RestoreError;
use crate::journal::{
    Directory, DiskOp, FoundedAnew, Founding, Journal, JournalConfig, ReadBytes, Recovery,
    SnapshotWriteError, Unfinished, WrittenSnapshot,
};
use crate::snapshot::Sink;
use crate::types::{Index, LogId};
use crate::write::{Restored, Write};

/// A log may begin at most here. Members refuse snapshots above 2^62, and the rest is for the entries to come.
const AHEAD_MAX: Index = Index((1 << 62) - (1 << 53));

/// A clock that shows another time, in microseconds since 1970, is wrong: this is from 2025 to 2112. Indexes and session ids then stay
/// below 2^53, which programs with only floating-point numbers can count to.
const PLAUSIBLE_MICROS: Range<u64> = 1_750_000_000_000_000..1 << 52;

/// Returns the index after which a cluster should continue when it has lost the entries after `last`. `now` is the time
/// since the Unix epoch.
///
/// Lost indexes must not be reused, because clients may have seen them. That includes the indexes of an earlier restore
/// of the same data. No cluster writes a million entries a second, so the number of microseconds since the Unix epoch
/// is above all of those indexes. If the clock is obviously wrong, a random multiple of 2^32 indexes is skipped
/// instead.
#[must_use]
pub fn index_after_loss(last: Index, now: Duration, random: u64) -> Index {
    let by_clock = plausible_micros(now).filter(|now| *now > last.0);
    Index(by_clock.unwrap_or(last.0.saturating_add((1 + random % 1_024) << 32)))
}

pub(super) fn plausible_micros(since_1970: Duration) -> Option<u64> {
    u64::try_from(since_1970.as_micros()).ok().filter(|micros| PLAUSIBLE_MICROS.contains(micros))
}

/// Why a forced bootstrap or a restore has failed. Fix the cause, and repeat the operation.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum BootstrapError {
    /// The directory can't be read, or does not belong to a member.
    #[error(transparent)]
    Directory(RestoreError),
    /// The store can't be used with this directory.
    #[error(transparent)]
    Misfit(Misfit),
    /// The index after which the log should continue is outside the allowed range.
    #[non_exhaustive]
    #[error(
        "the new log can't begin after index {}; choose an index from {} to {}, as `index_after_loss` does",
        .ahead.0,
        .least.0,
        .most.0
    )]
    Index {
        /// The index.
        ahead: Index,
        /// The lowest allowed index.
        least: Index,
        /// The highest allowed index.
        most: Index,
    },
    /// The state can't be read, rebuilt or stored.
    #[error("{0}")]
    State(String),
    /// An operation on the directory has failed, with this message.
    #[error("{0}; free up disk space or repair the disk, then try again")]
    Disk(String),
}

impl From<StoreError> for BootstrapError {
    fn from(error: StoreError) -> BootstrapError {
        BootstrapError::State(format!(
            "the store has failed ({error}); check its disk and free space, then try again"
        ))
    }
}

/// Does one operation on the data directory. The error says what has failed.
pub(super) type Perform<'a> = dyn FnMut(DiskOp) -> Result<(), String> + 'a;

/// A forced bootstrap, which makes the owner of a data directory the only voter of a new epoch. **Acknowledged writes
/// may be lost.**
///
/// The member keeps all intact data from its snapshots, its log and its store. The directory may be that of the last
/// surviving member, damaged or not, or a copy of it.
///
/// All sessions expire, and no log index is reused. See [`found_anew`](crate::journal::found_anew) for what happens to
/// the old members.
pub struct ForcedBootstrap<S> {
    recovery: Recovery,
    founding: Founding,
    report: FoundedAnew,
    applier: Applier<S>,
    config: ReplicaConfig,
    /// An earlier attempt has marked the directory.
    is_repeated: bool,
}

impl<S> fmt::Debug for ForcedBootstrap<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ForcedBootstrap").field("report", &self.report).finish_non_exhaustive()
    }
}

impl<S: StateMachine> ForcedBootstrap<S> {
    /// Plans a forced bootstrap: reads the directory and opens the store, without changing either. All members of the
    /// cluster must be stopped.
    ///
    /// Pass the same `state` and `config` as for a normal start, so `state` is the empty state or has the member's
    /// store. `random` is a random number.
    ///
    /// # Errors
    /// [`BootstrapError`].
    pub fn plan(
        (journal, directory): (&JournalConfig, &dyn Directory),
        (state, config): (S, &ReplicaConfig),
        random: u64,
    ) -> Result<ForcedBootstrap<S>, BootstrapError> {
        let salvage = |store| {
            Recovery::salvage_with(journal.clone(), directory, store, S::TRANSLATE_EARLY)
                .map_err(BootstrapError::Directory)
        };
        let recovery = salvage(None)?;
        let mut applier = open(state, recovery.restored(), config)?;
        let recovery = fit(recovery, stored(&mut applier), &salvage)?;
        let founding = Founding::anew(recovery.restored(), random).map_err(BootstrapError::Directory)?;
        let report = founding.report(recovery.restored(), Vec::new());
        let is_repeated = directory.names().is_ok_and(|names| Unfinished::among(&names).is_some());
        Ok(ForcedBootstrap { recovery, founding, report, applier, config: config.clone(), is_repeated })
    }

    /// Describes what the bootstrap keeps and what may be lost. Show it to the operator who decides whether to proceed.
    /// The report's `ops` field is empty.
    pub fn report(&self) -> &FoundedAnew {
        &self.report
    }

    /// The directory's identity.
    #[must_use]
    pub fn identity(&self) -> crate::Identity {
        self.recovery.identity()
    }

    /// Applies the log to the state, and begins a new log after the index `ahead`, which [`index_after_loss`] provides.
    /// Afterwards, start the member normally.
    ///
    /// The [replicated time](StateMachine::time) advances by `lost_time`. If that is at least the time since the last
    /// surviving entry, no client sees the time go backwards. `perform` performs one operation on the directory.
    ///
    /// # Errors
    /// [`BootstrapError`]. After an error or a crash, begin again with [`plan`](ForcedBootstrap::plan).
    pub fn perform<D: Directory>(
        self,
        (ahead, lost_time): (Index, Duration),
        directory: &mut D,
        perform: &mut dyn FnMut(&mut D, DiskOp) -> Result<(), String>,
    ) -> Result<(), BootstrapError> {
        let ForcedBootstrap { recovery, founding, report, mut applier, config, is_repeated } = self;
        check_ahead(ahead, recovery.restored())?;
        recovery
            .ops()
            .iter()
            .try_for_each(|op| perform(directory, op.clone()))
            .map_err(BootstrapError::Disk)?;
        let (journal, restored) = recovery.finish();
        let mut read = |file: &str, offset, bytes| directory.read(file, offset, bytes);
        if let Err(error) = catch_up(&mut applier, (&journal, &restored), &config, &mut read) {
            // The member is still what it was, so it may start again.
            if stored(&mut applier).is_none() && !report.abstained && !is_repeated {
                let _ = Unfinished::Bootstrap.end().into_iter().try_for_each(|op| perform(directory, op));
            }
            return Err(error);
        }
        leap(applier, (journal, &restored), &founding, (ahead, lost_time), &mut |op| perform(directory, op))
    }
}

/// An applier with the empty state, or with that of the store.
pub(super) fn open<S: StateMachine>(
    mut state: S,
    restored: &Restored,
    config: &ReplicaConfig,
) -> Result<Applier<S>, BootstrapError> {
    let ours = owner(restored);
    let program = Program::of(&mut state, config);
    program.check().map_err(BootstrapError::State)?;
    let (mut last, mut sessions) = (LogId::default(), Sessions::default());
    if let Some(store) = state.store() {
        let misfit = BootstrapError::Misfit;
        let stored = store.open().map_err(Misfit::Failed).map_err(misfit)?;
        if let Some((owner, at)) = stored.head().map_err(Misfit::Unreadable).map_err(misfit)? {
            if owner != ours {
                return Err(misfit(Misfit::Foreign { cluster: owner.cluster, member: owner.member }));
            }
            last = at;
        }
        let unreadable = || misfit(Misfit::Unreadable("its session table is damaged".into()));
        sessions = Sessions::from_notes(stored.others())
            .filter(|sessions| sessions.last_use() <= last.index)
            .ok_or_else(unreadable)?;
        check_stored::<S>(&sessions).map_err(Misfit::Types).map_err(misfit)?;
    }
    Ok(Applier::new(RestoredState { state, sessions }, last, ours, program))
}

pub(super) fn owner(restored: &Restored) -> Owner {
    Owner { cluster: restored.identity().cluster, member: restored.identity().member }
}

/// The last entry of the state, if that is in a store.
pub(super) fn stored<S: StateMachine>(applier: &mut Applier<S>) -> Option<LogId> {
    applier.state.store().is_some().then_some(applier.last)
}

/// The recovery whose log the state can go on with. If a store does not fit the log, the log begins anew at the store's last entry.
fn fit(
    recovery: Recovery,
    store: Option<LogId>,
    salvage: &dyn Fn(Option<LogId>) -> Result<Recovery, BootstrapError>,
) -> Result<Recovery, BootstrapError> {
    let Err(error) = check_fit(store, recovery.restored()) else { return Ok(recovery) };
    if store.is_none() {
        return Err(error);
    }
    let recovery = salvage(store)?;
    // Without the entries up to the checkpoint, it is more likely the wrong store than all that is left.
    if let BootstrapError::Misfit(Misfit::Behind { checkpoint, .. }) = error
        && recovery.restored().last().index < checkpoint
    {
        return Err(error);
    }
    check_fit(store, recovery.restored()).map(|()| recovery)
}

pub(super) fn check_fit(store: Option<LogId>, restored: &Restored) -> Result<(), BootstrapError> {
    let checkpoint =
        restored.snapshot().filter(|snapshot| snapshot.length == 0).map(|snapshot| snapshot.last.index);
    let Some(state) = store else {
        let what =
            "the state of this directory is in a store on disk; pass a state machine that uses that store";
        return checkpoint.map_or(Ok(()), |_| Err(BootstrapError::State(what.into())));
    };
    let mut ids = [restored.base()].into_iter().chain(restored.term_starts().iter().copied());
    let term = ids.rfind(|start| start.index <= state.index).map(|start| start.term);
    let misfit = if restored.snapshot().is_some_and(|snapshot| state.index < snapshot.last.index) {
        checkpoint.map(|checkpoint| Misfit::Behind { state: state.index, checkpoint })
    } else {
        let is_logged = state.index <= restored.last().index && term == Some(state.term);
        (!is_logged).then_some(Misfit::Ahead { state, log: restored.last() })
    };
    misfit.map_or(Ok(()), |misfit| Err(BootstrapError::Misfit(misfit)))
}

/// An earlier attempt with the same index may have begun the new log already.
pub(super) fn check_ahead(ahead: Index, restored: &Restored) -> Result<(), BootstrapError> {
    let last = restored.last().index;
    let is_begun = last > Index(0) && restored.base().index == last;
    check_index(ahead, if is_begun { last } else { Index(last.0.saturating_add(1)) })
}

pub(super) fn check_index(ahead: Index, least: Index) -> Result<(), BootstrapError> {
    if (least..=AHEAD_MAX).contains(&ahead) {
        Ok(())
    } else {
        Err(BootstrapError::Index { ahead, least, most: AHEAD_MAX })
    }
}

/// Brings the state to the end of the log, as a replica would if all of it were committed.
pub(super) fn catch_up<S: StateMachine>(
    applier: &mut Applier<S>,
    (journal, restored): (&Journal, &Restored),
    config: &ReplicaConfig,
    read: &mut ReadBytes<'_>,
) -> Result<(), BootstrapError> {
    let load = |from, read: &mut ReadBytes<'_>| load_entries(journal, restored, from, read).map_err(unusable);
    catch_up_from(applier, (journal, restored), config, read, &load)
}

/// Reads at least one entry of the log, from this index on.
pub(super) type Load<'a> = dyn Fn(Index, &mut ReadBytes<'_>) -> Result<Vec<Entry>, BootstrapError> + 'a;

/// As [`catch_up`], for entries that may be kept outside the journal.
pub(super) fn catch_up_from<S: StateMachine>(
    applier: &mut Applier<S>,
    (journal, restored): (&Journal, &Restored),
    config: &ReplicaConfig,
    read: &mut ReadBytes<'_>,
    load: &Load<'_>,
) -> Result<(), BootstrapError> {
    while applier.last.index < restored.last().index {
        let task = match journal.plan_restore().filter(|plan| plan.snapshot().last.index > applier.last.index)
        {
            Some(plan) => {
                let last = plan.snapshot().last;
                Task::Restore(Box::new(RestoreJob { plan, last }))
            }
            None => Task::Apply {
                entries: load(applier.last.index.next(), read)?.into_iter().collect(),
                queries: Vec::new(),
            },
        };
        run_task(applier, task, config, read)?;
    }
    Ok(())
}

pub(super) fn run_task<S: StateMachine>(
    applier: &mut Applier<S>,
    task: Task<S::Query>,
    config: &ReplicaConfig,
    read: &mut ReadBytes<'_>,
) -> Result<(), BootstrapError> {
    let worked = applier.run(Work { task, rules: Rules::of(config), look: None }, read, &mut || false);
    if let Some(reason) = worked.failure {
        return Err(unusable(reason));
    }
    if let Done::Restored(_, Err(error)) = worked.done { Err(unusable(error)) } else { Ok(()) }
}

fn unusable(what: impl fmt::Display) -> BootstrapError {
    BootstrapError::State(format!(
        "the log can't be applied ({what}); try again with the state machine and the session limits that the node normally starts with"
    ))
}

/// Moves the state ahead, and begins the new log with it.
pub(super) fn leap<S: StateMachine>(
    applier: Applier<S>,
    (mut journal, restored): (Journal, &Restored),
    founding: &Founding,
    by: (Index, Duration),
    perform: &mut Perform<'_>,
) -> Result<(), BootstrapError> {
    let written = move_ahead(applier, (&mut journal, restored), founding, by, perform)?;
    begin_log((journal, restored), founding, &written, perform)
}

/// Moves the state ahead, and writes the snapshot with which the new log begins.
pub(super) fn move_ahead<S: StateMachine>(
    applier: Applier<S>,
    (journal, restored): (&mut Journal, &Restored),
    founding: &Founding,
    (ahead, lost_time): (Index, Duration),
    perform: &mut Perform<'_>,
) -> Result<WrittenSnapshot, BootstrapError> {
    let Applier { mut state, mut sessions, program, last, .. } = applier;
    sessions.lost_mut().add(last.index, ahead);
    let now = state.time().filter(|_| !lost_time.is_zero()).map(|time| Now::new(ahead, time + lost_time));
    let Some(store) = state.store() else {
        now.into_iter().for_each(|now| state.advance(now));
        let image = state.freeze();
        let write = |out: &mut dyn Sink| {
            program.read_back.write(&program.types.state, &|out| S::try_write(&image, out), out)
        };
        let mut kept = Sessions::default();
        *kept.types_mut() = TypeRecord::of(&program);
        *kept.lost_mut() = sessions.lost().clone();
        return write_first(journal, founding, ahead, Some((kept, &write)), perform);
    };
    // The store comes first. After a crash it is ahead of the log then, and the next attempt goes on from it.
    now.map_or(Ok(()), |now| store.advance(now))?;
    sessions.follow_changes(true);
    let mut expired = sessions.take_changes();
    expired.iter_mut().filter(|(key, _)| key != LOST_NOTE).for_each(|(_, note)| *note = None);
    store.commit(&Mark::new(owner(restored), LogId { term: founding.term, index: ahead }, expired))?;
    store.sync()?;
    write_first(journal, founding, ahead, None, perform)
}

/// Writes the bytes of a state.
pub(super) type WriteState<'a> = &'a dyn Fn(&mut dyn Sink) -> Result<(), StoreError>;

/// Writes the first snapshot of a new log: a state that ends at `ahead`, or a checkpoint.
pub(super) fn write_first(
    journal: &mut Journal,
    founding: &Founding,
    ahead: Index,
    state: Option<(Sessions, WriteState<'_>)>,
    perform: &mut Perform<'_>,
) -> Result<WrittenSnapshot, BootstrapError> {
    let failed = Cell::new(None);
    let content = |out: &mut dyn Sink| {
        let Some((sessions, state)) = &state else { return };
        write_content(sessions, &|out| failed.set(failed.take().or_else(|| state(out).err())), out);
    };
    let last = LogId { term: founding.term, index: ahead };
    let written = journal.plan_snapshot().write(last, &founding.configuration, &content, perform);
    failed.take().map_or(Ok(()), Err)?;
    written.map_err(|error| match error {
        SnapshotWriteError::Disk(what) => BootstrapError::Disk(what),
        SnapshotWriteError::Content(what) => BootstrapError::State(what.to_string()),
    })
}

/// Replaces the log by its first snapshot.
pub(super) fn begin_log(
    (mut journal, restored): (Journal, &Restored),
    founding: &Founding,
    written: &WrittenSnapshot,
    perform: &mut Perform<'_>,
) -> Result<(), BootstrapError> {
    journal.handle_snapshot_written(written);
    let install = Write { install: Some(Box::new(written.meta().clone())), ..Write::default() };
    founding.ops(journal, restored, install).into_iter().try_for_each(perform).map_err(BootstrapError::Disk)
}

#[cfg(test)]
mod tests {
    use super::*;

    const YEAR: Duration = Duration::from_secs(365 * 24 * 3_600);

    #[test]
    fn indexes_go_on_by_the_clock_unless_it_is_plainly_wrong() {
        let (last, now) = (Index(40), 57 * YEAR);
        let by_clock = index_after_loss(last, now, 7);
        assert_eq!(u128::from(by_clock.0), now.as_micros());
        for (last, now) in
            [(last, Duration::ZERO), (last, 357 * YEAR), (last, Duration::MAX), (by_clock, now - YEAR)]
        {
            let [one, other] = [7, u64::MAX].map(|random| index_after_loss(last, now, random));
            assert!(
                last.0 + (1 << 32) <= one.0 && one.0 + (1 << 32) <= other.0 && other.0 < 1 << 52,
                "{now:?}"
            );
        }
    }
}

//! Rebuilds the state of a member that does not run, so that it can be backed up without a forced bootstrap.

use super::bootstrap::{catch_up, check_fit, open, stored};
use super::{Applier, BootstrapError, ReplicaConfig, StateMachine};
use crate::journal::{Directory, JournalConfig, OnDamage, Overlay, Recovery, StopMarker};
use crate::types::{Index, LogId};
use crate::write::Restored;

/// Rebuilds the state of a stopped member from its data directory, for example to take a [backup](Applier::backup).
/// The directory is not changed, and may have a [`StopMarker`].
///
/// Pass the same `state` and `config` as for a normal start. An in-memory state gets all entries of the log, because
/// the last ones may have been acknowledged. A store keeps what is applied to it, so it gets only the entries that a
/// start would apply too: those that the member knew to be committed, or all of them at the only voter.
///
/// # Errors
/// The directory is damaged, the store does not belong to it, or the state machine can't read the data.
pub fn read_state<S: StateMachine>(
    directory: &dyn Directory,
    state: S,
    config: &ReplicaConfig,
) -> Result<Applier<S>, BootstrapError> {
    let mut view = Overlay::new(directory);
    // Nothing is appended, so the new segment needs no free space.
    let journal = JournalConfig { segment_bytes: 64 << 10, ..JournalConfig::default() };
    let recovery = Recovery::start(journal, &view, OnDamage::Refuse).map_err(BootstrapError::Directory)?;
    view.perform(recovery.ops()).map_err(BootstrapError::Directory)?;
    let (journal, mut restored) = recovery.finish();
    let mut applier = open_to_read(directory, state, &mut restored, config)?;
    catch_up(&mut applier, (&journal, &restored), config, &mut |file, offset, bytes| {
        view.read(file, offset, bytes)
    })?;
    Ok(applier)
}

/// Opens the state, and ends the log in `restored` at the last entry that may be applied to it.
pub(super) fn open_to_read<S: StateMachine>(
    directory: &dyn Directory,
    state: S,
    restored: &mut Restored,
    config: &ReplicaConfig,
) -> Result<Applier<S>, BootstrapError> {
    if restored.last().index == Index(0) && restored.hard_state().abstaining {
        let what =
            "the member has lost its log, and has not been repaired; take the backup from another member";
        return Err(BootstrapError::State(what.into()));
    }
    let mut applier = open(state, restored, config)?;
    let store = stored(&mut applier);
    check_fit(store, restored)?;
    let me = restored.identity().member;
    if store.is_some() && !restored.configuration().is_quorum(|member| member == me) {
        let marker = StopMarker::read(directory).map_err(BootstrapError::Directory)?;
        let covered = restored.snapshot().map_or(Index(0), |snapshot| snapshot.last.index);
        let known = restored.knowledge().commit.max(covered);
        let index = marker.map_or(known, |marker| marker.commit.max(known)).min(restored.last().index);
        let start = restored.term_starts().iter().rfind(|start| start.index <= index);
        restored.last = LogId { term: start.unwrap_or(&restored.base).term, index };
    }
    Ok(applier)
}

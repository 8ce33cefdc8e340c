//! A restore and a forced bootstrap of a replica on the log of many groups. No part of the API.
//!
//! Both write the first snapshot of a new log, as those of a single group do. The caller then records it in the shared log.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use super::backup::read_backup;
use super::bootstrap::{Perform, catch_up_from, check_fit, check_index, move_ahead, open, run_task, stored};
use super::store::Misfit;
use super::stored_state::open_to_read;
use super::work::Task;
use super::{Applier, BootstrapError, ReplicaConfig, StateMachine, index_after_loss};
use crate::entry::Entry;
use crate::error::RestoreError;
use crate::journal::{Directory, DiskOp, Files, Founding, Journal, ReadBytes, SharedStart, WrittenSnapshot};
use crate::membership::Configuration;
use crate::snapshot::{SnapshotMeta, Source};
use crate::types::{Epoch, Index, LogId};
use crate::write::Restored;

/// The serial of a snapshot's file, and its metadata.
pub type FirstSnapshot = (u64, SnapshotMeta);

fn first(written: WrittenSnapshot) -> FirstSnapshot {
    (written.serial, written.snapshot)
}

/// The epoch that a forced bootstrap begins.
#[must_use]
pub fn next_epoch(epoch: Epoch, random: u64, abstains: bool) -> Epoch {
    epoch.after(random, abstains)
}

/// As [`restore`](super::restore), for the empty replica that has founded a group.
pub fn restore_shared<S: StateMachine>(
    disk: SharedStart,
    state: S,
    backup: &mut dyn Source,
    (now, random): (Duration, u64),
    perform: &mut Perform<'_>,
) -> Result<FirstSnapshot, BootstrapError> {
    let (mut journal, restored) = open_disk(disk, &Files::new(), 0)?;
    let (applier, last, by) = read_backup(&restored, state, backup, (now, random))?;
    let founding = Founding::first(&restored, last.term);
    move_ahead(applier, (&mut journal, &restored), &founding, by, perform).map(first)
}

/// As [`ForcedBootstrap`](super::ForcedBootstrap). The identity in `disk` already has the new epoch, and no file has a serial above `last_serial`.
/// `entries` returns some entries of the log from an index on. `beyond_gap` returns those that follow an entry which the log has lost.
pub fn bootstrap_shared<S: StateMachine, D: Directory>(
    (disk, last_serial): (SharedStart, u64),
    (state, config): (S, &ReplicaConfig),
    (entries, beyond_gap): (&dyn Fn(Index) -> Vec<Entry>, impl FnOnce(LogId) -> Vec<Entry>),
    (now, lost_time, random): (Duration, Duration, u64),
    directory: &mut D,
    perform: fn(&mut D, DiskOp) -> Result<(), String>,
) -> Result<FirstSnapshot, BootstrapError> {
    // The checksums of a snapshot cover the epoch in which it was written.
    let (identity, mut before) = (disk.identity, disk.clone());
    before.identity.epoch = disk.snapshot.as_ref().map_or(Epoch(0), |(_, old)| old.configuration.epoch);
    let (old_journal, restored) = open_disk(before, directory, last_serial)?;
    let (mut journal, _) = open_disk(SharedStart { snapshot: None, ..disk }, directory, last_serial)?;

    let mut applier = open(state, &restored, config)?;
    match check_fit(stored(&mut applier), &restored) {
        // The log is damaged, or an earlier attempt has already moved the store ahead.
        Err(BootstrapError::Misfit(Misfit::Ahead { .. })) => {
            let entries = beyond_gap(applier.last);
            let mut read = |file: &str, offset, bytes| directory.read(file, offset, bytes);
            if !entries.is_empty() {
                run_task(
                    &mut applier,
                    Task::Apply { entries: entries.into_iter().collect(), queries: Vec::new() },
                    config,
                    &mut read,
                )?;
            }
        }
        fit => {
            fit?;
            let load = |from, _: &mut ReadBytes<'_>| {
                let lost = || BootstrapError::State(format!("entry {from} can't be read"));
                Some(entries(from)).filter(|entries| !entries.is_empty()).ok_or_else(lost)
            };
            let mut read = |file: &str, offset, bytes| directory.read(file, offset, bytes);
            catch_up_from(&mut applier, (&old_journal, &restored), config, &mut read, &load)?;
        }
    }
    if applier.last.index == Index(0) {
        return Err(BootstrapError::State(
            "it has no data of its group; take another survivor, or a backup".into(),
        ));
    }
    let last = applier.last.index.max(restored.last().index);
    let ahead = index_after_loss(last, now, random);
    check_index(ahead, last)?;
    let configuration = Configuration {
        epoch: identity.epoch,
        feature_level: restored.configuration().feature_level,
        ..Configuration::of_voters([identity.member])
    };
    let founding = Founding { term: restored.hard_state().term.max(applier.last.term).next(), configuration };
    let perform = &mut |op| perform(directory, op);
    move_ahead(applier, (&mut journal, &restored), &founding, (ahead, lost_time), perform).map(first)
}

/// As [`read_state`](super::read_state). `entries` returns some entries of a range of the log.
pub fn read_shared_state<S: StateMachine>(
    (disk, directory): (SharedStart, &dyn Directory),
    (state, config): (S, &ReplicaConfig),
    entries: &dyn Fn(Index, Index) -> Vec<Entry>,
) -> Result<Applier<S>, BootstrapError> {
    let (journal, mut restored) = open_disk(disk, directory, 0)?;
    let mut applier = open_to_read(directory, state, &mut restored, config)?;
    let load = |from, _: &mut ReadBytes<'_>| {
        let lost = || BootstrapError::State(format!("entry {from} can't be read"));
        Some(entries(from, restored.last().index)).filter(|entries| !entries.is_empty()).ok_or_else(lost)
    };
    let mut read = |file: &str, offset, bytes| directory.read(file, offset, bytes);
    catch_up_from(&mut applier, (&journal, &restored), config, &mut read, &load)?;
    Ok(applier)
}

fn open_disk(
    disk: SharedStart,
    directory: &dyn Directory,
    last_serial: u64,
) -> Result<(Journal, Restored), BootstrapError> {
    disk.open(directory, last_serial).map_err(|error| {
        let RestoreError::Damaged { offset, what, .. } = error else {
            return BootstrapError::Directory(error);
        };
        BootstrapError::State(format!(
            "its snapshot is damaged at byte {offset} ({what}); take another survivor, or a backup"
        ))
    })
}

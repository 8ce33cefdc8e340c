//! Does the job of one replica, with that replica's files and its state machine.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use raft_core::journal::read::snapshot_name;
use raft_core::journal::{Directory, DiskOp, ReadFailed, SnapshotWriteError, StopMarker};
use raft_core::replica::StopReason;
use raft_core::replica::store::Misfit;
use raft_core::replica::{DetachError, Replica, ReplicaConfig, StateMachine};
use raft_core::shared::{SharedStart, bootstrap_shared, restore_shared, snapshot_serial};
use raft_core::{Index, Instant, RestoreError};

use super::{Done, Effects, Host, Origin, Start, Task};
use crate::action::Seat;
use crate::log::{FilesOf, Slot, group_file};

/// The directory as one replica sees it.
pub(super) struct Scope<'a, S> {
    pub(super) host: &'a mut dyn Host<S>,
    pub(super) seat: Seat,
    pub(super) slot: Slot,
    pub(super) effects: &'a mut Effects,
}

impl<S: StateMachine> Scope<'_, S> {
    pub(super) fn run(&mut self, task: Task<S>) -> Result<Done<S>, String> {
        let mut read = |file: &str, offset, bytes| self.read(file, offset, bytes);
        Ok(match task {
            Task::Start(start) => self.start(*start)?,
            Task::Work(mut applier, work) => {
                let worked = applier.run(work, &mut read, &mut || self.host.is_time_up());
                Done::Worked(applier, Some(worked))
            }
            Task::Inspect(mut applier, inspections) => {
                inspections.into_iter().for_each(|inspect| inspect(&mut applier));
                if applier.has_failed() {
                    return Err("its store has failed in a stale query, a backup or a sync".into());
                }
                Done::Worked(applier, None)
            }
            Task::ScrubStore(mut applier, offset) => {
                let next = applier.scrub(offset).map_err(|error| format!("its store has failed: {error}"))?;
                Done::StoreScrubbed(applier, next)
            }
            Task::Snapshot(job) => match job.write(&mut |op| self.perform(op)) {
                Ok(written) => Done::Written(Box::new(written)),
                Err(_) if self.effects.lacks_space => {
                    let created: Vec<u64> =
                        self.effects.files.iter().map(|(serial, _)| *serial).take(1).collect();
                    self.remove(&created, None)?;
                    Done::NoSpace { is_received: false }
                }
                Err(SnapshotWriteError::Disk(what) | SnapshotWriteError::Content(what)) => return Err(what),
            },
            Task::Receive(ops) => match ops.into_iter().try_for_each(|op| self.perform(op)) {
                Err(_) if self.effects.lacks_space => Done::NoSpace { is_received: true },
                received => received.map(|()| Done::Received)?,
            },
            Task::Hash(job) => Done::Hashed(job.run()),
            Task::LoadChunk(job) => Done::Chunk(Box::new(job.run(&mut read))),
            Task::RecordStop(stop) => {
                let (marker, reason) = *stop;
                self.write_stop_marker(&marker)?;
                Done::Stopped(Box::new(reason))
            }
            Task::Remove(files) => {
                self.remove_stop_marker()?;
                self.remove(&files, None)?;
                self.host
                    .remove_state(&self.seat)
                    .map_err(|error| format!("its store can't be removed: {error}"))?;
                Done::Removed
            }
            Task::Read(..) | Task::Page(..) | Task::Reserve(..) | Task::Check(_) | Task::Done(_) => {
                unreachable!("they need no scope")
            }
        })
    }

    fn start(
        &mut self,
        Start { disk, template, mut files, seed, may_resume, may_be_marked, origin }: Start,
    ) -> Result<Done<S>, String> {
        let current = disk.snapshot.as_ref().map(|(serial, _)| *serial);
        let last_serial = files.iter().copied().max().max(current).unwrap_or(0);
        if let Some(origin) = origin {
            // The table marks the replica as unfinished from here on, which also keeps it from starting.
            self.remove_stop_marker()?;
            self.remove(&files, current)?;
            return self.begin_log((disk, last_serial), &template.config, origin, seed);
        }
        if may_be_marked
            && let Some(StopMarker { reason, .. }) =
                StopMarker::read(self).map_err(|error| group_file(self.slot, &error.to_string()))?
        {
            let file = group_file(self.slot, StopMarker::FILE);
            return Ok(Done::Stopped(Box::new(StopReason::Recorded { file, reason })));
        }
        let (mut journal, mut disk) = match disk.open(self, last_serial) {
            Ok(opened) => opened,
            Err(RestoreError::Damaged { file, offset, what }) => {
                let file = group_file(self.slot, &file);
                return Ok(Done::SnapshotDamaged(format!("{file} at byte {offset}: {what}")));
            }
            Err(error) => return Err(group_file(self.slot, &error.to_string())),
        };
        if may_resume && let Some(resumed) = journal.resume_transfer(&mut disk, self, &files) {
            files.retain(|serial| *serial != resumed);
        }
        self.remove(&files, current)?;
        let state = self.open_state()?;
        let is_trusted = !disk.hard_state().abstaining;
        let compares_digests = template.config.digest_every > 0 && current.is_none();
        match Replica::detached_from(&template, journal, disk, state, Instant(0), seed) {
            Ok((replica, _)) if is_trusted && matches!(replica.misfit(), Some(Misfit::Ahead { .. })) => {
                Ok(Done::StoreAhead)
            }
            Ok((replica, applier)) => {
                let is_initial = compares_digests && applier.applied() == Index(0);
                let digest = is_initial.then(|| applier.state().digest()).flatten();
                Ok(Done::Started(Box::new(replica), Box::new(applier), digest))
            }
            Err(DetachError::Misfit(Misfit::Ahead { .. })) if is_trusted => Ok(Done::StoreAhead),
            Err(error) => Err(error.to_string()),
        }
    }

    fn open_state(&mut self) -> Result<S, String> {
        self.host.open_state(&self.seat).map_err(|error| format!("its state can't be opened: {error}"))
    }

    fn begin_log(
        &mut self,
        disk: (SharedStart, u64),
        config: &ReplicaConfig,
        origin: Origin,
        random: u64,
    ) -> Result<Done<S>, String> {
        let state = self.open_state()?;
        let written = match origin {
            Origin::Backup { mut backup, time_of_day } => {
                restore_shared(disk.0, state, &mut *backup, (time_of_day, random), &mut |op| self.perform(op))
            }
            Origin::Survivor { log: mut readings, time_of_day, lost_time } => {
                readings.iter_mut().for_each(|reading| reading.run(self.host));
                if let Some((file, what)) = readings.iter().find_map(|reading| reading.refused.as_ref()) {
                    return Err(format!("{file} can't be read: {what}"));
                }
                let (log, beyond_gap) = match readings {
                    [lacking, _] | [_, lacking] if !lacking.is_complete() => {
                        return Ok(Done::Read(None, lacking));
                    }
                    [log, beyond_gap] => (log, beyond_gap),
                };
                let entries = |from| log.entries(from, Index(u64::MAX), u64::MAX);
                let leap = (time_of_day, lost_time, random);
                bootstrap_shared(
                    disk,
                    (state, config),
                    (&entries, |after| beyond_gap.continuation(after)),
                    leap,
                    self,
                    Self::perform,
                )
            }
        };
        written.map(|snapshot| Done::Restored(Box::new(snapshot))).map_err(|error| error.to_string())
    }

    fn remove(&mut self, files: &[u64], kept: Option<u64>) -> Result<(), String> {
        let mut others = files.iter().filter(|serial| Some(**serial) != kept);
        others.try_for_each(|serial| self.perform(DiskOp::Remove { file: snapshot_name(*serial) }))
    }

    /// The marker must exist, but its text may be left out if the disk is full.
    fn write_stop_marker(&mut self, marker: &StopMarker) -> Result<(), String> {
        let mut is_created = false;
        for op in marker.ops() {
            let op = self.with_full_name(op);
            let performed = if is_created {
                self.host.perform_if_space(&op)
            } else {
                self.host.perform(&op).map(|()| true)
            };
            if !performed.inspect_err(|_| self.effects.has_disk_failed = true)? {
                break;
            }
            is_created |= op == DiskOp::SyncDirectory;
        }
        Ok(())
    }

    fn remove_stop_marker(&mut self) -> Result<(), String> {
        self.perform(DiskOp::Remove { file: StopMarker::FILE.into() })
    }

    fn with_full_name(&self, mut op: DiskOp) -> DiskOp {
        if let DiskOp::Create { file, .. }
        | DiskOp::Write { file, .. }
        | DiskOp::Sync { file }
        | DiskOp::Remove { file } = &mut op
        {
            *file = group_file(self.slot, file);
        }
        op
    }

    fn perform(&mut self, op: DiskOp) -> Result<(), String> {
        if let DiskOp::Create { file, .. } | DiskOp::Remove { file } = &op {
            let is_created = matches!(op, DiskOp::Create { .. });
            self.effects.files.extend(snapshot_serial(file).map(|serial| (serial, is_created)));
        }
        let op = self.with_full_name(op);
        let has_space =
            self.host.perform_if_space(&op).inspect_err(|_| self.effects.has_disk_failed = true)?;
        self.effects.lacks_space |= !has_space;
        if has_space { Ok(()) } else { Err("the disk has no space for its snapshot".into()) }
    }
}

impl<S> Directory for Scope<'_, S> {
    fn names(&self) -> Result<Vec<String>, ReadFailed> {
        FilesOf { slot: self.slot, directory: self.host }.names()
    }

    fn read(&self, file: &str, offset: u64, bytes: u64) -> Result<Vec<u8>, ReadFailed> {
        FilesOf { slot: self.slot, directory: self.host }.read(file, offset, bytes)
    }
}

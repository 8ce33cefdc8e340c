//! Recovery: makes a log and a hard state from the bytes of a directory, both durable and safe to build on.
//!
//! Recovery never truncates a file in place. It copies the segment in which the log ends to a new segment, without a
//! torn batch. The new segment supersedes the old one once its header is durable.
//!
//! `docs/reference/formats.md` has the layout of the files, and explains `synced_to`.
//!
//! # The order of writes
//! ```text
//!  [ Create, Sync segment; SyncDirectory; Write header; Sync ]    only if the old segment is full
//!  [ Write a, Write b, Sync a, Sync b ]                           only with a hard state, or after a new segment
//!  [ Write batch, Sync segment ]                                  only with log records
//! ```
//! A plain append is one write and one sync. If a batch has several hard states, only the last is written. The first failure ends all
//! writing. When the node is idle, `Journal::seal` writes a hard-state record that marks the last batch as durable.
//!
//! A segment is removed once a durable record or header has discarded all entries before a later segment's `first_index`. So recovery can
//! tell a removed segment from a lost one: the first segment of the chain must begin at or before `through + 1`. After a truncation, a
//! segment that is to be removed may begin later than that. The newest such segment is then removed first, with a sync of the directory,
//! which cuts the older ones off the chain. If the next segment was begun among entries that were later replaced, the earlier segments stay
//! until the log is compacted further.
//!
//! # The steps of a recovery
//! 1. The segments that count are the highest one with a header, its `previous`, and so on. A missing link is damage, and so is a highest
//!    segment below the `segment` of the newest hard state.
//! 2. The batches that count are intact and consecutively numbered. An append must follow the last entry, and a truncation must be inside
//!    the log. The log is also damaged if its terms fall, if it contradicts its snapshot, or if it has discarded entries that no snapshot
//!    covers. The commit index of the newest Knowledge record is valid as far as the log reaches.
//! 3. Let n be the first batch that is incomplete or damaged, and S the highest `synced_to` in all hard-state records, segment headers and
//!    batch headers, including later ones. If n <= S, durable data is damaged. Otherwise the table below decides.
//! 4. Recovery copies the segment in which the log ends to a new segment, even if all of it is marked as durable. After a failed sync, the
//!    page cache can hold bytes that no later sync writes, and the copy makes them durable. The diagram below shows the order.
//! 5. With `OnDamage::Abstain`, a damaged node takes the same steps, and the copy ends at the damage. Before the copy gets its header,
//!    the node writes and syncs a hard state that abstains. If an intact snapshot and the entries after it reach further, they go into a
//!    fresh segment that continues no other, after the snapshot has been written again. An only voter refuses to start instead; that is
//!    decided by the newest configuration in any intact batch, or else by the initial configuration. Superseded segments with entries beyond
//!    the new end of the log, or before its checkpoint, stay until the abstention ends or a snapshot is recorded, so that a forced bootstrap
//!    can use them.
//!
//! | batch n, if n > S | verdict |
//! |---|---|
//! | its first sector is zero, or the segment is full | the end of the log; anything after it is torn |
//! | its header is valid, and some sector is zero | a torn write, which is cut off |
//! | every sector is written, or the first sector is written and has no valid header | damage |
//! | the file is shorter than its header says | damage |
//!
//! ```text
//!    1 <- 2 <- 3(tail, torn)                    before
//!    1 <- 2 <- 3   4(no header, copies)         Create 4, Write copies, Sync, SyncDirectory
//!    1 <- 2 <------4                            Write header, Sync: 4 says previous = 2, synced_to = n
//!    1 <- 2 <------4                            hard state: boot + 1, segment 4, synced_to n; both synced
//!    1 <- 2 <------4                            Remove 3, SyncDirectory
//! ```
//! Segment 3 counts, unchanged, until the header of 4 is written, and does not count afterwards. So a crash at any point leaves one of these
//! two states.
//!
//! A sector that the disk can't read is damaged, and never counts as zero. If a file can't be read at all, for example for lack of a
//! permission, recovery ends with `Unreadable` and changes nothing, and another start may succeed.
//!
//! # Snapshots and markers
//! A node's own snapshot is created at its full length. A received snapshot grows with its pieces, and so may the copy of a store, whose
//! first block is written last. Serial numbers only grow. Recovery compares the snapshot that the log names with its digest, and removes the
//! other files. If that snapshot is missing or damaged, the log is damaged from index 0 on. If there is enough disk space, recovery keeps the
//! newest partly received snapshot. It clears the mark `RAFTpart` first and sets it last, so a recovery that runs out of space leaves a file
//! that the next one removes.
//!
//! `epoch-N` is created once the log has that epoch, by a forced bootstrap or by recovery. `unfinished-repair` is created before a damaged
//! copy is repaired, and removed after the repairs are synced. While it exists, a start rewrites both copies of the identity, the initial
//! configuration, the hard state and each segment header.
//!
//! # Damage that cannot be detected
//! - A sector of the last batch that reads as zeros looks like a torn write, until a later batch, a hard-state record or a restart has
//!   marked that batch as durable.
//! - If the entire directory, or the same slots of both hard-state files, are rolled back to an older state, only peers can notice it,
//!   unless the host sees that the files are copies (`Directory::is_copy`).

use alloc::borrow::ToOwned;
use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::string::String;
use alloc::vec::Vec;

use super::found::{Found, UNFINISHED_REPAIR, has_other_voters};
use super::hard_state::{HardStateRecord, LogMark};
use super::layout::Layout;
use super::migration::Translate;
use super::queue::{Journal, LiveSegment, LogFiles, Position};
use super::replay::{Damage, Tail};
use super::sector::SECTOR;
use super::segment::{self, Base, HEADER_BYTES, HEADER_COPIES, HeaderState, Place, SegmentHeader};
use super::snapshot::{Home, Incoming};
use super::snapshot_files::SnapshotFiles;
use super::{
    Directory, DiskOp, JournalConfig, OnDamage, RecoveryReport, StopMarker, Unfinished, epoch, migration,
    salvage, snapshot,
};
use crate::error::RestoreError;
use crate::snapshot::Resumed;
use crate::types::{Boot, Epoch, LogId};
use crate::write::{HardState, Identity, Restored};

/// Crash recovery, which opens a data directory at every start.
///
/// # How it survives its own crash
/// After a failed sync, reads may return bytes from a cache that no later sync writes to the disk. So the segment in which the
/// log ends is copied to a fresh one:
///
/// 1. The fresh segment is created, full of zeros. It is *void*: the next recovery ignores and removes it.
/// 2. The batches are copied into it, and the file and its directory entry are synced. It is still void.
/// 3. Its header is written and synced. From here on it replaces the segment that it was copied from, and all segments between
///    the two.
/// 4. The hard state with the new boot is written to both files and synced. It names the fresh segment, so that its
///    loss is noticed.
/// 5. Superseded files are removed.
///
/// Until step 3 the superseded segments are untouched; after it they are not read. A torn batch is not copied, and so is cut off.
///
/// Files that a crash or a full disk left unfinished are removed before all of that. If the disk [has
/// room](Directory::has_room), a snapshot that has arrived in part stays.
///
/// With damage and [`OnDamage::Abstain`], an abstaining hard state is written before step 3. If a whole snapshot, or the entries after one,
/// reach beyond the damage, recovery reads those entries into memory and writes a new log from them. For a log above 256 MiB, it reads
/// the entries only if an intact batch contains the first entry after the damage.
/// Segments with further entries stay on the disk until the log is repaired, so that a forced bootstrap can still use them.
///
/// The operations also migrate a directory of an earlier layout, and survive a crash there too: see
/// `docs/how-to/upgrades.md`.
#[derive(Clone, Debug)]
pub struct Recovery {
    ops: Vec<DiskOp>,
    report: RecoveryReport,
    journal: Journal,
    restored: Restored,
    resumed_file: Option<String>,
}

impl Recovery {
    /// Reads a directory, and plans the operations that make it safe to write to again. This changes nothing yet, and
    /// holds at most one segment in memory at a time.
    ///
    /// # Errors
    /// A [`RestoreError`], whose text gives the remedy. With [`OnDamage::Abstain`], a damaged log is an error only for
    /// a sole voter. A directory with [unfinished work](Unfinished) or a [`StopMarker`] is refused.
    pub fn start(
        config: JournalConfig,
        directory: &dyn Directory,
        on_damage: OnDamage,
    ) -> Result<Recovery, RestoreError> {
        Recovery::start_translating(config, directory, on_damage, None)
    }

    /// As [`start`](Recovery::start). If that migrates an early directory, `translate` rewrites its commands.
    #[doc(hidden)]
    pub fn start_translating(
        config: JournalConfig,
        directory: &dyn Directory,
        on_damage: OnDamage,
        translate: Option<Translate>,
    ) -> Result<Recovery, RestoreError> {
        config.validate().map_err(RestoreError::Config)?;
        let found = Found::read(directory, config.recovered_bytes_max)?;
        check_markers(&found.names, directory)?;
        let mut found = migration::begin(found, &config, translate)?;
        if let Some(damage) = &found.damage {
            check_may_abstain(&found, damage, on_damage)?;
            if found.reading.layout == Layout::Current {
                match salvage::keep_more(&mut found, &config, salvage::Purpose::Start) {
                    Ok(is_salvaged) => found.is_salvaged = is_salvaged,
                    // The others have what is behind the damage, and this disk may never read it again.
                    Err(RestoreError::Unreadable { .. }) => {}
                    Err(error) => return Err(error),
                }
            }
        }
        found.set_aside = salvage::set_aside(&found);
        let resumed = find_transfer(&found, &config);
        Recovery::of(config, found, None, resumed)
    }

    /// Starts the recovery that precedes a forced bootstrap by [`found_anew`](super::found_anew).
    ///
    /// Damage to the log, the snapshots or the hard state is never an error here, even at the only voter. The recovery
    /// keeps the newest intact snapshot, and all intact entries that follow it without a gap.
    ///
    /// The operations mark the directory as [`Unfinished::Bootstrap`], and those of the forced bootstrap remove the mark.
    ///
    /// # Errors
    /// The other errors of [`start`](Recovery::start).
    pub fn salvage(config: JournalConfig, directory: &dyn Directory) -> Result<Recovery, RestoreError> {
        Recovery::salvage_with(config, directory, None, None)
    }

    /// `store` is the last entry of a state on disk that does not fit the log. The log begins there.
    pub(crate) fn salvage_with(
        config: JournalConfig,
        directory: &dyn Directory,
        store: Option<LogId>,
        translate: Option<Translate>,
    ) -> Result<Recovery, RestoreError> {
        config.validate().map_err(RestoreError::Config)?;
        let mut found = salvage::read(directory, &config)?;
        if Unfinished::among(&found.names) == Some(Unfinished::Restore) {
            return Err(Unfinished::Restore.refusal());
        }
        // Without the hard state, nothing shows that the last segments are missing.
        let may_lack = found.damage.is_some() || found.hard_state.hard_state.abstaining;
        if found.reading.layout == Layout::Current && (may_lack || store.is_some()) {
            salvage::keep_what_is_whole(&mut found, &config, store)?;
        } else if found.reading.layout == Layout::Current {
            salvage::keep_void_end(&mut found, &config)?;
        }
        let found = migration::begin(found, &config, translate)?;
        Recovery::of(config, found, Some(Unfinished::Bootstrap), None)
    }

    /// Starts the recovery of a new directory before [`restore`](crate::replica::restore) or
    /// [`begin_with`](crate::replica::begin_with). Those functions replace the directory's contents, and remove its
    /// marker file.
    ///
    /// # Errors
    /// The errors of [`start`](Recovery::start). It is also an error if the directory is not marked as
    /// [`Unfinished::Restore`].
    pub fn for_restore(config: JournalConfig, directory: &dyn Directory) -> Result<Recovery, RestoreError> {
        config.validate().map_err(RestoreError::Config)?;
        let found = Found::read(directory, config.recovered_bytes_max)?;
        if Unfinished::among(&found.names) != Some(Unfinished::Restore) {
            let what =
                "it is missing, so the directory may hold a member's data; restore into a new one".to_owned();
            return Err(RestoreError::Unsupported { file: Unfinished::Restore.file().to_owned(), what });
        }
        Recovery::of(config, found, Some(Unfinished::Restore), None)
    }

    fn of(
        config: JournalConfig,
        mut found: Found<'_>,
        work: Option<Unfinished>,
        resumed: Option<(Incoming, Resumed)>,
    ) -> Result<Recovery, RestoreError> {
        found.check_batches_left()?;
        let (incoming, resumed) = resumed.unzip();
        let resumed_file = incoming.as_ref().map(|incoming| snapshot::file_name(incoming.serial));
        let mut repairs = work.map_or(Vec::new(), Unfinished::begin);
        let repairs_from = repairs.len();
        repairs.append(&mut found.repairs);
        let mut plan = Plan::new(&found, repairs, incoming.as_ref().map(|incoming| incoming.serial));
        // A salvage that is repeated must know which segments were in use, and may need the copy: see `abstain`.
        let is_salvage = work.is_some() || found.is_salvaged;
        if !is_salvage {
            plan.abstain(if found.damage.is_some() { LogMark::default() } else { found.hard_state.mark });
        }
        plan.make_room();
        plan.repair_headers();
        plan.mark_repairs(repairs_from);
        let (position, header) = plan.copy_last_segment(&config);
        if is_salvage {
            plan.abstain(found.hard_state.mark);
        }
        plan.write_header(&position.file, &header);
        plan.write_hard_state(&position);
        plan.remove_superseded();
        let epoch = plan.keep_epoch();

        let Plan { mut ops, report, hard_state, .. } = plan;
        if let Some([clear, set]) = incoming.as_ref().map(Incoming::clear_and_set_mark) {
            ops.insert(0, clear);
            ops.push(set);
        }
        let (log, files) = (&found.log, log_files(&found, &position, incoming));
        let ops = migration::finish(&found, ops);
        let knowledge = found.reading.log.knowledge.clone();
        let mut journal =
            Journal::new(config, found.identity, hard_state, position, log.last.index, files, &knowledge);
        journal.unfinished = work;
        journal.has_stop_marker = StopMarker::is_among(&found.names);
        journal.grant = found.grant;
        let restored = Restored {
            identity: found.identity,
            epoch,
            boot: hard_state.boot,
            hard_state: hard_state.hard_state,
            grant: found.grant,
            founding: found.founding,
            snapshot: found.snapshot.map(|(_, snapshot)| snapshot),
            base: found.log.base,
            term_starts: found.log.term_starts,
            last: found.log.last,
            configurations: found.log.configurations,
            entries: found.log.entries,
            knowledge,
            resumed: resumed.map(Box::new),
        };
        Ok(Recovery { ops, report, journal, restored, resumed_file })
    }

    /// The operations to perform, in order, before [`finish`](Recovery::finish). A new recovery can follow a crash at any point.
    #[must_use]
    pub fn ops(&self) -> &[DiskOp] {
        &self.ops
    }

    /// The directory's identity.
    #[must_use]
    pub fn identity(&self) -> Identity {
        self.restored.identity
    }

    /// What [`finish`](Recovery::finish) will return. It is not durable yet.
    pub(crate) fn restored(&self) -> &Restored {
        &self.restored
    }

    /// What recovery found.
    #[must_use]
    pub fn report(&self) -> &RecoveryReport {
        &self.report
    }

    /// The file of a partly received snapshot whose transfer will resume, and the number of content bytes that are
    /// kept.
    #[must_use]
    pub fn resumed(&self) -> Option<(&str, u64)> {
        self.resumed_file.as_deref().zip(self.restored.resumed.as_ref().map(|resumed| resumed.received))
    }

    /// Ends the recovery. Call it once every operation of [`ops`](Recovery::ops) has succeeded, and not before.
    #[must_use]
    pub fn finish(self) -> (Journal, Restored) {
        (self.journal, self.restored)
    }
}

/// Refuses a directory that has a marker file: that of an unfinished restore or bootstrap, or that of a stop.
pub(super) fn check_markers(names: &[String], directory: &dyn Directory) -> Result<(), RestoreError> {
    if let Some(work) = Unfinished::among(names) {
        return Err(work.refusal());
    }
    if StopMarker::is_among(names)
        && let Some(StopMarker { reason, .. }) = StopMarker::read(directory)?
    {
        return Err(RestoreError::Stopped { reason });
    }
    Ok(())
}

/// Whether a damaged member may start: `on_damage` must allow it, and other members must be able to repair it.
fn check_may_abstain(found: &Found<'_>, damage: &Damage, on_damage: OnDamage) -> Result<(), RestoreError> {
    if on_damage == OnDamage::Refuse {
        return Err(damage.clone().into());
    }
    let has_others = has_other_voters(found).unwrap_or_else(|| {
        let snapshot = found.snapshot.as_ref().map(|(_, snapshot)| &snapshot.configuration);
        !snapshot.unwrap_or(&found.founding).is_quorum(|member| member == found.identity.member)
    });
    if !has_others {
        return Err(RestoreError::SoleVoterDamaged { file: damage.file.clone(), offset: damage.offset });
    }
    Ok(())
}

/// The newest snapshot that has arrived in part, if it can stay beside the fresh segment.
fn find_transfer(found: &Found<'_>, config: &JournalConfig) -> Option<(Incoming, Resumed)> {
    let Found { directory, names, identity, reading, damage, .. } = found;
    let copied = reading.tail.as_ref().map_or(0, |tail| tail.batches.len() as u64);
    if damage.is_some()
        || reading.layout != Layout::Current
        || !directory.has_room(2 * config.segment_bytes + copied)
    {
        return None;
    }
    let unnamed = serials(names).filter(|serial| !reading.log.has_named(*serial));
    let resume = |serial| Incoming::resume(Home::new(*identity, serial), *directory, base(found).last.index);
    unnamed.filter_map(resume).max_by_key(|(incoming, _)| incoming.serial)
}

/// The operations that make a directory safe to build on, in the order of the steps in [`Recovery`].
struct Plan<'a> {
    found: &'a Found<'a>,
    ops: Vec<DiskOp>,
    report: RecoveryReport,
    /// The files that were removed to make room.
    removed: Vec<String>,
    /// The serial of the snapshot whose transfer goes on.
    resumed: Option<u64>,
    /// The newest record that the operations write.
    hard_state: HardStateRecord,
}

impl<'a> Plan<'a> {
    /// Begins with the repair of damaged copies.
    fn new(found: &'a Found<'a>, repairs: Vec<DiskOp>, resumed: Option<u64>) -> Plan<'a> {
        let reading = &found.reading;
        let report = RecoveryReport {
            torn: u64::from(reading.is_torn),
            rewritten: reading.last_batch.saturating_sub(reading.synced_to),
            hard_state_copies_damaged: found.hard_state_copies_damaged,
            copies_repaired: found.copies_damaged,
            ..RecoveryReport::default()
        };
        let mut hard_state = next_hard_state(found.hard_state, found.last());
        hard_state.hard_state.copied |= found.directory.is_copy();
        Plan { found, ops: repairs, report, removed: Vec::new(), resumed, hard_state }
    }

    /// Writes an abstaining hard state, if the log is damaged. It is durable before anything is cut: otherwise a crash in between
    /// would leave a shorter log that looks whole. An abstention that was read is written again, because an interrupted recovery
    /// may have left it only in the page cache.
    ///
    /// A salvage copies the log first. A later recovery trusts the segments of an abstaining node less, and may then need that copy
    /// to keep the same entries.
    fn abstain(&mut self, mark: LogMark) {
        self.report.damaged_at = self.found.damage.as_ref().map(|it| (it.file.clone(), it.offset));
        if self.found.damage.is_none() && !self.hard_state.hard_state.abstaining {
            return;
        }
        self.hard_state.hard_state.abstaining = true;
        self.hard_state.sequence += 1;
        self.hard_state.mark = mark;
        self.hard_state.ops(self.found.grant, &mut self.ops);
    }

    /// Removes the files that nothing has ever depended on: void segments, and snapshots that no record names. They may be what
    /// filled the disk, and the fresh segment needs room.
    fn make_room(&mut self) {
        let Found { names, segments, reading, damage, .. } = self.found;
        if damage.is_some() || reading.layout != Layout::Current {
            return;
        }
        let void = segments.iter().filter(|(_, segment)| segment.is_void());
        let void = void.filter(|(number, _)| !self.found.set_aside.contains(number));
        self.removed.extend(void.map(|(number, _)| segment::file_name(*number)));
        let is_orphan = |serial: &u64| !reading.log.has_named(*serial) && Some(*serial) != self.resumed;
        self.removed.extend(serials(names).filter(is_orphan).map(snapshot::file_name));
        self.ops.extend(self.removed.iter().map(|file| DiskOp::Remove { file: file.clone() }));
    }

    fn remove(&mut self, file: String) {
        if !self.removed.contains(&file) {
            self.ops.push(DiskOp::Remove { file });
        }
    }

    /// Repairs the damaged header copies of the segments that stay.
    fn repair_headers(&mut self) {
        for number in staying(self.found) {
            let Some(HeaderState::Valid { header, bad_copy }) = self.found.segments.get(number) else {
                continue;
            };
            let file = segment::file_name(*number);
            let unsure = if self.repeats_repair() { 0..HEADER_COPIES } else { 0..0 };
            for copy in bad_copy.iter().copied().chain(unsure) {
                let bytes = header.encode()[..SECTOR].to_vec();
                self.ops.push(DiskOp::Write { file: file.clone(), offset: (copy * SECTOR) as u64, bytes });
                self.ops.push(DiskOp::Sync { file: file.clone() });
            }
            self.report.copies_repaired += u64::from(bad_copy.is_some());
        }
    }

    fn repeats_repair(&self) -> bool {
        self.found.names.iter().any(|name| name == UNFINISHED_REPAIR)
    }

    /// Makes [`UNFINISHED_REPAIR`] exist during the operations from this position on, if they repair a copy.
    fn mark_repairs(&mut self, from: usize) {
        if self.repeats_repair() || self.report.copies_repaired + self.report.hard_state_copies_damaged > 0 {
            self.ops.insert(from, DiskOp::Create { file: UNFINISHED_REPAIR.to_owned(), bytes: 0 });
            self.remove(UNFINISHED_REPAIR.to_owned());
        }
    }

    /// Copies the segment in which the log ends to a fresh one, or begins an empty one. Returns where the next batch goes, and
    /// the header that the fresh segment still lacks.
    fn copy_last_segment(&mut self, config: &JournalConfig) -> (Position, SegmentHeader) {
        let Found { segments, reading, hard_state, .. } = self.found;
        let highest = segments.last_key_value().map_or(0, |(number, _)| *number);
        let number = highest.max(hard_state.mark.segment) + 1;
        let (header, batches) = match &reading.tail {
            Some(Tail { header, batches }) => {
                let from = header.place();
                let to = Place { segment: number, ..from };
                let header = SegmentHeader { synced_to: reading.last_batch, ..*header };
                (header, segment::copy_batches(batches, from, to))
            }
            None => (self.first_header(), Vec::new()),
        };
        let offset = HEADER_BYTES + batches.len();
        let bytes = config.segment_bytes.max(offset as u64);
        let header = SegmentHeader { number, bytes, ..header };
        let file = segment::file_name(number);
        let ops = &mut self.ops;
        ops.push(DiskOp::Create { file: file.clone(), bytes });
        if !batches.is_empty() {
            ops.push(DiskOp::Write { file: file.clone(), offset: HEADER_BYTES as u64, bytes: batches });
        }
        ops.push(DiskOp::Sync { file: file.clone() });
        ops.push(DiskOp::SyncDirectory);
        (Position { segment: number, file, offset, bytes, last_batch: header.synced_to }, header)
    }

    /// Makes the fresh segment supersede the segments that it was copied from.
    fn write_header(&mut self, file: &str, header: &SegmentHeader) {
        self.ops.push(DiskOp::Write { file: file.to_owned(), offset: 0, bytes: header.encode() });
        self.ops.push(DiskOp::Sync { file: file.to_owned() });
    }

    /// The header of a segment that continues no other. Its number and its length are not known yet.
    fn first_header(&self) -> SegmentHeader {
        let Found { identity, reading, hard_state, log, .. } = self.found;
        let last_batch = reading.last_batch.max(hard_state.mark.synced_to).max(reading.synced_to);
        SegmentHeader {
            identity: *identity,
            number: 0,
            previous: 0,
            first_batch: last_batch + 1,
            synced_to: last_batch,
            bytes: 0,
            first_index: log.last.index.next(),
            base: base(self.found),
        }
    }

    /// The hard state of the new boot, which names the fresh segment.
    fn write_hard_state(&mut self, position: &Position) {
        self.hard_state.sequence += 1;
        self.hard_state.mark =
            LogMark { segment: position.segment, synced_to: self.found.reading.last_batch };
        self.hard_state.ops(self.found.grant, &mut self.ops);
    }

    /// The directory's epoch. If only the log has it, it gets its file.
    fn keep_epoch(&mut self) -> Epoch {
        let Found { names, identity, log, snapshot, .. } = self.found;
        let kept = identity.epoch.max(epoch::read(names));
        let of_snapshot = snapshot.iter().map(|(_, snapshot)| &snapshot.configuration);
        let configurations = of_snapshot.chain(log.configurations.iter().map(|(_, logged)| logged));
        let newest = configurations.map(|configuration| configuration.epoch).fold(kept, Epoch::max);
        if newest > kept {
            epoch::write(newest, &mut self.ops);
        }
        newest
    }

    /// Removes every segment but those that stay or are set aside, and every snapshot but the current one and the incoming one.
    fn remove_superseded(&mut self) {
        let Found { names, segments, snapshot, .. } = self.found;
        let before = self.ops.len();
        for number in segments.keys().filter(|number| !staying(self.found).contains(number)) {
            if !self.found.set_aside.contains(number) {
                self.remove(segment::file_name(*number));
            }
        }
        let kept = [snapshot.as_ref().map(|(file, _)| *file), self.resumed];
        for serial in serials(names).filter(|serial| !kept.contains(&Some(*serial))) {
            self.report.orphans += 1;
            self.remove(snapshot::file_name(serial));
        }
        if self.ops.len() > before {
            self.ops.push(DiskOp::SyncDirectory);
        }
    }
}

/// The hard state of the next boot. If the log ends in a later term, the node adopts that term; no vote in it is known.
fn next_hard_state(newest: HardStateRecord, last: LogId) -> HardStateRecord {
    let mut next = newest;
    next.boot = Boot(newest.boot.0 + 1);
    if last.term > newest.hard_state.term {
        next.hard_state = HardState { term: last.term, vote: None, ..newest.hard_state };
    }
    next
}

/// All segments of the log but the last, which its copy supersedes.
fn staying<'a>(found: &'a Found<'_>) -> &'a [u64] {
    found.reading.live.split_last().map_or(&[], |(_, staying)| staying)
}

/// The numbers of the snapshots among a directory's files.
fn serials(names: &[String]) -> impl Iterator<Item = u64> {
    names.iter().filter_map(|name| snapshot::parse_name(name))
}

/// The snapshot before the log, and where the log begins after it.
fn base(found: &Found<'_>) -> Base {
    found.snapshot.as_ref().map_or(Base::default(), |(file, snapshot)| Base {
        file: *file,
        last: snapshot.last,
        through: found.log.base,
    })
}

/// The files with which the journal continues.
fn log_files(found: &Found<'_>, position: &Position, incoming: Option<Incoming>) -> LogFiles {
    let Found { names, segments, reading, log, snapshot, .. } = found;
    let live =
        |number: &u64| segments.get(number).and_then(HeaderState::header).as_ref().map(LiveSegment::of);
    let mut live: VecDeque<LiveSegment> = staying(found).iter().filter_map(live).collect();
    let mut index = log.index.clone();
    let (first_index, first_batch) = match &reading.tail {
        Some(Tail { header, .. }) => {
            index.rename_segment(header.number, position.segment);
            (header.first_index, header.first_batch)
        }
        None => (log.last.index.next(), position.last_batch + 1),
    };
    live.push_back(LiveSegment { number: position.segment, first_index, first_batch });
    let last_serial = serials(names).max().unwrap_or(0).max(reading.log.highest_named());
    let mut snapshots = SnapshotFiles::new(last_serial, incoming);
    if let Some((file, snapshot)) = snapshot {
        snapshots.complete.insert(*file, snapshot.clone().into());
    }
    LogFiles { segments: live, set_aside: found.set_aside.clone(), index, base: base(found), snapshots }
}

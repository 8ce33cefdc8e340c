//! A disk in memory, and what it holds by the words of the writes.

use std::collections::BTreeMap;
use std::rc::Rc;

use raft_core::journal::{DiskOp, Files, SECTOR_BYTES};
use raft_core::snapshot::SnapshotMeta;
use raft_core::{Entry, HardState, Index, LogId, Restored, Term, Write};

/// Bytes that a disk writes whole or not at all.
pub const SECTOR: usize = SECTOR_BYTES as usize;

/// What the disk holds, by the words of the writes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Model {
    /// The last hard state.
    pub hard_state: HardState,
    /// The current snapshot.
    pub snapshot: Option<SnapshotMeta>,
    /// The log starts after this entry.
    pub base: LogId,
    /// The log, from its first entry on.
    pub log: Vec<Entry>,
    written: Written,
}

/// Each entry that was appended, with the one before it. Old segments may still have it. It makes no two disks differ.
/// Models are copied often and this list only grows, so the copies share its items.
#[derive(Clone, Default)]
struct Written(Vec<Rc<(LogId, Entry)>>);

impl PartialEq for Written {
    fn eq(&self, _: &Written) -> bool {
        true
    }
}

impl Eq for Written {}

impl std::fmt::Debug for Written {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} entries", self.0.len())
    }
}

impl Model {
    /// Performs a write.
    pub fn apply(&mut self, write: &Write) {
        self.apply_hard_state(write);
        if let Some(from) = write.truncate_from {
            self.log.retain(|entry| entry.index < from);
        }
        for entry in write.append.iter() {
            self.written.0.push(Rc::new((self.last(), entry.clone())));
            self.log.push(entry.clone());
        }
        if let Some(snapshot) = &write.install {
            self.log.clear();
            self.base = snapshot.last;
            self.snapshot = Some((**snapshot).clone());
        }
        if let Some(discard) = &write.discard_through {
            self.log.retain(|entry| entry.index > discard.through.index);
            self.base = discard.through;
            self.snapshot = Some(discard.snapshot.clone());
        }
    }

    /// Performs the part of it that goes first.
    pub fn apply_hard_state(&mut self, write: &Write) {
        self.hard_state = write.hard_state.unwrap_or(self.hard_state);
    }

    /// The last entry, or the base.
    #[must_use]
    pub fn last(&self) -> LogId {
        self.log.last().map_or(self.base, Entry::id)
    }

    /// Whether two disks hold the same snapshot and log, whatever their hard states.
    #[must_use]
    pub fn same_log(&self, other: &Model) -> bool {
        (&self.snapshot, self.base, &self.log) == (&other.snapshot, other.base, &other.log)
    }

    /// Whether this log begins right after its snapshot, and one of the others got each of its entries after the same one. A snapshot that
    /// was received and not yet installed has no entries.
    #[must_use]
    pub fn is_pieced_from<'m>(&self, others: &(impl Iterator<Item = &'m Model> + Clone)) -> bool {
        let covered = self.snapshot.as_ref().map_or(LogId::default(), |snapshot| snapshot.last);
        let places = [covered].into_iter().chain(self.log.iter().map(Entry::id));
        let was_written = |link| others.clone().any(|other| other.written.0.iter().any(|it| **it == link));
        covered == self.base && places.zip(self.log.iter().cloned()).all(was_written)
    }

    /// Whether damage can have left this of one of the `legal` disks, which held the `past` ones before.
    ///
    /// The log ends where the damage is, so it is as it was before that batch; what was overwritten may be back. No harm is
    /// done: the node abstains, and acknowledges only what a leader confirms. A snapshot that is needed and is damaged, or
    /// gone by now, takes with it all that was built on it. That leaves the empty disk, which is the first of `past`.
    #[must_use]
    pub fn is_cut_from(&self, legal: &[Model], past: &[Model]) -> bool {
        let mut all = past.iter().chain(legal);
        let is_past = self.is_pieced_from(&all) || all.any(|model| model.same_log(self));
        is_past && legal.iter().any(|model| self.abstains_after(model))
    }

    /// Whether this disk abstains with the term and the vote of another one. A snapshot of a later term raises the term: no vote was
    /// given in that.
    fn abstains_after(&self, other: &Model) -> bool {
        let raised = HardState { term: self.last().term, vote: None, abstaining: true, copied: false };
        let kept = HardState { abstaining: true, ..other.hard_state };
        self.hard_state == kept || (self.hard_state == raised && raised.term > kept.term)
    }

    /// A term is durable by the hard state, or by an entry of it.
    #[must_use]
    pub fn term(&self) -> Term {
        self.hard_state.term.max(self.last().term)
    }

    /// The identity of the entry at an index, from the base on.
    #[must_use]
    pub fn id_at(&self, index: Index) -> Option<LogId> {
        if index == self.base.index { Some(self.base) } else { self.entry(index).map(Entry::id) }
    }

    /// The entry at an index.
    #[must_use]
    pub fn entry(&self, index: Index) -> Option<&Entry> {
        self.log.iter().rev().find(|entry| entry.index == index)
    }

    /// What recovery found.
    #[must_use]
    pub fn of(restored: &Restored) -> Model {
        Model {
            hard_state: restored.hard_state(),
            snapshot: restored.snapshot().cloned(),
            base: restored.base(),
            log: restored.entries().to_vec(),
            written: Written::default(),
        }
    }
}

/// A disk that never fails.
pub fn perform_all(files: &mut Files, ops: &[DiskOp]) {
    perform(files, ops, &mut |_| true);
}

/// Power is lost after these operations: what was synced is there, and `luck` decides about each other sector. (Names
/// are always there: the core's own tests lose them.)
pub fn perform_torn(files: &mut Files, ops: &[DiskOp], luck: &mut dyn FnMut() -> bool) {
    let mut synced: BTreeMap<&String, usize> = BTreeMap::new();
    for (number, op) in ops.iter().enumerate() {
        if let DiskOp::Sync { file } = op {
            synced.insert(file, number);
        }
    }
    for (number, op) in ops.iter().enumerate() {
        let is_synced = |file: &String| synced.get(file).is_some_and(|sync| *sync > number);
        perform(files, std::slice::from_ref(op), &mut |file| is_synced(file) || luck());
    }
}

fn perform(files: &mut Files, ops: &[DiskOp], arrives: &mut dyn FnMut(&String) -> bool) {
    for op in ops {
        match op {
            DiskOp::Create { file, bytes } => {
                files.insert(file.clone(), vec![0; usize::try_from(*bytes).expect("small")]);
            }
            DiskOp::Write { file, offset, bytes } => {
                assert_eq!((offset % SECTOR_BYTES, bytes.len() % SECTOR), (0, 0), "whole sectors");
                let mut at = usize::try_from(*offset).expect("small");
                let content = files.get_mut(file).expect("created before");
                // A file that damage cut short grows again.
                content.resize(content.len().max(at + bytes.len()), 0);
                for sector in bytes.chunks(SECTOR) {
                    if arrives(file) {
                        content[at..at + SECTOR].copy_from_slice(sector);
                    }
                    at += SECTOR;
                }
            }
            DiskOp::Remove { file } => drop(files.remove(file)),
            DiskOp::Sync { .. } | DiskOp::SyncDirectory => {}
        }
    }
}

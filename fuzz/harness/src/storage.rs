//! A node's journal on a disk in memory, beside a model of what that disk must hold.

use std::collections::VecDeque;

use raft_core::journal::{DiskOp, Files, Journal, JournalConfig, OnDamage, Recovery, WrittenSnapshot};
use raft_core::{Configuration, Durable, Instant, LogId, Persist, Raft, Restored, Write};

use crate::disk::{Model, perform_all};

pub(crate) struct Storage {
    pub(crate) files: Files,
    pub(crate) journal: Journal,
    /// Handed to the journal, and not on the disk.
    pub(crate) unsynced: VecDeque<Persist>,
    /// What is on the disk.
    pub(crate) model: Model,
}

impl Storage {
    /// Recovers a directory that is not damaged.
    pub(crate) fn open(config: JournalConfig, mut files: Files) -> (Storage, Restored) {
        let recovery = Recovery::start(config, &files, OnDamage::Refuse).expect("nothing is damaged");
        perform_all(&mut files, recovery.ops());
        let (journal, restored) = recovery.finish();
        (Storage { files, journal, unsynced: VecDeque::new(), model: Model::of(&restored) }, restored)
    }

    pub(crate) fn submit(&mut self, persist: Persist) {
        self.journal.submit(persist.clone());
        self.unsynced.push_back(persist);
    }

    /// The journal's batch was performed. Returns its proof and its writes, if it has any.
    pub(crate) fn finish_batch(&mut self) -> Option<(Durable, Vec<Write>)> {
        let done = self.journal.handle_batch_done()?;
        let last = self.unsynced.iter().position(|persist| persist.durable() == done);
        let batch = self.unsynced.drain(..=last.expect("a batch is made of writes"));
        let writes: Vec<Write> = batch.map(|persist| persist.write).collect();
        writes.iter().for_each(|write| self.model.apply(write));
        Some((done, writes))
    }

    /// What the batch under way leaves if it is interrupted: only its hard state, which goes first; or all of it.
    pub(crate) fn after_next_batch(&self) -> [Model; 2] {
        let (mut first, mut whole) = (self.model.clone(), self.model.clone());
        let Some(done) = self.journal.clone().handle_batch_done() else { return [first, whole] };
        for persist in &self.unsynced {
            first.apply_hard_state(&persist.write);
            whole.apply(&persist.write);
            if persist.durable() == done {
                break;
            }
        }
        [first, whole]
    }

    /// The disk performs all that waits of an incoming snapshot, and the core is told.
    pub(crate) fn write_pieces(&mut self, raft: &mut Raft, now: Instant) {
        while let Some(job) = self.journal.poll_receive() {
            perform_all(&mut self.files, &job.ops);
            if let Some(received) = self.journal.handle_receive_done() {
                raft.handle_received(now, received);
            }
        }
    }

    /// The operations that write a snapshot of the node's own state. None of them is performed yet.
    pub(crate) fn plan_snapshot(&mut self, last: LogId, members: &Configuration, content: &[u8]) -> Writing {
        let mut ops = Vec::new();
        let mut perform = |op| {
            ops.push(op);
            Ok::<(), !>(())
        };
        let written =
            self.journal.plan_snapshot().write(last, members, &|out| out.write(content), &mut perform);
        Writing { ops, written: written.expect("the same bytes each time, and few members") }
    }
}

/// A snapshot that exists once these operations are performed.
pub(crate) struct Writing {
    pub(crate) ops: Vec<DiskOp>,
    pub(crate) written: WrittenSnapshot,
}

//! The work on each `Ready`: send, write, send what had to wait, advance.

use std::mem::take;

use raft_0_7::eraftpb::{HardState, Message};
use raft_sim::subject::{Fact, Io, Wal};

use super::apply::is_change;
use super::{Host, id_of, members, report_appended};

use crate::library::{Ready, encode};
use crate::storage::Record;

/// Writes one batch at a time.
pub(super) struct Writer {
    wal: Wal,
    is_async: bool,
    /// What is on the disk.
    pub(super) durable: HardState,
    under_way: Option<Batch>,
    next: Batch,
}

/// Records that become durable together, and what waits for them.
#[derive(Default)]
struct Batch {
    records: Vec<Record>,
    /// The last of its records, once it is under way.
    hard: Option<HardState>,
    /// That of its last `Ready`, if raft-rs is to be told of it.
    number: Option<u64>,
    /// The index of a snapshot from a leader.
    installed: Option<u64>,
    messages: Vec<Message>,
}

impl Writer {
    pub(super) fn new(wal: Wal, is_async: bool, durable: HardState) -> Writer {
        Writer { wal, is_async, durable, under_way: None, next: Batch::default() }
    }

    /// Whether a snapshot from a leader is not yet durable. The node gets no tick and no message for so long: before a campaign, raft-rs
    /// reads the entries after its applied index, and the snapshot has replaced these.
    pub(super) fn is_installing(&self) -> bool {
        self.under_way.iter().chain([&self.next]).any(|batch| batch.installed.is_some())
    }
}

impl Host<'_> {
    /// Does all that raft-rs wants done.
    pub(super) fn work(&mut self, io: &mut Io<'_>) {
        loop {
            self.observe(io);
            if let Some(ready) = self.node.ready() {
                self.handle_ready(io, ready);
                // Not before: in 0.4.0 a sole voter commits an entry in the same `Ready` that asks to write it.
                io.report(Fact::Committed { through: self.storage.borrow().hard.commit });
            } else if self.apply_ticks > 0 || !self.apply(io) {
                return self.answer_reads(io);
            }
        }
    }

    /// Takes a snapshot, and drops the entries that it covers.
    pub(super) fn compact(&mut self, io: &mut Io<'_>) {
        let storage = self.storage.borrow();
        let snapshot = (storage.applied > storage.base.0).then(|| storage.snapshot());
        drop(storage);
        if let Some(snapshot) = snapshot {
            self.change(Record::Compacted(encode(&snapshot)));
            self.write(io);
        }
    }

    /// The batch under way is durable.
    pub(super) fn end_write(&mut self, io: &mut Io<'_>) {
        let batch = self.writer.under_way.take().expect("one job runs at a time");
        self.release(io, batch);
        self.write(io);
    }

    fn handle_ready(&mut self, io: &mut Io<'_>, ready: Ready) {
        let number = ready.number;
        self.take_in(io, ready);
        if self.writer.is_async {
            self.node.advance_append_async();
            self.writer.next.number = Some(number);
            return self.write(io);
        }
        let installed = self.writer.next.installed.take();
        self.write(io);
        let light = self.node.advance_append();
        if let Some(index) = installed {
            self.node.advance_apply_to(index);
        }
        self.take_in(io, light);
        self.write(io);
    }

    /// Changes the storage in memory, adds to the next batch, and sends what need not wait.
    fn take_in(&mut self, io: &mut Io<'_>, ready: Ready) {
        if let Some(snapshot) = &ready.snapshot {
            let metadata = snapshot.get_metadata();
            self.change(Record::Installed(encode(snapshot)));
            self.writer.next.installed = Some(metadata.index);
            self.committed.clear();
            io.report(Fact::Restored { index: metadata.index, term: metadata.term });
            members::report(io, metadata.get_conf_state());
        }
        for entry in &ready.entries {
            self.change(Record::Entry(encode(entry)));
            report_appended(io, entry);
        }
        let mut must_sync = ready.committed.iter().any(is_change);
        if let Some(hard) = ready.hard {
            let own = &mut self.storage.borrow_mut().hard;
            must_sync |= (hard.term, hard.vote) != (own.term, own.vote);
            *own = hard;
        }
        if must_sync {
            self.writer.next.records.push(self.storage.borrow().hard_record());
        }
        self.committed.extend(ready.committed);
        for (context, index) in ready.reads {
            if let Some(read) = id_of(&context).and_then(|id| self.reads.get_mut(&id)) {
                read.index.get_or_insert(index);
            }
        }
        ready.messages.iter().for_each(|message| self.send(io, message));
        self.writer.next.messages.extend(ready.persisted_messages);
    }

    fn change(&mut self, record: Record) {
        self.storage.borrow_mut().change(&record);
        self.writer.next.records.push(record);
    }

    /// Begins the next batch, unless one is under way. A new commit index alone is not worth a write, so it goes with the next one.
    fn write(&mut self, io: &mut Io<'_>) {
        if self.writer.under_way.is_some() {
            return;
        }
        let mut batch = take(&mut self.writer.next);
        if !batch.records.is_empty() {
            batch.records.push(self.storage.borrow().hard_record());
            batch.hard = Some(self.storage.borrow().hard.clone());
            let ops =
                self.writer.wal.append(&postcard::to_allocvec(&batch.records).expect("bytes can be encoded"));
            if self.writer.is_async {
                io.submit(ops);
                self.writer.under_way = Some(batch);
                return;
            }
            if io.perform(&ops).is_err() {
                io.exit();
            }
        }
        self.release(io, batch);
    }

    /// Does what has waited for a batch.
    fn release(&mut self, io: &mut Io<'_>, batch: Batch) {
        if let Some(hard) = batch.hard {
            self.writer.durable = hard;
        }
        batch.messages.iter().for_each(|message| self.send(io, message));
        if let Some(number) = batch.number {
            self.node.on_persist_ready(number);
        }
        if let Some(index) = batch.installed {
            self.node.advance_apply_to(index);
        }
    }
}

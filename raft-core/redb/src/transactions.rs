//! When redb commits, and how durably.
//!
//! Each commit makes redb copy the pages that change afterwards. So one write transaction stays open over many batches, until a
//! reader or a sync needs them.
//!
//! Architecture Invariant: a transaction with a part of a batch is never committed.

use std::sync::Arc;

use raft_core::replica::store::StoreError;
use redb::{Database, Durability, ReadTransaction, WriteTransaction};

/// Only a durable commit lets redb reuse pages. Without a limit, queries between the batches would make the file grow.
const UNSYNCED_COMMITS_MAX: u32 = 256;
/// A sync takes as long as its changes need, and no command is applied meanwhile. Checkpoints alone do not limit the changes: there is
/// none while a follower gets a copy.
const UNSYNCED_CHANGES_MAX: u64 = 16_384;

pub(crate) struct Transactions {
    /// Invariant: declared before the database, whose drop would wait for this transaction. Its own drop aborts it.
    writer: Option<WriteTransaction>,
    /// Sees all batches, if there is one.
    reader: Option<Arc<ReadTransaction>>,
    database: Database,
    phase: Phase,
    unsynced_commits: u32,
    /// Commands, advances of the time, and marks.
    unsynced_changes: u64,
}

enum Phase {
    /// All batches are committed in redb.
    Committed,
    /// The writer has whole batches.
    BetweenBatches,
    InBatch,
    Failed(StoreError),
}

impl Transactions {
    pub(crate) fn new(database: Database) -> Transactions {
        Transactions {
            writer: None,
            reader: None,
            database,
            phase: Phase::Committed,
            unsynced_commits: 0,
            unsynced_changes: 0,
        }
    }

    /// Makes a change as a part of the present batch.
    pub(crate) fn extend_batch<R>(
        &mut self,
        change: impl FnOnce(&WriteTransaction) -> Result<R, StoreError>,
    ) -> Result<R, StoreError> {
        self.check_not_failed()?;
        (self.reader, self.phase) = (None, Phase::InBatch);
        self.unsynced_changes += 1;
        self.look(change)
    }

    /// Makes the last change of the present batch.
    pub(crate) fn end_batch<R>(
        &mut self,
        change: impl FnOnce(&WriteTransaction) -> Result<R, StoreError>,
    ) -> Result<R, StoreError> {
        let result = self.extend_batch(change)?;
        self.phase = Phase::BetweenBatches;
        if self.unsynced_changes >= UNSYNCED_CHANGES_MAX {
            self.sync()?;
        }
        Ok(result)
    }

    /// Reads through the writer, which costs no commit.
    pub(crate) fn look<R>(
        &mut self,
        look: impl FnOnce(&WriteTransaction) -> Result<R, StoreError>,
    ) -> Result<R, StoreError> {
        self.or_fail(|this| {
            let writer = this.take_writer()?;
            look(this.writer.insert(writer))
        })
    }

    /// A view of all batches.
    pub(crate) fn read(&mut self) -> Result<Arc<ReadTransaction>, StoreError> {
        self.or_fail(|this| {
            this.publish()?;
            let reader = match this.reader.take() {
                Some(reader) => reader,
                None => Arc::new(this.database.begin_read()?),
            };
            Ok(Arc::clone(this.reader.insert(reader)))
        })
    }

    /// Makes all batches durable.
    pub(crate) fn sync(&mut self) -> Result<(), StoreError> {
        self.or_fail(|this| {
            if this.has_uncommitted_batches()? || this.unsynced_commits > 0 {
                let writer = this.take_writer()?;
                this.commit_durably(writer)?;
            }
            Ok(())
        })
    }

    /// Makes a change durably, in a transaction of its own. If `change` fails, all batches are kept, and more may follow.
    pub(crate) fn replace<R>(
        &mut self,
        change: impl FnOnce(&WriteTransaction) -> Result<R, StoreError>,
    ) -> Result<R, StoreError> {
        let writer = self.or_fail(|this| this.publish().and_then(|()| this.take_writer()))?;
        let result = change(&writer)?;
        self.or_fail(|this| this.commit_durably(writer))?;
        Ok(result)
    }

    /// Makes all batches visible to read transactions.
    fn publish(&mut self) -> Result<(), StoreError> {
        if !self.has_uncommitted_batches()? {
            return Ok(());
        }
        let mut writer = self.take_writer()?;
        if self.unsynced_commits >= UNSYNCED_COMMITS_MAX {
            return self.commit_durably(writer);
        }
        writer.set_durability(Durability::None);
        writer.commit()?;
        self.phase = Phase::Committed;
        self.unsynced_commits += 1;
        Ok(())
    }

    fn commit_durably(&mut self, mut writer: WriteTransaction) -> Result<(), StoreError> {
        self.reader = None;
        // This stores which pages are free. Otherwise the start after a crash reads the whole file to find that out.
        writer.set_quick_repair(true);
        writer.commit()?;
        (self.phase, self.unsynced_commits, self.unsynced_changes) = (Phase::Committed, 0, 0);
        Ok(())
    }

    fn take_writer(&mut self) -> Result<WriteTransaction, StoreError> {
        match self.writer.take() {
            Some(writer) => Ok(writer),
            None => Ok(self.database.begin_write()?),
        }
    }

    fn has_uncommitted_batches(&self) -> Result<bool, StoreError> {
        match &self.phase {
            Phase::Committed => Ok(false),
            Phase::BetweenBatches => Ok(true),
            Phase::InBatch => {
                Err(StoreError::new("a batch is open: end it with `DiskMachine::commit` first"))
            }
            Phase::Failed(error) => Err(error.clone()),
        }
    }

    fn check_not_failed(&self) -> Result<(), StoreError> {
        if let Phase::Failed(error) = &self.phase { Err(error.clone()) } else { Ok(()) }
    }

    /// Does a step. If it fails, all later steps fail with its error.
    fn or_fail<R>(
        &mut self,
        step: impl FnOnce(&mut Transactions) -> Result<R, StoreError>,
    ) -> Result<R, StoreError> {
        self.check_not_failed()?;
        step(self).inspect_err(|error| self.phase = Phase::Failed(error.clone()))
    }
}

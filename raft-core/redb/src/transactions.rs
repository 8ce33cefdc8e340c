//! When redb commits, and how durably.
//!
//! Each commit makes redb copy the pages that change afterwards. So one write transaction stays open over many batches, until a
//! reader or a sync needs them.
//!
//! Architecture Invariant: a transaction with a part of a batch is never committed.

use std::sync::Arc;
use std::{mem, thread};

use raft_core::replica::store::StoreError;
use redb::{Database, Durability, ReadTransaction, WriteTransaction};

use crate::catalog::Catalog;
use crate::moves::{self, Rows};
use crate::{head, staging};

/// Only a durable commit lets redb reuse pages. Without a limit, queries between the batches would make the file grow.
const UNSYNCED_COMMITS_MAX: u32 = 256;
/// A sync takes as long as its changes need, and no command is applied meanwhile. Checkpoints alone do not limit the changes: there is
/// none while a follower gets a copy.
const UNSYNCED_CHANGES_MAX: u64 = 16_384;

pub(crate) struct Transactions {
    /// Invariant: declared before the database, whose drop would wait for this transaction. Its own drop aborts it.
    writer: Option<WriteTransaction>,
    /// Sees all batches and all listed tables, if there is one.
    reader: Option<Arc<ReadTransaction>>,
    database: Database,
    catalog: Catalog,
    phase: Phase,
    /// Whether the writer may have deleted or renamed a table.
    has_moves: bool,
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
    pub(crate) fn new(database: Database, catalog: Catalog) -> Transactions {
        Transactions {
            writer: None,
            reader: None,
            database,
            catalog,
            phase: Phase::Committed,
            has_moves: false,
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
        self.check_not_failed()?;
        self.phase = Phase::BetweenBatches;
        if self.unsynced_changes >= UNSYNCED_CHANGES_MAX {
            self.sync()?;
        }
        Ok(result)
    }

    /// Reads through the writer, which costs no commit. If wrong tables are left behind, the next step fails.
    pub(crate) fn look<R>(
        &mut self,
        look: impl FnOnce(&WriteTransaction) -> Result<R, StoreError>,
    ) -> Result<R, StoreError> {
        self.or_fail(|this| {
            let writer = this.writer.take().map_or_else(|| this.begin(), Ok)?;
            let writer = this.writer.insert(writer);
            let result = look(writer)?;
            match this.catalog.restore(writer) {
                Ok(has_moves) => this.has_moves |= has_moves,
                Err(error) => this.phase = Phase::Failed(error),
            }
            Ok(result)
        })
    }

    /// A view of all batches, which has all listed tables.
    pub(crate) fn read(&mut self) -> Result<Arc<ReadTransaction>, StoreError> {
        self.or_fail(|this| {
            let mut reader = this.view()?;
            if this.reader.is_none() && this.unsynced_commits == 0 && !this.catalog.is_complete(&reader)? {
                this.commit_lightly()?;
                reader = this.view()?;
            }
            Ok(Arc::clone(this.reader.insert(reader)))
        })
    }

    /// A view of all batches, which may lack empty tables.
    pub(crate) fn view(&mut self) -> Result<Arc<ReadTransaction>, StoreError> {
        self.or_fail(|this| {
            this.publish()?;
            this.reader.clone().map_or_else(|| Ok(Arc::new(this.database.begin_read()?)), Ok)
        })
    }

    /// Makes all batches durable.
    pub(crate) fn sync(&mut self) -> Result<(), StoreError> {
        self.or_fail(|this| {
            if this.has_uncommitted_batches()? || this.unsynced_commits > 0 {
                this.commit_durably()?;
            }
            Ok(())
        })
    }

    /// Makes all batches durable, and checks that the database is the adapter's. No table is staged afterwards.
    pub(crate) fn begin_staging(&mut self) -> Result<(), StoreError> {
        self.sync()?;
        (self.reader, self.writer) = (None, None); // The writer has only read.
        self.or_fail(|this| {
            this.begin()?.abort()?;
            if staging::is_any(&this.database.begin_read()?)? {
                this.stage(|state| staging::clear(state).and_then(|()| head::note_staged(state)))?;
                // redb reuses freed pages only after further commits.
                (0..2).try_for_each(|_| this.stage(|_| Ok(())))?;
            }
            Ok(())
        })
    }

    /// Deletes what an installation has left.
    pub(crate) fn drop_staged(&mut self) -> Result<(), StoreError> {
        let has_staged = self.or_fail(|this| staging::is_any(&this.database.begin_read()?))?;
        if has_staged { self.begin_staging() } else { Ok(()) }
    }

    /// Writes to staged tables, durably. If `fill` fails, more batches may follow.
    pub(crate) fn stage<R>(
        &mut self,
        fill: impl FnOnce(&WriteTransaction) -> Result<R, StoreError>,
    ) -> Result<R, StoreError> {
        let mut writer = self.or_fail(|this| Ok(this.database.begin_write()?))?;
        let result = fill(&writer)?;
        writer.set_quick_repair(true);
        self.or_fail(|_| Ok(writer.commit()?)).map(|()| result)
    }

    /// Replaces all tables by the staged ones, and lets `fill` add to them, durably, in a transaction of its own. If `fill` fails, all
    /// batches are kept, and more may follow.
    pub(crate) fn replace<R>(
        &mut self,
        fill: impl FnOnce(&WriteTransaction) -> Result<R, StoreError>,
    ) -> Result<R, StoreError> {
        let writer = self.or_fail(|this| this.begin())?;
        self.catalog.listed().iter().chain(head::TABLES).try_for_each(|table| {
            table.delete(&writer)?;
            table.create(&writer)
        })?;
        staging::adopt(&writer)?;
        let result = fill(&writer)?;
        (self.has_moves, self.writer) = (self.catalog.restore(&writer)?, Some(writer));
        self.or_fail(Transactions::commit_durably)?;
        Ok(result)
    }

    /// Makes all batches visible to read transactions.
    fn publish(&mut self) -> Result<(), StoreError> {
        if !self.has_uncommitted_batches()? {
            Ok(())
        } else if self.unsynced_commits >= UNSYNCED_COMMITS_MAX {
            self.commit_durably()
        } else {
            self.commit_lightly()
        }
    }

    fn commit_lightly(&mut self) -> Result<(), StoreError> {
        let mut writer = self.take_writer()?;
        writer.set_durability(Durability::None);
        moves::commit(&self.database, writer)?;
        self.phase = Phase::Committed;
        self.unsynced_commits += 1;
        Ok(())
    }

    fn commit_durably(&mut self) -> Result<(), StoreError> {
        self.reader = None;
        let mut writer = self.take_writer()?;
        self.catalog.remove_empty(&writer)?;
        // This stores which pages are free. Otherwise the start after a crash reads the whole file to find that out.
        writer.set_quick_repair(true);
        moves::commit(&self.database, writer)?;
        (self.phase, self.unsynced_commits, self.unsynced_changes) = (Phase::Committed, 0, 0);
        Ok(())
    }

    /// The writer, or a new one, in a form that redb can commit.
    fn take_writer(&mut self) -> Result<WriteTransaction, StoreError> {
        let has_moves = mem::take(&mut self.has_moves);
        let Some(writer) = self.writer.take() else { return self.begin() };
        if !has_moves {
            return Ok(writer);
        }
        if !cfg!(debug_assertions) {
            return moves::renew_roots(&writer, self.catalog.listed()).map(|()| writer);
        }
        let rows = Rows::read(&writer, self.catalog.listed())?;
        writer.abort()?;
        let writer = self.begin()?;
        staging::clear(&writer)?;
        rows.write(&writer).map(|()| writer)
    }

    /// Since this opens the tables, redb refuses savepoints to each command alike, and not only to those after the first.
    fn begin(&self) -> Result<WriteTransaction, StoreError> {
        let writer = self.database.begin_write()?;
        if self.unsynced_commits == 0 {
            self.catalog.admit(&self.database.begin_read()?, &writer)?;
        }
        self.catalog.create(&writer)?;
        Ok(writer)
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

    /// Makes all later steps fail with this error.
    pub(crate) fn fail(&mut self, error: StoreError) {
        self.phase = Phase::Failed(error);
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

/// The drop of the database would make the last commit durable with its empty tables.
impl Drop for Transactions {
    fn drop(&mut self) {
        self.writer = None;
        if self.unsynced_commits > 0 && !thread::panicking() {
            let _ = self.commit_durably(); // An error here is as a crash.
        }
    }
}

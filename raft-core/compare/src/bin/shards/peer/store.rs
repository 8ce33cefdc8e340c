//! One group's log in raft-engine, with a cache of its newest entries, and its state.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use raft::eraftpb::{ConfState, Entry, HardState, Snapshot};
use raft::{GetEntriesContext, RaftState, Storage, StorageError};
use raft_compare::tally::Tally;
use raft_engine::{Command, LogBatch, MessageExt};

use super::files::Engine;
use crate::Result;
use crate::clients::led_by;
use crate::meter::LOADS;
use crate::settings::NODES;

const HARD_STATE: &[u8] = b"h";
const SNAPSHOT: &[u8] = b"s";

pub struct Store {
    engine: Arc<Engine>,
    group: u64,
    /// The entry before the log.
    base: EntryId,
    /// The entry before the cache. Invariant: the engine has all entries from the base to this one.
    evicted: EntryId,
    cache: VecDeque<Entry>,
    pub state: Tally,
    pub applied: u64,
    /// Since the last snapshot.
    pub applied_bytes: u64,
}

#[derive(Clone, Copy, Default, serde::Serialize, serde::Deserialize)]
struct EntryId {
    index: u64,
    term: u64,
}

impl Store {
    /// Reads all logs into the caches. For each entry the engine reads its whole batch, and keeps only the last batch. So this goes
    /// index by index and leader by leader, which is about the order of the file.
    pub fn open_all(engine: &Arc<Engine>, groups: usize) -> Result<Vec<Store>> {
        let mut stores: Vec<Store> =
            (0..groups as u64).map(|group| Store::open(Arc::clone(engine), group)).collect::<Result<_>>()?;
        let mut unread: VecDeque<usize> = (0..NODES).flat_map(|node| led_by(node, groups)).collect();
        while let Some(group) = unread.pop_front() {
            if let Some(entry) = engine.get_entry::<Store>(group as u64, stores[group].last() + 1)? {
                stores[group].cache.push_back(entry);
                unread.push_back(group);
            }
        }
        Ok(stores)
    }

    fn open(engine: Arc<Engine>, group: u64) -> Result<Store> {
        let snapshot = engine.get(group, SNAPSHOT).map(|bytes| postcard::from_bytes(&bytes)).transpose()?;
        let (base, applied, state) = snapshot.unwrap_or_default();
        Ok(Store {
            engine,
            group,
            base,
            evicted: base,
            cache: VecDeque::new(),
            state,
            applied,
            applied_bytes: 0,
        })
    }

    pub fn stage(&mut self, entries: Vec<Entry>, hard_state: &HardState, batch: &mut LogBatch) -> Result {
        if entries.first().is_some_and(|first| first.index != self.last() + 1) {
            return Err(format!("group {} has changed its leader; use an idle machine", self.group).into());
        }
        batch.add_entries::<Store>(self.group, &entries)?;
        self.cache.extend(entries);
        Ok(batch.put_message(self.group, HARD_STATE.into(), hard_state)?)
    }

    /// Returns the response. A leader's first entry has no command.
    pub fn apply(&mut self, entry: &Entry) -> Result<Option<u64>> {
        self.applied = entry.index;
        self.applied_bytes += entry.data.len() as u64;
        Ok(if entry.data.is_empty() {
            None
        } else {
            Some(self.state.add(&postcard::from_bytes(&entry.data)?))
        })
    }

    pub fn evict(&mut self, through: u64) {
        while self.evicted.index < through
            && let Some(entry) = self.cache.pop_front()
        {
            self.evicted = EntryId { index: entry.index, term: entry.term };
        }
    }

    /// Saves the state as a value in the engine, and discards the evicted entries.
    pub fn compact(&mut self, batch: &mut LogBatch) -> Result {
        (self.base, self.applied_bytes) = (self.evicted, 0);
        batch.put(
            self.group,
            SNAPSHOT.into(),
            postcard::to_stdvec(&(self.base, self.applied, self.state))?,
        )?;
        batch.add_command(self.group, Command::Compact { index: self.base.index + 1 });
        Ok(())
    }

    fn last(&self) -> u64 {
        self.evicted.index + self.cache.len() as u64
    }

    fn load(&self, low: u64, high: u64) -> raft::Result<Vec<Entry>> {
        if low <= self.base.index {
            return Err(StorageError::Compacted.into());
        }
        LOADS.fetch_add(1, Relaxed);
        let mut entries = Vec::new();
        self.engine.fetch_entries_to::<Store>(self.group, low, high, None, &mut entries).map_err(failed)?;
        Ok(entries)
    }
}

impl Storage for Store {
    fn initial_state(&self) -> raft::Result<RaftState> {
        let mut hard_state: HardState =
            self.engine.get_message(self.group, HARD_STATE).map_err(failed)?.unwrap_or_default();
        hard_state.commit = hard_state.commit.max(self.applied);
        Ok(RaftState::new(hard_state, ConfState::from((1..=NODES as u64, []))))
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        bytes_max: impl Into<Option<u64>>,
        _: GetEntriesContext,
    ) -> raft::Result<Vec<Entry>> {
        let cached = self.evicted.index + 1;
        let mut entries = if low < cached {
            self.load(low, high.min(cached))?
        } else {
            Vec::with_capacity((high - low) as usize)
        };
        entries.extend(
            self.cache
                .range(low.saturating_sub(cached) as usize..high.saturating_sub(cached) as usize)
                .cloned(),
        );
        raft::util::limit_size(&mut entries, bytes_max.into());
        Ok(entries)
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        if let Some(at) = index.checked_sub(self.evicted.index + 1) {
            return Ok(self.cache.get(at as usize).ok_or(StorageError::Unavailable)?.term);
        }
        match [self.evicted, self.base].iter().find(|known| known.index == index) {
            Some(known) => Ok(known.term),
            None => Ok(self.load(index, index + 1)?[0].term),
        }
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.base.index + 1)
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(self.last())
    }

    /// No follower needs one: leaders stay, and discard only what all nodes have.
    fn snapshot(&self, _: u64, _: u64) -> raft::Result<Snapshot> {
        Err(StorageError::Unavailable.into())
    }
}

impl MessageExt for Store {
    type Entry = Entry;

    fn index(entry: &Entry) -> u64 {
        entry.index
    }
}

fn failed(error: raft_engine::Error) -> StorageError {
    StorageError::Other(error.into())
}

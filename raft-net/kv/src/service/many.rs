//! Many keys at once: copies of the store for lists and backups, and snapshots.
//!
//! A node keeps the state of a list for 30 seconds after each page, for up to 32 lists. Another node can serve a page
//! with `at` too, unless a key with that prefix has changed since; otherwise the answer is 410. Without `at`, each page
//! shows a newer state, so a watch from the first page's index would repeat changes, and a watch from the last page's
//! index would miss some.
//!
//! A copy retains the values that are overwritten after it was made. So if the copies differ from each other by more than half of
//! `store_max_mib`, those that were unused for longest are dropped: such a list gets a 410, and such a backup breaks off.

use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use raft_core::{Index, LogId};
use raft_net::Freshness;
use tokio::time::Instant;

use super::failures::{odd, stopped};
use super::{Consistency, Service};
use crate::backup::Head;
use crate::failure::{Failure, Kind};
use crate::lock::lock;
use crate::store::{Answer, Query, Store};

/// The most lists whose state is kept.
const PAGED_STATES_MAX: usize = 32;
const PAGE_PATIENCE: Duration = Duration::from_secs(30);
/// How long a request waits for a snapshot.
const SNAPSHOT_PATIENCE: Duration = Duration::from_secs(120);

/// The state of a backup, or of a list with further pages.
pub(crate) struct Kept {
    /// The index and the prefix of the list. None for a backup.
    list: Option<(u64, String)>,
    store: Store,
    used: Mutex<Instant>,
}

impl Kept {
    /// The state, for the next page or piece.
    pub(crate) fn read(&self) -> Store {
        *lock(&self.used) = Instant::now();
        self.store.clone()
    }
}

impl Service {
    /// A copy of the store, and the index of exactly that state.
    pub(crate) async fn state_now(&self, consistency: Consistency) -> Result<(Store, u64), Failure> {
        // The state only advances, so the copy is at least as fresh as this answer.
        self.query(Query::Summary, consistency).await?;
        self.local_state().await
    }

    pub(super) async fn local_state(&self) -> Result<(Store, u64), Failure> {
        let (answer, index) = self.reader.inspect(Query::Copy).await.map_err(|_| stopped())?;
        if let Answer::Copy(store) = answer { Ok((store, index.0)) } else { Err(odd()) }
    }

    /// A store whose keys with this prefix are as they were at `index`.
    pub(crate) async fn state_at(&self, index: u64, prefix: &str) -> Result<Store, Failure> {
        if let Some(rival) = self.rival() {
            return Err(rival.into());
        }
        let list = Some((index, prefix.to_owned()));
        if let Some(kept) = lock(&self.kept_states).iter().find(|kept| kept.list == list) {
            return Ok(kept.read());
        }
        // Another node has served the first page, or that was long ago. The present state will do if none of these keys has changed.
        let (store, now) = self.state_now(Consistency::Bounded(Freshness::After(Index(index)))).await?;
        let mut checked = index;
        while checked < now {
            match self.changes(prefix, checked).await {
                Ok((changes, through)) if changes.is_empty() => {
                    checked = if through == checked { now } else { through };
                }
                Err(failure) if failure.kind != Kind::Gone => return Err(failure),
                Ok(_) | Err(_) => {
                    let error = format!("this node does not keep the keys as they were at index {index}");
                    let hint = "list again from the first page, and ask the same node for each page within 30 seconds";
                    return Err(Failure::new(Kind::Gone, error, hint));
                }
            }
        }
        Ok(store)
    }

    /// Keeps a state for the next page of its list, or for as long as its backup holds the result. The states that were unused for longest
    /// make room for it.
    pub(crate) fn keep(&self, list: Option<(u64, String)>, store: Store) -> Weak<Kept> {
        let new = Arc::new(Kept { list, store, used: Mutex::new(Instant::now()) });
        let mut states = lock(&self.kept_states);
        states.retain(|kept| new.list.is_none() || kept.list != new.list);
        states.sort_by_cached_key(|kept| *lock(&kept.used));
        states.push(Arc::clone(&new));
        let newest_first = states.iter().enumerate().rev();
        if let Some((surplus, _)) = newest_first.filter(|(_, kept)| kept.list.is_some()).nth(PAGED_STATES_MAX)
        {
            states.remove(surplus);
        }
        while Store::retained_by(states.iter().map(|kept| &kept.store))
            > (self.settings.store_max_mib << 20) / 2
        {
            states.remove(0);
        }
        Arc::downgrade(&new)
    }

    pub(super) fn drop_unused_states(&self) {
        lock(&self.kept_states).retain(|kept| match kept.list {
            Some(_) => lock(&kept.used).elapsed() < PAGE_PATIENCE,
            None => Arc::weak_count(kept) > 0,
        });
    }

    /// The whole store, and the head of its backup.
    pub(crate) async fn copy(&self, consistency: Consistency) -> Result<(Head, Store), Failure> {
        // An operator compares the keys of rival clusters, to choose the one that stays.
        let is_of_rival = self.rival().is_some() && self.own_trouble().is_none() && self.node.applied().0 > 0;
        let (store, index) = if is_of_rival && consistency == Consistency::Stale {
            self.local_state().await?
        } else {
            self.state_now(consistency).await?
        };
        let last = LogId { term: self.node.status().raft.term, index: Index(index) };
        Ok((Head::new(self.cluster(), last, &store), store))
    }

    /// `POST /snapshot`: returns the last entry of the snapshot, once that is written.
    pub(crate) async fn take_snapshot(&self) -> Result<u64, Failure> {
        self.check_state(None).await?;
        let taken = tokio::time::timeout(SNAPSHOT_PATIENCE, self.node.take_snapshot()).await.map_err(|_| {
            let hint = "it is taken as soon as the disk has space and no follower receives the last one; see: raft-kv status";
            Failure::new(Kind::Unknown, "the snapshot is not written yet", hint)
        })?;
        taken.map(|last| last.0).map_err(|_| stopped())
    }
}

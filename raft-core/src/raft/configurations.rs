//! The configurations of a log. Each one is in force from its entry on, and is removed with that entry (Raft §6).
//!
//! The *founding* configuration has the members that the cluster started with, and is empty at a server that waits to
//! be added. The *live* configurations are the last committed one and all later ones: each of them may still decide an
//! election or a commit.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::log::Log;
use crate::entry::Payload;
use crate::invariant::{Checked, check};
use crate::membership::Configuration;
use crate::snapshot::SnapshotMeta;
use crate::types::{FeatureLevel, Index, Member};

/// Each configuration with the index of its entry. The founding one has index 0, and one that is known only from a snapshot has the
/// snapshot's last index.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Configurations {
    /// Invariant: never empty, and in the order of the indexes.
    list: Vec<(Index, Configuration)>,
    /// A copy of the last item, which each commit reads.
    latest: (Index, Configuration),
    /// The feature level of the entries before this index is not known.
    level_known_from: Index,
}

impl Configurations {
    /// Those of a disk whose log begins after `base`.
    pub(super) fn restored(
        founding: Configuration,
        snapshot: Option<&SnapshotMeta>,
        base: Index,
        of_log: Vec<(Index, Configuration)>,
    ) -> Configurations {
        let mut list = alloc::vec![(Index(0), founding)];
        if let Some(snapshot) = snapshot {
            // What was in force at the beginning of a shortened log is not known, and not needed any more.
            list.retain(|_| base == Index(0));
            list.push((snapshot.last.index, snapshot.configuration.clone()));
        }
        // Before a configuration that the snapshot covers too, a shortened log has entries whose own one is forgotten.
        let covered = snapshot.map_or(Index(0), |snapshot| snapshot.last.index);
        let first = of_log.first().map_or(Index(0), |(index, _)| *index);
        let level_known_from = if base > Index(0) && first <= covered { first } else { Index(0) };
        list.extend(of_log);
        // In order of index. If the snapshot repeats a configuration of the log, the log's entry stays.
        list.sort_by_key(|(index, _)| *index);
        list.dedup_by(|later, earlier| later.1 == earlier.1);
        Configurations { latest: last_of(&list), list, level_known_from }
    }

    /// All of them, the oldest first.
    pub(super) fn all(&self) -> &[(Index, Configuration)] {
        &self.list
    }

    /// The one in force: the latest in the log, committed or not.
    #[inline]
    pub(super) fn latest(&self) -> &(Index, Configuration) {
        &self.latest
    }

    /// The one in force as of an index, or else the oldest; and all later ones.
    pub(super) fn since(&self, index: Index) -> &[(Index, Configuration)] {
        // Mostly, it is the last one.
        &self.list[self.list.iter().rposition(|(at, _)| *at <= index).unwrap_or(0)..]
    }

    /// The one in force as of an index, if it is known. A server that joined has an empty one in place of the founding one.
    pub(super) fn at(&self, index: Index) -> Option<&Configuration> {
        let (at, configuration) = &self.since(index)[0];
        (*at <= index && !configuration.voters.is_empty()).then_some(configuration)
    }

    /// Whether any of them names the member.
    pub(super) fn names(&self, member: Member) -> bool {
        self.list.iter().any(|(_, configuration)| configuration.names(member))
    }

    /// The highest feature level in a log from `base` through `last`, and whether that of each of its entries is known.
    pub(super) fn highest_level(&self, base: Index, last: Index) -> (FeatureLevel, bool) {
        let used = self.since(base);
        let highest = used.iter().map(|(_, configuration)| configuration.feature_level).max();
        // A server that joined does not know with which level the log begins.
        let is_known = last == Index(0) || !used[0].1.voters.is_empty();
        (highest.unwrap_or_default(), is_known && base.next() >= self.level_known_from)
    }

    /// The log gets an entry with a configuration.
    pub(super) fn push(&mut self, index: Index, configuration: Configuration) {
        assert!(self.latest().0 < index, "configurations come in the order of the log");
        self.edit(|list| list.push((index, configuration)));
    }

    /// The log loses the entry at `from`, and all after it.
    pub(super) fn truncate_from(&mut self, from: Index) {
        self.edit(|list| list.retain(|(index, _)| *index < from));
    }

    /// The log now begins after `base`.
    pub(super) fn discard_through(&mut self, base: Index) {
        self.list.drain(..self.list.len() - self.since(base).len());
    }

    /// A snapshot replaces the whole log.
    pub(super) fn install(&mut self, snapshot: &SnapshotMeta) {
        self.edit(|list| *list = alloc::vec![(snapshot.last.index, snapshot.configuration.clone())]);
    }

    /// A snapshot covers a part of the log. A server that joined may not know yet which configuration is in force there.
    pub(super) fn learn(&mut self, snapshot: &SnapshotMeta) {
        let last = snapshot.last.index;
        if self.at(last).is_none() {
            let after = self.list.partition_point(|(at, _)| *at <= last);
            self.edit(|list| list.insert(after, (last, snapshot.configuration.clone())));
        }
    }

    /// Frees spare capacity.
    pub(super) fn shrink_to_fit(&mut self) {
        self.list.shrink_to_fit();
    }

    /// Changes the list in a way that may change its last item.
    pub(super) fn edit(&mut self, change: impl FnOnce(&mut Vec<(Index, Configuration)>)) {
        change(&mut self.list);
        self.latest = last_of(&self.list);
    }

    /// `covered` is the last index of the current snapshot.
    pub(super) fn check_invariants(&self, log: &Log, covered: Index) -> Checked {
        check(self.list.is_sorted_by_key(|(at, _)| *at), "the configurations are in the order of the log")?;
        check(
            self.list.first().is_some_and(|(at, _)| *at <= covered),
            "a configuration is in force as of the snapshot",
        )?;
        check(self.list.last() == Some(&self.latest), "the latest configuration is the last one")?;
        check(self.latest().0 <= log.last().index, "no configuration outlives its entry")?;
        for entry in log.iter() {
            if let Payload::Configuration(logged) = &entry.payload {
                // A start keeps only the first of equal ones.
                let is_listed =
                    self.list.iter().any(|(at, listed)| *at <= entry.index && *listed == **logged);
                check(is_listed, "each configuration of the log is listed")?;
            }
        }
        let mut in_memory = self.list.iter().filter(|(at, _)| *at > covered && *at >= log.cached_from());
        in_memory.try_for_each(|(at, listed)| {
            let payload = log.iter_from(*at).next().map(|entry| &entry.payload);
            check(
                matches!(payload, Some(Payload::Configuration(logged)) if **logged == *listed),
                "each listed configuration is in the log",
            )
        })
    }
}

fn last_of(list: &[(Index, Configuration)]) -> (Index, Configuration) {
    list.last().expect("the oldest configuration is committed, and is never removed").clone()
}

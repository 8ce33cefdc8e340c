//! The start of a node.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use raft_core::journal::{Directory, DiskOp};
use raft_core::replica::StopReason;
use raft_core::replica::store::StoreError;
use raft_core::replica::{Applier, StateMachine};
use raft_core::shared::read_shared_state;
use raft_core::{Instant, Member, NodeId};

use super::Groups;
use super::arrivals::Arrivals;
use super::group::Group;
use super::lifecycle::Phase;
use super::node::Node;
use super::upkeep::Upkeep;
use super::writes::Writing;
use crate::Map;
use crate::action::{Event, GroupId, Seat};
use crate::error::{GroupError, OpenError};
use crate::handle::Handle;
use crate::log::{Cursor, FilesOf, Log, Recovered};
use crate::options::Options;

/// The first step of every start of a node: a data directory that has been read. Perform its
/// [operations](Recovery::ops), and then [finish](Recovery::finish) it, as the [crate's example](crate#example) does.
#[derive(Debug)]
pub struct Recovery {
    id: NodeId,
    options: Options,
    found: Recovered,
}

impl Recovery {
    /// Reads a node's data directory without changing it. An empty directory is assigned to `owner`.
    ///
    /// The call accepts any directory with the same node id, regardless of its incarnation, because each replica has
    /// its own identity. If the host must distinguish such directories, it should record the [`owner`](Recovery::owner)
    /// and compare it at each start.
    ///
    /// # Errors
    /// An [`OpenError`]. Damage to the log or to a snapshot is not an error: the affected groups get [`Event::Damaged`].
    pub fn start(options: Options, owner: Member, directory: &dyn Directory) -> Result<Recovery, OpenError> {
        options.validate().map_err(OpenError::Options)?;
        let mut found = Log::recover(directory, owner, options.segment_bytes, options.batch_bytes_max)?;
        found.log.reserve_for_entries_of(options.message_bytes());
        found.snapshots.sort_unstable();
        found.marked.sort_unstable();
        Ok(Recovery { id: owner.id, options, found })
    }

    /// The member for which the directory was first used.
    #[must_use]
    pub fn owner(&self) -> Member {
        self.found.log.owner()
    }

    /// Whether the directory has never been used.
    #[must_use]
    pub fn is_new(&self) -> bool {
        self.found.is_new
    }

    /// Returns the disk operations that the host must perform, in order. They include at most five syncs. After a crash
    /// at any point, it is safe to start a new recovery.
    #[must_use]
    pub fn ops(&self) -> &[DiskOp] {
        &self.found.ops
    }

    /// Returns the damaged log segments, each with the offset of its first damaged byte. Report them to the operator,
    /// even if no group is affected.
    #[must_use]
    pub fn damage(&self) -> &[(String, u64)] {
        &self.found.damage
    }

    /// Checks all snapshots in addition to the log, and returns each replica with a description of any damage. The call
    /// changes nothing, so you can use it to verify the directory of a stopped node. Stores are not checked.
    #[must_use]
    pub fn verify(mut self, directory: &dyn Directory) -> Vec<(Seat, Option<String>)> {
        let (log, mut cursor, mut snapshots) = (&mut self.found.log, Cursor::Snapshot(0), BTreeMap::new());
        while let Some(mut check) = log.plan_check(&mut cursor) {
            check.run(directory);
            snapshots.extend(log.handle_checked(check).into_iter().map(|decay| (decay.slot, decay.what)));
        }
        let seats = log.rows().filter(|(.., is_removed)| !is_removed).map(|(slot, identity, tag, _)| {
            let is_hit = self.found.hit.contains(&slot);
            let of_log = is_hit.then(|| "its log lacks entries, or may lack its last ones".into());
            let seat = Seat { group: identity.cluster, member: identity.member, tag };
            (seat, snapshots.remove(&slot).or(of_log))
        });
        seats.collect()
    }

    /// Rebuilds the state of one replica, for example to take a [backup](Applier::backup) of a stopped one. The call
    /// changes nothing in the directory, and does not need the [operations](Recovery::ops). `open` returns the empty
    /// state or opens the store, as for a start. [`read_state`](raft_core::replica::read_state) says which entries are
    /// applied.
    ///
    /// # Errors
    /// [`GroupError::Unknown`], or [`GroupError::Stopped`] if the replica's data is damaged or can't be used.
    pub fn read_state<S: StateMachine>(
        &self,
        directory: &dyn Directory,
        group: GroupId,
        open: impl FnOnce(&Seat) -> Result<S, StoreError>,
    ) -> Result<Applier<S>, GroupError> {
        let log = &self.found.log;
        let row = log.rows().find(|(_, identity, _, is_removed)| identity.cluster == group && !is_removed);
        let (slot, identity, tag, _) = row.ok_or(GroupError::Unknown(group))?;
        let failed = |what: String| GroupError::Stopped(group, Box::new(StopReason::Failed(what)));
        if log.is_unfinished(slot) {
            return Err(GroupError::Stopped(group, Box::new(StopReason::UnfinishedBootstrap)));
        }
        if self.found.hit.contains(&slot) {
            return Err(failed("its log is damaged; take the backup from another node".into()));
        }
        let (disk, [mut reading, _]) = log.plan_bootstrap(slot);
        reading.run(directory);
        if let Some((file, what)) = &reading.refused {
            return Err(failed(format!("{file} can't be read: {what}")));
        }
        let state = open(&Seat { group, member: identity.member, tag })
            .map_err(|error| failed(format!("its state can't be opened: {error}")))?;
        let entries = |from, through| reading.entries(from, through, u64::MAX);
        read_shared_state((disk, &FilesOf { slot, directory }), (state, &self.options.replica), &entries)
            .map_err(|error| failed(error.to_string()))
    }

    /// Completes the recovery, and returns the node's replicas, which then start a few at a time. Call it once all
    /// [operations](Recovery::ops) have succeeded.
    ///
    /// **`seed` must be a new random number at each start.** The identities of new groups and replicas are drawn from it.
    #[must_use]
    pub fn finish<S: StateMachine>(self, now: Instant, seed: u64) -> Groups<S> {
        let Recovered { log, hit, damage, snapshots, marked, .. } = self.found;
        let (mut groups, mut snapshots) = (Map::default(), snapshots.into_iter().peekable());
        for (slot, identity, tag, is_removed) in log.rows() {
            let seat = Seat { group: identity.cluster, member: identity.member, tag };
            let phase = if is_removed { Phase::Removed } else { Phase::Waiting { is_urgent: false } };
            let writing = Writing::new(Handle::of(&groups, seat.group), log.handle(slot));
            let mut group = Group::new(seat, writing, phase);
            (group.is_from_disk, group.is_unheard) = (true, true);
            group.may_be_marked = marked.binary_search(&slot).is_ok();
            while let Some((_, serial)) = snapshots.next_if(|(of, _)| *of == slot) {
                group.files.push(serial);
            }
            groups.insert(seat.group, Box::new(group));
        }
        let mut node = Node::new(self.id, self.options, log, now, seed);
        node.memory.groups = groups.len();
        let what = damage.first().map_or("a part of its log is lost".into(), |(file, offset)| {
            format!("the log is damaged, first in {file} at byte {offset}")
        });
        for group in groups.values_mut() {
            group.touch(&mut node);
            if hit.binary_search(&group.slot).is_ok() {
                node.tell(group.seat.group, Event::Damaged(what.clone()));
            }
        }
        Groups { groups, arrivals: Arrivals::default(), upkeep: Upkeep::new(now, &node.options), node }
    }
}

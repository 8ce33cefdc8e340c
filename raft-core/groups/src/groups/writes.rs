//! Group commit: the writes of all groups that came during one batch share the next one.
//!
//! With thousands of groups, most of the cost of a visit is loading its replica into the processor's cache. So the usual write takes no
//! visit of its own: it is staged in the visit that made it, and when it is durable, the node only sends the acknowledgement that the core
//! has prepared. The replica learns of the sync with its next event.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::mem;

use raft_core::replica::StateMachine;
use raft_core::shared::{AfterSync, EntryRange, PlainWrite, prefetch};
use raft_core::{Durable, Entry, Instant, Span};

use super::Groups;
use super::group::Group;
use super::node::Node;
use super::visit::prefetch_next;
use crate::action::{Action, GroupId};
use crate::handle::Handle;
use crate::log::Slot;
use crate::memory::Use;

/// The end of a batch prefetches the group that comes so many places later.
const PREFETCH_AHEAD: usize = 8;

#[derive(Default)]
pub(super) struct Writes {
    /// The groups with writes that are not staged. One that has more than its share goes to the end again.
    line: VecDeque<Handle<GroupId>>,
    /// The groups whose entries do not fit on the disk.
    postponed: Vec<Handle<GroupId>>,
    /// The groups that wait for the next batch, and for the batch under way.
    next: Vec<Waiter>,
    under_way: Vec<Waiter>,
    /// How many batches have begun, and when the last one did.
    batches: u64,
    pub(super) began: Instant,
    /// How long the last one took, including the wait for the event loop.
    pub(super) last_took: Span,
}

/// A group that waits for a batch.
struct Waiter {
    group: Handle<GroupId>,
    /// The bytes of its entries in the batch.
    bytes: u64,
    /// The batch has nothing of this group but entries and a hard state.
    is_plain: bool,
    /// The proof of its last write that has bypassed the replica's queue.
    bypassed: Option<Durable>,
    /// The snapshots that the batch outdates.
    outdated: Vec<u64>,
    /// As of the group's last visit.
    after_sync: AfterSync,
}

/// Where the writes of one replica are.
pub(super) struct Writing {
    pub(super) group: Handle<GroupId>,
    pub(super) stream: Handle<Slot>,
    /// How many waiters it has, in the batch under way and in the next one.
    pub(super) batches: u32,
    is_in_line: bool,
    /// The number of the batch that has its last writes, and its position among the waiters of that batch.
    place: Option<(u64, u32)>,
    /// The replica has had no event since that waiter got `after_sync`.
    pub(super) is_undisturbed: bool,
    /// A batch has ended, and the replica has not been told.
    synced: Option<Synced>,
}

/// The arguments of [`Replica::handle_synced`](raft_core::replica::Replica::handle_synced).
struct Synced {
    at: Instant,
    bypassed: Option<Durable>,
    is_answered: bool,
}

impl Writes {
    pub(super) fn retry_postponed(&mut self) {
        self.line.extend(self.postponed.drain(..));
    }

    #[inline]
    fn waiter(&mut self, (batch, position): (u64, u32)) -> &mut Waiter {
        let waiters = if batch == self.batches { &mut self.next } else { &mut self.under_way };
        &mut waiters[position as usize]
    }
}

impl Writing {
    pub(super) fn new(group: Handle<GroupId>, stream: Handle<Slot>) -> Writing {
        Writing {
            group,
            stream,
            batches: 0,
            is_in_line: false,
            place: None,
            is_undisturbed: false,
            synced: None,
        }
    }

    /// Whether the next batch takes more commands of the group now. Otherwise they wait in line.
    #[inline]
    pub(super) fn may_stage<S: StateMachine>(&self, node: &mut Node<S>) -> bool {
        let (bytes_max, writes) = (node.log.batch_limit(), &mut node.writes);
        // The groups in line get at least half of the batch.
        let room = if writes.line.is_empty() { bytes_max } else { bytes_max / 2 };
        (node.log.batch_bytes() as u64) < room
            && !node.log.is_disk_full()
            && self
                .place
                .is_none_or(|place| place.0 != writes.batches || writes.waiter(place).bytes < bytes_max / 4)
    }

    #[inline]
    pub(super) fn stage_plain<'a, S: StateMachine>(
        &mut self,
        node: &mut Node<S>,
        write: PlainWrite<'_>,
        entries: impl EntryRange<'a>,
    ) {
        let waiter = self.join_next_batch(&mut node.writes);
        (waiter.bytes, waiter.bypassed) = (waiter.bytes + write.bytes, Some(write.durable));
        node.log.stage_runs(self.stream, write.previous, entries);
        node.log.stage_knowledge(self.stream, write.knowledge);
    }

    #[inline]
    fn join_next_batch<'a>(&mut self, writes: &'a mut Writes) -> &'a mut Waiter {
        let place = self.place.filter(|place| place.0 == writes.batches).unwrap_or_else(|| {
            self.add_waiter(writes, true);
            (writes.batches, writes.next.len() as u32 - 1)
        });
        writes.waiter(*self.place.insert(place))
    }

    #[inline]
    fn add_waiter(&mut self, writes: &mut Writes, is_plain: bool) {
        self.batches += 1;
        let (group, after_sync) = (self.group, AfterSync::Unknown);
        writes.next.push(Waiter {
            group,
            bytes: 0,
            is_plain,
            bypassed: None,
            outdated: Vec::new(),
            after_sync,
        });
    }
}

impl<S: StateMachine> Groups<S> {
    pub(super) fn poll_batch(&mut self) -> Option<Action<S>> {
        let node = &mut self.node;
        if node.log.is_writing() {
            return None;
        }
        while node.log.has_room()
            && let Some(handle) = node.writes.line.pop_front()
        {
            prefetch_next(&self.groups, |position| node.writes.line.get(position).copied());
            let Some(group) = handle.get_mut(&mut self.groups) else { continue };
            if node
                .log
                .has_space_for(|| group.replica().map_or(0, |replica| replica.raft().memory().unsynced))
            {
                group.stage(node);
            } else {
                node.writes.postponed.push(handle);
            }
        }
        let Some(batch) = node.log.poll_batch() else {
            assert!(node.writes.next.is_empty(), "each write changes the disk");
            return None;
        };
        let writes = &mut node.writes;
        mem::swap(&mut writes.next, &mut writes.under_way);
        (writes.batches, writes.began) = (writes.batches + 1, node.now);
        Some(Action::Disk(batch))
    }

    /// Reports that all operations of the current disk batch have succeeded.
    ///
    /// # Panics
    /// Panics if no batch is in progress.
    pub fn handle_batch_done(&mut self, now: Instant) {
        let node = &mut self.node;
        node.advance(now);
        node.log.handle_batch_done();
        node.review_log_length();
        if node.is_disk_low() {
            node.log.remove_spare_files();
        }
        node.writes.last_took = node.now.since(node.writes.began);
        node.log.note_pace(node.writes.last_took, node.timeout());
        // An election needs two batches within a timeout.
        node.note_pace(node.writes.began, Span(node.timeout().0 / 2));
        // Under memory pressure, each replica must evict its durable entries at once.
        let may_defer = node.memory.common(Use::Cache) > 0;
        let mut waiters = mem::take(&mut node.writes.under_way);
        for (position, waiter) in waiters.iter().enumerate() {
            waiters
                .get(position + 2 * PREFETCH_AHEAD)
                .into_iter()
                .for_each(|later| later.group.prefetch(&self.groups));
            let later =
                waiters.get(position + PREFETCH_AHEAD).and_then(|later| later.group.guess(&self.groups));
            later.into_iter().for_each(|group| prefetch(&group.writing));
            let group =
                waiter.group.get_mut(&mut self.groups).expect("a group stays until its batch is done");
            group.handle_batch_done(node, waiter, may_defer);
        }
        waiters.clear();
        node.writes.under_way = waiters;
    }

    /// Frees the buffers of batches and the spare files, if there has been no batch for an election timeout.
    pub(super) fn shrink_writes(&mut self) {
        let node = &mut self.node;
        if node.now.since(node.writes.began) > node.timeout() {
            node.writes.next.shrink_to_fit();
            node.writes.under_way.shrink_to_fit();
            self.arrivals.shrink_to_fit();
            node.spare_jobs.clear();
            node.log.shrink_staged();
            node.log.remove_spare_files();
        }
    }

    /// Records in the log that all batches so far are durable. Without this record, recovery mistakes the loss of an
    /// entire sector in the last batch for a torn write.
    ///
    /// The node writes the record automatically within three election timeouts. Before a shutdown, call this method,
    /// and then poll and perform the resulting actions.
    pub fn seal(&mut self) {
        self.node.log.seal();
    }
}

impl<S: StateMachine> Group<S> {
    /// The log has changed the row of a replica that does not run.
    pub(super) fn await_row(&mut self, node: &mut Node<S>) {
        self.writing.add_waiter(&mut node.writes, false);
    }

    #[inline]
    fn handle_batch_done(&mut self, node: &mut Node<S>, waiter: &Waiter, may_defer: bool) {
        let writing = &mut self.writing;
        writing.batches -= 1;
        // A prediction is for the sync of all writes, and the next batch may have more of them.
        let has_all = writing.place.take_if(|(batch, _)| *batch != node.writes.batches).is_some();
        let is_answered = has_all
            && may_defer
            && writing.is_undisturbed
            && !matches!(waiter.after_sync, AfterSync::Unknown);
        let synced = Synced { at: node.now, bypassed: waiter.bypassed, is_answered };
        if is_answered {
            writing.synced = Some(synced);
            if let AfterSync::Send(acknowledgement) = &waiter.after_sync {
                node.send(acknowledgement);
            }
            return;
        }
        if waiter.is_plain {
            self.schedule(node)
        } else {
            self.touch(node)
        }
        if let Some(running) = self.phase.running() {
            self.writing.synced = Some(synced);
            waiter.outdated.iter().for_each(|serial| running.replica.remove_snapshot(*serial));
        }
    }

    /// Tells the replica of a batch that has ended. Call it before any other event.
    #[inline]
    pub(super) fn catch_up_on_writes(&mut self, node: &Node<S>) {
        let (Some(synced), Some(running)) = (self.writing.synced.take(), self.phase.running()) else {
            return;
        };
        running.replica.handle_synced(synced.at, synced.bypassed, synced.is_answered);
        // The room for replication is only lent: a stuck state machine would keep these entries for ever. It gets them by loads.
        if !synced.is_answered
            && node.memory.common(Use::Forward) == 0
            && node.memory.room(Use::Forward, self.held) == 0
        {
            running.replica.shrink_to_fit();
        }
    }

    /// The replica ends. Its writes that are only staged are lost with it.
    pub(super) fn drop_writes(&mut self, node: &mut Node<S>) {
        if self.writing.place.take().is_some_and(|(batch, _)| batch == node.writes.batches) {
            node.log.unstage(self.slot);
        }
        (self.writing.is_undisturbed, self.writing.synced) = (false, None);
    }

    /// Call it when the replica has no output left. Puts it in line if it has queued writes, and notes what it does after the sync.
    #[inline]
    pub(super) fn queue_writes(&mut self, node: &mut Node<S>) {
        let Some(replica) = self.phase.running().map(|running| &running.replica) else { return };
        if replica.has_write() && !mem::replace(&mut self.writing.is_in_line, true) {
            node.writes.line.push_back(self.writing.group);
        }
        if let Some(waiter) =
            self.writing.place.map(|place| node.writes.waiter(place)).filter(|it| it.is_plain)
        {
            (waiter.after_sync, self.writing.is_undisturbed) = (replica.after_sync(), true);
        }
    }

    /// Stages the writes of a group whose turn in the line has come.
    fn stage(&mut self, node: &mut Node<S>) {
        let was_in_line = mem::take(&mut self.writing.is_in_line);
        let Some(running) = self.phase.running().filter(|it| was_in_line && it.replica.has_write()) else {
            return;
        };
        assert!(self.writing.synced.is_none(), "a replica learns of one batch before it joins the next one");
        let waiter = self.writing.join_next_batch(&mut node.writes);
        // Entries that have bypassed the queue have their own head, which is newer than what the journal knows.
        let (replica, follows_entries, mut needs_head) = (&mut running.replica, waiter.bytes > 0, false);
        while waiter.bytes < node.log.batch_limit() / 4
            && let Some(mut taken) = replica.take_write(follows_entries || needs_head)
        {
            if taken.write.hard_state.is_some() {
                node.log.stage_grant(self.slot, taken.grant);
            }
            needs_head |= node.log.stage(self.slot, &taken.write, taken.serial);
            waiter.is_plain &= taken.serial == 0;
            waiter.bytes += taken.write.append.iter().map(Entry::size).sum::<u64>();
            waiter.outdated.append(&mut taken.outdated);
        }
        if needs_head {
            node.log.stage_knowledge(self.writing.stream, replica.knowledge().into());
        }
        waiter.after_sync = if waiter.is_plain { replica.after_sync() } else { AfterSync::Unknown };
        self.writing.is_undisturbed = true;
    }
}

//! Group commit: the writes of all groups that came during one batch share the next one.
//!
//! With thousands of groups, most of the cost of a turn is loading its replica into the processor's cache. So the usual write takes no
//! turn of its own: it is staged in the turn that made it, and when it is durable, the node only sends the acknowledgement that the core
//! has prepared. The replica learns of the sync with its next event.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::mem;

use raft_core::replica::StateMachine;
use raft_core::shared::AfterSync;
use raft_core::{Entry, Instant, Span};

use super::Groups;
use super::group::Group;
use super::node::Node;
use crate::action::{Action, GroupId};
use crate::memory::Use;

#[derive(Default)]
pub(super) struct Writes {
    /// The groups with writes that are not staged. One that has more than its share goes to the end again.
    line: VecDeque<GroupId>,
    /// The groups whose entries do not fit on the disk.
    postponed: Vec<GroupId>,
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
    group: GroupId,
    /// The bytes of its entries in the batch.
    bytes: u64,
    /// The batch has nothing of this group but commands.
    is_plain: bool,
    /// The snapshots that the batch outdates.
    outdated: Vec<u64>,
    /// As of the group's last turn.
    after_sync: AfterSync,
}

/// Where the writes of one replica are.
#[derive(Default)]
pub(super) struct Writing {
    is_in_line: bool,
    /// The number of the batch that has its last writes, and its position among the waiters of that batch.
    place: Option<(u64, u32)>,
    /// The replica has had no event since its waiter got `after_sync`.
    pub(super) is_undisturbed: bool,
    /// Its batch ended at this time, and the replica has not been told.
    ended: Option<Instant>,
}

impl Writes {
    pub(super) fn retry_postponed(&mut self) {
        self.line.extend(self.postponed.drain(..));
    }

    fn push(&mut self, group: GroupId, is_plain: bool) {
        self.next.push(Waiter {
            group,
            bytes: 0,
            is_plain,
            outdated: Vec::new(),
            after_sync: AfterSync::Unknown,
        });
    }

    fn waiter(&mut self, (batch, position): (u64, u32)) -> &mut Waiter {
        let waiters = if batch == self.batches { &mut self.next } else { &mut self.under_way };
        &mut waiters[position as usize]
    }
}

impl<S: StateMachine> Groups<S> {
    pub(super) fn poll_batch(&mut self) -> Option<Action<S>> {
        let node = &mut self.node;
        if node.log.is_writing() {
            return None;
        }
        while node.log.has_room()
            && let Some(id) = node.writes.line.pop_front()
        {
            let Some(group) = self.groups.get_mut(&id) else { continue };
            if node
                .log
                .has_space_for(|| group.replica().map_or(0, |replica| replica.raft().memory().unsynced))
            {
                group.stage(node);
            } else {
                node.writes.postponed.push(id);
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
        // An election needs two batches within a timeout.
        node.note_pace(node.writes.began, Span(node.timeout().0 / 2));
        // Under memory pressure, each replica must evict its durable entries at once.
        let may_defer = node.memory.common(Use::Cache) > 0;
        let mut waiters = mem::take(&mut node.writes.under_way);
        for Waiter { group, outdated, after_sync, .. } in waiters.drain(..) {
            let group = self.groups.get_mut(&group).expect("a group stays until its batch is done");
            group.pending -= 1;
            group.writing.place = None;
            match after_sync {
                AfterSync::Nothing | AfterSync::Send(_) if may_defer && group.writing.is_undisturbed => {
                    group.writing.ended = Some(node.now);
                    if let AfterSync::Send(acknowledgement) = &after_sync {
                        node.send(acknowledgement);
                    }
                }
                AfterSync::Nothing | AfterSync::Send(_) | AfterSync::Unknown => {
                    group.touch(node);
                    if let Some(running) = group.phase.running() {
                        group.inbox.is_batch_done = true;
                        outdated.into_iter().for_each(|serial| running.replica.remove_snapshot(serial));
                    }
                }
            }
        }
        node.writes.under_way = waiters;
    }

    /// Frees the buffers of batches and the spare files, if there has been no batch for an election timeout.
    pub(super) fn shrink_writes(&mut self) {
        let node = &mut self.node;
        if node.now.since(node.writes.began) > node.timeout() {
            node.writes.next.shrink_to_fit();
            node.writes.under_way.shrink_to_fit();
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
        self.pending += 1;
        node.writes.push(self.seat.group, false);
    }

    /// Tells the replica of a batch that has ended without a turn. Call it before any other event.
    #[inline]
    pub(super) fn catch_up_on_writes(&mut self) {
        if let (Some(ended), Some(running)) = (self.writing.ended.take(), self.phase.running()) {
            running.replica.handle_earlier_batch_done(ended);
        }
    }

    /// The replica ends. Its writes that are only staged are lost with it.
    pub(super) fn drop_writes(&mut self, node: &mut Node<S>) {
        if self.writing.place.take().is_some_and(|(batch, _)| batch == node.writes.batches) {
            node.log.unstage(self.slot);
        }
        (self.writing.is_undisturbed, self.writing.ended) = (false, None);
    }

    /// At the end of a turn: stages the replica's commands now, or else puts it in line. Then notes what it does after the sync.
    pub(super) fn queue_writes(&mut self, node: &mut Node<S>) {
        self.stage_commands(node);
        let Some(replica) = self.phase.running().map(|running| &running.replica) else { return };
        if replica.has_write() && !mem::replace(&mut self.writing.is_in_line, true) {
            node.writes.line.push_back(self.seat.group);
        }
        if let Some(waiter) =
            self.writing.place.map(|place| node.writes.waiter(place)).filter(|it| it.is_plain)
        {
            (waiter.after_sync, self.writing.is_undisturbed) = (replica.after_sync(), true);
        }
    }

    fn stage_commands(&mut self, node: &mut Node<S>) {
        let bytes_max = node.options.batch_bytes_max;
        // The groups in line get at least half of the batch.
        let room = if node.writes.line.is_empty() { bytes_max } else { bytes_max / 2 };
        while let Some(previous) = self.replica().and_then(|replica| replica.next_append_follows())
            && (node.log.batch_bytes() as u64) < room
            && !node.log.is_disk_full()
            // The end of a batch ends all writes that the replica has handed out, so it can't be in two batches.
            && self.writing.place.is_none_or(|place| place.0 == node.writes.batches && node.writes.waiter(place).bytes < bytes_max / 4)
        {
            let place = self.join_next_batch(node);
            let Some(running) = self.phase.running() else { return };
            let Some(taken) = running.replica.take_write(true) else { return };
            node.writes.waiter(place).bytes += taken.write.append.iter().map(Entry::size).sum::<u64>();
            node.log.stage_runs(self.slot, previous, &taken.write.append);
            node.log.stage_head(self.slot, running.replica.knowledge());
        }
    }

    fn join_next_batch(&mut self, node: &mut Node<S>) -> (u64, u32) {
        *self.writing.place.get_or_insert_with(|| {
            self.pending += 1;
            node.writes.push(self.seat.group, true);
            (node.writes.batches, node.writes.next.len() as u32 - 1)
        })
    }

    /// Stages the writes of a group whose turn in the line has come.
    fn stage(&mut self, node: &mut Node<S>) {
        if !mem::take(&mut self.writing.is_in_line)
            || !self.replica().is_some_and(|replica| replica.has_write())
        {
            return;
        }
        let place = self.join_next_batch(node);
        let (Some(running), waiter) = (self.phase.running(), node.writes.waiter(place)) else { return };
        (waiter.is_plain, waiter.after_sync) = (false, AfterSync::Unknown);
        let (replica, mut has_entries) = (&mut running.replica, waiter.bytes > 0);
        while waiter.bytes < node.options.batch_bytes_max / 4
            && let Some(mut taken) = replica.take_write(has_entries)
        {
            if taken.write.hard_state.is_some() {
                node.log.stage_grant(self.slot, taken.grant);
            }
            has_entries |= node.log.stage(self.slot, &taken.write, taken.serial);
            waiter.bytes += taken.write.append.iter().map(Entry::size).sum::<u64>();
            waiter.outdated.append(&mut taken.outdated);
        }
        if has_entries {
            node.log.stage_head(self.slot, replica.knowledge());
        }
    }
}

//! Group commit: the writes of all groups that came during one batch share the next one.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::mem;

use raft_core::replica::StateMachine;
use raft_core::{Entry, Instant, Span};

use super::Groups;
use super::group::Group;
use super::node::Node;
use crate::action::{Action, GroupId};

#[derive(Default)]
pub(super) struct Writes {
    /// The groups with writes. One that has more than its share goes to the end again.
    pub(super) line: VecDeque<GroupId>,
    /// The groups whose entries do not fit on the disk.
    postponed: Vec<GroupId>,
    /// The groups whose rows the next batch changes.
    rows: Vec<GroupId>,
    /// The groups that wait for the batch under way, each with the snapshots that it outdates.
    under_way: Vec<(GroupId, Vec<u64>)>,
    /// When the last batch began.
    pub(super) began: Instant,
}

impl Writes {
    pub(super) fn retry_postponed(&mut self) {
        self.line.extend(self.postponed.drain(..));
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
        let Writes { rows, under_way, began, .. } = &mut node.writes;
        under_way.extend(rows.drain(..).map(|id| (id, Vec::new())));
        let batch = node.log.poll_batch();
        assert!(batch.is_some() || under_way.is_empty(), "each write changes the disk");
        batch.inspect(|_| *began = node.now).map(Action::Disk)
    }

    /// All operations of the batch under way have succeeded.
    ///
    /// # Panics
    /// If there is no such batch.
    pub fn handle_batch_done(&mut self, now: Instant) {
        let node = &mut self.node;
        node.advance(now);
        node.log.handle_batch_done();
        node.review_log_length();
        // An election needs two batches within a timeout.
        node.note_pace(node.writes.began, Span(node.timeout().0 / 2));
        for (id, outdated) in mem::take(&mut node.writes.under_way) {
            let group = self.groups.get_mut(&id).expect("a group stays until its batch is done");
            group.pending -= 1;
            group.touch(node);
            if let Some(running) = group.phase.running() {
                group.inbox.is_batch_done = true;
                outdated.into_iter().for_each(|serial| running.replica.remove_snapshot(serial));
            }
        }
    }

    /// Records that all batches so far are durable. The node does that by itself within three election timeouts; call it before a shutdown,
    /// and poll. Without it, a last batch that loses a whole sector looks like a torn write.
    pub fn seal(&mut self) {
        self.node.log.seal();
    }
}

impl<S: StateMachine> Group<S> {
    /// The log has changed the row of a replica that does not run.
    pub(super) fn await_row(&mut self, node: &mut Node<S>) {
        self.pending += 1;
        node.writes.rows.push(self.seat.group);
    }

    fn stage(&mut self, node: &mut Node<S>) {
        let Some(running) = mem::take(&mut self.is_writer).then(|| self.phase.running()).flatten() else {
            return;
        };
        let replica = &mut running.replica;
        if !replica.has_write() {
            return;
        }
        let (mut has_entries, mut bytes, mut outdated) = (false, 0, Vec::new());
        while bytes < node.options.batch_bytes_max / 4
            && let Some(mut taken) = replica.take_write(has_entries)
        {
            if taken.write.hard_state.is_some() {
                node.log.stage_grant(self.slot, taken.grant);
            }
            has_entries |= node.log.stage(self.slot, &taken.write, taken.serial);
            bytes += taken.write.append.iter().map(Entry::size).sum::<u64>();
            outdated.append(&mut taken.outdated);
        }
        if has_entries {
            node.log.stage_head(self.slot, replica.knowledge());
        }
        self.pending += 1;
        node.writes.under_way.push((self.seat.group, outdated));
    }
}

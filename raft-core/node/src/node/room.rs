//! What the node does about a disk that fills. [`Room`](crate::room::Room) says when.

use raft_core::message::Message;
use raft_core::{Entry, Instant};

use super::Node;
use crate::action::Notice;
use crate::message::NodeMessage;

impl Node {
    /// Tells the replica and the leader when the disk is low, and makes room.
    pub(super) fn look_for_room(&mut self, now: Instant) {
        if !self.room.is_look_due(now) {
            return;
        }
        let (used, was_low) = (self.replica.disk_use(), self.room.is_low());
        let is_low = self.room.look(used);
        if is_low != was_low {
            self.notify(if is_low { Notice::DiskLow(used.next_snapshot) } else { Notice::DiskHasRoom });
        }
        let raft = self.replica.raft();
        let (own, leader) = (raft.identity().member, raft.leader());
        let needs_low_peer = self.room.needs_low_peer(now, own, raft.configuration()) && raft.is_leader();
        let refuses = is_low || needs_low_peer;
        if core::mem::replace(&mut self.room.refuses, refuses) != refuses || is_low != was_low {
            self.replica.handle_disk_low(refuses);
            self.replica.handle_voters_low(refuses && !is_low);
            if refuses && !is_low {
                self.notify(Notice::VotersLow);
            }
            // A quiet leader would hand over only after the next request, which would have to wait.
            if is_low && leader == Some(own) {
                self.replica.wake(now);
            }
        }
        if self.room.is_snapshot_due(now, used) {
            self.replica.take_snapshot();
        }
        if let Some(leader) = leader.filter(|leader| *leader != own)
            && self.room.is_report_due(now)
        {
            self.send_to_node(leader, &NodeMessage::LowDisk);
        }
    }

    /// Whether the log can take the entries that a message brings.
    pub(super) fn has_room_for(&self, message: &Message) -> bool {
        let bytes = if let Message::Append(append) = message {
            append.entries.iter().map(Entry::size).sum()
        } else if let Message::Forward(forward) = message {
            forward.command.as_ref().map_or(0, |command| command.len() as u64)
        } else {
            0
        };
        bytes == 0 || self.room.takes(bytes, || self.replica.disk_use())
    }

    /// The disk had no room for a snapshot of so many bytes, and has no file of it.
    pub fn handle_snapshot_put_off(&mut self, now: Instant, bytes: u64) {
        if !self.room.note_snapshot_ended(now, true) {
            self.notify(Notice::SnapshotPutOff(bytes));
        }
        self.replica.handle_snapshot_put_off();
    }
}

//! What the node does about a disk that fills. [`Room`](crate::room::Room) says when.

use raft_core::message::Message;
use raft_core::{Entry, Instant};

use super::Node;
use super::payloads::LOW;
use crate::action::Notice;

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
        if core::mem::replace(&mut self.room.refuses, refuses) != refuses {
            self.replica.handle_disk_low(refuses);
            if refuses && !is_low {
                self.notify(Notice::VotersLow);
            }
        }
        if self.room.is_snapshot_due(now, used) {
            self.replica.take_snapshot();
        }
        match leader {
            Some(leader) if leader == own => self.hand_over_for_room(now),
            Some(leader) if self.has_further_notes() && self.room.is_report_due(now) => {
                self.send_note(leader, LOW.as_bytes());
            }
            Some(_) | None => {}
        }
    }

    /// A leader whose disk is low hands over to a voter that has room.
    fn hand_over_for_room(&mut self, now: Instant) {
        if !self.room.is_handover_due(now) {
            return;
        }
        let voters = &self.replica.raft().configuration().voters;
        let peers = self.replica.status().progress.into_iter();
        let roomy = peers.filter(|peer| voters.contains(peer.member) && self.room.has_room(now, peer.member));
        if let Some(successor) = roomy.max_by_key(|peer| peer.matched) {
            // If it is refused, nothing is lost.
            let _ = self.replica.transfer_leadership(now, Some(successor.member.id));
        }
    }

    /// Whether the log can take the entries that a message brings.
    pub(super) fn has_room_for(&self, message: &Message) -> bool {
        let bytes = if let Message::Append(append) = message {
            append.entries.iter().map(Entry::size).sum()
        } else if let Message::Forward(forward) = message {
            forward.command.len() as u64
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

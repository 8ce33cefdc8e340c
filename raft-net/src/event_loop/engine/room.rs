//! What the engine does about a disk that fills. [`Room`](crate::event_loop::room::Room) says when.

use raft_core::message::Message;
use raft_core::{Entry, Instant};

use super::Engine;
use super::members::LOW;

impl Engine {
    /// Tells the replica and the leader when the disk is low, and makes room.
    pub(super) fn look_for_room(&mut self, now: Instant) {
        if !self.room.is_look_due(now) {
            return;
        }
        let used = self.replica.disk_use();
        let is_low = self.room.look(used);
        if is_low != self.disk.is_low {
            (self.disk.is_low, self.is_published) = (is_low, false);
            if is_low {
                tracing::warn!(
                    reserve_bytes = self.disk_timeouts.reserve_bytes,
                    next_snapshot = used.next_snapshot,
                    "the disk is nearly full: this node takes no new commands but those that free room"
                );
            } else {
                tracing::info!("the disk has room again: this node takes commands");
            }
        }
        let raft = self.replica.raft();
        let (own, leader) = (raft.identity().member, raft.leader());
        let needs_low_peer = self.room.needs_low_peer(now, own, raft.configuration()) && raft.is_leader();
        let refuses = is_low || needs_low_peer;
        if std::mem::replace(&mut self.refuses, refuses) != refuses {
            self.replica.handle_disk_low(refuses);
            if refuses && !is_low {
                tracing::warn!(
                    "too many disks of the voters are nearly full: the leader takes no new commands but those that free room"
                );
            }
        }
        if self.room.is_snapshot_due(now, used) {
            self.replica.take_snapshot();
        }
        match leader {
            Some(leader) if leader == own => self.hand_over_for_room(now),
            Some(leader) if self.has_further_asides() && self.room.is_report_due(now) => {
                self.send_aside(leader, LOW)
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
        bytes == 0 || self.takes(bytes)
    }

    pub(super) fn takes(&self, bytes: u64) -> bool {
        self.room.takes(bytes, || self.replica.disk_use())
    }

    /// The disk had no room for a snapshot of so many bytes.
    pub(super) fn put_snapshot_off(&mut self, now: Instant, bytes: u64) {
        if !self.room.note_snapshot_ended(now, true) {
            tracing::warn!(
                bytes,
                "no room for a snapshot: it is put off, and the log stays; delete data, or make room on the disk"
            );
        }
        self.replica.handle_snapshot_put_off();
    }
}

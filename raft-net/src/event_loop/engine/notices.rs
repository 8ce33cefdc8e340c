//! What the node tells, for the log, the status and the metrics.

use std::time::Duration;

use raft_core::wire::WireError;
use raft_node::Notice;

use super::Engine;
use crate::contact::Contact;

impl Engine {
    pub(super) fn take_notice(&mut self, notice: Notice) {
        match notice {
            Notice::ChangeEnded(id, outcome) => {
                tracing::info!(%id, %outcome, "membership change");
                self.publish(self.clock.now());
            }
            Notice::Removed => tracing::warn!(
                "this node was removed; it does nothing until a change of the members brings it in again"
            ),
            Notice::Unreachable(member) => {
                tracing::error!(%member, "the configuration has no key or no address for a member, and it can't be reached");
            }
            Notice::MessageTooLong(peer) => {
                tracing::error!(%peer, "a peer's messages are too long for this node, which can't catch up; raise message_bytes_max to the peer's value");
            }
            Notice::OtherVersion(peer, version) => {
                tracing::error!(%peer, "a peer's messages are dropped: {}", WireError::Version(version));
            }
            Notice::LeaderGone(leader) => {
                tracing::info!(%leader, "the port of the leader is closed, and it answers no ping")
            }
            Notice::Introduced(from, contact) => {
                let members = self.node.replica().raft().configuration();
                self.contacts.send_modify(|contacts| {
                    contacts.insert(from, Contact::of_node(contact));
                    contacts.retain(|member, _| members.names(*member));
                });
            }
            Notice::DiskLow(next_snapshot) => {
                (self.disk.is_low, self.is_published) = (true, false);
                tracing::warn!(
                    reserve_bytes = self.disk_timeouts.reserve_bytes,
                    next_snapshot,
                    "the disk is nearly full: this node accepts only commands that free space"
                );
            }
            Notice::DiskHasRoom => {
                (self.disk.is_low, self.is_published) = (false, false);
                tracing::info!("the disk has free space again: this node accepts commands");
            }
            Notice::Outreached { successor, cut_off } => tracing::warn!(
                %successor,
                %cut_off,
                "this leader can't reach a voter that the successor can reach, and transfers the leadership if the successor is fit; check the link to the voter that is cut off"
            ),
            Notice::VotersLow => tracing::warn!(
                "too many disks of the voters are nearly full: the leader accepts only commands that free space"
            ),
            Notice::SnapshotPutOff(bytes) => tracing::warn!(
                bytes,
                "not enough disk space for a snapshot, so it is postponed and the log is not compacted; delete data, or free some space"
            ),
            Notice::DiskSlow(thread, lasts) => {
                let (name, lasts) = (self.threads[thread].thread(), Duration::from_micros(lasts.0));
                tracing::warn!(thread = name, ?lasts, "the disk is slow: an operation has not ended yet");
            }
            Notice::Unchecked(unread) => {
                tracing::warn!(%unread, "a file was not checked; the next round tries again")
            }
            Notice::Repairs(damaged) => {
                tracing::error!(%damaged, "a file is damaged, and a new snapshot replaces it; check the disk");
                self.count_damage();
            }
            Notice::NoRoomForRepair(damaged) => {
                tracing::error!(%damaged, "a file is damaged; free disk space for its repair, and do not restart until it is repaired");
                self.count_damage();
            }
        }
    }

    fn count_damage(&mut self) {
        self.scrubbed.damaged_files += 1;
        self.counters.scrubbed(self.scrubbed);
    }
}

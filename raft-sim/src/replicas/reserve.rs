//! Hosts that keep a part of their disk in reserve, and tell the core when nothing else is left.
//!
//! From then on, no command of a client may enter the log of a node that leads, unless it closes a session. The check sees the commands that such a leader sends.

use raft_core::Payload;
use raft_core::message::Message;
use raft_core::replica::command::ReplicaCommand;

use super::Host;
use crate::failure::{Breach, FailureKind};

impl Host<'_, '_> {
    /// A node's host says whether there is room beside the reserve.
    pub(super) fn tell_room(&mut self, node: usize) {
        let is_low = self.env.now < self.env.machines[node].condition.low_until || self.is_nearly_full(node);
        let end = self.end_of(node);
        let Some(running) = self.cluster.nodes[node].running_mut() else { return };
        if is_low != running.reserve_from.is_some() {
            running.replica.handle_disk_low(is_low);
            running.reserve_from = is_low.then_some(end);
        }
    }

    /// A node sends a message.
    pub(super) fn check_reserve(&self, node: usize, message: &Message) -> Result<(), Breach> {
        let Message::Append(append) = message else { return Ok(()) };
        let Some(from) = self.cluster.nodes[node].running().and_then(|running| running.reserve_from) else {
            return Ok(());
        };
        let is_new = |entry: &&raft_core::Entry| {
            let Payload::Command(bytes) = &entry.payload else { return false };
            let closes = || matches!(ReplicaCommand::decode(bytes), Ok(ReplicaCommand::Close { .. }));
            entry.term == append.term && entry.index > from && !closes()
        };
        match append.entries.iter().find(is_new) {
            Some(entry) => {
                let what = format!(
                    "n{} took the command {}, and only the reserve of its disk is left since {from}",
                    node + 1,
                    entry.id()
                );
                Err(Breach::new(FailureKind::Invariant, "disk-reserve", what))
            }
            None => Ok(()),
        }
    }
}

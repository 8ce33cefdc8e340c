//! Hosts that keep a part of their disk in reserve, and tell the core when nothing else is left.
//!
//! From then on, no command of a client may enter the log of a node that leads, unless it frees room or closes a session. A wake-up is no
//! command of a client. The check sees the commands that such a leader sends. No node refuses those exceptions for its reserve.

use raft_core::message::Message;
use raft_core::replica::command::{ReplicaCommand, split_stamp};
use raft_core::replica::{Outcome, Ticket};
use raft_core::{Limit, Payload, Refused};
use raft_sim_oracles::failure::{Breach, FailureKind};

use crate::cluster::{ByNode, Scene};
use crate::machine::FREES_ROOM;
use crate::rules::fact::Fact;
use crate::rules::notes::Notes;

/// No command takes the reserve of a disk.
#[derive(Clone, Debug, Default)]
pub(crate) struct Reserve {
    /// The last request that frees room.
    freeing: ByNode<Option<Ticket>>,
}

impl Reserve {
    #[inline(always)]
    pub(in crate::rules) fn see(
        &mut self,
        fact: Fact<'_>,
        scene: Scene<'_>,
        _: &mut Notes<'_>,
    ) -> Result<(), Breach> {
        match fact {
            Fact::Sent { node, envelope } => check_reserve(scene, node, &envelope.message)?,
            Fact::Started { node, .. } => self.freeing[node] = None,
            Fact::AskedForRoom { node, tickets } => self.freeing[node] = tickets.last().copied(),
            Fact::Replied { node, ticket, outcome: Outcome::Refused(Refused::Busy(Limit::DiskReserve)) }
                if self.freeing[node] == Some(ticket) =>
            {
                let what = format!("n{} refuses a request that frees room, for lack of room", node + 1);
                return Err(Breach::new(FailureKind::Invariant, "disk-reserve", what));
            }
            _ => {}
        }
        Ok(())
    }
}

/// A node sends a message.
fn check_reserve(scene: Scene<'_>, node: usize, message: &Message) -> Result<(), Breach> {
    let Message::Append(append) = message else { return Ok(()) };
    let Some(from) = scene.cluster.nodes[node].running().and_then(|running| running.reserve_from) else {
        return Ok(());
    };
    let is_new = |entry: &&raft_core::Entry| {
        let Payload::Command(bytes) = &entry.payload else { return false };
        let passes = || {
            split_stamp(bytes).is_ok_and(|(_, command)| {
                command.is_empty()
                    || command.ends_with(FREES_ROOM)
                    || matches!(ReplicaCommand::decode(command), Ok(ReplicaCommand::Close { .. }))
            })
        };
        entry.term == append.term && entry.index > from && !passes()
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

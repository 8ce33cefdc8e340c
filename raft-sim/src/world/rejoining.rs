//! A node that starts in the healed core and lacks committed entries gets them without a timer, if the links lose nothing.
//!
//! During its rollback check, it drops what its leader sends. Then it answers a heartbeat. Within a [cycle](World::cycle) from there,
//! and the time of a slow sync and a slow read, entries or a piece of a snapshot must arrive.

use raft_core::Term;
use raft_core::message::Message;

use super::World;
use crate::counts::Tally;
use crate::failure::{Failure, FailureKind};
use crate::machine::Machine;
use crate::swarm::Noise;
use crate::workload::Workload;

/// How far a process has come that started after the healing.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Rejoining {
    /// It follows nobody yet.
    Started,
    /// It has followed the leader of this term since then, and has got nothing of what it lacks.
    Follows { term: Term, since: u64 },
}

/// The parts of a leader's message that count here.
#[derive(Clone, Copy)]
pub(super) struct OfLeader {
    term: Term,
    is_heartbeat: bool,
}

impl OfLeader {
    pub(super) fn of(message: &Message) -> Option<OfLeader> {
        let is_heartbeat = matches!(message, Message::Heartbeat(_));
        let is_data = matches!(message, Message::Append(_) | Message::SnapshotChunk(_));
        (is_heartbeat || is_data).then(|| OfLeader { term: message.term(), is_heartbeat })
    }
}

impl<S: Machine, W: Workload<S>> World<S, W> {
    /// What is demanded of a process that starts now.
    pub(super) fn rejoining(&self) -> Option<Rejoining> {
        let network = &self.setup.network;
        let is_clean = network.noise == Noise::default() && network.bytes_per_second == 0;
        (self.is_healed() && is_clean).then_some(Rejoining::Started)
    }

    /// A node has handled a message of a leader.
    pub(super) fn check_rejoining(
        &mut self,
        (from, to): (usize, usize),
        message: OfLeader,
    ) -> Result<(), Failure> {
        let Some(running) = self.nodes[to].running() else { return Ok(()) };
        let Some(rejoining) = running.rejoining else { return Ok(()) };
        let raft = running.replica.raft();
        if (raft.leader(), raft.term()) != (Some(self.members[from]), message.term) {
            return Ok(());
        }
        let next = match rejoining {
            Rejoining::Follows { term, since } if term == message.term => {
                self.check_unfed(to, self.now - since)?;
                self.counts.tally_many(Tally::Rejoined, (!message.is_heartbeat).into());
                Some(rejoining)
            }
            Rejoining::Follows { .. } => None,
            Rejoining::Started => {
                let is_in_core = self.reachable() >> from & self.reachable() >> to & 1 == 1;
                let is_due = is_in_core && self.end_of(to) < self.commit_of(from);
                is_due.then_some(Rejoining::Follows { term: message.term, since: self.now })
            }
        };
        if let Some(running) = self.nodes[to].running_mut() {
            running.rejoining = next.filter(|_| message.is_heartbeat);
        }
        Ok(())
    }

    fn check_unfed(&self, node: usize, waited: u64) -> Result<(), Failure> {
        let disk = &self.setup.disk;
        let bound = self.cycle() + 32 * (disk.sync_latency + disk.read_latency);
        if waited <= bound {
            return Ok(());
        }
        let what = format!(
            "n{} has started and follows, and has waited {waited} us for the entries that it lacks; {bound} us will do",
            node + 1
        );
        Err(Failure::new(FailureKind::Liveness, "slow-start", what))
    }
}

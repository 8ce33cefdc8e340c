//! A node that starts in the healed core and lacks committed entries waits for no retransmission, if the links lose nothing.
//!
//! During its rollback check, it drops what its leader sends. Then it answers a heartbeat. Within a [cycle](Host::cycle) from there,
//! and the time of a slow sync and a slow read, entries, a piece of a snapshot or the next probe must arrive.

use raft_core::message::Message;
use raft_core::{Index, Term};

use super::Host;
use crate::counts::Tally;
use crate::failure::{Breach, FailureKind};
use crate::swarm::Noise;

/// How far a process has come that started after the healing.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Rejoining {
    /// It follows nobody yet.
    Started,
    /// It follows the leader of this term, and has waited since then. Its log still ends there.
    Follows { term: Term, since: u64, end: Index },
}

/// The parts of a leader's message that count here.
#[derive(Clone, Copy)]
pub(super) struct OfLeader {
    term: Term,
    kind: Kind,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Heartbeat,
    Append,
    Piece,
}

impl OfLeader {
    pub(super) fn of(message: &Message) -> Option<OfLeader> {
        let kind = if matches!(message, Message::Heartbeat(_)) {
            Kind::Heartbeat
        } else if matches!(message, Message::Append(_)) {
            Kind::Append
        } else {
            matches!(message, Message::SnapshotChunk(_)).then_some(Kind::Piece)?
        };
        Some(OfLeader { term: message.term(), kind })
    }
}

impl Host<'_, '_> {
    /// What is demanded of a process that starts now.
    pub(super) fn rejoining(&self) -> Option<Rejoining> {
        let network = &self.env.setup.network;
        let is_clean = network.noise == Noise::default() && network.bytes_per_second == 0;
        (self.env.is_healed() && is_clean).then_some(Rejoining::Started)
    }

    /// A node has handled a message of a leader.
    pub(super) fn check_rejoining(
        &mut self,
        (from, to): (usize, usize),
        message: OfLeader,
    ) -> Result<(), Breach> {
        let Some(running) = self.cluster.nodes[to].running() else { return Ok(()) };
        let Some(rejoining) = running.rejoining else { return Ok(()) };
        let raft = running.replica.raft();
        if (raft.leader(), raft.term()) != (Some(self.cluster.members[from]), message.term) {
            return Ok(());
        }
        let is_named = self.cluster.nodes[from]
            .running()
            .is_some_and(|leader| leader.replica.raft().configuration().names(self.cluster.members[to]));
        self.update_view(to);
        let (term, since, end) = (message.term, self.env.now, self.end_of(to));
        let next = match (rejoining, message.kind) {
            _ if !is_named => None,
            (Rejoining::Follows { term: before, .. }, _) if before != term => None,
            (Rejoining::Follows { since: before, end: had, .. }, kind) => {
                self.check_unfed(to, since - before)?;
                let is_fed = kind == Kind::Piece || end != had;
                self.env.counts.tally_many(Tally::Rejoined, is_fed.into());
                // A probe that brings nothing is a step too.
                let since = if kind == Kind::Heartbeat { before } else { since };
                (!is_fed).then_some(Rejoining::Follows { term, since, end })
            }
            (Rejoining::Started, Kind::Heartbeat) => {
                let is_in_core = self.reachable() >> from & self.reachable() >> to & 1 == 1;
                (is_in_core && end < self.commit_of(from)).then_some(Rejoining::Follows { term, since, end })
            }
            (Rejoining::Started, Kind::Append | Kind::Piece) => None,
        };
        if let Some(running) = self.cluster.nodes[to].running_mut() {
            running.rejoining = next;
        }
        Ok(())
    }

    fn check_unfed(&self, node: usize, waited: u64) -> Result<(), Breach> {
        let disk = &self.env.setup.disk;
        let bound = self.cycle() + 32 * (disk.sync_latency + disk.read_latency);
        if waited <= bound {
            return Ok(());
        }
        let what = format!(
            "n{} has started and follows, and has waited {waited} us for the entries that it lacks; {bound} us will do",
            node + 1
        );
        Err(Breach::new(FailureKind::Liveness, "slow-start", what))
    }
}

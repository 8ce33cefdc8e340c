//! Nodes send and receive messages: as the packets of links, or whole, as a host with a transport of its own does.

use raft_core::message::{Envelope, Message};
use raft_core::wire::{Links, from_bytes, to_bytes};
use raft_sim_oracles::failure::Breach;

use super::{Cue, Fact, Hooks, Host};
use crate::counts;
use crate::env::network::Outgoing;
use crate::schedule::message_kind;

impl<'s, F: Hooks<'s>> Host<'_, 's, F> {
    /// Sends a message. A message of another cluster may follow it.
    pub(super) fn send(&mut self, node: usize, envelope: &Envelope) -> Result<(), Breach> {
        self.tell_often(Fact::Sent { node, envelope })?;
        self.send_datagrams(node, envelope);
        self.cue(Cue::Sent { node, envelope })
    }

    /// Sends a message in as many datagrams as it needs.
    pub(in crate::replicas) fn send_datagrams(&mut self, node: usize, envelope: &Envelope) {
        self.send_by(node, None, envelope);
    }

    /// Sends a message of a node's process, or of its twin, which has links of its own if the hosts have any.
    pub(in crate::replicas) fn send_by(
        &mut self,
        node: usize,
        twin: Option<&mut Links>,
        envelope: &Envelope,
    ) {
        // A message to an earlier incarnation reaches the present one, at the same address.
        let Some(to) = self.cluster.members.iter().position(|member| member.id == envelope.to.id) else {
            return;
        };
        let message = self.env.trace.next_message();
        self.tell_often(Fact::Leaves { node, to, number: message, envelope })
            .expect("the rules have seen it");
        if F::loses_message(self, node, &envelope.message) {
            return self.note(Fact::Lost { node, number: message, why: counts::LOST_AT_RANDOM });
        }
        if self.env.setup.has_links() {
            return self.send_on_link(node, twin, envelope);
        }
        let (kind, generation) = (message_kind(&envelope.message), self.env.machines[node].generation);
        let round = envelope.message.confirmed_round().map_or(0, |round| round.0);
        let out = Outgoing { from: node, to, kind, generation, round, message, bytes: &to_bytes(envelope) };
        if let Some(why) = self.env.send(&out) {
            self.note(Fact::Lost { node, number: message, why });
        }
    }

    /// A datagram reaches a machine.
    pub(in crate::replicas) fn receive(&mut self, node: usize, packet: u32) -> Result<(), Breach> {
        let from = usize::from(self.env.network.packet(packet).from);
        let mut has_piece = match self.decode(node, packet)? {
            Some(envelope) => self.deliver(node, packet, &envelope)?,
            None => false,
        };
        while let Some(envelope) = self.next_of_links(node, packet)? {
            has_piece |= self.deliver(node, packet, &envelope)?;
            self.drain_datagram(node)?;
        }
        self.env.network.release(packet);
        self.drain_datagram(node)?;
        self.flush_links(node)?;
        if has_piece { self.cue(Cue::Piece { from, node }) } else { Ok(()) }
    }

    fn drain_datagram(&mut self, node: usize) -> Result<(), Breach> {
        if self.drain_or_defer(node)? { self.tell_often(Fact::Handled { node }) } else { Ok(()) }
    }

    /// A process receives a datagram. Without links, that is a whole message.
    fn decode(&mut self, node: usize, id: u32) -> Result<Option<Envelope>, Breach> {
        let (packet, now) = (self.env.network.packet(id), self.scene().reading(node));
        let Some(running) = self.cluster.nodes[node].running_mut() else {
            return self
                .tell(Fact::Dropped { node, packet: id, why: counts::LOST_AT_DOWN_NODE })
                .map(|()| None);
        };
        let sender = self.cluster.members[usize::from(packet.from)];
        let decoded = match &mut running.linked {
            Some(linked) => linked.links.handle_datagram(now, sender, &packet.bytes).map(|()| None),
            // The host's own transport has a checksum.
            None if packet.corrupted => {
                return self
                    .tell(Fact::Dropped { node, packet: id, why: counts::CORRUPT_DATAGRAMS })
                    .map(|()| None);
            }
            None => from_bytes(&packet.bytes).map(Some),
        };
        let (is_corrupted, error) = (packet.corrupted, decoded.as_ref().err());
        self.tell_often(Fact::Decoded { node, packet: id, is_corrupted, error })?;
        Ok(decoded.unwrap_or(None))
    }

    /// A datagram has completed a message. Returns whether that is a piece of a long transfer.
    fn deliver(&mut self, node: usize, packet: u32, envelope: &Envelope) -> Result<bool, Breach> {
        self.env.acting = Some(node);
        let (from, now) = (usize::from(self.env.network.packet(packet).from), self.scene().reading(node));
        self.tell_often(Fact::Received { node, packet, envelope })?;
        self.tell_often(Fact::Takes { node, envelope })?;
        // Late words of an earlier incarnation say nothing about the present one.
        if self.cluster.members[from] == envelope.from && !self.scene().is_foreign(envelope) {
            self.tell_often(Fact::Arrives { node, from, envelope })?;
        }
        let Some(running) = self.cluster.nodes[node].running_mut() else { return Ok(false) };
        let before = running.replica.raft().status();
        let result = running.replica.handle_message(now, envelope.clone());
        self.tell_often(Fact::Took { node, from, envelope, result: &result, before: &before })?;
        let is_piece = matches!(envelope.message, Message::SnapshotChunk(_));
        Ok(is_piece && self.observers.watch.is_in_long_transfer(node))
    }
}

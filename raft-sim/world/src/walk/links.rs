//! How a message travels between two nodes: as a whole, or in the datagrams of the nodes' [`Links`](raft_core::wire::Links).
//!
//! Whole messages let faults aim at one kind of message. With links, the faults strike datagrams, as in production. The clocks of a
//! walk move in large steps, so a link's timers are late, and its round trips are either zero or long.

use raft_core::Member;
use raft_core::message::{Envelope, Message};

use super::host::{Cluster, place_of};
use super::inputs::Input;
use super::rules::{Verdict, broken};

use crate::counts;
use crate::dice::Dice;
use crate::steps::Fault;
use crate::trace::{Loss, What};

/// While there are faults, one datagram in this many is preceded by a corrupted copy.
const CORRUPTION_ODDS: u64 = 32;

impl Cluster<'_> {
    pub(super) fn send(&mut self, node: usize, mut envelope: Envelope) -> Verdict {
        let now = self.reading(node);
        let Some(process) = self.nodes[node].process.as_mut().filter(|_| self.settings.has_wires) else {
            let (to, number) = (place_of(envelope.to), self.world.log.number_of(&envelope));
            let loss = if self.drops(to, &envelope.message) {
                Some(Loss::Link)
            } else {
                self.forgery.iter_mut().for_each(|forgery| forgery.alter(&mut envelope.message));
                self.world.inputs.send((node, to), Input::Message(envelope), &mut self.world.dice)
            };
            if let Some((message, why)) = number.zip(loss) {
                self.world.log.record(Some(node), &|| What::Lost { message, why });
            }
            return Ok(());
        };
        process.node.send(now, &envelope).or_else(|error| {
            broken("message-size", node, &format!("can't send {}: {error}", envelope.message.name()))
        })
    }

    /// Whether a fault that aims at one kind of message takes this one.
    fn drops(&self, to: usize, message: &Message) -> bool {
        let has_entries = matches!(message, Message::SnapshotChunk(_))
            || matches!(message, Message::Append(append) if !append.entries.is_empty());
        self.aimed.loses.is_some_and(|loses| loses(message))
            || (has_entries && self.world.inputs.faults.has(to, Fault::LostEntries))
    }

    pub(super) fn send_datagram(&mut self, node: usize, to: Member, bytes: Box<[u8]>) {
        if !self.has_session(node, to) {
            return;
        }
        self.world.log.counts.add(counts::BYTES_SENT, bytes.len() as u64);
        let datagram = Input::Datagram(self.nodes[node].member, bytes);
        if let Some(loss) = self.world.inputs.send((node, place_of(to)), datagram, &mut self.world.dice) {
            self.world.log.lost(node, None, loss);
        }
    }

    fn has_session(&self, node: usize, peer: Member) -> bool {
        self.nodes[node].process.as_ref().and_then(|it| it.peers.as_ref()).is_none_or(|it| it.contains(&peer))
    }

    pub(super) fn receive(&mut self, node: usize, from: Member, datagram: &[u8]) -> Verdict {
        let now = self.reading(node);
        if !self.has_session(node, from) {
            return Ok(());
        }
        self.check_corrupted_copy(node, from, datagram)?;
        // As in raft-net, a deployed node takes all messages of a datagram before it is polled.
        let is_deployed = self.settings.deployment.is_some();
        let process = self.nodes[node].process.as_mut().filter(|it| is_deployed && !it.awaits_poll);
        let defers_poll = process.map(|process| process.awaits_poll = true).is_some();
        // A packet may be for a link that has ended, so one that is not accepted is no failure.
        self.nodes[node].process.iter_mut().for_each(|it| _ = it.node.handle_payload(now, from, datagram));
        while let Some(process) = &mut self.nodes[node].process
            && let Some(envelope) = process.node.links_mut().poll_message()
        {
            self.world.log.counts.hit("messages that links delivered in walks");
            self.handle(node, Input::Message(envelope))?;
        }
        self.nodes[node].process.iter_mut().for_each(|it| it.awaits_poll &= !defers_poll);
        Ok(())
    }

    /// Some datagrams first arrive with a flipped bit, and the links must refuse those.
    fn check_corrupted_copy(&mut self, node: usize, from: Member, datagram: &[u8]) -> Verdict {
        let (now, d) = (self.reading(node), &mut Dice(!self.world.log.inputs));
        let is_struck = self.settings.has_wires && !self.world.inputs.is_calm() && d.one_in(CORRUPTION_ODDS);
        let Some(process) = self.nodes[node].process.as_mut().filter(|_| is_struck) else { return Ok(()) };
        let mut corrupted = datagram.to_vec();
        corrupted[d.place(datagram.len())] ^= 1 << d.below(8);
        self.world.log.counts.hit("datagrams with a flipped bit");
        match process.node.links_mut().handle_datagram(now, from, &corrupted) {
            Ok(()) => broken("wire-checksum", node, "takes a datagram with a flipped bit"),
            Err(_) => Ok(()),
        }
    }

    /// Sends the datagrams that are due.
    pub(super) fn transmit(&mut self, node: usize) {
        let now = self.reading(node);
        while let Some(process) = self.nodes[node].process.as_mut().filter(|_| self.settings.has_wires)
            && let Some((to, datagram)) = process.node.poll_transmit(now)
        {
            let bytes = datagram.into();
            self.send_datagram(node, to, bytes);
        }
    }
}

//! How a message travels between two nodes: as a whole, or in the datagrams of the nodes' [`Links`](raft_core::wire::Links).
//!
//! Whole messages let faults aim at one kind of message. With links, the faults strike datagrams, as in production. The clocks of a
//! walk move in large steps, so a link's timers are late, and its round trips are either zero or long.

use raft_core::Member;
use raft_core::message::Envelope;

use super::host::{Cluster, place_of};
use super::inputs::Input;
use super::rules::{Verdict, broken};

use crate::dice::Dice;

/// While there are faults, one datagram in this many is preceded by a corrupted copy.
const CORRUPTION_ODDS: u64 = 32;

impl Cluster<'_> {
    pub(super) fn send(&mut self, node: usize, envelope: Envelope) -> Verdict {
        let now = self.reading(node);
        let Some(process) = self.nodes[node].process.as_mut().filter(|_| self.settings.has_wires) else {
            self.inputs.send(node, place_of(envelope.to), Input::Message(envelope), &mut self.dice);
            return Ok(());
        };
        process.node.send(now, &envelope).or_else(|error| {
            broken("message-size", node, &format!("can't send {}: {error}", envelope.message.name()))
        })
    }

    pub(super) fn send_datagram(&mut self, node: usize, to: Member, bytes: Box<[u8]>) {
        self.inputs.send(node, place_of(to), Input::Datagram(self.nodes[node].member, bytes), &mut self.dice);
    }

    pub(super) fn receive(&mut self, node: usize, from: Member, datagram: &[u8]) -> Verdict {
        let now = self.reading(node);
        self.check_corrupted_copy(node, from, datagram)?;
        // A packet may be for a link that has ended, so one that is not accepted is no failure.
        self.nodes[node].process.iter_mut().for_each(|it| _ = it.node.handle_payload(now, from, datagram));
        while let Some(process) = &mut self.nodes[node].process
            && let Some(envelope) = process.node.links_mut().poll_message()
        {
            self.log.counts.hit("messages that links delivered in walks");
            self.handle(node, Input::Message(envelope))?;
        }
        Ok(())
    }

    /// Some datagrams first arrive with a flipped bit, and the links must refuse those.
    fn check_corrupted_copy(&mut self, node: usize, from: Member, datagram: &[u8]) -> Verdict {
        let (now, d) = (self.reading(node), &mut Dice(!self.log.inputs));
        let is_struck = self.settings.has_wires && !self.inputs.is_calm() && d.one_in(CORRUPTION_ODDS);
        let Some(process) = self.nodes[node].process.as_mut().filter(|_| is_struck) else { return Ok(()) };
        let mut corrupted = datagram.to_vec();
        corrupted[d.place(datagram.len())] ^= 1 << d.below(8);
        self.log.counts.hit("datagrams with a flipped bit");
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

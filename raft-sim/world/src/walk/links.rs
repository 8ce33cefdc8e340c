//! How a message leaves a node: as it is, or through real [`Links`](raft_core::wire::Links), as in raft-net.
//!
//! With links, the faults strike datagrams, and the replica hears how much room each link has. The clocks of a walk move in large
//! steps, so a link's timers are late, and its round trips are either zero or long.

use raft_core::Member;
use raft_core::message::Envelope;
use raft_core::wire::Links;

use super::host::{Cluster, place_of};
use super::inputs::Input;
use super::rules::{Verdict, broken};

impl Cluster<'_> {
    fn links(&mut self, node: usize) -> Option<&mut Links> {
        self.nodes[node].process.as_mut()?.links.as_deref_mut()
    }

    pub(super) fn send(&mut self, node: usize, envelope: Envelope) -> Verdict {
        let now = self.reading(node);
        let Some(links) = self.links(node) else {
            self.inputs.send(node, place_of(envelope.to), Input::Message(envelope), &mut self.dice);
            return Ok(());
        };
        if let Err(error) = links.send(now, &envelope) {
            return broken("message-size", node, &format!("can't send {}: {error}", envelope.message.name()));
        }
        self.transmit(node);
        Ok(())
    }

    pub(super) fn receive(&mut self, node: usize, from: Member, datagram: &[u8]) -> Verdict {
        let now = self.reading(node);
        // A packet may be for a link that has ended.
        _ = self.links(node).map(|links| links.handle_datagram(now, from, datagram));
        self.poll_links(node)
    }

    /// Tells a replica all that its links have for it, and sends the datagrams that are due.
    pub(super) fn poll_links(&mut self, node: usize) -> Verdict {
        let now = self.reading(node);
        while let Some(process) = &mut self.nodes[node].process
            && let Some(links) = &mut process.links
        {
            if let Some((peer, room)) = links.poll_room() {
                self.log.counts.sometimes("reports of a link's room to a replica in walks", room.is_some());
                process.replica.handle_link(now, peer, room);
                self.poll_soon(node)?;
            } else if let Some(envelope) = links.poll_message() {
                self.handle(node, Input::Message(envelope))?;
            } else {
                self.transmit(node);
                break;
            }
        }
        Ok(())
    }

    fn transmit(&mut self, node: usize) {
        let (now, from) = (self.reading(node), self.nodes[node].member);
        while let Some((to, datagram)) = self.links(node).and_then(|links| links.poll_transmit(now)) {
            let input = Input::Datagram(from, datagram.into());
            self.inputs.send(node, place_of(to), input, &mut self.dice);
        }
    }
}

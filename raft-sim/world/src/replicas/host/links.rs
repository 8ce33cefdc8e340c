//! Hosts with links. Each message is followed by its packets at once, so that faults which aim at a kind of message find them.

use raft_core::message::Envelope;
use raft_core::wire::Links;
use raft_core::{Instant, Member, Raft};
use raft_sim_oracles::failure::Breach;

use super::{Fact, Hooks, Host};
use crate::cluster::node::Linked;
use crate::env::network::{NO_MESSAGE, Outgoing};
use crate::env::{Env, Event};
use crate::schedule::message_kind;

/// The kind of a packet that follows no message. Only a cut of all kinds is sure to drop it.
const NO_KIND: u8 = 31;

impl<'s, F: Hooks<'s>> Host<'_, 's, F> {
    /// The links of a process that has just started, if the hosts of this run have links.
    pub(in crate::replicas) fn new_links(&self, raft: &Raft) -> Option<Links> {
        self.env.setup.has_links().then(|| {
            let mut links = Links::new(self.env.setup.settings.wire(), raft);
            links.expect_loss(self.env.setup.loss_percent).expect("the setup is valid");
            links
        })
    }

    /// None after the replica has stopped.
    fn linked(&mut self, node: usize) -> Option<&mut Linked> {
        let running = self.cluster.nodes[node].running_mut()?;
        running.linked.as_deref_mut().filter(|_| running.replica.stopping().is_none())
    }

    /// Sends a message through the links of a node's process, or through those of its twin.
    pub(super) fn send_on_link(&mut self, node: usize, twin: Option<&mut Links>, envelope: &Envelope) {
        let now = self.scene().reading(node);
        let own = self.cluster.nodes[node].running_mut().and_then(|it| it.linked.as_deref_mut());
        let Some(links) = twin.or(own.map(|linked| &mut linked.links)) else { return };
        let result = links.send(now, envelope);
        transmit(self.env, &self.cluster.members, (node, now), links, Some(envelope));
        self.plan_links_tick(node);
        if let Err(error) = result {
            self.note(Fact::Unencodable { node, message: &envelope.message, error: &error });
        }
    }

    fn plan_links_tick(&mut self, node: usize) {
        let (clock, generation) = (self.env.machines[node].clock, self.env.machines[node].generation);
        let Some(linked) = self.cluster.nodes[node].running_mut().and_then(|it| it.linked.as_deref_mut())
        else {
            return;
        };
        let at = linked.links.next_tick().map(|due| clock.when(due.0).max(self.env.now));
        if let Some(at) = at.filter(|at| linked.tick_at.is_none_or(|planned| *at < planned)) {
            linked.tick_at = Some(at);
            self.env.plan(at, Event::Links { node: node as u8, generation });
        }
    }

    /// Tells the replica what its links have room for.
    fn tell_rooms(&mut self, node: usize) -> Result<(), Breach> {
        let now = self.scene().reading(node);
        while let Some((peer, room)) = self.linked(node).and_then(|linked| linked.links.poll_room()) {
            self.note_room(node, peer, room.is_some());
            if let Some(running) = self.cluster.nodes[node].running_mut() {
                running.replica.handle_link(now, peer, room);
            }
            self.drain_or_defer(node)?;
        }
        Ok(())
    }

    fn note_room(&mut self, node: usize, peer: Member, is_up: bool) {
        let Some(Linked { up, .. }) = self.linked(node).filter(|linked| linked.up.contains(&peer) != is_up)
        else {
            return;
        };
        up.retain(|member| *member != peer);
        up.extend(is_up.then_some(peer));
        self.note(Fact::Link { node, peer, is_up });
    }

    /// The next message that this datagram has completed. A cut of some kinds strikes here too, or the link would repair it.
    pub(super) fn next_of_links(&mut self, node: usize, id: u32) -> Result<Option<Envelope>, Breach> {
        self.tell_rooms(node)?;
        while let Some(envelope) = self.linked(node).and_then(|linked| linked.links.poll_message()) {
            self.tell_often(Fact::Joined { node, packet: id, envelope: &envelope })?;
            let ends = (usize::from(self.env.network.packet(id).from), node);
            let Some(why) = self.env.network.cuts(self.env.now, ends, message_kind(&envelope.message)) else {
                return Ok(Some(envelope));
            };
            self.tell(Fact::Dropped { node, packet: id, why })?;
        }
        Ok(None)
    }

    /// Sends all that is due.
    pub(super) fn flush_links(&mut self, node: usize) -> Result<(), Breach> {
        if self.linked(node).is_none() {
            return Ok(());
        }
        let now = self.scene().reading(node);
        if let Some(linked) = self.cluster.nodes[node].running_mut().and_then(|it| it.linked.as_deref_mut()) {
            transmit(self.env, &self.cluster.members, (node, now), &mut linked.links, None);
        }
        self.plan_links_tick(node);
        self.tell_rooms(node)
    }

    pub(super) fn tick_links(&mut self, node: usize, generation: u32) -> Result<(), Breach> {
        let (now, is_present) = (self.env.now, self.env.machines[node].generation == generation);
        if !is_present || self.linked(node).is_none_or(|linked| linked.tick_at != Some(now)) {
            return Ok(());
        }
        let later = self.env.put_off(node);
        self.linked(node).into_iter().for_each(|linked| linked.tick_at = later);
        if later.is_some() { Ok(()) } else { self.flush_links(node) }
    }

    /// The process forgets its links. Its peers find out by the next packet.
    pub(in crate::replicas) fn reset_links(&mut self, node: usize) -> Result<(), Breach> {
        if self.env.is_paused(node) {
            return Ok(());
        }
        let Some(linked) = self.linked(node) else { return Ok(()) };
        linked.links.retain_peers(&|_| false);
        self.note(Fact::LinksReset { node });
        self.tell_rooms(node)?;
        self.linked(node).into_iter().for_each(|linked| linked.links.retain_peers(&|_| false));
        Ok(())
    }
}

/// Gives the network all packets that are due. Those to the receiver of the message `after` count as that kind of message.
fn transmit(
    env: &mut Env,
    members: &[Member],
    (from, now): (usize, Instant),
    links: &mut Links,
    after: Option<&Envelope>,
) {
    let generation = env.machines[from].generation;
    while let Some((member, bytes)) = links.poll_transmit(now) {
        let Some(to) = members.iter().position(|present| present.id == member.id) else { continue };
        let after = after.filter(|envelope| envelope.to == member).map(|envelope| &envelope.message);
        let kind = after.map_or(NO_KIND, message_kind);
        let round = after.and_then(|message| message.confirmed_round()).unwrap_or_default().0;
        env.send(&Outgoing { from, to, kind, generation, round, message: NO_MESSAGE, bytes });
    }
}

//! Records what happens, if the run is recorded. Nothing here changes the run.

use raft_sim_oracles::failure::Failure;

use super::Env;
use super::network::{NO_MESSAGE, Packet};
use crate::counts::Counter;
use crate::schedule::nodes_of;
use crate::trace::{Arrival, Loss, Record, What};

impl Env {
    /// Records what happened to a node, or to no single one. `what` is called only if the run is recorded.
    pub fn record(&mut self, node: Option<usize>, what: impl FnOnce() -> What) {
        if self.trace.is_on() {
            self.add_record(node, what());
        }
    }

    pub(crate) fn add_record(&mut self, node: Option<usize>, what: What) {
        let node = node.map(number);
        self.trace.add(Record { event: self.events, time: self.now, node, what });
    }

    /// Records something that has no kind of its own.
    pub fn trace(&mut self, node: Option<usize>, about: &'static str, detail: impl FnOnce() -> String) {
        self.record(node, || What::Note { about, detail: detail() });
    }

    /// Records that a datagram was dropped.
    pub(crate) fn record_lost(&mut self, from: usize, message: u32, effect: Counter) {
        if message != NO_MESSAGE {
            self.record(Some(from), || What::Lost { message, why: Loss::of(effect) });
        }
    }

    /// Records that a datagram reached the end of its link in vain.
    pub(crate) fn record_fate(&mut self, packet: u32, effect: Counter) {
        let Packet { from, message, .. } = *self.network.packet(packet);
        self.record_lost(from.into(), message, effect);
    }

    /// Records that a datagram completed a message.
    pub(crate) fn record_received(&mut self, node: usize, packet: u32) {
        if !self.trace.is_on() || self.network.packet(packet).message == NO_MESSAGE {
            return;
        }
        let packet = self.network.packet(packet);
        let (message, from) = (packet.message, number(packet.from.into()));
        let sent = self.trace.sent(message).map(|(sent, _)| &sent.what);
        let is_meant = |to: u8| usize::from(to) == node + 1;
        let how = match packet {
            _ if matches!(sent, Some(What::Sent { to, .. }) if !is_meant(*to)) => Arrival::Astray,
            Packet { duplicate: true, .. } => Arrival::Again,
            packet if packet.is_late() => Arrival::Late,
            _ => Arrival::OnTime,
        };
        self.add_record(Some(node), What::Received { message, from, how });
    }

    /// Records the healing.
    pub(crate) fn record_healing(&mut self, core: u16) {
        self.record(None, || What::Healed { core: nodes_of(core).map(number).collect() });
    }

    /// Records how the run failed.
    pub fn record_failure(&mut self, failure: &Failure) {
        let Failure { kind, oracle, what } = failure;
        self.record(None, || What::Failed { failure: *kind, oracle: oracle.clone(), found: what.clone() });
    }
}

/// Nodes are counted from 1 in records.
pub(crate) fn number(node: usize) -> u8 {
    node as u8 + 1
}

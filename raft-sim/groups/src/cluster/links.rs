//! The way of a datagram: cuts, a queue in front of a limited rate, and noise.

use super::{Cluster, Event, Trouble};
use crate::judge::node_of;
use crate::plan::TIMEOUT;

impl Cluster<'_> {
    pub(super) fn send(&mut self, from: usize, to: usize, bytes: &[u8]) {
        self.env.hash(bytes);
        let (sender, receiver, mut delay) = (&self.machines[from], &self.machines[to], self.plan.delay);
        if self.is_cut(from, to) {
            return self.env.count("fault: a datagram meets a cut");
        }
        let is_bad = sender.has(Trouble::BadLinks) || receiver.has(Trouble::BadLinks);
        let Some(left) = self.leave(from, to, bytes.len() as u64) else {
            return self.env.count("fault: a datagram meets a full queue");
        };
        if is_bad {
            match self.env.dice.below(10) {
                0 | 1 => return self.env.count("fault: a datagram is lost"),
                2 => {
                    self.env.count("fault: a datagram is doubled");
                    self.schedule_after(left, to, 3 * TIMEOUT, Event::Datagram(from, bytes.to_vec()));
                }
                3 => {
                    self.env.count("fault: a datagram is late");
                    delay = 1_000 * self.env.dice.octaves(10);
                }
                _ => {}
            }
        }
        self.schedule_after(left, to, delay, Event::Datagram(from, bytes.to_vec()));
    }

    fn is_cut(&self, from: usize, to: usize) -> bool {
        self.machines[from].cuts(|cut, _| cut >> to & 1 == 1)
            || self.machines[to].cuts(|_, cut| cut >> from & 1 == 1)
    }

    /// Whether neither direction between two nodes is cut.
    pub(crate) fn are_connected(&self, one: usize, other: usize) -> bool {
        one == other || !(self.is_cut(one, other) || self.is_cut(other, one))
    }

    /// The nodes of the members that are connected to all members.
    pub(crate) fn fully_connected_members(&self, group: usize) -> Vec<usize> {
        let nodes = Vec::from_iter(self.judge.groups[group].members().into_iter().map(node_of));
        nodes
            .iter()
            .copied()
            .filter(|one| nodes.iter().all(|other| self.are_connected(*one, *other)))
            .collect()
    }

    /// When all that is in the queues to and from a node has left them.
    pub(super) fn drained_at(&self, node: usize) -> u64 {
        let nodes = self.plan.nodes();
        let links = (0..nodes).flat_map(|other| [node * nodes + other, other * nodes + node]);
        links.map(|link| self.busy_until[link]).fold(0, u64::max)
    }

    /// When a datagram has left the queue of its link, unless that is full. The lowest rate counts.
    fn leave(&mut self, from: usize, to: usize, bytes: u64) -> Option<u64> {
        let troubles = self.machines[from].troubles.iter().chain(&self.machines[to].troubles);
        let rates =
            troubles.filter_map(|(it, _)| if let Trouble::Narrow(rate) = it { Some(*rate) } else { None });
        let (now, Some(rate)) = (self.env.now, rates.chain(self.rate).min()) else {
            return Some(self.env.now);
        };
        let takes = |bytes: u64| bytes * 1_000_000 / rate.bytes_per_second;
        let busy_until = &mut self.busy_until[from * self.plan.nodes() + to];
        if *busy_until > now + takes(rate.queue_bytes) {
            return None;
        }
        if *busy_until > now {
            self.env.count("fault: a datagram waits in a queue");
        }
        *busy_until = now.max(*busy_until) + takes(bytes);
        Some(*busy_until)
    }
}

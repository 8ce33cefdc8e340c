//! Three hosts, with a link of the same kind in each direction.

use bytes::Bytes;
use raft_core::replica::ReplicaConfig;
use raft_core::wire::Encoder;
use raft_core::{Configuration, Incarnation, Instant, Member, NodeId};

use crate::host::Host;
use crate::link::{Link, Path, SECOND};

const NODES: usize = 3;
const STEP: u64 = SECOND / 4_000;
const COMMAND: &[u8] = &[7; 1_000];
/// Commands under way: three times what the longest link holds.
const CLIENTS: u64 = 8_192;

pub(crate) struct Cluster {
    pub(crate) hosts: Vec<Host>,
    /// By sender and receiver.
    links: Vec<Link>,
    pub(crate) now: u64,
}

impl Cluster {
    /// A cluster with a leader.
    pub(crate) fn new(path: Path, config: &ReplicaConfig, encoder: &Encoder, seed: u64) -> Cluster {
        let members = (1..=NODES as u64).map(|id| Member { id: NodeId(id), incarnation: Incarnation(id) });
        let founding = Configuration::of_voters(members.clone());
        let hosts =
            members.map(|member| Host::start(member, &founding, config.clone(), encoder.clone(), seed << 8));
        let links = (0..NODES * NODES).map(|link| Link::new(path, seed << 8 | link as u64));
        let mut cluster = Cluster { hosts: hosts.collect(), links: links.collect(), now: 0 };
        while cluster.now < 5 * SECOND || cluster.leader().is_none() {
            cluster.step(false);
        }
        cluster
    }

    pub(crate) fn leader(&self) -> Option<usize> {
        self.hosts.iter().position(|host| host.replica.raft().is_leader())
    }

    /// The most bytes of commands that a node has applied.
    pub(crate) fn applied(&self) -> u64 {
        self.hosts.iter().map(|host| host.replica.state().0).max().unwrap_or(0)
    }

    pub(crate) fn cut_off(&mut self, node: usize, is_cut: bool) {
        for other in 0..NODES {
            self.links[node * NODES + other].is_cut = is_cut;
            self.links[other * NODES + node].is_cut = is_cut;
        }
    }

    /// Gives all links another rate of losses.
    pub(crate) fn lose(&mut self, percent: u8) {
        self.links.iter_mut().for_each(|link| link.path.loss_percent = percent);
    }

    /// Lets a little time pass. Under load, a leader gets a new command for each one that has ended.
    pub(crate) fn step(&mut self, is_loaded: bool) {
        self.now += STEP;
        let (nanos, now) = (self.now, Instant(self.now / 1_000));
        for (node, host) in self.hosts.iter_mut().enumerate() {
            for from in 0..NODES {
                while let Some(datagram) = self.links[from * NODES + node].take_arrived(nanos) {
                    host.receive(now, &datagram);
                }
            }
            host.replica.tick(now);
            if is_loaded && host.replica.raft().is_leader() {
                for _ in 0..if host.is_refusing { 1 } else { CLIENTS.saturating_sub(host.open) } {
                    host.replica.propose(now, None, Bytes::from_static(COMMAND));
                    host.open += 1;
                }
            }
            host.drain(now, &mut |to, datagram| self.links[node * NODES + to].send(nanos, datagram));
        }
    }
}

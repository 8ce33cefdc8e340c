//! Three hosts, with a path of the same kind in each direction.

use bytes::Bytes;
use raft_core::{Configuration, Incarnation, Instant, Member, NodeId};

use crate::host::Host;
use crate::path::{Distance, Line, Oddity, Path, SECOND};
use crate::tcp::Tcp;

const NODES: usize = 3;
const STEP: u64 = SECOND / 4_000;
const COMMAND: &[u8] = &[7; 1_000];
/// Commands under way at full load: three times what the longest path holds.
const CLIENTS: usize = 8_192;

#[derive(Clone, Copy)]
pub(crate) enum Load {
    None,
    /// So many commands a second.
    Steady(u64),
    /// The leader gets a new command for each one that has ended.
    Full,
}

pub(crate) struct Cluster {
    pub(crate) hosts: Vec<Host>,
    pub(crate) path: Path,
    /// By sender and receiver.
    lines: Vec<Line>,
    distances: Vec<Distance>,
    /// A flow that shares the line from one node to another.
    pub(crate) tcp: Option<(Tcp, usize, usize)>,
    /// The bytes of all datagrams, by receiver.
    pub(crate) sent: [u64; NODES],
    pub(crate) now: u64,
}

fn member(node: usize) -> Member {
    Member { id: NodeId(node as u64 + 1), incarnation: Incarnation(node as u64 + 1) }
}

impl Cluster {
    /// A cluster with a leader. Its paths lose nothing yet.
    pub(crate) fn new(path: Path, seed: u64) -> Cluster {
        let founding = Configuration::of_voters((0..NODES).map(member));
        let mut cluster = Cluster {
            hosts: (0..NODES).map(|node| Host::start(member(node), &founding, seed << 8)).collect(),
            path,
            lines: (0..NODES * NODES).map(|_| Line::default()).collect(),
            distances: (0..NODES * NODES).map(|pair| Distance::new(seed << 8 | pair as u64)).collect(),
            tcp: None,
            sent: [0; NODES],
            now: 0,
        };
        // Seeds begin at different moments of a link's periods.
        while cluster.now < 5 * SECOND + seed * SECOND * 7 / 10 || cluster.leader().is_none() {
            cluster.step(Load::None);
        }
        cluster
    }

    pub(crate) fn leader(&self) -> Option<usize> {
        self.hosts.iter().position(|host| host.replica.raft().is_leader())
    }

    /// The leader, and one of its followers.
    pub(crate) fn pair(&self) -> (usize, usize) {
        let leader = self.leader().expect("a new cluster has one");
        (leader, (leader + 1) % NODES)
    }

    pub(crate) fn term(&self) -> u64 {
        self.hosts.iter().map(|host| host.replica.raft().term().0).max().unwrap_or(0)
    }

    /// The most bytes of commands that a node has applied.
    pub(crate) fn applied(&self) -> u64 {
        self.hosts.iter().map(|host| host.replica.state().0).max().unwrap_or(0)
    }

    pub(crate) fn cut_off(&mut self, node: usize, is_cut: bool) {
        for other in 0..NODES {
            self.distances[node * NODES + other].is_cut = is_cut;
            self.distances[other * NODES + node].is_cut = is_cut;
        }
    }

    /// From now on the paths have their losses. Returns the term.
    pub(crate) fn begin_measuring(&mut self) -> u64 {
        self.distances.iter_mut().for_each(|distance| distance.measured_from = Some(self.now));
        self.sent = [0; NODES];
        self.term()
    }

    pub(crate) fn run(&mut self, seconds: u64, load: Load) {
        (0..seconds * SECOND / STEP).for_each(|_| self.step(load));
    }

    /// Lets a little time pass.
    pub(crate) fn step(&mut self, load: Load) {
        self.now += STEP;
        let (nanos, now, path) = (self.now, Instant(self.now / 1_000), self.path);
        // Whoever comes first in a step gets the last place in a queue.
        let is_tcp_first = (nanos / STEP).is_multiple_of(2);
        self.step_tcp(is_tcp_first);
        for (node, host) in self.hosts.iter_mut().enumerate() {
            for from in 0..NODES {
                while let Some(datagram) = self.distances[from * NODES + node].take_arrived(nanos) {
                    host.receive(now, member(from), &datagram);
                }
            }
            host.replica.tick(now);
            let commands = match load {
                _ if !host.replica.raft().is_leader() => 0,
                Load::None => 0,
                Load::Steady(per_second) => usize::from(nanos % (SECOND / per_second) == 0),
                Load::Full if host.is_refusing => 1,
                Load::Full => CLIENTS.saturating_sub(host.open.len()),
            };
            for _ in 0..commands {
                host.open.insert(host.replica.propose(now, None, Bytes::from_static(COMMAND)), now);
            }
            host.drain(now, &mut |to, datagram| {
                self.sent[to] += datagram.len() as u64;
                let line = node * NODES + if path.oddity == Oddity::OneLine { node } else { to };
                if let Some(left) = self.lines[line].pass(path, nanos, datagram.len()) {
                    self.distances[node * NODES + to].send(path, left, datagram);
                }
            });
        }
        self.step_tcp(!is_tcp_first);
    }

    fn step_tcp(&mut self, is_its_turn: bool) {
        if let Some((tcp, from, to)) = self.tcp.as_mut().filter(|_| is_its_turn) {
            tcp.step(self.path, self.now, &mut self.lines[*from * NODES + *to]);
        }
    }
}

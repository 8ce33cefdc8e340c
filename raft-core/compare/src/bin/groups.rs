//! 10,000 idle groups of three nodes in one process: bytes, CPU time for each second of idleness, and the time for a
//! command after it. raft-core is measured awake, as raft-rs always is, and quiet.
//!
//! A tick is a heartbeat interval, and ten of them are a second and an election timeout: the defaults of etcd. The host ticks every node,
//! except quiet ones: [`Raft::next_tick`](raft_core::Raft::next_tick) says that they need none.

use allocation_counter::measure;
use bytes::Bytes;
use raft_compare::cluster::{Cluster, Node};
use raft_compare::cpu_time;
use raft_compare::ours::Ours;
use raft_compare::raft_rs::RaftRs;
use raft_compare::table::{Pairs, Unit, heading, line};

const GROUPS: usize = 10_000;
const NODES: usize = 3;
const HEARTBEAT_TICKS: u64 = 1;
const ELECTION_TICKS: u64 = 10;
const TICKS_A_SECOND: u64 = 10;
const REPETITIONS: usize = 15;

fn main() {
    let (mut ours, our_bytes) = Groups::<Ours>::elected();
    let (mut theirs, their_bytes) = Groups::<RaftRs>::elected();
    println!(
        "{GROUPS} groups of {NODES} nodes: {} MB, and {} MB with raft-rs",
        our_bytes / 1_000_000,
        their_bytes / 1_000_000
    );
    println!(
        "CPU time for each group; medians of {REPETITIONS} pairs (lowest to highest)\n{}",
        heading(RaftRs::NAME)
    );
    compare("awake", &mut ours, &mut theirs);
    for group in &mut ours.all {
        Ours::allow_quiet(group, HEARTBEAT_TICKS, ELECTION_TICKS);
    }
    ours.idle();
    let is_quiet = |node: &Ours| node.raft.is_quiet() && node.raft.next_tick().is_none();
    assert!(ours.all.iter().flatten().all(is_quiet), "all groups are quiet");
    compare("quiet", &mut ours, &mut theirs);
}

fn compare(name: &str, ours: &mut Groups<Ours>, theirs: &mut Groups<RaftRs>) {
    let pairs = Pairs::measure(REPETITIONS, || ours.idle(), || theirs.idle());
    println!("{}", line(&format!("ns a second of idleness, {name}"), Unit::Nanoseconds, &pairs));
    let pairs = Pairs::measure(REPETITIONS, || ours.commit(), || theirs.commit());
    println!("{}", line(&format!("ns a command, {name}"), Unit::Nanoseconds, &pairs));
}

/// All groups. They share the one network, since each is settled before the next one moves.
struct Groups<N: Node> {
    all: Vec<Vec<N>>,
    network: Cluster<N>,
}

impl<N: Node> Groups<N> {
    /// Groups with leaders, and the bytes that they hold.
    fn elected() -> (Groups<N>, u64) {
        let mut all = Vec::with_capacity(GROUPS);
        let network = Cluster::new(NODES, HEARTBEAT_TICKS, ELECTION_TICKS);
        let held = measure(|| {
            for _ in 0..GROUPS {
                let mut cluster = Cluster::<N>::elected(NODES, HEARTBEAT_TICKS, ELECTION_TICKS);
                cluster.idle(TICKS_A_SECOND);
                all.push(cluster.nodes);
            }
        });
        (Groups { all, network }, held.bytes_current.unsigned_abs())
    }

    /// Does something with each group, and returns the nanoseconds of CPU time for each.
    fn each(&mut self, mut act: impl FnMut(&mut Cluster<N>)) -> f64 {
        let start = cpu_time();
        for group in &mut self.all {
            std::mem::swap(&mut self.network.nodes, group);
            act(&mut self.network);
            std::mem::swap(&mut self.network.nodes, group);
        }
        (cpu_time() - start).as_secs_f64() * 1e9 / GROUPS as f64
    }

    /// A second without requests.
    fn idle(&mut self) -> f64 {
        self.each(|group| {
            for _ in 0..TICKS_A_SECOND {
                if group.nodes.iter().any(N::needs_ticks) {
                    group.idle(1);
                }
            }
        })
    }

    /// One command in each group. A second of idleness follows, and is not counted.
    fn commit(&mut self) -> f64 {
        let command = Bytes::from_static(&[7; 16]);
        let spent = self.each(|group| group.commit(1, &command, 1));
        self.idle();
        spent
    }
}

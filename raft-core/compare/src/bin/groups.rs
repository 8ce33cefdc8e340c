//! 10,000 idle groups of three nodes in one process: bytes, CPU time for each second of idleness, and the time until all of them have
//! committed a command. raft-core is measured awake, as raft-rs always is, and quiet.
//!
//! A tick is a heartbeat interval, and ten of them are a second and an election timeout: the defaults of etcd. The host ticks every node,
//! except quiet ones: [`Raft::next_tick`](raft_core::Raft::next_tick) says that they need none.

use allocation_counter::measure;
use bytes::Bytes;
use raft_compare::cluster::{Cluster, Node};
use raft_compare::cpu_time;
use raft_compare::ours::Ours;
use raft_compare::raft_rs::RaftRs;
use raft_compare::table::Samples;

const GROUPS: usize = 10_000;
const NODES: usize = 3;
const HEARTBEAT_TICKS: u64 = 1;
const ELECTION_TICKS: u64 = 10;
const TICKS_A_SECOND: u64 = 10;
const REPETITIONS: usize = 7;

fn main() {
    println!("{GROUPS} groups of {NODES} nodes; medians of {REPETITIONS} repetitions (lowest to highest)");
    println!(
        "{:<18} {:>12}  {:<34} {:<34}",
        "", "MB in all", "ms of CPU for a second idle", "ms until all have committed"
    );
    let (mut groups, bytes) = Groups::<Ours>::elected();
    groups.print("raft-core, awake", bytes);
    for group in &mut groups.all {
        Ours::allow_quiet(group, HEARTBEAT_TICKS, ELECTION_TICKS);
    }
    groups.idle();
    let is_quiet = |node: &Ours| node.raft.is_quiet() && node.raft.next_tick().is_none();
    assert!(groups.all.iter().flatten().all(is_quiet), "all groups are quiet");
    groups.print("raft-core, quiet", bytes);
    drop(groups);
    let (mut groups, bytes) = Groups::<RaftRs>::elected();
    groups.print("raft-rs", bytes);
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

    /// Does something with each group, and returns the CPU time in milliseconds.
    fn each(&mut self, mut act: impl FnMut(&mut Cluster<N>)) -> f64 {
        let start = cpu_time();
        for group in &mut self.all {
            std::mem::swap(&mut self.network.nodes, group);
            act(&mut self.network);
            std::mem::swap(&mut self.network.nodes, group);
        }
        (cpu_time() - start).as_secs_f64() * 1_000.0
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

    /// One command in each group.
    fn commit(&mut self) -> f64 {
        let command = Bytes::from_static(&[7; 16]);
        self.each(|group| group.commit(1, &command, 1))
    }

    fn print(&mut self, name: &str, bytes: u64) {
        let mut idle = Vec::new();
        let mut commit = Vec::new();
        for _ in 0..REPETITIONS {
            idle.push(self.idle());
            commit.push(self.commit());
            self.idle();
        }
        let show = |samples: Vec<f64>| {
            let samples = Samples::new(samples);
            format!("{:>8.1} ({:.1} to {:.1})", samples.median(), samples.min(), samples.max())
        };
        println!("{name:<18} {:>12.1}  {:<34} {:<34}", bytes as f64 / 1e6, show(idle), show(commit));
    }
}

//! A fixed amount of one kind of work, without a clock. Prints its allocations and messages; `.ci/costs` also counts its instructions.

use std::process::ExitCode;

use allocation_counter::measure;
use bytes::Bytes;
use raft_compare::cluster::{Cluster, Node};
use raft_compare::lockstep::Lockstep;
use raft_compare::ours::Ours;
use raft_compare::replica::Host;
use raft_compare::{ELECTION_TICKS, HEARTBEAT_TICKS, NEVER_TICKS};

const USAGE: &str = "usage: work commit NODES WINDOW COUNT   so many proposals
       work replica NODES WINDOW COUNT  the same with journals and state machines
       work groups GROUPS WINDOW COUNT  the same, spread over the groups of three multi-Raft nodes
       work tick NODES COUNT            so many ticks of each idle node
       work heartbeat NODES COUNT       so many rounds of heartbeats
1 to 9 nodes, 1 to 10000 groups, a window of 1 to 1024";

fn main() -> ExitCode {
    let mut arguments = std::env::args().skip(1);
    let kind = arguments.next().unwrap_or_default();
    let numbers: Result<Vec<u64>, _> = arguments.map(|number| number.parse()).collect();
    match (kind.as_str(), numbers.as_deref()) {
        ("commit", Ok(&[nodes @ 1..=9, window @ 1..=1_024, count])) => {
            let payload = Bytes::from(vec![7; 16]);
            report::<Ours>(nodes, HEARTBEAT_TICKS, ELECTION_TICKS, |cluster| {
                cluster.commit(count, &payload, window)
            });
        }
        ("replica", Ok(&[nodes @ 1..=9, window @ 1..=1_024, count])) => {
            let payload = Bytes::from_static(&[7; 16]);
            report::<Host>(nodes, HEARTBEAT_TICKS, ELECTION_TICKS, |cluster| {
                cluster.commit(count, &payload, window)
            });
        }
        ("groups", Ok(&[groups @ 1..=10_000, window @ 1..=1_024, count])) => {
            let mut cluster = Lockstep::formed(groups as usize);
            let before = cluster.messages();
            let allocations = measure(|| cluster.commit(count, window)).count_total;
            println!("allocations {allocations}\nmessages {}", cluster.messages() - before);
        }
        ("tick", Ok(&[nodes @ 1..=9, count])) => {
            report::<Ours>(nodes, NEVER_TICKS / 3, NEVER_TICKS, |cluster| cluster.idle(count));
        }
        ("heartbeat", Ok(&[nodes @ 1..=9, count])) => {
            report::<Ours>(nodes, 1, ELECTION_TICKS, |cluster| cluster.idle(count));
        }
        _ => {
            eprintln!("{USAGE}");
            return ExitCode::from(2);
        }
    }
    ExitCode::SUCCESS
}

fn report<N: Node>(
    nodes: u64,
    heartbeat_ticks: u64,
    election_ticks: u64,
    work: impl FnOnce(&mut Cluster<N>),
) {
    let mut cluster = Cluster::elected(nodes as usize, heartbeat_ticks, election_ticks);
    let before = cluster.messages;
    let allocations = measure(|| work(&mut cluster)).count_total;
    println!("allocations {allocations}\nmessages {}", cluster.messages - before);
}

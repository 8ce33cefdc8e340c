//! Five processes, a network that loses, delays, reorders and doubles, nodes that are killed, stopped and cut off, whose disks get full or are
//! lost, that hand the leadership over; and clients whose history is judged by a checker that knows nothing of Raft. Watchers take part too.
//!
//! Each node has a host of its own, as far as this user may make network namespaces: see `support/hosts.rs`. Otherwise all are on loopback,
//! and the relay does what it can.
//!
//! Six seconds in the short form, half a minute in the full form. For hours:
//!
//! ```sh
//! RAFT_KV_TORTURE_SECONDS=28800 RAFT_KV_KEEP=1 cargo test --release -p raft-net --test kv torture -- \
//!   --nocapture
//! ```
//!
//! `RAFT_KV_KEEP` keeps the data, logs and recordings of the nodes if the run fails.
//!
//! `RAFT_KV_TORTURE_SEED` chooses other numbers; processes and sockets have a timing of their own, so a seed repeats the
//! plan and not the run. `RAFT_KV_TORTURE_HISTORY=FILE` keeps the history, for `cargo sim check FILE --model kv`.

mod clients;
mod faults;
mod network;
mod recordings;
mod watchers;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use raft_net_support::form::{is_full, short_or_full};
use raft_sim::check::{self, Budget, kv::KvModel};

use crate::support::cluster::{eventually, http};
use crate::support::gate;
use crate::support::hosts;
use crate::support::relay::Weather;
use clients::{Clients, Reads};
use faults::{FaultCounts, Faults};
use network::{Fates, Network};
use watchers::Watchers;

const NODES: usize = 5;
const CLIENTS: u64 = 8;
/// With fewer answers, a run proves nothing.
const OPERATIONS_A_SECOND: u64 = 20;
/// How long a healed cluster may take no writes, on a machine that is busy with other things too.
const RECOVERY_MAX: Duration = Duration::from_secs(10);

fn number(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().unwrap_or_else(|_| panic!("{name}: {text:?}")))
}

#[test]
fn long_nothing_acknowledged_is_lost_and_the_history_is_linearizable() {
    gate::long();
    if let Some(succeeded) = hosts::run_inside() {
        return assert!(succeeded, "see above");
    }
    let seconds = number("RAFT_KV_TORTURE_SECONDS", short_or_full(6, 30));
    let seed = number("RAFT_KV_TORTURE_SEED", 1);
    println!("seed {seed}, {seconds} seconds of faults");
    let (mut network, mut cluster) = Network::with_cluster(NODES, seed);
    cluster.election_timeout_ms = None;
    // Snapshots all the time: whoever was away for long gets one.
    for id in 1..=NODES {
        let text = std::fs::read_to_string(cluster.config(id)).unwrap();
        std::fs::write(cluster.config(id), format!("snapshot_after_kib = 16\n{text}")).unwrap();
        let recording = recordings::file(&cluster, id).display().to_string();
        let flags = ["--record", &recording, "--record-mib", "64", "--disk-reserve-mib", "32"];
        cluster.newer[id - 1] = flags.map(String::from).to_vec();
    }
    cluster.launch_all();

    let nodes: Vec<SocketAddr> = (1..=NODES).map(|id| cluster.address(id)).collect();
    fill_logs(&nodes);
    let clients = Clients::start(&nodes, CLIENTS, seed, Reads::Linearizable);
    let watchers = Watchers::start(&nodes, seed);
    let is_enough =
        |faults: &FaultCounts, fates: &Fates| missing(seconds, clients.told(), faults, fates).is_none();
    let (mut faults, mut recoveries) =
        Faults::new(seed).run_for(Duration::from_secs(seconds), is_enough, &mut cluster, &mut network);
    let told = clients.stop();
    let compared = watchers.check();
    println!("watchers     {compared:?}");
    assert!(compared.changes >= 5 * seconds && compared.connections >= seconds, "an invalid run");
    for id in 1..=NODES {
        cluster.wait_ready(id);
        eventually("the node takes writes", || {
            (cluster.command(id, "SET end yes").status == 200).then_some(())
        });
    }

    // A last look at every register, by way of every node.
    told.read_all_registers(&nodes);
    let mut compacted = 0;
    let digests = eventually("all nodes have applied the same", || {
        let states: Vec<_> = (1..=NODES).map(|id| cluster.ask(id, "GET", "/state", "").json()).collect();
        let of = |name: &str| states.iter().map(|state| state[name].to_string()).collect::<Vec<_>>();
        let (applied, digests) = (of("applied"), of("digest"));
        assert!(states.iter().all(|state| state["stopped"].is_null()), "{states:?}");
        compacted = states.iter().filter(|state| state["log_start"].as_u64() > Some(1)).count();
        (applied.iter().all(|one| *one == applied[0])).then_some(digests)
    });
    assert!(digests.iter().all(|digest| *digest == digests[0]), "states differ: {digests:?}");
    for id in 1..=NODES {
        // The digests are equal, so of one node all is read, and of the others a part.
        told.assert_kept(&cluster, id, if id == 1 { 1 } else { 20 });
    }

    let history = told.history();
    if let Ok(file) = std::env::var("RAFT_KV_TORTURE_HISTORY") {
        std::fs::write(&file, check::export(&history, &KvModel::default())).unwrap();
    }
    let report = check::check(KvModel::default(), &history, Budget::default());
    let fates = network.fates();
    recoveries.sort();
    let (median, longest) = (recoveries[recoveries.len() / 2], recoveries[recoveries.len() - 1]);
    println!(
        "recovery     {} times; the first write after {median:?}, at most {longest:?}",
        recoveries.len()
    );
    assert!(longest < RECOVERY_MAX, "a healed cluster took no writes for {longest:?}");
    print(&told, &faults, &fates, &report);
    assert!(report.verdict.is_linearizable(), "{:?}", report.verdict);
    let missing = missing(seconds, &told, &faults, &fates);
    assert_eq!(missing, None, "an invalid run, which proves nothing");
    assert_eq!(compacted, NODES, "an invalid run: a node kept its whole log");
    for id in 1..=NODES {
        cluster.terminate(id);
        cluster.wait_end(id);
        faults.replayed.check(&cluster, id);
    }
    println!("recordings   {:?}", faults.replayed);
    assert!(
        faults.replayed.starts >= seconds / 6 && faults.replayed.checkpoints >= seconds,
        "an invalid run"
    );
}

/// Writes more entries than nodes keep behind a snapshot, so that a node whose disk is lost needs one.
fn fill_logs(nodes: &[SocketAddr]) {
    std::thread::scope(|scope| {
        for number in 0..8 {
            let node = nodes[number % nodes.len()];
            scope.spawn(move || {
                for count in 0..160 {
                    let text = format!("SET filler-{number} {count}");
                    eventually("the filler is written", || {
                        let answer = http(node, "POST", "/command", &[], &text);
                        // A busy machine may cause an election.
                        assert!(matches!(answer.status, 200 | 503 | 504), "{answer:?}");
                        (answer.status == 200).then_some(())
                    });
                }
            });
        }
    });
}

/// The checker is no rubber stamp: reads that may be old are noticed.
#[test]
fn long_stale_reads_are_told_from_linearizable_ones() {
    let (mut network, cluster) = Network::with_cluster(NODES, 3);
    let mut cluster = cluster.for_long_test();
    cluster.launch_all();
    let nodes: Vec<SocketAddr> = (1..=NODES).map(|id| cluster.address(id)).collect();
    let clients = Clients::start(&nodes, CLIENTS, 3, Reads::Stale);
    if is_full() {
        Faults::new(3).run_for(Duration::from_secs(6), |_, _| true, &mut cluster, &mut network);
    }
    // Delays keep followers behind, and unlike other faults they stop no client.
    network.set_weather(Weather { delayed: 50, delay_ms: 50, ..Weather::default() });
    let judge = |history| check::check(KvModel::default(), &history, Budget::default());
    eventually("a stale read is noticed", || judge(clients.told().history()).verdict.violation().map(drop));
    let report = judge(clients.stop().history());
    let violation = report.verdict.violation().unwrap_or_else(|| panic!("{:?}", report.stats));
    println!("{}", violation.sentence);
}

fn print(told: &Arc<clients::Told>, faults: &FaultCounts, fates: &Fates, report: &check::Report) {
    println!("operations   {}", told.summary());
    println!("processes    {faults:?}");
    println!("datagrams    {fates:?}");
    println!("checker      {:?} in {} parts, {} spent", report.stats, report.parts.len(), report.spent);
}

/// What happened too seldom: such a run proves nothing.
fn missing(seconds: u64, told: &clients::Told, faults: &FaultCounts, fates: &Fates) -> Option<String> {
    let small_disks = u64::from(hosts::is_inside());
    let minima = [
        ("operations answered", told.answered(), OPERATIONS_A_SECOND * seconds),
        ("operations of unknown outcome", told.unknown(), 1),
        ("increments repeated", told.repeated(), 1),
        ("kills", faults.kills, seconds / 6),
        ("kills of the leader", faults.leader_kills, 1),
        ("two nodes down at once", faults.two_down, 1),
        ("pauses", faults.pauses, seconds / 8),
        ("cuts", faults.cuts, seconds / 15),
        ("disks lost", faults.replaced, seconds / 30),
        ("full disks", faults.full, small_disks * seconds / 30),
        ("full disks that refused a write", faults.full_refused, small_disks * seconds / 30),
        ("full disks whose node voted", faults.full_voted, small_disks * seconds / 30),
        ("links down", faults.links_down, seconds / 15),
        ("partitions", faults.halves + faults.bridges + faults.one_way, seconds / 30),
        ("halves", faults.halves, seconds / 150),
        ("bridges", faults.bridges, seconds / 150),
        ("partitions one way", faults.one_way, seconds / 150),
        ("handovers", faults.handovers, seconds / 30),
        ("datagrams lost", fates.lost, 10 * seconds),
        ("datagrams doubled", fates.doubled, 10 * seconds),
        ("datagrams delayed", fates.delayed, 10 * seconds),
        ("datagrams that others overtook", fates.reordered, 5 * seconds),
        ("datagrams cut", fates.cut, seconds),
    ];
    let (what, count, minimum) = minima.into_iter().find(|(_, count, minimum)| count < minimum)?;
    Some(format!("{what}: {count}, at least {minimum} wanted"))
}

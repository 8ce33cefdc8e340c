//! A disk that fills takes no node down, and deleting keys is the way out. Real file systems, and the default settings.

use std::sync::atomic::{AtomicU64, Ordering};

use raft_net_support::connection::Connection;
use raft_net_support::form::short_or_full;

use crate::support::cluster::{Cluster, SmallDisk, eventually};
use crate::support::{gate, namespaces};

/// What the manual allows a data directory beside twice its live data, while no snapshot is written and no node catches up.
const CONSTANT_BYTES: u64 = 64 << 20;

/// None if the test has run in another process.
fn on_disks(mib: &[u64]) -> Option<Cluster> {
    gate::long();
    namespaces::enter(&["--mount"], "full disks").then(|| {
        let mut cluster = Cluster::init(mib.len());
        for (id, mib) in (1..).zip(mib) {
            cluster.disks.insert(id, SmallDisk::under(&cluster.data(id), *mib));
        }
        cluster.launch_all();
        cluster
    })
}

/// Sends the commands with the numbers from 0 on, by way of all nodes, until there is none or the leader has no room. Returns how
/// many were begun.
fn send(cluster: &Cluster, clients: usize, command: impl Fn(u64) -> Option<String> + Sync) -> u64 {
    let (next, ports) = (AtomicU64::new(0), &cluster.http);
    let client = |first: usize| {
        let mut nodes: Vec<_> = ports.iter().map(|port| Connection::open(*port).unwrap()).collect();
        while let Some(text) = command(next.fetch_add(1, Ordering::SeqCst)) {
            let (mut full, mut turn) = (vec![false; nodes.len()], first);
            let is_done = eventually("a command is done, or no node has room", || {
                turn = (turn + 1) % nodes.len();
                let Ok(status) = nodes[turn].post("/command", &text).map(|response| response.status) else {
                    // On a slow machine, a node closes a connection that has been idle for a minute.
                    nodes[turn] = Connection::open(ports[turn]).unwrap();
                    return None;
                };
                full[turn] = status == 507;
                let is_full = full.iter().filter(|full| **full).count() * 2 > nodes.len();
                matches!(status, 200 | 404).then_some(true).or(is_full.then_some(false))
            });
            if !is_done {
                return assert!(!text.starts_with("DEL"), "a deletion was refused");
            }
        }
    };
    std::thread::scope(|scope| (0..clients).for_each(|number| drop(scope.spawn(move || client(number)))));
    next.into_inner()
}

fn used(cluster: &Cluster, id: usize) -> u64 {
    let files = std::fs::read_dir(cluster.data(id)).unwrap().flatten();
    files.filter_map(|file| Some(file.metadata().ok()?.len())).sum()
}

/// Fills the cluster, starts it again, and empties it.
fn fill_and_empty(mut cluster: Cluster, value_bytes: usize, clients: usize) {
    let (value, nodes) = ("x".repeat(value_bytes), cluster.http.len());
    let count = send(&cluster, clients, |number| Some(format!("SET k{number} {value}")));
    println!("full after {count} values of {value_bytes} bytes");
    assert!(count * value_bytes as u64 > 8 << 20, "only {count} values fit");
    for id in 1..=nodes {
        assert!(!cluster.has_ended(id), "{}", cluster.log(id));
        cluster.kill(id);
    }
    cluster.launch_all();
    assert_eq!(cluster.command(1, "GET k0").json()["value"], value);
    send(&cluster, clients, |number| (number < count).then(|| format!("DEL k{number}")));
    for id in 1..=nodes {
        eventually("the node takes writes again", || {
            (cluster.command(id, "SET k v").status == 200).then_some(())
        });
        eventually("the room is back", || (used(&cluster, id) < CONSTANT_BYTES).then_some(()));
    }
}

#[test]
fn long_few_large_values() {
    if let Some(cluster) = on_disks(&[short_or_full(200, 600); 3]) {
        fill_and_empty(cluster, 1_000_000, 3);
    }
}

#[test]
fn long_many_small_values() {
    if let Some(cluster) = on_disks(&[short_or_full(180, 200); 3]) {
        fill_and_empty(cluster, short_or_full(2_000, 1_000), 48);
    }
}

/// The node with the large disk comes to lead, and must not write on until the others are full.
#[test]
fn long_a_majority_with_small_disks() {
    if let Some(cluster) = on_disks(&[200, 200, 2_000]) {
        fill_and_empty(cluster, 1_000_000, 3);
    }
}

#[test]
fn long_values_that_replace_each_other_take_no_room() {
    let Some(cluster) = on_disks(&[260]) else { return };
    let set = format!("SET k {}", "x".repeat(1_000_000));
    for _ in 0..short_or_full(120, 1_200) {
        assert_eq!(cluster.command(1, &set).status, 200);
        assert!(used(&cluster, 1) < CONSTANT_BYTES + 3_000_000);
    }
}

#[test]
fn a_snapshot_without_room_is_put_off_until_keys_are_deleted() {
    let Some(mut cluster) = on_disks(&[300]) else { return };
    let value = "x".repeat(1_000_000);
    assert!(send(&cluster, 1, |number| (number < 24).then(|| format!("SET k{number} {value}"))) > 24);
    cluster.disks[&1].fill(6 << 20);
    eventually("the snapshot is put off", || {
        assert!(matches!(cluster.command(1, "DEL absent").status, 404), "{}", cluster.log(1));
        cluster.log(1).contains("so it is postponed").then_some(())
    });
    let before = used(&cluster, 1);
    send(&cluster, 1, |number| (number < 23).then(|| format!("DEL k{number}")));
    eventually("a shorter snapshot makes room", || (used(&cluster, 1) < before - (8 << 20)).then_some(()));
    assert!(!cluster.has_ended(1));

    // Without a byte left, a start fails with a code for which a supervisor tries again.
    cluster.kill(1);
    cluster.disks[&1].fill(0);
    cluster.launch(1);
    assert_eq!(cluster.wait_end(1), Some(3));
    assert!(!cluster.log(1).contains("replace"), "{}", cluster.log(1));
    cluster.disks[&1].free();
    cluster.launch(1);
    cluster.wait_ready(1);
    assert_eq!(cluster.command(1, "GET k23").json()["value"], value);
}

/// A session keeps its last answer, and that of a failed `CAS` has the value.
#[test]
fn long_closing_sessions_is_a_way_out_too() {
    let Some(cluster) = on_disks(&[200]) else { return };
    assert_eq!(cluster.command(1, &format!("SET long {}", "x".repeat(1_000_000))).status, 200);
    let mut sessions = Vec::new();
    eventually("the answers fill the disk", || {
        let opened = cluster.ask(1, "POST", "/session", "");
        let Some(session) = opened.json()["session"].as_u64() else {
            return (opened.status == 507).then_some(());
        };
        cluster.command(1, &format!("{session}.1 CAS long other new"));
        sessions.push(session);
        None
    });
    for session in sessions {
        assert_eq!(cluster.ask(1, "DELETE", &format!("/session/{session}"), "").status, 200);
    }
    eventually("it takes writes again", || (cluster.command(1, "SET k v").status == 200).then_some(()));
}

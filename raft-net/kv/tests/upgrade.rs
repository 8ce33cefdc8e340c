//! This version starts on the directories of a release: after all nodes have stopped, as the manual says, and by mistake one
//! node at a time.
//!
//! `RAFT_KV_RELEASE` is the path of the release's `raft-kv`. `.ci/release` builds that of the newest release, or
//! of the one whose commit it is given, and prints the path:
//!
//! ```sh
//! RAFT_TESTS=full RAFT_KV_RELEASE=$(.ci/release) cargo test -p raft-net --test kv upgrade -- --nocapture
//! ```
//!
//! Without the variable, the short form does the same with this build on both sides.

use std::path::Path;
use std::process::Command;
use std::time::Instant;

use raft_net_support::form::{is_full, short_or_full};

use crate::support::cluster::{Cluster, PROGRAM, eventually};
use crate::support::writers::Writers;

const NODES: usize = 3;

/// The program that the cluster starts with.
fn release() -> String {
    const CURE: &str =
        "set it to the path that .ci/release prints, which builds raft-kv of a release from git";
    let Some(path) = std::env::var_os("RAFT_KV_RELEASE") else {
        assert!(!is_full(), "RAFT_TESTS=full needs RAFT_KV_RELEASE: {CURE}");
        return String::from(PROGRAM);
    };
    assert!(Path::new(&path).is_file(), "RAFT_KV_RELEASE is {path:?}, which is no file: {CURE}");
    path.display().to_string()
}

#[test]
fn long_a_cluster_of_a_release_is_stopped_under_load_and_upgraded() {
    let mut cluster = Cluster::init_by(&release(), NODES).for_long_test();
    for id in 1..=NODES {
        let text = std::fs::read_to_string(cluster.config(id)).unwrap();
        std::fs::write(cluster.config(id), format!("snapshot_after_kib = 16\n{text}")).unwrap();
    }
    cluster.launch_all();
    let writers = Writers::start(&cluster.http, short_or_full(2, 6));

    // One node stops early. In the full form it falls so far behind that, after the upgrade, it needs a snapshot.
    let leader = cluster.leader();
    let (behind, killed) = (leader % NODES + 1, (leader + 1) % NODES + 1);
    cluster.stop(behind);
    writers.wait_for(short_or_full(50, 1_500));
    let session = eventually("a session opens", || {
        cluster.ask(cluster.leader(), "POST", "/session", "").json()["session"].as_u64()
    });
    let increment = format!("{session}.1 INCR visits");
    let acknowledged = |cluster: &Cluster, id| {
        eventually("the increment is answered", || {
            Some(cluster.command(id, &increment))
                .filter(|answer| answer.status == 200)
                .map(|answer| answer.json())
        })
    };
    let answer = acknowledged(&cluster, leader);
    cluster.kill(killed);
    cluster.stop(leader);

    cluster.program = String::from(PROGRAM);
    cluster.launch_all();
    writers.wait_for(short_or_full(10, 500));
    writers.stop();
    for id in 1..=NODES {
        assert_eq!(cluster.command(id, "GET visits").json()["version"], answer["version"], "node {id}");
        assert_eq!(acknowledged(&cluster, id), answer, "node {id} answers the retry from the session");
    }
    let states = eventually("all nodes have applied the same", || {
        let states: Vec<_> = (1..=NODES).map(|id| cluster.ask(id, "GET", "/state", "").json()).collect();
        states.iter().all(|state| state["applied"] == states[0]["applied"]).then_some(states)
    });
    for state in &states {
        assert!(state["stopped"].is_null() && state["digest"] == states[0]["digest"], "{states:?}");
    }
    if release() != PROGRAM {
        cluster.stop(1);
        let old = Command::new(release()).args(["journal", "verify"]).arg(cluster.data(1)).output().unwrap();
        let said = String::from_utf8_lossy(&old.stderr);
        assert!(!old.status.success() && said.contains("start the version that wrote it"), "{said}");
    }
}

/// The two versions cannot talk, so first the old nodes are a majority, and then the new ones.
#[test]
fn long_a_rolling_upgrade_by_mistake_loses_nothing_and_the_log_says_what_to_do() {
    const ADVICE: &str =
        "runs release 0.1, which cannot talk to this release; stop all nodes, upgrade all of them";
    let mut cluster = Cluster::init_by(&release(), NODES).for_long_test();
    cluster.launch_all();
    let leader = cluster.leader();
    let order = [leader % NODES + 1, (leader + 1) % NODES + 1, leader];
    let (began, mut keys) = (Instant::now(), Vec::new());
    let mut write = |cluster: &Cluster, id: usize| {
        for _ in 0..20 {
            let set = format!("SET key-{0} {0}", keys.len());
            eventually("a write succeeds", || (cluster.command(id, &set).status == 200).then_some(()));
            keys.push(keys.len());
        }
    };
    write(&cluster, leader);

    cluster.program = String::from(PROGRAM);
    for (step, id) in order.into_iter().enumerate() {
        cluster.stop(id);
        cluster.launch(id);
        if release() != PROGRAM && id != leader {
            eventually("the new node says what to do", || cluster.log(id).contains(ADVICE).then_some(()));
        }
        eventually("the new node listens", || cluster.try_ask(id, "GET", "/state"));
        write(&cluster, if step == 0 { leader } else { id });
    }

    for id in 1..=NODES {
        for key in &keys {
            let answer = eventually("a read succeeds", || {
                Some(cluster.command(id, &format!("GET key-{key}"))).filter(|answer| answer.status < 500)
            });
            assert_eq!(answer.json()["value"], key.to_string(), "node {id}");
        }
        let reports = cluster.log(id).matches(ADVICE).count() as u64;
        assert!(reports <= 1 + began.elapsed().as_secs() / 10, "node {id} has said it {reports} times");
    }
}

//! A cluster of a release is upgraded to this version, node by node, while clients write; and a node goes
//! back for a while.
//!
//! `RAFT_KV_RELEASE` is the path of the release's `raft-kv`. `.ci/release` builds that of the newest release, or
//! of the one whose commit it is given, and prints the path:
//!
//! ```sh
//! RAFT_TESTS=full RAFT_KV_RELEASE=$(.ci/release) cargo test -p raft-net --test kv upgrade -- --nocapture
//! RAFT_TESTS=full RAFT_KV_RELEASE=$(.ci/release b0c71e6) cargo test -p raft-net --test kv upgrade -- --nocapture
//! ```
//!
//! Without the variable, the short form does the same rolling restart with this build on both sides.

use std::path::Path;

use raft_core::FeatureLevel;
use raft_net_support::form::{is_full, short_or_full};
use serde_json::Value;

use crate::support::cluster::{Cluster, PROGRAM, eventually, run, version_of};
use crate::support::writers::Writers;

const NODES: usize = 3;
/// Writes while a node is away, in the full form. Nodes keep fewer entries behind a snapshot, so it gets the
/// snapshot of another version.
const WRITES_MISSED: u64 = 1_500;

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

/// The feature level of a cluster that a program founds.
fn founding_level(program: &str) -> u32 {
    if program == PROGRAM {
        return FeatureLevel::LATEST.0;
    }
    match version_of(program).as_str() {
        "0.1.0" => 1,
        "0.1.1" => 2,
        "0.1.2" => 3,
        other => panic!("{program} has version {other}, which is no release that this test knows"),
    }
}

/// What `raft-kv feature-level` answers.
fn feature_level(cluster: &Cluster, id: usize, arguments: &[&str]) -> Value {
    let node = cluster.address(id).to_string();
    let output = run(&[&["feature-level", "--node", &node, "-o", "json"], arguments].concat());
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice(&output.stdout).unwrap()
}

#[test]
fn long_a_cluster_of_a_release_is_upgraded_node_by_node_under_load() {
    let release = release();
    let mut cluster = Cluster::init_by(&release, NODES).for_long_test();
    let founded_at = founding_level(&release);
    for id in 1..=NODES {
        let text = std::fs::read_to_string(cluster.config(id)).unwrap();
        std::fs::write(cluster.config(id), format!("snapshot_after_kib = 16\n{text}")).unwrap();
    }
    // The release must get along with the parity that upgraded nodes send.
    cluster.newer.fill(vec![String::from("--loss-percent=5")]);
    cluster.launch_all();
    let writers = Writers::start(&cluster.http, short_or_full(2, 6));

    // The leader last: until then, the release sends snapshots to this version. Then a node goes back, and gets one of this version.
    let leader = cluster.leader();
    let followers = (1..=NODES).filter(|id| *id != leader);
    let upgrades = followers.chain([leader]).map(|id| (id, PROGRAM));
    let there_and_back = [(leader, release.as_str()), (leader, PROGRAM)];
    for (id, program) in upgrades.chain(there_and_back) {
        cluster.terminate(id);
        assert_eq!(cluster.wait_end(id), Some(0), "{}", cluster.log(id));
        writers.wait_for(short_or_full(50, WRITES_MISSED));
        cluster.program = String::from(program);
        cluster.launch(id);
        cluster.wait_ready(id);
        println!("node {id} runs {program}");
    }

    // The upgrade leaves the level as it was, until an operator raises it.
    for id in 1..=NODES {
        assert_eq!(feature_level(&cluster, id, &[])["level"], founded_at, "at node {id}");
    }
    let raised = feature_level(&cluster, 1, &["latest"]);
    assert_eq!(raised["level"], FeatureLevel::LATEST.0, "{raised}");
    writers.wait_for(10);

    let outcomes = writers.stop();
    assert_eq!(*outcomes.failed.lock().unwrap(), Vec::<String>::new(), "a retry at another node cures all");
    let states = eventually("all nodes have applied the same", || {
        let states: Vec<_> = (1..=NODES).map(|id| cluster.ask(id, "GET", "/state", "").json()).collect();
        states.iter().all(|state| state["applied"] == states[0]["applied"]).then_some(states)
    });
    for state in &states {
        assert!(state["stopped"].is_null() && state["digest"] == states[0]["digest"], "{states:?}");
    }
}

//! A cluster of the last release is upgraded to this version, node by node, while clients write; and a node goes back for a while.
//!
//! The release is built once, in some minutes, if this is asked for:
//!
//! ```sh
//! RAFT_KV_BUILD_RELEASE=1 cargo test -p raft-net --test kv_upgrade -- --nocapture
//! ```
//!
//! After that, each run of the tests upgrades. `kv_torture` takes the same program, whose path is printed, as `RAFT_KV_TORTURE_OTHER`.

use std::sync::atomic::Ordering;

use crate::support::cluster::{Cluster, PROGRAM, eventually};
use crate::support::writers::Writers;

const NODES: usize = 3;
/// Writes while a node is away. Nodes keep fewer entries behind a snapshot, so it gets the snapshot of another version.
const WRITES_MISSED: u64 = 1_500;

#[test]
fn a_cluster_of_the_last_release_is_upgraded_node_by_node_under_load() {
    let Some(release) = crate::last_release::raft_kv() else { return };
    let mut cluster = Cluster::init_by(&release, NODES);
    for id in 1..=NODES {
        let text = std::fs::read_to_string(cluster.config(id)).unwrap();
        std::fs::write(cluster.config(id), format!("snapshot_after_kib = 16\n{text}")).unwrap();
        cluster.launch(id);
    }
    (1..=NODES).for_each(|id| cluster.wait_ready(id));
    let writers = Writers::start(&cluster.http, 6);
    let written = || writers.outcomes.written.load(Ordering::SeqCst);

    // The leader last: until then, the release sends snapshots to this version. Then a node goes back, and gets one of this version.
    let leader = cluster.leader();
    let followers = (1..=NODES).filter(|id| *id != leader);
    let upgrades = followers.chain([leader]).map(|id| (id, PROGRAM));
    let there_and_back = [(leader, release.as_str()), (leader, PROGRAM)];
    for (id, program) in upgrades.chain(there_and_back) {
        cluster.terminate(id);
        assert_eq!(cluster.wait_end(id), Some(0), "{}", cluster.log(id));
        let before = written();
        eventually("the others go on", || (written() > before + WRITES_MISSED).then_some(()));
        cluster.program = String::from(program);
        cluster.launch(id);
        cluster.wait_ready(id);
        println!("node {id} runs {program}; {} writes so far", written());
    }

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

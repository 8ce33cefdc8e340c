//! The metrics of `docs/how-to/multi-raft-operations.md`.

use std::fs;

use raft_core::{ClusterId, NodeId};
use raft_net::directory;
use raft_net::secure::ClusterSecret;
use raft_net_support::nodes::free_addresses;
use raft_net_support::waiting::eventually;
use tempfile::TempDir;

use crate::process::Process;
use crate::store_node::{Order, Setup, serve_if_child};

/// These are in the order of the answer to [`Order::Figures`].
const FIGURES: [&str; 7] = [
    "memory_bytes",
    "live_bytes",
    "log_bytes",
    "batches_total",
    "syncs_total",
    "messages_sent_total",
    "datagrams_dropped_total",
];

#[test]
fn the_documented_metrics_follow_the_state_of_the_node() {
    serve_if_child();
    let folder = TempDir::new().unwrap();
    let mut setups = two_nodes(&folder);
    let [first, second] = setups.each_ref().map(Setup::start);

    // Node 1 is the only voter of two groups, and shares a third one with node 2.
    let ids = [0, 1, 2].map(|tag| ClusterId(first.ask(&Order::Found { tag }).unwrap()[0]));
    let enter = Order::Enter { id: ids[2], tag: 2, instead_of: None };
    eventually("node 2 enters", || second.ask(&enter).ok());
    eventually("a token is added", || second.ask(&Order::Add(ids[2], 7)).ok());
    wait_for(&first, &[("replicas", 3), ("running", 3), ("quiet", 3), ("present_nodes", 1), ("disk_low", 0)]);
    wait_for(&second, &[("replicas", 1), ("running", 1), ("quiet", 1), ("present_nodes", 1)]);
    // The leaders are spread as evenly as the members allow.
    wait_for(&first, &[("leaders", 2)]);
    wait_for(&second, &[("leaders", 1)]);

    let figures = eventually("the metrics equal the figures of the idle node", || {
        let figures = first.ask(&Order::Figures).unwrap();
        (figures == FIGURES.map(|name| metric(&first, name).unwrap())).then_some(figures)
    });
    let [_, live, log, batches, syncs, sent, _] = figures[..] else { panic!("{figures:?}") };
    assert!(0 < live && live < log && 0 < batches && batches < syncs && 0 < sent, "{figures:?}");

    let page = include_str!("../../../../docs/how-to/multi-raft-operations.md");
    let table = page.split("## Metrics").nth(1).unwrap().split("\n## ").next().unwrap();
    let cells = table.lines().filter(|line| line.starts_with("| `")).map(|line| line.split('|').nth(1));
    let names: Vec<_> = cells.flat_map(|cell| cell.unwrap().split('`').skip(1).step_by(2)).collect();
    names.iter().for_each(|name| assert!(metric(&first, name).is_some(), "{name} is not reported"));
    assert_eq!(first.ask(&Order::CountMetrics).unwrap(), [names.len() as u64], "each metric is documented");

    // Node 1 comes back alone, with one store that can't be opened, and with a reserve that no disk has.
    drop((first, second));
    let mut stores = fs::read_dir(setups[0].stores()).unwrap().map(|file| file.unwrap().path());
    let store = stores.next().unwrap();
    fs::remove_file(&store).unwrap();
    fs::create_dir(&store).unwrap();
    setups[0].reserve_bytes = 1 << 60;
    wait_for(&setups[0].start(), &[("replicas", 3), ("running", 2), ("present_nodes", 0), ("disk_low", 1)]);
}

fn two_nodes(folder: &TempDir) -> [Setup; 2] {
    let ids = [NodeId(1), NodeId(2)];
    let addresses: Vec<_> = ids.into_iter().zip(free_addresses(2)).collect();
    let secret = ClusterSecret::generate().unwrap().to_text().to_string();
    let setups = ids.map(|id| {
        let disk = folder.path().join(id.0.to_string());
        fs::create_dir(&disk).unwrap();
        Setup { id, disk, addresses: addresses.clone(), secret: secret.clone(), reserve_bytes: 4 << 20 }
    });
    directory::initialise_set(&setups.each_ref().map(|it| (it.id, it.config().root.directory))).unwrap();
    setups
}

fn metric(node: &Process, name: &str) -> Option<u64> {
    node.ask(&Order::Metric(name.into())).ok().map(|value| value[0])
}

fn wait_for(node: &Process, values: &[(&str, u64)]) {
    eventually(&format!("the metrics are {values:?}"), || {
        values.iter().all(|(name, value)| metric(node, name) == Some(*value)).then_some(())
    });
}

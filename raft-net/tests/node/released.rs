//! Data directories of earlier releases, as a user of the library opens them: see `tests/released/README.md`.
//!
//! # How the data was made
//! Each cluster in `node-N.tar.gz` began with nodes 1, 2 and 4. Node 3 was added before the snapshot, and node 4 was removed after it.
//! `expected.json` has the keys, the digest, the members, and retries with their answers.
//!
//! - 6c73b5b3 stopped at entry 290 with 165 keys. It has deletions, failed `CAS` commands and sessions on both sides of the snapshot.
//! - `6c73b5b3-recovered` continues that cluster. Nodes 2 and 3 committed five more keys and were lost, and node 1 was bootstrapped by
//!   force; `never-started` is its directory at that moment. It then took writes and a snapshot, and new nodes 2 and 3 were added.
//! - ef7c1de1 stopped at entry 287 with 167 keys. After the snapshot, the leadership moved, one session was closed and two were opened.
//! - d62c3969 stopped at entry 273 with 168 keys. Deletions, session commands and failed `CAS` commands lie on both sides of the snapshot.
//! - b0c71e6 stopped at entry 500 with 172 keys.
//! - In b2acc02, `three-nodes` has snapshots, deletions and a session, and `one-node` has the key `colour` and no snapshot. `deletion` has
//!   three nodes after a `DEL` in a session, of which only node 1 has a snapshot that covers the deletion.
//!
//! In `raft-net/kv/tests/released`, `backup.jsonl` is a `raft-kv backup` of each release's cluster, and `node-1.recording` is the flight
//! recording of its node 1.

mod crashes;
mod jobs;
mod store;
mod versions;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use raft_core::journal::{JournalConfig, OnDamage};
use raft_core::{FeatureLevel, NodeId, Restored, Span};
use raft_net::raft_redb::{OnDisk, Redb};
use raft_net::secure::{ClusterSecret, ClusterSecrets};
use raft_net::{Consistency, Faults, Node, NodeConfig, directory};
use raft_net_support::archives::{expected, unpack};
use raft_net_support::nodes::{List, free_addresses};
use raft_net_support::waiting::until;
use serde_json::{Value, from_value};
use tempfile::TempDir;

use store::Store;

/// The directories of a cluster of b2acc02, unpacked.
struct Early(TempDir);

impl Early {
    fn unpack(name: &str) -> Early {
        let root = TempDir::new().unwrap();
        unpack(&format!("b2acc02/{name}.tar.gz"), root.path());
        Early(root)
    }

    fn node(&self, id: u64) -> PathBuf {
        self.0.path().join(format!("c/node-{id}"))
    }
}

/// The settings of the nodes 1, 2 and so on, on ports of their own.
fn configs(directories: &[PathBuf]) -> Vec<NodeConfig> {
    let addresses: BTreeMap<_, _> = (1..).map(NodeId).zip(free_addresses(directories.len())).collect();
    let secrets = ClusterSecrets::from(ClusterSecret::generate().unwrap());
    let config = |(directory, (id, address)): (&PathBuf, (&NodeId, &_))| {
        let mut config = NodeConfig::new(directory.clone(), *id, *address, secrets.clone());
        config.addresses = addresses.clone();
        config.journal.segment_bytes = 64 << 10;
        // Most entries are read back from the log that the migration wrote.
        config.journal.recovered_bytes_max = 256;
        config.replica.raft.election_timeout = Span::from_millis(1_000);
        config
    };
    directories.iter().zip(&addresses).map(config).collect()
}

/// Starts the nodes, and returns the keys that each one has.
async fn keys_of(directories: &[PathBuf]) -> Vec<store::Keys> {
    let mut nodes = Vec::new();
    for config in configs(directories) {
        nodes.push(Node::start(config, Store::default()).await.unwrap());
    }
    let mut all = Vec::new();
    for node in &nodes {
        let read = async {
            loop {
                match node.query((), Consistency::Linearizable).await {
                    Ok(keys) => return keys,
                    Err(_) => tokio::time::sleep(Duration::from_millis(20)).await,
                }
            }
        };
        all.push(tokio::time::timeout(Duration::from_secs(60), read).await.expect("a leader"));
    }
    for node in nodes {
        node.shutdown().await;
    }
    all
}

fn verified(directory: &Path) -> Restored {
    directory::verify(directory, &JournalConfig::default(), OnDamage::Refuse).unwrap().restored
}

#[tokio::test]
async fn nodes_of_b2acc02_start_with_all_keys_and_versions_and_start_again() {
    let early = Early::unpack("three-nodes");
    let wanted: store::Keys =
        serde_json::from_value(expected("b2acc02/expected.json")["keys"].take()).unwrap();
    let directories = [1, 2, 3].map(|id| early.node(id));
    for _ in 0..2 {
        assert_eq!(keys_of(&directories).await, [wanted.clone(), wanted.clone(), wanted.clone()]);
    }
    assert_eq!(verified(&early.node(1)).configuration().feature_level, FeatureLevel(0));
}

#[tokio::test]
async fn a_node_of_b2acc02_without_a_snapshot_starts() {
    let early = Early::unpack("one-node");
    let keys = keys_of(&[early.node(1)]).await;
    assert_eq!(keys[0].keys().collect::<Vec<_>>(), ["colour"]);
}

/// The first start has trusted the program with the old data, and has recorded its types without any new command.
#[tokio::test]
async fn old_data_is_trusted_only_once() {
    let early = Early::unpack("one-node");
    let config = configs(&[early.node(1)]).remove(0);
    let node = Node::start(config.clone(), Store::default()).await.unwrap();
    until("a snapshot", async || node.status().raft.snapshot.index.0 > 0).await;
    node.shutdown().await;

    let other = Node::start(config, List::default()).await.unwrap();
    let reason = other.stopped().await.to_string();
    assert!(reason.contains("its command type differs"), "{reason}");
    other.shutdown().await;
    assert_eq!(keys_of(&[early.node(1)]).await[0].keys().collect::<Vec<_>>(), ["colour"]);
}

async fn check_nodes_of(release: &str) {
    let root = TempDir::new().unwrap();
    let directories = [1, 2, 3].map(|id| {
        unpack(&format!("{release}/node-{id}.tar.gz"), root.path());
        root.path().join(format!("node-{id}"))
    });
    let listed = expected(&format!("{release}/expected.json"))["keys"].take();
    let pair = |key: &serde_json::Value| {
        (key["key"].as_str().unwrap().to_owned(), serde_json::from_value(key.clone()).unwrap())
    };
    let wanted: store::Keys = listed.as_array().unwrap().iter().map(pair).collect();
    assert_eq!(keys_of(&directories).await, [wanted.clone(), wanted.clone(), wanted]);
}

#[tokio::test]
async fn nodes_of_b0c71e6_start_with_all_keys_and_versions() {
    check_nodes_of("b0c71e6").await;
}

#[tokio::test]
async fn nodes_of_d62c3969_start_with_all_keys_and_versions() {
    check_nodes_of("d62c3969").await;
}

#[tokio::test]
async fn nodes_of_ef7c1de1_start_with_all_keys_and_versions() {
    check_nodes_of("ef7c1de1").await;
}

#[tokio::test]
async fn nodes_of_6c73b5b3_start_with_all_keys_and_versions() {
    check_nodes_of("6c73b5b3").await;
}

#[tokio::test]
async fn nodes_of_6c73b5b3_start_with_all_keys_and_versions_after_a_forced_bootstrap() {
    check_nodes_of("6c73b5b3-recovered").await;
}

/// The member has a checkpoint, later commands, a session, and a job that is held for an hour.
#[tokio::test]
async fn a_stopped_and_a_killed_member_of_d62c3969_start_with_their_stores() {
    let unpacked = TempDir::new().unwrap();
    unpack("d62c3969/jobs-d62c3969.tar.gz", unpacked.path());
    for root in ["stopped", "killed"].map(|name| unpacked.path().join(name)) {
        let mut expected: Value =
            serde_json::from_slice(&std::fs::read(root.join("expected.json")).unwrap()).unwrap();
        let answers: Vec<(jobs::Query, jobs::Answer)> = from_value(expected["answers"].take()).unwrap();
        let (request, command) = from_value(expected["retry"][0]["Do"].take()).unwrap();
        let reply: jobs::Reply = from_value(expected["retry"][1].take()).unwrap();

        let store = Redb::open(root.join("1.redb"), jobs::Queue).unwrap();
        let node = Node::start(configs(&[root.join("1")]).remove(0), OnDisk(store)).await.unwrap();
        let client = node.client().with_timeout(Duration::from_secs(60));
        client.query(jobs::Query::Stats).await.unwrap();
        assert_eq!(node.propose_in(request, command).await.unwrap(), reply);
        assert_eq!(answers.len(), 84);
        for (query, answer) in &answers {
            assert_eq!(client.query(query.clone()).await.unwrap(), *answer, "{query:?}");
        }

        // The replicated time continues from where it was.
        let deadline = answers.iter().find_map(|(_, answer)| {
            let jobs::Answer::Job(Some(job)) = answer else { return None };
            job.held.map(|(_, until)| until)
        });
        let taken =
            client.propose(jobs::Command::Take { queue: "queue 0".into(), hide_ms: 1 }).await.unwrap();
        let jobs::Reply::Taken { at, .. } = taken else { panic!("{taken:?}") };
        assert!(deadline.unwrap().since(at) <= Duration::from_secs(3_600));
        node.shutdown().await;
    }
}

/// On real files. `crashes` has the losses of power.
#[tokio::test]
async fn a_start_whose_disk_fails_at_any_operation_of_the_migration_is_followed_by_one_that_works() {
    let early = Early::unpack("three-nodes");
    let before = verified(&early.node(1));
    let mut failures = 0;
    loop {
        let copy = TempDir::new().unwrap();
        for file in std::fs::read_dir(early.node(1)).unwrap().map(Result::unwrap) {
            std::fs::copy(file.path(), copy.path().join(file.file_name())).unwrap();
        }
        let mut config = configs(&[copy.path().to_owned(), PathBuf::new(), PathBuf::new()]).remove(0);
        config.disk.faults.fail_at(failures + 1, failures % 2 == 0);
        if let Ok(node) = Node::start(config.clone(), Store::default()).await {
            node.shutdown().await;
            break;
        }
        assert_eq!((config.disk.faults.failures(), config.disk.faults.tried_after_failure()), (1, 0));
        failures += 1;
        config.disk.faults = Faults::default();
        Node::start(config, Store::default()).await.unwrap().shutdown().await;
        let after = verified(copy.path());
        assert_eq!((after.snapshot(), after.entries()), (before.snapshot(), before.entries()), "{failures}");
        let members = std::fs::read_to_string(copy.path().join("members")).unwrap();
        assert!(members.contains("feature-level 0") && !copy.path().join("migration").exists(), "{failures}");
    }
    println!("{failures} operations failed, one at a time");
    assert!(failures > 25, "a recovery alone has half as many");
}

//! A user's commands, responses and state get new fields from one release to the next.

use std::collections::BTreeMap;
use std::path::Path;

use raft_core::replica::{ReplayError, Replayed, StopReason as ReplicaStop};
use raft_net::{
    ClientError, Format, Node, NodeConfig, NodeId, Plain, PlainMachine, Refused, ReplicaConfig,
    SessionRequest, StopReason, Versioned, directory, replay_directory,
};
use raft_net_support::nodes::Cluster;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct StoreV1(BTreeMap<String, u64>);

#[derive(Clone, Debug, Serialize, Deserialize)]
struct PutV1 {
    key: String,
    value: u64,
}

impl PlainMachine for StoreV1 {
    type Command = PutV1;
    /// The value before.
    type Response = Option<u64>;
    type Query = ();
    type Answer = usize;

    fn apply(&mut self, PutV1 { key, value }: PutV1) -> Option<u64> {
        self.0.insert(key, value)
    }

    fn query(&self, (): ()) -> usize {
        self.0.len()
    }
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Put {
    key: String,
    value: u64,
    ttl: Option<u64>,
}

impl Versioned for Put {
    type Previous = PutV1;
    const PREVIOUS: Format<PutV1> = Format::FIRST;

    fn upgrade(PutV1 { key, value }: PutV1) -> Put {
        Put { key, value, ttl: None }
    }

    fn downgrade(&self) -> Option<PutV1> {
        Some(PutV1 { key: self.key.clone(), value: self.value })
    }
}

/// The value before, and its time to live.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Before(Option<u64>, Option<u64>);

impl Versioned for Before {
    type Previous = Option<u64>;
    const PREVIOUS: Format<Option<u64>> = Format::FIRST;

    fn upgrade(value: Option<u64>) -> Before {
        Before(value, None)
    }

    fn downgrade(&self) -> Option<Option<u64>> {
        Some(self.0)
    }
}

/// The second release. Its author has forgotten the format with the number `FORGOTTEN`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Store<const FORGOTTEN: u8 = 0>(BTreeMap<String, (u64, Option<u64>)>);

impl<const FORGOTTEN: u8> Versioned for Store<FORGOTTEN> {
    type Previous = StoreV1;
    const PREVIOUS: Format<StoreV1> = Format::FIRST;

    fn upgrade(StoreV1(values): StoreV1) -> Self {
        Store(values.into_iter().map(|(key, value)| (key, (value, None))).collect())
    }

    fn downgrade(&self) -> Option<StoreV1> {
        Some(StoreV1(self.0.iter().map(|(key, (value, _))| (key.clone(), *value)).collect()))
    }
}

impl<const FORGOTTEN: u8> PlainMachine for Store<FORGOTTEN> {
    type Command = Put;
    type Response = Before;
    type Query = String;
    type Answer = Option<(u64, Option<u64>)>;
    const COMMANDS: Format<Put> = if FORGOTTEN == 1 { Format::FIRST } else { Format::VERSIONED };
    const RESPONSES: Format<Before> = if FORGOTTEN == 2 { Format::FIRST } else { Format::VERSIONED };
    const STATE: Format<Self> = if FORGOTTEN == 3 { Format::FIRST } else { Format::VERSIONED };

    fn apply(&mut self, Put { key, value, ttl }: Put) -> Before {
        self.0.insert(key, (value, ttl)).map_or(Before(None, None), |(value, ttl)| Before(Some(value), ttl))
    }

    fn query(&self, key: String) -> Self::Answer {
        self.0.get(&key).copied()
    }
}

fn put(key: &str, value: u64, ttl: Option<u64>) -> Put {
    Put { key: key.to_owned(), value, ttl }
}

/// The members compare their states after each entry, and a long key causes a snapshot.
fn config(cluster: &Cluster, id: u64) -> NodeConfig {
    let mut config = cluster.config(NodeId(id));
    (config.replica.digest_every, config.replica.snapshot_after_bytes) = (1, 10_000);
    config
}

async fn first_release(cluster: &Cluster, id: u64) -> Node<Plain<StoreV1>> {
    Node::start(config(cluster, id), Plain::default()).await.unwrap()
}

async fn second_release(cluster: &Cluster, id: u64) -> Node<Plain<Store>> {
    Node::start(config(cluster, id), Plain::default()).await.unwrap()
}

/// A directory of the first release, with a snapshot that has a stored response, and a command after it. Returns that response's request.
async fn stored_by_first_release(cluster: &Cluster) -> SessionRequest {
    let node = first_release(cluster, 1).await;
    let (client, put) = (node.client(), |key: &str, value| PutV1 { key: key.to_owned(), value });
    client.propose(put("a", 1)).await.unwrap();
    let request = SessionRequest { session: node.open_session().await.unwrap(), sequence: 1, unanswered: 1 };
    assert_eq!(node.propose_in(request, put("a", 2)).await, Ok(Some(1)));
    client.propose(put(&"k".repeat(10_000), 3)).await.unwrap();
    node.watch_status().wait_for(|status| status.disk.snapshots > 0).await.unwrap();
    client.propose(put("b", 4)).await.unwrap();
    node.shutdown().await;
    request
}

#[tokio::test]
async fn the_next_release_reads_log_snapshot_and_responses_and_its_own_ones_too() {
    let cluster = Cluster::initialised(1);
    let request = stored_by_first_release(&cluster).await;

    let node = second_release(&cluster, 1).await;
    let client = node.client();
    assert_eq!(client.query(String::from("b")).await, Ok(Some((4, None))));
    assert_eq!(node.propose_in(request, put("a", 2, None)).await, Ok(Before(Some(1), None)), "a retry");
    assert_eq!(client.propose(put("a", 5, Some(60))).await, Ok(Before(Some(2), None)));
    let request = SessionRequest { sequence: 2, ..request };
    assert_eq!(node.propose_in(request, put("a", 6, Some(70))).await, Ok(Before(Some(5), Some(60))));
    client.propose(put(&"l".repeat(10_000), 7, None)).await.unwrap();
    node.watch_status().wait_for(|status| status.disk.snapshots > 0).await.unwrap();
    client.propose(put("c", 8, Some(80))).await.unwrap();
    node.shutdown().await;

    let node = second_release(&cluster, 1).await;
    assert_eq!(node.client().query(String::from("a")).await, Ok(Some((6, Some(70)))));
    assert_eq!(node.client().query(String::from("c")).await, Ok(Some((8, Some(80)))));
    assert_eq!(node.propose_in(request, put("a", 6, Some(70))).await, Ok(Before(Some(5), Some(60))));
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn two_releases_share_a_cluster_until_a_command_needs_the_new_one() {
    let cluster = Cluster::initialised(3);
    let (one, two) = (second_release(&cluster, 1).await, second_release(&cluster, 2).await);
    let client = one.client();
    client.propose(put("a", 1, None)).await.unwrap();
    // It joins a cluster that has a leader, so it does not lead.
    let old = first_release(&cluster, 3).await;
    assert_eq!(old.client().propose(PutV1 { key: String::from("a"), value: 2 }).await, Ok(Some(1)));
    assert_eq!(client.propose(put("b", 3, None)).await, Ok(Before(None, None)));
    assert_eq!(old.client().query(()).await, Ok(2));

    let began = std::time::Instant::now();
    let pause = async || {
        assert!(began.elapsed().as_secs() < 60, "no handover");
        tokio::time::sleep(std::time::Duration::from_millis(200)).await;
    };

    // An old leader lets no command into the log that it can't read.
    while old.status().raft.leader.is_none_or(|leader| leader.id != NodeId(3)) {
        let _ =
            tokio::join!(one.transfer_leadership(Some(NodeId(3))), two.transfer_leadership(Some(NodeId(3))));
        pause().await;
    }
    assert_eq!(client.propose(put("b", 4, Some(60))).await, Err(ClientError::Refused(Refused::Unencodable)));

    // An old follower stops before it, and goes on in the new release.
    while old.status().raft.leader.is_none_or(|leader| leader.id == NodeId(3)) {
        let _ = old.transfer_leadership(None).await;
        pause().await;
    }
    client.propose(put("b", 4, Some(60))).await.unwrap();
    let reason = old.stopped().await;
    assert!(matches!(reason, StopReason::Replica(ReplicaStop::Undecodable { .. })), "{reason}");
    let three = second_release(&cluster, 3).await;
    assert_eq!(three.client().query(String::from("b")).await, Ok(Some((4, Some(60)))));
    for node in [one, two, three] {
        assert_eq!((node.status().safety_broken, node.status().stopped), (Vec::new(), None));
        node.shutdown().await;
    }
}

fn replay<const FORGOTTEN: u8>(path: &Path) -> Result<Replayed<Plain<Store<FORGOTTEN>>>, ReplayError> {
    replay_directory(&directory::journal_files(path).unwrap(), Plain::default(), &ReplicaConfig::default())
}

fn files(path: &Path) -> BTreeMap<std::path::PathBuf, Vec<u8>> {
    let paths = std::fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path());
    paths.map(|path| (path.clone(), std::fs::read(path).unwrap())).collect()
}

#[tokio::test]
async fn a_replay_needs_no_keys_changes_nothing_and_names_each_format_that_is_forgotten() {
    let cluster = Cluster::initialised(1);
    stored_by_first_release(&cluster).await;
    let path = cluster.directory(NodeId(1));
    for name in ["private-key", "private-key.copy"] {
        std::fs::remove_file(path.join(name)).unwrap();
    }
    let before = files(&path);

    let replayed = replay::<0>(&path).unwrap();
    assert_eq!((replayed.snapshot.is_some(), replayed.responses, replayed.commands), (true, 2, 1));
    assert_eq!([&replayed.state.0.0["a"], &replayed.state.0.0["b"]], [&(2, None), &(4, None)]);
    assert!(files(&path) == before);

    let errors = [replay::<1>(&path).err(), replay::<2>(&path).err(), replay::<3>(&path).err()];
    for (error, role) in errors.into_iter().zip(["command", "response", "state"]) {
        let error = error.expect(role).to_string();
        assert!(
            error.contains(&format!("its {role} type differs")) && error.ends_with("`Format::VERSIONED`"),
            "{error}"
        );
    }
}

#[test]
fn the_listings_of_the_manual_are_code_of_this_file() {
    let (page, code) = (include_str!("../../../docs/how-to/state-machines.md"), include_str!("versions.rs"));
    let start = "<!-- From raft-net/tests/node/versions.rs -->\n```rust\n";
    let listing = page.split(start).nth(1).and_then(|rest| rest.split_once("```")).unwrap().0;
    assert!(code.contains(listing), "{listing}");
}

//! A forced bootstrap asks the members that still run.

use std::assert_matches;
use std::path::PathBuf;
use std::time::Duration;

use raft_net::directory::{self, Alive};
use raft_net::{DirectoryError, NodeConfig, NodeId, Span};
use raft_net_support::nodes::{Cluster, List};
use raft_net_support::over_each_transport;
use raft_net_support::transports::Over;
use raft_net_support::waiting::until;

over_each_transport!(a_tool_without_settings_finds_a_live_cluster_and_does_not_disturb_it);

const ONE: NodeId = NodeId(1);

/// Each member has the line `a`.
async fn started(over: Over, count: u64) -> Cluster {
    let mut cluster = Cluster::initialised_over(over, count);
    cluster.election_timeout = Some(Span::from_millis(500));
    cluster.start_all().await;
    cluster.nodes[&ONE].client().propose("a".into()).await.unwrap();
    for node in cluster.nodes.values() {
        node.client().query(()).await.unwrap();
    }
    cluster
}

async fn stop(cluster: &mut Cluster, ids: impl IntoIterator<Item = u64>) {
    for id in ids {
        cluster.nodes.remove(&NodeId(id)).unwrap().shutdown().await;
    }
}

fn copy_of(cluster: &Cluster, id: NodeId) -> PathBuf {
    let copy = cluster.root.path().join("copy");
    std::fs::create_dir(&copy).unwrap();
    for file in std::fs::read_dir(cluster.directory(id)).unwrap().map(Result::unwrap) {
        std::fs::copy(file.path(), copy.join(file.file_name())).unwrap();
    }
    copy
}

#[track_caller]
fn alive<T>(result: Result<T, DirectoryError>) -> Alive {
    match result.err() {
        Some(DirectoryError::ClusterAlive { alive, .. }) => alive,
        other => panic!("{other:?}"),
    }
}

async fn plan(config: NodeConfig) -> Result<directory::ForcedBootstrapPlan<List>, DirectoryError> {
    tokio::task::spawn_blocking(move || directory::plan_forced_bootstrap(&config, List::default()))
        .await
        .unwrap()
}

/// These nodes listen on all addresses, so the question crosses a socket although they are in this process.
async fn a_tool_without_settings_finds_a_live_cluster_and_does_not_disturb_it(over: Over) {
    let mut cluster = Cluster::initialised_over(over, 2);
    for id in [ONE, NodeId(2)] {
        let mut config = cluster.config(id);
        config.listen.set_ip([0, 0, 0, 0].into());
        cluster.nodes.insert(id, cluster.launch(config, List::default()).await.unwrap());
    }
    let client = cluster.nodes[&ONE].client();
    client.propose("a".into()).await.unwrap();
    let copy = copy_of(&cluster, ONE);
    let unknown = "0.0.0.0:0".parse().unwrap();
    let config = NodeConfig::new(copy, ONE, unknown, raft_net::secure::ClusterSecret::none().into());
    assert_eq!(alive(plan(config).await), Alive::Original(cluster.addresses[&ONE]));
    assert_eq!(client.propose("b".into()).await, Ok(2));
    assert!(cluster.nodes.values().all(|node| node.status().safety_broken.is_empty()));
}

/// The call blocks the runtime on which the other members run.
#[tokio::test]
async fn it_is_refused_beside_members_in_the_same_runtime() {
    let mut cluster = started(Over::Udp, 3).await;
    stop(&mut cluster, [1]).await;
    cluster.settled().await;
    let refused = directory::plan_forced_bootstrap(&cluster.config(ONE), List::default());
    assert_matches!(alive(refused), Alive::Leader(..));
}

#[tokio::test]
async fn it_is_refused_for_a_member_that_the_others_have_forgotten() {
    let mut cluster = started(Over::Udp, 3).await;
    stop(&mut cluster, [1]).await;
    until("it is removed", async || cluster.nodes[&NodeId(2)].remove_member(ONE).await.is_ok()).await;
    stop(&mut cluster, [2, 3]).await;
    for id in [2, 3] {
        cluster.start(NodeId(id)).await;
    }
    assert_matches!(alive(plan(cluster.config(ONE)).await), Alive::Leader(..));
}

#[tokio::test]
async fn it_is_refused_if_a_member_has_returned_since_the_plan() {
    let mut cluster = started(Over::Udp, 3).await;
    cluster.stop_all().await;
    let planned = plan(cluster.config(ONE)).await.unwrap();
    cluster.start(NodeId(2)).await;
    let performed = tokio::task::spawn_blocking(|| planned.perform(Duration::ZERO)).await.unwrap();
    assert_eq!(alive(performed), Alive::Majority(vec![NodeId(2)]));
    cluster.start(ONE).await;
    assert_eq!(cluster.nodes[&ONE].client().propose("b".into()).await, Ok(2));
}

#[tokio::test]
async fn it_works_beside_a_minority_that_still_runs() {
    let mut cluster = started(Over::Udp, 4).await;
    stop(&mut cluster, [1, 3, 4]).await;
    until("the leader is given up", async || cluster.nodes[&NodeId(2)].status().raft.leader.is_none()).await;
    let planned = plan(cluster.config(ONE)).await.unwrap();
    stop(&mut cluster, [2]).await;
    planned.perform(Duration::ZERO).unwrap();
    cluster.start(ONE).await;
    assert_eq!(cluster.nodes[&ONE].client().query(()).await.unwrap(), ["a"]);
}

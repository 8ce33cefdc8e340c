//! Requests, jobs and replies pass between the threads in lists. None may be lost or mixed up on the way.

use raft_net::{Plain, PlainMachine};
use raft_net_groups::{GroupNode, Seat};
use raft_net_support::nodes::Cluster;
use serde::{Deserialize, Serialize};
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinSet;

use crate::site::{at, config, launch};

/// It does not say `IS_QUICK`, so each command needs a job.
#[derive(Clone, Serialize, Deserialize)]
struct Counter(u64);

impl PlainMachine for Counter {
    type Command = ();
    type Response = u64;
    type Query = ();
    type Answer = u64;

    fn apply(&mut self, (): ()) -> u64 {
        self.0 += 1;
        self.0
    }

    fn query(&self, (): ()) -> u64 {
        self.0
    }
}

async fn start(cluster: &Cluster, requests_max: usize) -> GroupNode<Plain<Counter>> {
    let mut config = config(cluster, 1);
    config.root.requests_max = requests_max;
    config.options.replica.snapshot_after_bytes = 1 << 20;
    launch(cluster, config, |seat: &Seat| Plain(Counter(1_000 * seat.tag))).await.unwrap().0
}

/// There are more groups than fit into the processor's cache, and more callers than the queue has room for.
#[tokio::test]
async fn each_of_many_callers_gets_its_own_responses() {
    let cluster = Cluster::initialised(1);
    let node = start(&cluster, 50).await;
    let mut callers = JoinSet::new();
    for tag in 0..100 {
        let node = node.clone();
        callers.spawn(async move {
            let group = at(&node, node.found(tag).await.unwrap().id());
            let client = group.connect();
            for count in (1_000 * tag..).step_by(2).take(10) {
                assert_eq!(client.propose(()).await.unwrap(), count + 1);
                assert_eq!(group.propose(()).await.unwrap(), count + 2);
                assert_eq!(client.query(()).await.unwrap(), count + 2);
            }
        });
    }
    callers.join_all().await;
    node.shutdown().await;
}

#[test]
fn replies_arrive_after_the_runtime_of_the_node_has_ended() {
    let runtime = || -> Runtime { Builder::new_current_thread().enable_all().build().unwrap() };
    let cluster = Cluster::initialised(1);
    let client = runtime().block_on(async {
        let node = start(&cluster, 50).await;
        let client = at(&node, node.found(0).await.unwrap().id()).connect();
        assert_eq!(client.propose(()).await.unwrap(), 1);
        client
    });
    assert_eq!(runtime().block_on(client.propose(())).unwrap(), 2);
}

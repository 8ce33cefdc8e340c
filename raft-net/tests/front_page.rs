//! The code on the first screen of the README. It is a program of its own because `Check` repeats a run in a new process, which would
//! inherit the sockets and locks of other tests.

use raft_net::{Node, NodeId, Plain, PlainMachine};
use raft_net_support::nodes::Cluster;
use raft_sim::Check;

#[derive(Clone, Debug, Default, serde::Serialize, serde::Deserialize)]
struct Counter(u64);

impl PlainMachine for Counter {
    type Command = u64;
    type Response = u64;
    type Query = ();
    type Answer = u64;

    fn apply(&mut self, amount: u64) -> u64 {
        self.0 += amount;
        self.0
    }

    fn query(&self, (): ()) -> u64 {
        self.0
    }
}

#[tokio::test]
async fn the_counter_runs_on_a_node_and_in_the_simulator() -> Result<(), Box<dyn std::error::Error>> {
    let cluster = Cluster::initialised(1);
    let config = cluster.config(NodeId(1));

    // raft-net, on tokio. `Counter` is your state: a serde type with `apply` and `query` methods.
    // `config` is a `NodeConfig`: this node's id, data directory, peer addresses and shared secret.
    let node = Node::start(config, Plain(Counter::default())).await?;
    let total = node.client().propose(5).await?; // the client retries; it is applied once
    assert_eq!(node.client().query(()).await?, total); // a linearizable read

    // raft-sim, in a test. The closures generate commands and queries; a violation panics.
    Check::plain(Counter::default(), |random| random.below(10), |_| ()).run();

    assert_eq!(total, 5);
    node.shutdown().await;
    Ok(())
}

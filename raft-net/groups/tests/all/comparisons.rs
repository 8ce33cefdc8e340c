//! The replicas of a group compare their states, also if the state machine has no digest.

use std::time::Duration;

use raft_net::snapshot::{Sink, Source, SourceError, read_value, write_value};
use raft_net::{Consistency, Index, StateMachine};
use raft_net_groups::{GroupNode, GroupsConfig, Seat};
use raft_net_support::nodes::Cluster;
use raft_net_support::waiting::until;

use crate::site::{at, launch};

/// A sum without a digest. `slip` is added to each command at this replica alone.
struct Sum {
    sum: u64,
    slip: u64,
}

impl StateMachine for Sum {
    type Command = u64;
    type Response = ();
    type Query = ();
    type Answer = u64;
    type Image = u64;

    fn apply(&mut self, _: Index, add: u64) {
        self.sum += add + self.slip;
    }

    fn query(&self, (): ()) -> u64 {
        self.sum
    }

    fn freeze(&self) -> u64 {
        self.sum
    }

    fn write(sum: &u64, out: &mut dyn Sink) {
        write_value(sum, out);
    }

    fn restore(input: &mut dyn Source) -> Result<Sum, SourceError> {
        Ok(Sum { sum: read_value(input)?, slip: 0 })
    }
}

async fn start(cluster: &Cluster, id: u64, sum: u64, slip: u64) -> GroupNode<Sum> {
    let config = GroupsConfig::new(cluster.config(raft_net::NodeId(id)));
    launch(cluster, config, move |_: &Seat| Sum { sum, slip }).await.unwrap().0
}

#[tokio::test]
async fn data_that_the_first_replica_opens_with_reaches_the_second() {
    let cluster = Cluster::initialised(2);
    let (one, two) = (start(&cluster, 1, 500, 0).await, start(&cluster, 2, 0, 0).await);
    let id = one.found(7).await.unwrap().id();
    at(&one, id).connect().propose(1).await.unwrap();
    let stale = until("the second replica has a sum", async || {
        let sum = at(&two, id).query((), Consistency::Stale).await;
        assert_ne!(sum, Ok(1), "the group never had that sum");
        sum == Ok(501)
    });
    tokio::join!(stale, two.enter(id, 7, None)).1.unwrap();
    assert_eq!(at(&two, id).connect().query(()).await, Ok(501));
    tokio::join!(one.shutdown(), two.shutdown());
}

#[tokio::test]
async fn a_wrong_replica_stops_after_a_single_write() {
    let cluster = Cluster::initialised(3);
    let nodes =
        [start(&cluster, 1, 0, 0).await, start(&cluster, 2, 0, 0).await, start(&cluster, 3, 0, 1).await];
    let id = nodes[0].found(7).await.unwrap().id();
    for node in &nodes[1..] {
        node.enter(id, 7, None).await.unwrap();
    }
    at(&nodes[0], id).connect().propose(5).await.unwrap();
    // Nothing wakes the group meanwhile.
    until("the wrong replica stops", async || nodes[2].figures().await.unwrap().replicas.running == 0).await;
    let wrong = nodes[2].group(id).with_timeout(Duration::from_secs(1));
    assert!(wrong.connect().query(()).await.is_err());
    assert_eq!(at(&nodes[1], id).connect().query(()).await, Ok(5));
    for node in &nodes {
        node.shutdown().await;
    }
}

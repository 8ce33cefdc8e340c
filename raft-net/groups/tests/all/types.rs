//! A program whose types would misread a shard's data does not serve that shard, and changes nothing.

use raft_net::{Plain, PlainMachine};
use raft_net_groups::Seat;
use raft_net_support::nodes::Cluster;
use serde::{Deserialize, Serialize};

use crate::site::{at, config, found, launch, start_all, stop_all, tokens};

/// `Tokens` with signed numbers.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Signed(Vec<i64>);

impl PlainMachine for Signed {
    type Command = i64;
    type Response = usize;
    type Query = ();
    type Answer = Vec<i64>;

    fn apply(&mut self, token: i64) -> usize {
        self.0.push(token);
        self.0.len() - 1
    }

    fn query(&self, (): ()) -> Vec<i64> {
        self.0.clone()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn shards_with_a_log_or_a_snapshot_of_other_types_are_refused() {
    let cluster = Cluster::initialised(1);
    let nodes = start_all(&cluster).await;
    // The second shard has enough commands for a snapshot.
    let shards = [(found(&nodes, 1).await, 1), (found(&nodes, 2).await, 40)];
    for (id, count) in shards {
        for _ in 0..count {
            at(&nodes[0], id).connect().propose(70).await.unwrap();
        }
    }
    stop_all(&nodes).await;

    let (wrong, _) =
        launch(&cluster, config(&cluster, 1), |_: &Seat| Plain(Signed::default())).await.unwrap();
    for (id, _) in shards {
        assert!(at(&wrong, id).connect().query(()).await.is_err());
        let refusal = at(&wrong, id).status().await.unwrap_err().to_string();
        assert!(refusal.contains("its command type differs"), "{refusal}");
    }
    wrong.shutdown().await;

    let nodes = start_all(&cluster).await;
    for (id, count) in shards {
        assert_eq!(tokens(&nodes[0], id).await, vec![70; count]);
    }
    stop_all(&nodes).await;
}

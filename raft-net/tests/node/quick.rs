//! State machines that promise to be quick, and are called by the event loop.

use std::thread;
use std::time::Duration;

use raft_net::{Consistency, Node, NodeId, Plain, PlainMachine, ProposeError, StopReason};
use raft_net_support::nodes::Cluster;
use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// Only a test that fails waits so long.
const PATIENCE: Duration = Duration::from_secs(60);

/// Counts its commands, and says whether it is called on the thread of the state machine.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Counter<const IS_QUICK: bool>(u64);

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
enum Call {
    Count,
    /// As `Count`, in a millisecond.
    Sleep,
    Panic,
}

impl<const IS_QUICK: bool> PlainMachine for Counter<IS_QUICK> {
    type Command = Call;
    type Response = (u64, bool);
    type Query = Call;
    type Answer = (u64, bool);
    const IS_QUICK: bool = IS_QUICK;

    fn apply(&mut self, call: Call) -> (u64, bool) {
        self.0 += 1;
        self.query(call)
    }

    fn query(&self, call: Call) -> (u64, bool) {
        match call {
            Call::Count => {}
            Call::Sleep => thread::sleep(Duration::from_millis(1)),
            Call::Panic => panic!("the test asks for it"),
        }
        (self.0, thread::current().name() == Some("raft-apply"))
    }
}

async fn start<const IS_QUICK: bool>(cluster: &Cluster) -> Node<Plain<Counter<IS_QUICK>>> {
    let mut config = cluster.config(NodeId(1));
    (config.replica.snapshot_after_bytes, config.replica.snapshot_after_percent) = (1, 0);
    let node = Node::start(config, Plain(Counter::default())).await.unwrap();
    node.client().propose(Call::Count).await.unwrap();
    node
}

#[tokio::test]
async fn only_a_quick_one_is_called_by_the_event_loop_and_both_read_the_same_directory() {
    let cluster = Cluster::initialised(1);
    let node = start::<false>(&cluster).await;
    assert_eq!(node.propose(Call::Count).await, Ok((2, true)));
    let has_snapshot = async {
        while node.fresh_status().await.disk.snapshots == 0 {
            sleep(Duration::from_millis(5)).await;
        }
    };
    timeout(PATIENCE, has_snapshot).await.unwrap();
    node.shutdown().await;

    let node = start::<true>(&cluster).await;
    assert_eq!(node.propose(Call::Count).await, Ok((4, false)));
    for consistency in [Consistency::Linearizable, Consistency::Stale] {
        assert_eq!(node.query(Call::Count, consistency).await, Ok((4, false)));
    }
    assert_eq!(node.inspect(Call::Count).await.unwrap().0, (4, false));
    node.shutdown().await;
}

#[tokio::test]
async fn many_quick_calls_at_once_do_not_keep_the_event_loop() {
    let cluster = Cluster::initialised(1);
    let node = start::<true>(&cluster).await;
    let (mut commands, mut queries) = (JoinSet::new(), JoinSet::new());
    for node in vec![node.clone(); 100] {
        commands.spawn(async move { node.propose(Call::Sleep).await.unwrap().1 });
    }
    assert!(commands.join_all().await.contains(&true), "the thread takes some");
    for node in vec![node.clone(); 100] {
        queries.spawn(async move { node.query(Call::Sleep, Consistency::Stale).await.unwrap().1 });
    }
    assert!(queries.join_all().await.contains(&true), "the thread takes some");
    node.shutdown().await;
}

#[tokio::test]
async fn a_panic_stops_the_node_and_frees_its_directory() {
    let cluster = Cluster::initialised(1);
    let node = start::<true>(&cluster).await;
    assert!(node.query(Call::Panic, Consistency::Stale).await.is_err());
    assert_eq!(node.stopped().await, StopReason::Broken);

    let node = start::<true>(&cluster).await;
    assert_eq!(node.propose(Call::Panic).await, Err(ProposeError::UnknownOutcome));
    assert_eq!(node.stopped().await, StopReason::Broken);
}

/// The next version of `Counter`, which refuses the command that made it panic.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Corrected(u64);

impl PlainMachine for Corrected {
    type Command = Call;
    type Response = (u64, bool);
    type Query = ();
    type Answer = u64;

    fn apply(&mut self, call: Call) -> (u64, bool) {
        self.0 += u64::from(!matches!(call, Call::Panic));
        (self.0, false)
    }

    fn query(&self, (): ()) -> u64 {
        self.0
    }
}

/// Follows "A command panics on every node" in docs/how-to/operations.md.
#[tokio::test]
async fn a_command_that_panics_stops_each_restart_until_the_program_is_corrected() {
    let cluster = Cluster::initialised(1);
    let node = start::<false>(&cluster).await;
    assert_eq!(node.propose(Call::Panic).await, Err(ProposeError::UnknownOutcome));
    assert_eq!(node.stopped().await, StopReason::Broken);

    let node = Node::start(cluster.config(NodeId(1)), Plain(Counter::<false>::default())).await.unwrap();
    assert_eq!(timeout(PATIENCE, node.stopped()).await, Ok(StopReason::Broken));

    let node = Node::start(cluster.config(NodeId(1)), Plain(Corrected::default())).await.unwrap();
    assert_eq!(node.client().propose(Call::Count).await.unwrap().0, 2, "the first command is kept");
    node.shutdown().await;
}

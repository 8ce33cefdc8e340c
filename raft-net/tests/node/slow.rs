//! State machines that do not return, on all nodes at once. The nodes commit and vote meanwhile.

use std::sync::{Condvar, Mutex};
use std::time::Duration;

use raft_net::snapshot::{Sink, Source, SourceError, read_value, write_value};
use raft_net::{
    Consistency, FeedError, Index, Limit, Node, NodeId, NodeStatus, ProposeError, Refused, Span, StateMachine,
};
use raft_net_support::nodes::Cluster;
use serde::{Deserialize, Serialize};
use tokio::time::{sleep, timeout};

/// Only a test that fails waits so long.
const PATIENCE: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
enum Call {
    Apply,
    Query,
    Freeze,
    Restore,
}

/// The kind of call that waits, and how many wait.
struct Gate(Mutex<(Option<Call>, usize)>, Condvar);

/// One for each test. They are static, since `restore` has nothing but the bytes of a snapshot.
static GATES: [Gate; 6] = [const { Gate(Mutex::new((None, 0)), Condvar::new()) }; 6];

impl Gate {
    fn close(&self, call: Call) {
        *self.0.lock().unwrap() = (Some(call), 0);
    }

    fn open(&self) {
        self.0.lock().unwrap().0 = None;
        self.1.notify_all();
    }

    fn pass(&self, call: Call) {
        let mut state = self.0.lock().unwrap();
        state.1 += usize::from(state.0 == Some(call));
        drop(self.1.wait_timeout_while(state, PATIENCE * 2, |state| state.0 == Some(call)));
    }

    fn waiting(&self) -> usize {
        self.0.lock().unwrap().1
    }
}

/// Counts its commands.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Gated {
    gate: usize,
    count: u64,
}

impl StateMachine for Gated {
    type Command = ();
    type Response = u64;
    type Query = ();
    type Answer = u64;
    type Image = Gated;
    /// A trial would wait at the gate too.
    const READ_BACK_BYTES_MAX: u64 = 0;

    fn apply(&mut self, _: Index, (): ()) -> u64 {
        GATES[self.gate].pass(Call::Apply);
        self.count += 1;
        self.count
    }

    fn query(&self, (): ()) -> u64 {
        GATES[self.gate].pass(Call::Query);
        self.count
    }

    fn freeze(&self) -> Gated {
        GATES[self.gate].pass(Call::Freeze);
        self.clone()
    }

    fn write(image: &Gated, out: &mut dyn Sink) {
        write_value(image, out);
    }

    fn restore(input: &mut dyn Source) -> Result<Gated, SourceError> {
        read_value(input).inspect(|state: &Gated| GATES[state.gate].pass(Call::Restore))
    }
}

struct Nodes {
    cluster: Cluster,
    gate: usize,
    all: Vec<Node<Gated>>,
}

impl Nodes {
    /// Three nodes that take a snapshot after each entry, and have applied one command.
    async fn started(gate: usize) -> Nodes {
        let mut nodes = Nodes { cluster: Cluster::initialised(3), gate, all: Vec::new() };
        nodes.start().await;
        nodes.leader().await.propose(()).await.unwrap();
        let last = nodes.leader().await.fresh_status().await.raft.last;
        nodes.until("snapshots of all", |status| status.raft.snapshot >= last).await;
        nodes
    }

    async fn start(&mut self) {
        for id in (1..=3).map(NodeId) {
            let mut config = self.cluster.config(id);
            (config.replica.snapshot_after_bytes, config.replica.snapshot_after_percent) = (1, 0);
            // Nothing is refused or given up, however busy this machine is.
            config.replica.raft.proposal_timeout = Span::from_millis(600_000);
            self.all.push(Node::start(config, Gated { gate: self.gate, count: 0 }).await.unwrap());
        }
    }

    async fn stop(&mut self) {
        for node in self.all.drain(..) {
            node.shutdown().await;
        }
    }

    async fn until(&self, what: &str, holds: impl Fn(&NodeStatus) -> bool) {
        eventually(what, || self.all.iter().all(|node| holds(&node.status())).then_some(())).await;
    }

    /// The node that all follow.
    async fn leader(&self) -> &Node<Gated> {
        let is_followed = |leader: &&Node<Gated>| {
            self.all.iter().all(|node| node.status().raft.leader == Some(leader.status().raft.member))
        };
        eventually("a leader", || self.all.iter().find(is_followed)).await
    }

    /// With all state machines at the gate, commands are committed in the same term, and another leader is elected on request. Then
    /// the gate opens, and the commands are answered.
    async fn check_life_goes_on(mut self, commands_before: u64) {
        let gate = &GATES[self.gate];
        eventually("all are at the gate", || (gate.waiting() == 3).then_some(())).await;
        let leader = self.leader().await;
        let before = leader.fresh_status().await.raft;
        let clients: Vec<_> = self.all.iter().map(propose).collect();
        self.until("three commits", |status| status.raft.commit.0 >= before.last.index.0 + 3).await;
        for node in &self.all {
            let status = node.fresh_status().await.raft;
            assert_eq!((status.term, status.leader), (before.term, before.leader));
            assert!(status.applied <= before.last.index);
        }
        leader.transfer_leadership(None).await.unwrap();
        self.until("votes", |status| status.raft.term > before.term && status.raft.leader.is_some()).await;
        assert!(clients.iter().all(|client| !client.is_finished()));

        gate.open();
        let mut counts = Vec::new();
        for client in clients {
            counts.push(client.await.unwrap().unwrap() - commands_before);
        }
        counts.sort_unstable();
        assert_eq!(counts, [1, 2, 3]);
        self.stop().await;
    }
}

fn propose(node: &Node<Gated>) -> tokio::task::JoinHandle<Result<u64, ProposeError>> {
    let node = node.clone();
    tokio::spawn(async move { node.propose(()).await })
}

async fn eventually<T>(what: &str, mut attempt: impl FnMut() -> Option<T>) -> T {
    let wait = async {
        loop {
            match attempt() {
                Some(found) => return found,
                None => sleep(Duration::from_millis(10)).await,
            }
        }
    };
    timeout(PATIENCE, wait).await.unwrap_or_else(|_| panic!("never: {what}"))
}

#[tokio::test]
async fn nodes_commit_and_vote_during_apply() {
    let nodes = Nodes::started(0).await;
    GATES[0].close(Call::Apply);
    let first = propose(nodes.leader().await);
    nodes.check_life_goes_on(2).await;
    assert_eq!(first.await.unwrap(), Ok(2));
}

#[tokio::test]
async fn nodes_commit_and_vote_during_query() {
    let nodes = Nodes::started(1).await;
    GATES[1].close(Call::Query);
    let kinds = [Consistency::Linearizable, Consistency::Stale, Consistency::Stale];
    let ask = |(node, kind): (Node<Gated>, _)| tokio::spawn(async move { node.query((), kind).await });
    let queries: Vec<_> = nodes.all.iter().cloned().zip(kinds).map(ask).collect();
    nodes.check_life_goes_on(1).await;
    // The time of the linearizable one may be over.
    for query in queries.into_iter().skip(1) {
        assert_eq!(query.await.unwrap(), Ok(1));
    }
}

#[tokio::test]
async fn nodes_commit_and_vote_during_freeze() {
    let nodes = Nodes::started(2).await;
    GATES[2].close(Call::Freeze);
    assert_eq!(nodes.leader().await.propose(()).await, Ok(2));
    nodes.check_life_goes_on(2).await;
}

#[tokio::test]
async fn nodes_commit_and_vote_during_restore() {
    let mut nodes = Nodes::started(3).await;
    nodes.stop().await;
    GATES[3].close(Call::Restore);
    nodes.start().await;
    nodes.check_life_goes_on(1).await;
}

#[tokio::test]
async fn commands_are_refused_while_the_state_machine_hangs_and_taken_afterwards() {
    let cluster = Cluster::initialised(1);
    let mut config = cluster.config(NodeId(1));
    config.replica.raft.proposal_timeout = Span::from_millis(2_000);
    let node = Node::start(config, Gated { gate: 4, count: 0 }).await.unwrap();
    let client = node.client().with_timeout(PATIENCE);
    assert_eq!(client.propose(()).await, Ok(1));
    GATES[4].close(Call::Apply);
    let (mut tries, busy) = (Vec::new(), Err(ProposeError::Refused(Refused::Busy(Limit::Proposals))));
    while tries.len() < 600 {
        let mut next = propose(&node);
        match timeout(Duration::from_millis(100), &mut next).await {
            Ok(outcome) if outcome.as_ref().unwrap() == &busy => break,
            Ok(outcome) => panic!("{outcome:?}"),
            Err(_) => tries.push(next),
        }
    }
    assert!(tries.len() < 600, "nothing was refused");
    GATES[4].open();
    let mut taken = 0;
    for waiting in tries {
        taken += u64::from(waiting.await.unwrap() != busy);
    }
    assert_eq!(client.propose(()).await, Ok(taken + 2), "a refused command has no effect");
    node.shutdown().await;
}

#[tokio::test]
async fn the_feed_of_a_removed_member_waits_for_its_state_machine() {
    let mut nodes = Nodes::started(5).await;
    let leader = nodes.leader().await;
    let id = |node: &Node<Gated>| node.status().raft.member.id;
    let leaving = nodes.all.iter().find(|node| id(node) != id(leader)).unwrap();
    let (mut feed, asked) = (leaving.feed(leaving.status().raft.applied.next()), leaving.clone());
    GATES[5].close(Call::Query);
    tokio::spawn(async move { asked.inspect(()).await });
    eventually("it is at the gate", || (GATES[5].waiting() == 1).then_some(())).await;
    leader.propose(()).await.unwrap();
    leader.remove_member(id(leaving)).await.unwrap();
    eventually("it knows", || leaving.status().is_removed.then_some(())).await;
    assert!(timeout(Duration::from_millis(100), feed.next()).await.is_err());
    GATES[5].open();
    timeout(PATIENCE, feed.next()).await.unwrap().unwrap();
    assert_eq!(timeout(PATIENCE, feed.next()).await.unwrap(), Err(FeedError::Removed));
    nodes.stop().await;
}

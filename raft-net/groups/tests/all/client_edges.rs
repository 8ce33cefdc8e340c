//! The promises of the shared client, at the points where a multi-Raft group differs from a single node.

use std::assert_matches;
use std::pin::Pin;
use std::sync::{Arc, Barrier};
use std::task::{Context, Waker};
use std::time::Duration;

use raft_core::{Incarnation, Member, Target};
use raft_net::{ClientError, Freshness, MemberError, NodeId, directory};
use raft_net_support::nodes::Cluster;
use raft_net_support::waiting::until;
use tokio::time::{sleep, timeout};

use crate::site::{Node, QUERY_HOOKS, at, config, empty, found, launch, start_all, stop_all};

/// A member that no node has a replica for, so it never catches up.
const ABSENT: Member = Member { id: NodeId(9), incarnation: Incarnation(9) };

/// The first tokens of the groups that have hooks. No other test uses them.
const NEIGHBOUR: u64 = 1 << 60;
const READER: u64 = NEIGHBOUR + 1;
const HUNG: u64 = NEIGHBOUR + 2;

/// The next query of a group waits at the barrier twice: to say that it has begun, and to be released.
fn gate_next_query(first_token: u64) -> Arc<Barrier> {
    let gate = Arc::new(Barrier::new(2));
    let inner = Arc::clone(&gate);
    QUERY_HOOKS.lock().unwrap().push((first_token, Box::new(move || _ = (inner.wait(), inner.wait()))));
    gate
}

/// Sends the request of a call, without waiting for its result.
fn begin<F: Future>(call: F) -> Pin<Box<F>> {
    let mut call = Box::pin(call);
    assert!(call.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
    call
}

async fn has_learner(node: &Node, id: raft_net_groups::GroupId) -> bool {
    node.group(id).status().await.unwrap().configuration.learners.iter().next().is_some()
}

#[tokio::test]
async fn a_read_after_an_index_has_that_index_if_it_is_applied_in_place_meanwhile() {
    let cluster = Cluster::initialised(1);
    let (node, _) = launch(&cluster, config(&cluster, 1), empty).await.unwrap();
    let [other, group] = [node.found(0).await, node.found(1).await].map(|it| at(&node, it.unwrap().id()));
    let (neighbour, client) = (other.connect(), group.connect());
    neighbour.propose(NEIGHBOUR).await.unwrap();
    client.propose(READER).await.unwrap();
    let next = client.applied().await.unwrap().next();

    // The event loop is held, so that the next two requests share a round.
    let loop_gate = gate_next_query(NEIGHBOUR);
    let _held = begin(neighbour.read((), Freshness::Any));
    loop_gate.wait();
    // The first one uses up the time of that round, so the second one runs on another thread.
    QUERY_HOOKS.lock().unwrap().push((NEIGHBOUR, Box::new(|| std::thread::sleep(Duration::from_millis(20)))));
    let _slow = begin(neighbour.read((), Freshness::Any));
    let query_gate = gate_next_query(READER);
    let read = begin(client.read((), Freshness::After(next)));
    loop_gate.wait();
    query_gate.wait();

    let write = begin(client.propose(0));
    until("the command is committed", async || group.status().await.unwrap().raft.commit >= next).await;
    query_gate.wait();
    write.await.unwrap();
    assert_eq!(client.applied().await, Ok(next));
    assert_eq!(read.await, Ok(vec![READER, 0]));
}

#[tokio::test]
#[ignore = "slow; CI runs it"]
async fn a_read_within_an_age_needs_no_majority_after_the_group_was_idle() {
    let cluster = Cluster::initialised(3);
    let nodes = start_all(&cluster).await;
    let id = found(&nodes[..2], 0).await;
    let (client, hour) = (at(&nodes[0], id).connect(), Freshness::Within(Duration::from_secs(3_600)));
    assert_eq!(client.read((), hour).await, Ok(vec![]));
    nodes[1].shutdown().await;
    // A service that has had no call for five seconds is dropped.
    sleep(Duration::from_secs(9)).await;
    assert_eq!(client.with_timeout(Duration::from_secs(3)).read((), hour).await, Ok(vec![]));
    stop_all(&nodes).await;
}

#[tokio::test]
async fn a_command_without_a_time_limit_ends_when_a_hung_node_stops() {
    let cluster = Cluster::initialised(1);
    let mut config = config(&cluster, 1);
    config.disk.stop_after = Duration::from_secs(2);
    let (node, _) = launch(&cluster, config, empty).await.unwrap();
    let client = node.found(0).await.unwrap().connect().with_timeout(Duration::MAX);
    client.propose(HUNG).await.unwrap();
    let gate = gate_next_query(HUNG);
    let query = begin(client.query(()));
    gate.wait();
    let command = begin(client.propose(0));
    node.stopped().await;
    assert!(query.await.is_err());
    let ended = timeout(Duration::from_secs(5), command).await;
    gate.wait();
    assert_eq!(ended, Ok(Err(ClientError::UnknownOutcome)));
}

#[tokio::test]
async fn a_membership_call_at_a_node_without_the_group_says_so() {
    let cluster = Cluster::initialised(2);
    let nodes = start_all(&cluster).await;
    let id = found(&nodes[..1], 0).await;
    assert_eq!(at(&nodes[1], id).connect().remove_member(NodeId(1)).await, Err(ClientError::NotMember));
    stop_all(&nodes).await;
}

#[tokio::test]
async fn a_membership_call_at_a_replica_that_has_left_says_so() {
    let cluster = Cluster::initialised(3);
    let nodes = start_all(&cluster).await;
    let id = found(&nodes, 0).await;
    let leaver = at(&nodes[2], id).connect();
    leaver.remove_member(NodeId(3)).await.unwrap();
    until("node 3 learns that it has left", async || leaver.query(()).await == Err(ClientError::NotMember))
        .await;
    assert_eq!(leaver.remove_member(NodeId(3)).await, Ok(()), "a repeat has the same result");
    assert_eq!(leaver.remove_member(NodeId(2)).await, Err(ClientError::NotMember));
    stop_all(&nodes).await;
}

#[tokio::test]
#[ignore = "slow; CI runs it"]
async fn a_membership_call_waits_for_a_change_that_the_group_handle_has_begun() {
    let cluster = Cluster::initialised(1);
    let nodes = start_all(&cluster).await;
    let id = found(&nodes, 0).await;
    let group = at(&nodes[0], id);
    group.connect().propose(1).await.unwrap();
    let changer = group.clone();
    let change = tokio::spawn(async move {
        changer.change_membership(|now| Target::of_voters(now.voters.iter().chain([ABSENT]))).await
    });
    until("the change has begun", async || has_learner(&nodes[0], id).await).await;

    // A call gives up if no leader has answered for ten seconds.
    let client = group.connect();
    let mut call = Box::pin(client.remove_member(NodeId(8)));
    assert_eq!(timeout(Duration::from_secs(12), &mut call).await.ok(), None);
    group.cancel_change().await.unwrap();
    change.await.unwrap().unwrap();
    assert_eq!(call.await, Ok(()));
    stop_all(&nodes).await;
}

#[tokio::test]
async fn a_change_that_a_client_has_begun_can_be_cancelled() {
    let cluster = Cluster::initialised(1);
    let nodes = start_all(&cluster).await;
    let id = found(&nodes, 0).await;
    let group = at(&nodes[0], id);
    let client = group.connect();
    let call = begin(client.add_member(ABSENT));
    until("the change has begun", async || has_learner(&nodes[0], id).await).await;
    assert_eq!(group.cancel_change().await, Ok(()));
    assert_eq!(call.await, Err(MemberError::Cancelled.into()));
    stop_all(&nodes).await;
}

#[tokio::test]
async fn a_group_refuses_the_record_of_a_root_member_as_a_newcomer() {
    let cluster = Cluster::initialised(2);
    let nodes = start_all(&cluster).await;
    let id = found(&nodes[..1], 0).await;
    let mut record = directory::member(&cluster.directory(NodeId(2))).unwrap();
    record.address = Some(cluster.addresses[&NodeId(2)]);
    let client = at(&nodes[0], id).connect();
    let added = client.add_learner(&record).await;
    assert_matches!(added, Err(ClientError::Member(MemberError::Contact(_))));
    assert_eq!(client.add_member(nodes[1].join(id, 0).await.unwrap()).await, Ok(()));
    stop_all(&nodes).await;
}

#[tokio::test]
async fn a_read_settles_a_command_that_has_timed_out_or_was_dropped() {
    let (cluster, haste) = (Cluster::initialised(1), Duration::from_millis(200));
    let config = config(&cluster, 1);
    let faults = config.disk.faults.clone();
    let (node, _) = launch(&cluster, config, empty).await.unwrap();
    let group = node.found(0).await.unwrap().with_timeout(Duration::from_secs(60));
    let client = group.connect();
    client.propose(0).await.unwrap();
    for token in 1..=4 {
        faults.delay_syncs(Duration::from_secs(1));
        let has_no_outcome = match token {
            1 => client.clone().with_timeout(haste).propose(token).await.is_err(),
            2 => timeout(haste, client.propose(token)).await.is_err(),
            3 => group.clone().with_timeout(haste).propose(token).await.is_err(),
            _ => timeout(haste, group.propose(token)).await.is_err(),
        };
        assert!(has_no_outcome);
        faults.delay_syncs(Duration::ZERO);
        assert_eq!(client.query(()).await.unwrap().last(), Some(&token));
    }
    stop_all(&[node]).await;
}

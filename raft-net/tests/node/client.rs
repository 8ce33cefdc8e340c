//! A client has each command applied once, whatever happens to its tries.

use std::assert_matches;
use std::time::Duration;

use raft_core::replica::command::{ReplicaCommand, split_stamp};
use raft_net::{ClientError, Index, Node, NodeId, Refused, Span};
use raft_net_support::nodes::{Cluster, List};

const PATIENCE: Duration = Duration::from_secs(60);

/// How many entries of a node's log are commands of this kind.
async fn logged(node: &Node<List>, is_counted: fn(&ReplicaCommand<'_>) -> bool) -> usize {
    let commands = node.log(Index(1), usize::MAX).await.unwrap().into_iter().filter_map(|line| line.command);
    commands
        .filter(|bytes| is_counted(&ReplicaCommand::decode(split_stamp(bytes).unwrap().1).unwrap()))
        .count()
}

async fn until_logged(node: &Node<List>, count: usize, is_counted: fn(&ReplicaCommand<'_>) -> bool) {
    let wait = async {
        while logged(node, is_counted).await < count {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(PATIENCE, wait).await.expect("too few such entries");
}

fn is_command(command: &ReplicaCommand<'_>) -> bool {
    matches!(command, ReplicaCommand::Command { .. })
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_of_many_tasks_are_applied_once_while_leaders_stop() {
    let mut cluster = Cluster::started(3).await;
    let home = NodeId(1);
    // No leader is elected yet.
    let client = cluster.nodes[&home].client().with_timeout(PATIENCE);
    let (stop, is_stopped) = tokio::sync::watch::channel(false);
    let tasks = (0..8).map(|task| {
        let (client, is_stopped) = (client.clone(), is_stopped.clone());
        tokio::spawn(async move {
            let mut answered = Vec::new();
            while !*is_stopped.borrow() {
                let command = format!("{task}-{}", answered.len());
                answered.push((client.propose(command.clone()).await.unwrap(), command));
            }
            answered
        })
    });
    let tasks: Vec<_> = tasks.collect();
    let mut stopped = 0;
    for round in 0.. {
        assert!(round < 300, "node 1 does not hand over");
        if stopped == 2 {
            break;
        }
        let leader = cluster.settled().await;
        if leader == home {
            let _ = cluster.nodes[&home].transfer_leadership(None).await;
            tokio::time::sleep(Duration::from_millis(100)).await;
            continue;
        }
        client.query(()).await.unwrap();
        cluster.nodes.remove(&leader).unwrap().shutdown().await;
        cluster.start(leader).await;
        stopped += 1;
    }
    stop.send(true).unwrap();
    let mut answered = Vec::new();
    for task in tasks {
        answered.extend(task.await.unwrap());
    }
    answered.sort();
    assert!(answered.len() >= 8);
    assert_eq!(answered, (1..).zip(client.query(()).await.unwrap()).collect::<Vec<(u64, _)>>());
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow; CI runs it"]
async fn a_command_that_is_committed_twice_is_applied_once() {
    let mut cluster =
        Cluster::started_with(3, |config| config.replica.raft.proposal_timeout = Span::from_millis(500))
            .await;
    let leader = cluster.settled().await;
    let home = cluster.followers(leader)[0];
    let client = cluster.nodes[&home].client().with_timeout(PATIENCE);
    assert_eq!(client.propose(String::from("first")).await, Ok(1));
    let before = logged(&cluster.nodes[&leader], is_command).await;

    // The others commit the command. Its own node applies it only after the sync, and gives the try up before that.
    cluster.faults[&home].delay_syncs(Duration::from_secs(4));
    let mend = async {
        until_logged(&cluster.nodes[&leader], before + 2, is_command).await;
        cluster.faults[&home].delay_syncs(Duration::ZERO);
    };
    assert_eq!(tokio::join!(client.propose(String::from("second")), mend).0, Ok(2));
    assert_eq!(client.query(()).await.unwrap(), ["first", "second"]);
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow; CI runs it"]
async fn a_session_that_expires_during_a_command_leaves_its_outcome_unknown() {
    let mut cluster = Cluster::started_with(3, |config| {
        config.replica.raft.proposal_timeout = Span::from_millis(500);
        config.replica.sessions_max = 1;
    })
    .await;
    let leader = cluster.settled().await;
    let home = cluster.followers(leader)[0];
    let (client, leader) = (cluster.nodes[&home].client().with_timeout(PATIENCE), &cluster.nodes[&leader]);
    client.propose(String::from("first")).await.unwrap();
    let before = logged(leader, is_command).await;

    cluster.faults[&home].delay_syncs(Duration::from_secs(4));
    let expire = async {
        until_logged(leader, before + 1, is_command).await;
        leader.open_session().await.unwrap();
        until_logged(leader, logged(leader, is_command).await + 1, is_command).await;
        cluster.faults[&home].delay_syncs(Duration::ZERO);
    };
    assert_eq!(
        tokio::join!(client.propose(String::from("second")), expire).0,
        Err(ClientError::UnknownOutcome)
    );
    assert_eq!(client.propose(String::from("third")).await, Ok(3), "in a new session");
    assert_eq!(client.query(()).await.unwrap(), ["first", "second", "third"]);
    cluster.stop_all().await;
}

#[tokio::test]
async fn a_session_that_has_expired_between_commands_is_replaced_and_the_last_clone_closes_it() {
    let mut cluster = Cluster::started_with(1, |config| config.replica.sessions_max = 1).await;
    let node = &cluster.nodes[&NodeId(1)];
    let clients = [node.client(), node.client()];
    for count in 1..=4 {
        assert_eq!(clients[count as usize % 2].propose(count.to_string()).await, Ok(count));
    }
    let is_close = |command: &ReplicaCommand<'_>| matches!(command, ReplicaCommand::Close { .. });
    let (clone, before) = (clients[0].clone(), logged(node, is_close).await);
    drop(clients);
    assert_eq!(clone.propose(String::from("5")).await, Ok(5));
    assert_eq!(logged(node, is_close).await, before + 1, "only that of the other client");
    drop(clone);
    until_logged(node, before + 2, is_close).await;
    cluster.stop_all().await;
}

#[tokio::test]
async fn an_error_says_whether_the_command_may_be_applied() {
    let mut cluster = Cluster::initialised(3);
    cluster.start(NodeId(1)).await;
    let hasty = cluster.nodes[&NodeId(1)].client().with_timeout(Duration::from_millis(500));
    assert!(matches!(hasty.propose(String::new()).await, Err(ClientError::Refused(_))), "no leader");
    assert_matches!(hasty.query(()).await, Err(ClientError::Refused(_)));
    cluster.stop_all().await;

    let mut cluster = Cluster::started(1).await;
    let client = cluster.nodes[&NodeId(1)].client().with_timeout(Duration::MAX);
    let long = client.propose("x".repeat(64 << 20)).await;
    assert_matches!(long, Err(ClientError::Refused(Refused::TooLarge { .. })));
    cluster.faults[&NodeId(1)].delay_syncs(Duration::from_secs(1));
    let hasty = client.clone().with_timeout(Duration::from_millis(100));
    assert_eq!(hasty.propose(String::from("late")).await, Err(ClientError::UnknownOutcome));
    cluster.faults[&NodeId(1)].delay_syncs(Duration::ZERO);
    assert_eq!(client.propose(String::from("next")).await, Ok(2), "the late one was applied");
    cluster.stop_all().await;
    assert_eq!(client.propose(String::new()).await, Err(ClientError::Refused(Refused::Stopped)));
}

//! After an unknown outcome or a dropped call, the next linearizable read at the same node shows whether the command is applied.

use std::time::Duration;

use raft_core::replica::SessionRequest;
use raft_net::{ClientError, Consistency, Node, ProposeError, Span};
use raft_net_support::nodes::{Cluster, List};
use tokio::time::timeout;

const PATIENCE: Duration = Duration::from_secs(60);
const STALL: Duration = Duration::from_secs(2);
const HASTE: Duration = Duration::from_millis(300);

#[derive(Clone, Copy, Debug)]
enum Way {
    ClientTimesOut,
    ClientIsDropped,
    AttemptTimesOut,
    AttemptIsDropped,
    AttemptInSessionIsDropped,
}

/// A single attempt at a read may time out while the disks stall.
async fn read(node: &Node<List>) -> Vec<String> {
    let attempts = async {
        loop {
            match node.query((), Consistency::Linearizable).await {
                Ok(list) => return list,
                Err(_) => tokio::time::sleep(Duration::from_millis(20)).await,
            }
        }
    };
    timeout(PATIENCE, attempts).await.unwrap()
}

/// Gives up on a command while the fsyncs of a majority stall, and then reads.
async fn pay_and_read(members: u64, way: Way, has_leases: bool) {
    let mut cluster = Cluster::started_with(members, move |config| {
        config.replica.raft.lease_drift_ppm = has_leases.then_some(1_000);
        config.replica.raft.election_timeout = Span::from_millis(1_000);
        if let Way::AttemptTimesOut = way {
            config.replica.raft.proposal_timeout = Span::from_millis(1_000);
        }
    })
    .await;
    let leader = cluster.settled().await;
    let node = &cluster.nodes[&leader];
    let client = node.client().with_timeout(PATIENCE);
    client.propose(String::from("open")).await.unwrap();
    let request = SessionRequest { session: node.open_session().await.unwrap(), sequence: 1, unanswered: 1 };

    let stalled = if members == 1 { vec![leader] } else { cluster.followers(leader) };
    stalled.iter().for_each(|id| cluster.faults[id].delay_syncs(STALL));
    let pay = String::from("pay");
    match way {
        Way::ClientTimesOut => {
            let hasty = client.clone().with_timeout(HASTE);
            assert_eq!(hasty.propose(pay).await, Err(ClientError::UnknownOutcome));
        }
        Way::ClientIsDropped => assert!(timeout(HASTE, client.propose(pay)).await.is_err()),
        Way::AttemptTimesOut => assert_eq!(node.propose(pay).await, Err(ProposeError::UnknownOutcome)),
        Way::AttemptIsDropped => assert!(timeout(HASTE, node.propose(pay)).await.is_err()),
        Way::AttemptInSessionIsDropped => {
            assert!(timeout(HASTE, node.propose_in(request, pay)).await.is_err())
        }
    }
    stalled.iter().for_each(|id| cluster.faults[id].delay_syncs(Duration::ZERO));

    let seen = match way {
        Way::ClientTimesOut | Way::ClientIsDropped => client.query(()).await.unwrap(),
        Way::AttemptTimesOut | Way::AttemptIsDropped | Way::AttemptInSessionIsDropped => read(node).await,
    };
    let count = client.propose(String::from("end")).await.unwrap();
    assert_eq!(count, seen.len() as u64 + 1, "{way:?}: a command was applied after the read of {seen:?}");
    cluster.stop_all().await;
}

#[tokio::test]
async fn a_read_settles_the_command_of_a_client() {
    tokio::join!(
        pay_and_read(1, Way::ClientTimesOut, false),
        pay_and_read(3, Way::ClientTimesOut, false),
        pay_and_read(1, Way::ClientIsDropped, false),
    );
}

#[tokio::test]
async fn a_read_settles_a_single_attempt() {
    tokio::join!(
        pay_and_read(1, Way::AttemptTimesOut, false),
        pay_and_read(1, Way::AttemptIsDropped, false),
        pay_and_read(1, Way::AttemptInSessionIsDropped, false),
    );
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_lease_read_settles_a_command() {
    pay_and_read(3, Way::ClientTimesOut, true).await;
}

#[tokio::test]
async fn a_dropped_command_that_waits_for_its_session_is_not_sent_after_the_read() {
    let mut cluster = Cluster::started(1).await;
    let id = cluster.settled().await;
    let client = cluster.nodes[&id].client().with_timeout(PATIENCE);
    client.query(()).await.unwrap();
    cluster.faults[&id].delay_syncs(STALL);
    assert!(timeout(HASTE, client.propose(String::from("pay"))).await.is_err());
    cluster.faults[&id].delay_syncs(Duration::ZERO);
    assert!(client.query(()).await.unwrap().is_empty());
    assert_eq!(client.propose(String::from("end")).await, Ok(1));
    cluster.stop_all().await;
}

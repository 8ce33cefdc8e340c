//! Members come and go while the cluster serves.

use std::assert_matches;
use std::net::SocketAddr;
use std::time::Duration;

use raft_core::{ChangeOutcome, Configuration, Member, MembershipRefused, NodeId, Refused, Target};
use raft_net::directory::{self, MemberRecord};
use raft_net::{ChangeError, Consistency, Contact, NodeConfig};
use raft_net_support::nodes::{Cluster, List, STEADY_ELECTION_TIMEOUT, free_addresses};
use raft_net_support::transports::Over;

raft_net_support::over_each_transport!(
    a_cluster_of_one_grows_replaces_a_dead_node_and_removes_its_leader,
    a_member_that_was_away_follows_a_leader_that_joined_meanwhile,
    a_wrong_change_is_refused_and_changes_nothing,
    the_leadership_is_handed_to_the_node_that_is_named,
    a_quiet_leader_removes_a_voter_at_the_first_call,
    a_quiet_leader_refuses_to_depend_on_a_voter_that_died_meanwhile,
    a_change_that_waits_for_the_voters_does_not_undo_a_later_one,
);

/// How long anything may take here, on a busy machine.
const PATIENCE: Duration = Duration::from_secs(30);

/// A new server with a directory for this cluster. It knows where node `of` is, and nobody else.
async fn newcomer(cluster: &mut Cluster, of: NodeId, id: NodeId) -> Member {
    let path = cluster.directory(id);
    let record = directory::generate(&path, id).unwrap();
    let known = directory::founding_record(&cluster.directory(of)).unwrap();
    let of_known = known.members.iter().find(|record| record.member.id == of).unwrap().clone();
    let of_known = MemberRecord { address: Some(cluster.addresses[&of]), ..of_known };
    let own = record.clone();
    let members = directory::FoundingRecord { members: vec![of_known, own], ..known };
    directory::join(&path, &members, &cluster.secrets.current).unwrap();
    let address = free_addresses(1)[0];
    cluster.addresses.insert(id, address);
    start(cluster, id, address).await;
    record.member
}

/// Starts a node that is told nobody's address.
async fn start(cluster: &mut Cluster, id: NodeId, address: SocketAddr) {
    let mut config = NodeConfig::new(cluster.directory(id), id, address, cluster.secrets.clone());
    config.replica.raft.election_timeout = STEADY_ELECTION_TIMEOUT;
    let node = cluster.launch(config, List::default()).await.unwrap();
    cluster.nodes.insert(id, node);
}

fn contact(cluster: &Cluster, id: NodeId) -> String {
    let public = directory::member(&cluster.directory(id)).unwrap().public;
    Contact { public, address: cluster.addresses[&id], note: String::from("a note") }.to_string()
}

/// Adds a voter, in place of an earlier member with its number if there is one.
async fn add(cluster: &Cluster, leader: NodeId, member: Member) -> Result<ChangeOutcome, ChangeError> {
    let contact = contact(cluster, member.id);
    let edit = move |present: &Configuration| {
        let others = present.voters.iter().filter(|voter| voter.id != member.id);
        let mut target = Target::of_voters(others.chain([member]));
        target.addresses.insert(member, contact.clone());
        target
    };
    change(cluster, leader, edit).await
}

/// Changes the members, again if a stall of the machine costs the leader its office.
async fn change(
    cluster: &Cluster,
    leader: NodeId,
    edit: impl Fn(&Configuration) -> Target + Clone + Send + 'static,
) -> Result<ChangeOutcome, ChangeError> {
    let first = cluster.nodes[&leader].change_membership(edit.clone()).await;
    if first != Ok(ChangeOutcome::LeaderChanged) {
        return first;
    }
    let leader = cluster.settled().await;
    cluster.nodes[&leader].change_membership(edit).await
}

async fn remove(cluster: &Cluster, leader: NodeId, id: NodeId) -> Result<ChangeOutcome, ChangeError> {
    let edit = move |present: &Configuration| {
        Target::of_voters(present.voters.iter().filter(|voter| voter.id != id))
    };
    change(cluster, leader, edit).await
}

async fn has(cluster: &Cluster, id: NodeId, expected: &[&str]) {
    let answer = tokio::time::timeout(PATIENCE, cluster.nodes[&id].query((), Consistency::Linearizable));
    assert_eq!(answer.await.unwrap().unwrap(), expected, "at {id}");
}

async fn a_cluster_of_one_grows_replaces_a_dead_node_and_removes_its_leader(over: Over) {
    let [one, two, three, four] = [1, 2, 3, 4].map(NodeId);
    let mut cluster =
        Cluster { election_timeout: Some(STEADY_ELECTION_TIMEOUT), ..Cluster::initialised_over(over, 1) };
    cluster.start_all().await;
    assert_eq!(cluster.settled().await, one);
    cluster.nodes[&one].propose(String::from("first")).await.unwrap();

    for id in [two, three] {
        let member = newcomer(&mut cluster, one, id).await;
        assert_eq!(add(&cluster, one, member).await, Ok(ChangeOutcome::Done));
    }
    // Nodes 2 and 3 were told of node 1 only. They know each other from the log.
    for id in [two, three] {
        cluster.nodes[&id].propose(format!("from {id}")).await.unwrap();
    }
    let after_growth = ["first", "from n2", "from n3"];
    for id in [one, two, three] {
        has(&cluster, id, &after_growth).await;
    }

    // The disk of node 3 is lost.
    cluster.nodes.remove(&three).unwrap().shutdown().await;
    std::fs::remove_dir_all(cluster.directory(three)).unwrap();
    let wiped = newcomer(&mut cluster, one, three).await;
    assert_eq!(add(&cluster, one, wiped).await, Ok(ChangeOutcome::Done));
    has(&cluster, three, &after_growth).await;

    let fourth = newcomer(&mut cluster, one, four).await;
    assert_eq!(add(&cluster, one, fourth).await, Ok(ChangeOutcome::Done));
    assert_eq!(remove(&cluster, one, one).await, Ok(ChangeOutcome::Done));
    let removed = cluster.nodes.remove(&one).unwrap();
    let leader = tokio::time::timeout(PATIENCE, cluster.settled()).await.unwrap();
    assert_ne!(leader, one);
    removed.shutdown().await;

    // All start again, with what is on their disks alone.
    for id in [two, three, four] {
        cluster.nodes.remove(&id).unwrap().shutdown().await;
        let address = cluster.addresses[&id];
        start(&mut cluster, id, address).await;
    }
    cluster.settled().await;
    cluster.nodes[&four].propose(String::from("last")).await.unwrap();
    for id in [two, three, four] {
        has(&cluster, id, &["first", "from n2", "from n3", "last"]).await;
    }
}

/// It does not know the new member, which leads by now.
async fn a_member_that_was_away_follows_a_leader_that_joined_meanwhile(over: Over) {
    let four = NodeId(4);
    let mut cluster = Cluster::started_over(over, 3).await;
    let leader = cluster.settled().await;
    let away = cluster.followers(leader)[0];
    cluster.nodes.remove(&away).unwrap().shutdown().await;
    let member = newcomer(&mut cluster, leader, four).await;
    assert_eq!(add(&cluster, leader, member).await, Ok(ChangeOutcome::Done));
    // On a busy machine, a transfer may be refused or given up.
    let hand_over = async {
        while let Some(leader) = Some(cluster.settled().await).filter(|leader| *leader != four) {
            let _ = cluster.nodes[&leader].transfer_leadership(Some(four)).await;
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    };
    tokio::time::timeout(PATIENCE, hand_over).await.unwrap();
    cluster.nodes[&four].propose(String::from("by 4")).await.unwrap();

    // Its own log is all that it starts with.
    cluster.start(away).await;
    assert_eq!(cluster.settled().await, four);
    has(&cluster, away, &["by 4"]).await;
}

async fn a_wrong_change_is_refused_and_changes_nothing(over: Over) {
    let mut cluster = Cluster::started_over(over, 3).await;
    let leader = cluster.settled().await;
    let follower = cluster.followers(leader)[0];
    let refused = remove(&cluster, follower, leader).await;
    assert_matches!(refused, Err(ChangeError::Refused(Refused::NotLeader(Some(_)))));

    // A new leader changes nothing before it has committed something.
    cluster.nodes[&leader].propose(String::from("it leads")).await.unwrap();
    let nobody = cluster.nodes[&leader].change_membership(|_| Target::default()).await;
    assert_eq!(nobody, Err(ChangeError::Refused(Refused::Membership(MembershipRefused::NoVoters))));

    let member = newcomer(&mut cluster, leader, NodeId(4)).await;
    let without_contact =
        move |present: &Configuration| Target::of_voters(present.voters.iter().chain([member]));
    let error = cluster.nodes[&leader].change_membership(without_contact).await.unwrap_err();
    assert!(error.to_string().contains("no key or no address"), "{error}");

    let key_of_another = contact(&cluster, leader);
    let with_wrong_key = move |present: &Configuration| {
        let mut target = Target::of_voters(present.voters.iter().chain([member]));
        target.addresses.insert(member, key_of_another);
        target
    };
    let error = cluster.nodes[&leader].change_membership(with_wrong_key).await.unwrap_err();
    assert!(error.to_string().contains("same public key"), "{error}");
    assert_eq!(cluster.nodes[&leader].status().progress.len(), 2);
}

async fn the_leadership_is_handed_to_the_node_that_is_named(over: Over) {
    let cluster = Cluster::started_over(over, 3).await;
    let leader = cluster.settled().await;
    let next = cluster.followers(leader)[1];
    cluster.nodes[&leader].transfer_leadership(Some(next)).await.unwrap();
    let mut status = cluster.nodes[&leader].watch_status();
    let follows = status.wait_for(|status| status.raft.leader.is_some_and(|leader| leader.id == next));
    drop(tokio::time::timeout(PATIENCE, follows).await.unwrap().unwrap());
    assert!(cluster.nodes[&leader].transfer_leadership(Some(next)).await.is_err(), "it leads no more");
}

/// Three nodes that have fallen quiet, and their leader.
async fn quiet_cluster(over: Over) -> (Cluster, NodeId) {
    let mut cluster = Cluster::initialised_over(over, 3);
    for id in [1, 2, 3].map(NodeId) {
        let mut config = cluster.config(id);
        config.replica.raft.quiescence = true;
        cluster.nodes.insert(id, cluster.launch(config, List::default()).await.unwrap());
    }
    let leader = cluster.settled().await;
    cluster.nodes[&leader].propose(String::from("it leads")).await.unwrap();
    let sent = async || cluster.nodes[&leader].fresh_status().await.network.messages_out;
    let falls_quiet = async {
        loop {
            let before = sent().await;
            tokio::time::sleep(Duration::from_millis(500)).await; // Ten heartbeats.
            if sent().await == before {
                return;
            }
        }
    };
    tokio::time::timeout(PATIENCE, falls_quiet).await.unwrap();
    (cluster, leader)
}

async fn a_quiet_leader_removes_a_voter_at_the_first_call(over: Over) {
    let (cluster, leader) = quiet_cluster(over).await;
    assert_eq!(remove(&cluster, leader, cluster.followers(leader)[0]).await, Ok(ChangeOutcome::Done));
}

async fn a_quiet_leader_refuses_to_depend_on_a_voter_that_died_meanwhile(over: Over) {
    let (mut cluster, leader) = quiet_cluster(over).await;
    let [dead, live] = cluster.followers(leader)[..] else { panic!("there are two followers") };
    cluster.nodes.remove(&dead).unwrap().shutdown().await;
    let refused = remove(&cluster, leader, live).await;
    assert_eq!(refused, Err(ChangeError::Refused(Refused::Membership(MembershipRefused::NoQuorum))));
    assert_eq!(cluster.nodes[&leader].fresh_status().await.configuration.voters.iter().count(), 3);
    assert_eq!(remove(&cluster, leader, dead).await, Ok(ChangeOutcome::Done));
}

async fn a_change_that_waits_for_the_voters_does_not_undo_a_later_one(over: Over) {
    let (mut cluster, leader) = quiet_cluster(over).await;
    let [dead, live] = cluster.followers(leader)[..] else { panic!("there are two followers") };
    cluster.nodes.remove(&dead).unwrap().shutdown().await;
    let (first, second) = tokio::join!(remove(&cluster, leader, live), remove(&cluster, leader, dead));
    assert_eq!(first, Err(ChangeError::Refused(Refused::Membership(MembershipRefused::UnderWay))));
    assert_eq!(second, Ok(ChangeOutcome::Done));
}

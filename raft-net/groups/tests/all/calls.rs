//! The calls of a node and of a group, while nothing fails.

use std::fs::{self, File};
use std::time::Duration;

use raft_core::{ClusterId, FeatureLevel, Incarnation, Member};
use raft_net::{
    ChangeOutcome, ClientError, Consistency, NodeId, Plain, Refused, SessionRequest, StopReason, Target,
    directory,
};
use raft_net_groups::{CallError, Event, EventsError, GroupError};
use raft_net_support::nodes::Cluster;
use raft_net_support::transports::Over;
use raft_net_support::waiting::until;

use crate::site::{Node, Root, Tokens, at, config, empty, found, launch, start_all, stop_all, tokens};

raft_net_support::over_each_transport!(a_group_moves_by_a_copy_and_all_survives_a_restart);

async fn a_group_moves_by_a_copy_and_all_survives_a_restart(over: Over) {
    let cluster = Cluster::initialised_over(over, 4);
    let nodes = start_all(&cluster).await;
    let (moved, other) = tokio::join!(found(&nodes[..3], 7), found(&nodes[..3], 8));
    let (client, mut expected) = (at(&nodes[1], moved).connect(), Vec::new());
    at(&nodes[2], other).connect().propose(99).await.unwrap();
    for node in &nodes[..3] {
        while node.group(moved).status().await.unwrap().raft.log_start.0 < 10 {
            assert_eq!(client.propose(expected.len() as u64).await, Ok(expected.len()));
            expected.push(expected.len() as u64);
            assert!(expected.len() < 10_000, "the log is never cut");
        }
    }

    nodes[3].enter(moved, 7, Some(NodeId(2))).await.unwrap();
    until("node 2 learns that it has left", async || client.query(()).await == Err(ClientError::NotMember))
        .await;
    assert_eq!(client.propose(0).await, Err(ClientError::NotMember));
    assert_eq!(nodes[1].group(moved).query((), Consistency::Stale).await, Err(CallError::Left(moved)));
    nodes[1].remove(moved).await.unwrap();
    assert_eq!(client.propose(0).await, Err(ClientError::NotMember));
    stop_all(&nodes).await;

    let nodes = start_all(&cluster).await;
    assert_eq!(tokens(&nodes[3], moved).await, expected);
    assert_eq!(tokens(&nodes[1], other).await, [99]);
    let seats = nodes[1].list().await.unwrap();
    assert_eq!(seats.iter().map(|seat| (seat.group, seat.tag)).collect::<Vec<_>>(), [(other, 8)]);
    let voters = nodes[3].group(moved).status().await.unwrap().configuration.voters;
    assert_eq!(voters.iter().map(|voter| voter.id.0).collect::<Vec<_>>(), [1, 3, 4]);
}

#[tokio::test]
async fn leaders_spread_and_a_drain_or_a_shutdown_hands_them_over() {
    let cluster = Cluster::initialised(3);
    let nodes = start_all(&cluster).await;
    let (id, ..) = tokio::join!(found(&nodes, 0), found(&nodes, 1), found(&nodes, 2));
    let leads = async |node: &Node| node.figures().await.unwrap().replicas.leaders;
    let is_even = async || [leads(&nodes[0]).await, leads(&nodes[1]).await, leads(&nodes[2]).await] == [1; 3];
    until("each node leads one", is_even).await;
    until("node 1 is drained", async || nodes[0].drain().await.is_ok()).await;
    until("the others lead all", async || leads(&nodes[1]).await + leads(&nodes[2]).await == 3).await;
    assert_eq!(at(&nodes[0], id).connect().propose(1).await, Ok(0));

    nodes[0].end_drain().await.unwrap();
    let mut events = [nodes[0].events(), nodes[0].events()];
    until("each node leads one again", is_even).await;
    nodes[0].shutdown().await;
    assert!(matches!(events[0].next().await, Ok((_, Event::Started(_)))), "the first reader has all");
    let mut leaders = std::collections::BTreeMap::new();
    while let Ok((group, event)) = events[1].next().await {
        if let Event::RoleChanged(change) = event {
            leaders.insert(group, change.leader.map(|leader| leader.id.0));
        }
    }
    assert!(!leaders.is_empty() && leaders.values().all(|leader| *leader != Some(1)), "{leaders:?}");
}

#[tokio::test]
async fn a_leader_adds_a_learner_cancels_a_change_and_hands_over() {
    let cluster = Cluster::initialised(2);
    let nodes = start_all(&cluster).await;
    let group = at(&nodes[0], found(&nodes[..1], 0).await);
    group.connect().propose(5).await.unwrap();
    let (id, first) = (group.id(), group.status().await.unwrap().raft.member);
    let second = nodes[1].join(id, 0).await.unwrap();
    let newcomer = nodes[1].group(id).with_timeout(Duration::from_millis(50)).connect();
    assert!(newcomer.back_up_to(std::io::sink(), Consistency::Stale).await.is_err(), "it has no state yet");
    let change = |target: Target| group.change_membership(move |_| target.clone());
    let with_learner = Target { learners: [second].into_iter().collect(), ..Target::of_voters([first]) };
    assert_eq!(change(with_learner.clone()).await, Ok(ChangeOutcome::Done));
    assert_eq!(tokens(&nodes[1], id).await, [5]);

    let mut with_nobody = with_learner;
    with_nobody.voters.insert(Member { id: NodeId(9), incarnation: Incarnation(9) });
    let cancel = until("it is cancelled", async || group.cancel_change().await.is_ok());
    assert_eq!(tokio::join!(change(with_nobody), cancel).0, Ok(ChangeOutcome::Cancelled));

    nodes[1].enter(id, 0, None).await.unwrap();
    until("node 2 leads", async || {
        let refused = group.transfer_leadership(Some(second.id)).await;
        refused == Err(CallError::Refused(Refused::NotLeader(Some(second))))
    })
    .await;
}

#[tokio::test]
async fn a_node_with_a_new_disk_takes_its_old_number_in_the_root_and_in_a_group() {
    let cluster = Cluster::initialised(3);
    let start = async |id| launch(&cluster, config(&cluster, id), empty).await.unwrap();
    let (first, root) = start(1).await;
    let nodes = [first, start(2).await.0, start(3).await.0];
    let (id, lost) = (found(&nodes, 0).await, NodeId(3));
    at(&nodes[2], id).connect().propose(5).await.unwrap();
    nodes[2].shutdown().await;
    fs::remove_dir_all(cluster.directory(lost)).unwrap();

    let (members, address) = (root.record().await.unwrap(), cluster.addresses[&lost]);
    let record =
        directory::prepare(&cluster.directory(lost), lost, address, &members, &cluster.secrets.current);
    let (node, _) = start(3).await;
    root.replace_member(lost, &record.unwrap()).await.unwrap();
    let group = node.enter(id, 0, None).await.unwrap();
    assert_eq!(tokens(&node, id).await, [5]);
    assert_eq!(group.status().await.unwrap().configuration.voters.len(), 3);
}

#[tokio::test]
async fn a_session_applies_once_and_a_backup_becomes_a_cluster() {
    let cluster = Cluster::initialised(1);
    let nodes = start_all(&cluster).await;
    let group = at(&nodes[0], found(&nodes, 0).await);
    group.connect().propose(1).await.unwrap();
    assert_eq!(group.propose(2).await, Ok(1));
    let request = SessionRequest { session: group.open_session().await.unwrap(), sequence: 1, unanswered: 1 };
    assert_eq!([group.propose_in(request, 3).await, group.propose_in(request, 3).await], [Ok(2), Ok(2)]);
    assert_eq!(group.propose_in(request, 4).await, Err(CallError::Reused));
    group.close_session(request.session).await.unwrap();
    assert_eq!(group.propose_in(request, 3).await, Err(CallError::Expired));
    assert_eq!(group.query((), Consistency::Stale).await.unwrap(), [1, 2, 3]);

    let file = cluster.root.path().join("backup");
    let last = group.connect().back_up(&file, Consistency::Linearizable).await.unwrap();
    assert!(
        matches!(group.connect().back_up(&file, Consistency::Stale).await, Err(ClientError::Io { .. })),
        "it exists"
    );
    assert_eq!(group.connect().back_up_to(std::io::sink(), Consistency::Stale).await.unwrap(), last);
    stop_all(&nodes).await;
    let mut alone = cluster.config(NodeId(1));
    alone.directory = cluster.root.path().join("restored");
    directory::restore(&alone, Plain(Tokens::default()), File::open(file).unwrap()).unwrap();
    let restored = Root::start(alone, Plain::default()).await.unwrap();
    assert_eq!(restored.client().query(()).await.unwrap(), [1, 2, 3]);
}

#[tokio::test]
async fn wrong_calls_get_typed_errors_and_harm_no_other_group() {
    let cluster = Cluster::initialised(1);
    let mut config = config(&cluster, 1);
    config.options.groups_max = 2;
    let (node, _) = launch(&cluster, config, empty).await.unwrap();
    let (kept, removed) = (node.found(0).await.unwrap(), node.found(1).await.unwrap().id());
    assert_eq!(node.found(2).await.unwrap_err(), GroupError::TooManyGroups(2).into());
    assert_eq!(node.join(removed, 1).await, Err(GroupError::Exists(removed).into()));
    kept.connect().propose(1).await.unwrap();
    at(&node, removed).connect().propose(1).await.unwrap();
    let refused = tokio::join!(node.remove(removed), node.drain());
    assert_eq!(refused, (Err(GroupError::StillMember(removed).into()), Err(CallError::NotDrained(2))));
    node.force_remove(removed).await.unwrap();

    for id in [removed, ClusterId(1)] {
        let (group, unknown) = (node.group(id), CallError::Group(GroupError::Unknown(id)));
        let errors = [
            group.propose(1).await.err(),
            group.query((), Consistency::Linearizable).await.err(),
            group.query((), Consistency::Stale).await.err(),
            group.status().await.err(),
            group.change_membership(|_| Target::default()).await.err(),
            group.transfer_leadership(None).await.err(),
            group.restart().await.err(),
            node.remove(id).await.err(),
        ];
        assert!(errors.iter().all(|error| error.as_ref() == Some(&unknown)), "{errors:?}");
        let backup = group.connect().back_up_to(std::io::sink(), Consistency::Linearizable).await;
        assert_eq!(backup, Err(ClientError::NotMember));
        assert_eq!(group.connect().propose(1).await, Err(ClientError::NotMember));
    }
    assert_eq!(kept.connect().propose(2).await, Ok(1));

    drop(node.events());
    node.shutdown().await;
    assert_eq!(node.stopped().await, StopReason::Shutdown);
    assert_eq!(kept.connect().propose(3).await, Err(ClientError::Refused(Refused::Stopped)));
    assert_eq!(node.events().next().await, Err(EventsError::Stopped));
}

/// The error comes only after the default time of a call, so the short form ends the wait by a removal.
#[tokio::test]
async fn long_entering_a_group_that_nobody_has_ends() {
    let (cluster, id) = (Cluster::initialised(1), ClusterId(1));
    let node = start_all(&cluster).await.remove(0);
    if raft_net_support::form::is_full() {
        assert_eq!(node.enter(id, 0, None).await.unwrap_err(), CallError::NotEntered(id));
    }
    let (entered, removed) = tokio::join!(node.enter(id, 0, None), node.remove(id));
    assert_eq!((entered.unwrap_err(), removed), (GroupError::Unknown(id).into(), Ok(())));
}

#[tokio::test]
async fn groups_follow_the_feature_level_of_the_root() {
    let cluster = Cluster::initialised(1);
    let (node, root) = launch(&cluster, config(&cluster, 1), empty).await.unwrap();
    let set_level = async |root: &Root, level| {
        until("the root takes the level", async || root.change_feature_level(level).await.is_ok()).await;
    };
    set_level(&root, FeatureLevel(3)).await;
    node.shutdown().await;

    let (node, root) = launch(&cluster, config(&cluster, 1), empty).await.unwrap();
    let group = at(&node, node.found(0).await.unwrap().id());
    let level = async || {
        group.connect().query(()).await.unwrap();
        group.status().await.unwrap().configuration.feature_level
    };
    assert_eq!(level().await, FeatureLevel(3));
    set_level(&root, FeatureLevel::LATEST).await;
    until("the group has the level of the root", async || level().await == FeatureLevel::LATEST).await;
}

#[tokio::test]
async fn a_group_that_is_founded_together_survives_the_loss_of_its_first_founder() {
    let cluster = Cluster::initialised(3);
    let (nodes, mut founders, mut ids) = (start_all(&cluster).await, Vec::new(), Vec::new());
    for node in &nodes {
        founders.push(node.new_founder().await.unwrap());
    }
    for node in &nodes {
        ids.push(node.found_together(&founders, 7).await.unwrap().id());
    }
    assert_eq!(ids, [ids[0]; 3]);
    let repeated = nodes[1].found_together(&founders, 7).await.err();
    assert_eq!(repeated, Some(CallError::Group(GroupError::Exists(ids[0]))));
    assert_eq!(at(&nodes[2], ids[0]).connect().propose(5).await, Ok(0));
    nodes[0].force_remove(ids[0]).await.unwrap();
    assert_eq!(tokens(&nodes[1], ids[0]).await, [5]);
}

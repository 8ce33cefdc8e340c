//! Changes of the members and of their settings that must not leave a cluster without a leader.

use raft_core::message::Message;
use raft_core::replica::ReplicaConfig;
use raft_core::{
    Advice, ChangeOutcome, Config, ConfigError, Configuration, Epoch, FeatureLevel, MembershipRefused,
    Refused, RestoreError, Span,
};

use super::host::{Deployment, directory, involves, member, settings};
use super::notebook::filler;

const NO_QUORUM: Result<(), Refused> = Err(Refused::Membership(MembershipRefused::NoQuorum));

fn quiet_cluster() -> Deployment {
    let mut cluster = Deployment::led(3, 2, settings(Config { quiescence: true, ..Config::default() }));
    cluster.run_until(|cluster| (1..=3).all(|id| cluster.at(id).raft().is_quiet()));
    cluster
}

#[test]
fn a_new_leader_does_not_rely_on_a_voter_that_it_has_never_heard() {
    let mut cluster = Deployment::local(3);
    cluster.crash(1);
    let leader = cluster.elect();
    assert_eq!(cluster.change_voters(leader, &[1, leader]), NO_QUORUM);
    assert_eq!(cluster.change_voters(leader, &[2, 3]), Ok(()));
    assert_eq!(cluster.change_outcome(), ChangeOutcome::Done);
}

/// By the log of server 1, the target is reached already.
#[test]
fn a_quiet_leader_that_was_replaced_does_not_report_a_change_as_done() {
    let mut cluster = quiet_cluster();
    cluster.change_voters(1, &[1, 2, 3]).unwrap();
    assert_eq!(cluster.change_outcome(), ChangeOutcome::Done);
    cluster.run_until(|cluster| cluster.at(1).raft().is_quiet());

    cluster.loses = |envelope| involves(envelope, 1);
    let now = cluster.now;
    cluster.at(2).wake(now);
    cluster.run_until(|cluster| cluster.leader() != Some(1));
    let leader = cluster.elect();
    cluster.change_voters(leader, &[2, 3]).unwrap();
    assert_eq!(cluster.change_outcome(), ChangeOutcome::Done);
    cluster.run(10_000);

    cluster.loses = |_| false;
    cluster.change_voters(1, &[1, 2, 3]).unwrap();
    assert_eq!(cluster.change_outcome(), ChangeOutcome::LeaderChanged);
}

/// A voter that abstains can't be elected, and only a leader can repair it.
#[test]
fn a_change_waits_for_the_repair_of_a_voter_that_it_needs() {
    let mut cluster = Deployment::local(2);
    cluster.loses = |envelope| matches!(envelope.message, Message::AbstentionAnswer(_));
    cluster.damage_disk(2);
    cluster.run(200);
    cluster.change_voters(1, &[2]).unwrap();
    cluster.run(1_000);
    assert_eq!(cluster.changes, []);
    assert!(!cluster.at(1).raft().configuration().is_joint());

    cluster.loses = |_| false;
    assert_eq!(cluster.change_outcome(), ChangeOutcome::Done);
    cluster.run_until(|cluster| cluster.leader() == Some(2));
    assert_eq!(cluster.read(2), ["a"]);
}

/// One voter, and learners with long addresses.
fn crowd(learners: u64) -> Configuration {
    let others = (2..2 + learners).map(member);
    Configuration {
        learners: others.clone().collect(),
        addresses: others.map(|learner| (learner, "x".repeat(100))).collect(),
        ..Configuration::of_voters([member(1)])
    }
}

#[test]
fn a_cluster_that_no_snapshot_could_hold_does_not_start() {
    let mut cluster = Deployment::new(0, 2, ReplicaConfig::default());
    cluster.disks.insert(1, directory(member(1), Epoch(0), &crowd(50)));
    let Err(RestoreError::Config(ConfigError { setting, .. })) = cluster.try_start(1) else {
        panic!("it starts")
    };
    assert_eq!(setting, "the founding configuration");

    cluster.start_from(1, directory(member(1), Epoch(0), &crowd(10)));
    cluster.elect();
    cluster.pad_and_compact(0);
    assert_eq!((cluster.processes[&1].snapshots, cluster.at(1).advice()), (1, None));
}

/// Release 0.1.0 started such clusters, and they have data.
#[test]
fn a_running_cluster_that_no_snapshot_can_hold_goes_on_and_says_so() {
    let mut cluster = Deployment::local(1);
    let mut founding = directory(member(1), Epoch(0), &crowd(50));
    founding.retain(|name, _| name == "identity" || name == "founding");
    cluster.disks.get_mut(&1).unwrap().extend(founding);
    cluster.start(1);
    cluster.elect();
    cluster.pad_and_compact(0);
    assert_eq!((cluster.processes[&1].snapshots, cluster.at(1).stopped()), (0, None));
    let advice = cluster.at(1).advice().unwrap();
    assert_eq!((advice, advice.setting()), (Advice::TooManyMembers, None));
    assert!(advice.to_string().contains("remove learners"));

    cluster.change_voters(1, &[1]).unwrap();
    assert_eq!(cluster.change_outcome(), ChangeOutcome::Done);
    cluster.run(10);
    assert_eq!((cluster.processes[&1].snapshots, cluster.at(1).advice()), (1, None));
}

/// Trailing entries of the higher level would keep the older version from starting.
#[test]
fn one_snapshot_lowers_the_needed_feature_level_also_across_a_restart() {
    let (old, new) = (FeatureLevel(0), FeatureLevel::LATEST);
    let config = Config { trailing_entries: 3, ..Config::default() };
    let mut cluster = Deployment::led(1, 2, settings(Config { feature_level: old, ..config.clone() }));
    cluster.config.raft = config;
    cluster.start(1);
    cluster.elect();
    for (level, fillers) in [(new, 8), (old, 0)] {
        let now = cluster.now;
        cluster.at(1).change_feature_level(now, level).unwrap();
        assert_eq!(cluster.change_outcome(), ChangeOutcome::Done);
        for _ in 0..fillers {
            cluster.propose(1, filler(200_000)); // Whole segments can go.
            cluster.run(1);
        }
    }
    assert_eq!(cluster.at(1).raft().needed_feature_level(), new);
    cluster.at(1).take_snapshot();
    cluster.run(10);
    assert_eq!(cluster.at(1).raft().needed_feature_level(), old);

    cluster.start(1);
    assert_eq!(cluster.at(1).raft().needed_feature_level(), old);
}

/// Its own disk is the last one to have its removal.
#[test]
fn a_leader_with_a_slow_disk_that_removes_itself_hands_over() {
    let mut cluster = Deployment::local(3);
    cluster.syncs_take.insert(1, Span::from_millis(20));
    cluster.change_voters(1, &[2, 3]).unwrap();
    assert_eq!(cluster.change_outcome(), ChangeOutcome::Done);
    let millis = cluster.run_until(|cluster| cluster.leader().is_some_and(|leader| leader != 1));
    assert!(millis < 50, "{millis} ms without a leader");
}

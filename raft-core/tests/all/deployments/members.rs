//! Configurations that are too large for a snapshot, and the feature level that a log needs.

use raft_core::replica::ReplicaConfig;
use raft_core::{
    Advice, ChangeOutcome, Config, ConfigError, Configuration, Epoch, FeatureLevel, RestoreError,
};

use super::settings;
use crate::cluster::{Cluster, directory, filler, member};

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
    let mut cluster = Cluster::timed(0, 2, ReplicaConfig::default());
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
    let mut cluster = Cluster::local(1);
    let mut founding = directory(member(1), Epoch(0), &crowd(50));
    founding.retain(|name, _| name == "identity" || name == "founding");
    cluster.disk(1).extend(founding);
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
    let mut cluster = Cluster::led(1, 2, settings(Config { feature_level: old, ..config.clone() }));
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

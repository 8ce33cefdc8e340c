//! Members of different versions in one cluster.

use alloc::vec;
use alloc::vec::Vec;

use super::cluster::{Cluster, member, steady};
use crate::action::{Action, ChangeOutcome};
use crate::config::Config;
use crate::error::{MembershipRefused, Refused, RestoreError};
use crate::membership::{Configuration, Target};
use crate::raft::{Configurations, Raft};
use crate::snapshot::SnapshotMeta;
use crate::stop::StopReason;
use crate::types::{FeatureLevel, Index, LogId, Span};

const OLD: FeatureLevel = FeatureLevel(0);
const NEW: FeatureLevel = FeatureLevel::LATEST;

/// Three servers of an older version, of which 1 leads.
fn old_cluster() -> Cluster {
    let config = Config { feature_level: OLD, ..steady() };
    let mut cluster = Cluster::with_config(&vec![(0, Vec::new()); 3], config);
    cluster.elect_node(1);
    cluster.run(Span::from_millis(500));
    cluster
}

/// Restarts servers with another version.
fn install(cluster: &mut Cluster, version: FeatureLevel, ids: &[u64]) {
    cluster.config.feature_level = version;
    for id in ids {
        cluster.restart(*id);
        cluster.run(Span::from_millis(500));
    }
    if cluster.leader() != Some(1) {
        cluster.elect_node(1);
    }
    cluster.run(Span::from_millis(500));
}

fn change(cluster: &mut Cluster, level: FeatureLevel) -> Result<(), Refused> {
    let now = cluster.now;
    cluster.raft(1).change_feature_level(now, level).map(|_| ())
}

fn levels(cluster: &mut Cluster) -> [FeatureLevel; 3] {
    [1, 2, 3].map(|id| cluster.raft(id).feature_level())
}

#[test]
fn a_level_is_raised_once_all_members_know_it() {
    let mut cluster = old_cluster();
    install(&mut cluster, NEW, &[1, 2]);
    let refused = Err(Refused::Membership(MembershipRefused::OldVersion(member(3))));
    assert_eq!(change(&mut cluster, NEW), refused);
    install(&mut cluster, NEW, &[3]);
    assert_eq!(change(&mut cluster, NEW), Ok(()));
    assert_eq!(cluster.raft(1).feature_level(), OLD, "it is not committed yet");
    cluster.run(Span::from_millis(500));
    assert_eq!(levels(&mut cluster), [NEW; 3]);
    assert_eq!(
        change(&mut cluster, FeatureLevel(NEW.0 + 1)),
        Err(Refused::Membership(MembershipRefused::OldVersion(member(1))))
    );
}

/// The host changes the level and the members by the same rules.
#[test]
fn a_change_of_the_level_ends_like_one_of_the_members() {
    let mut cluster = old_cluster();
    install(&mut cluster, NEW, &[1, 2, 3]);
    change(&mut cluster, NEW).expect("all know it");
    assert_eq!(change(&mut cluster, OLD), Err(Refused::Membership(MembershipRefused::UnderWay)));
    cluster.run(Span::from_millis(500));
    let is_end = |notice: &&Action| matches!(notice, Action::ChangeEnded(_, ChangeOutcome::Done));
    assert_eq!(cluster.nodes[&1].notices.iter().filter(is_end).count(), 1);
}

/// It is restarted with the older version at the moment at which the level is raised.
#[test]
fn an_older_version_stops_when_it_hears_of_a_new_level() {
    let mut cluster = old_cluster();
    install(&mut cluster, NEW, &[1, 2, 3]);
    change(&mut cluster, NEW).expect("all know it");
    cluster.config.feature_level = OLD;
    cluster.restart(3);
    cluster.run(Span::from_millis(500));
    assert_eq!(cluster.raft(3).stopped(), Some(&StopReason::OldVersion { needed: NEW }));
    cluster.config.feature_level = NEW;
    cluster.restart(3);
    cluster.run(Span::from_millis(500));
    assert_eq!(levels(&mut cluster), [NEW; 3]);
}

/// A raise reaches the disk of its leader only, and the others go on without it, and with the older version.
#[test]
fn a_level_that_is_not_committed_stops_nobody() {
    let mut cluster = old_cluster();
    install(&mut cluster, NEW, &[1, 2, 3]);
    cluster.cut = vec![(1, 2), (1, 3)];
    change(&mut cluster, NEW).expect("all know it");
    cluster.drain(1);
    let first = cluster.nodes.remove(&1).expect("it leads").disk;
    cluster.cut.clear();
    cluster.config =
        Config { feature_level: OLD, recall_timeout: Span::from_millis(100), ..cluster.config.clone() };
    cluster.restart(2);
    cluster.restart(3);
    cluster.config.feature_level = NEW;
    cluster.start(1, first);
    cluster.run(Span::from_millis(100));
    let leader = cluster.elect();
    cluster.run(Span::from_millis(1_000));
    assert!((1..=3).all(|id| cluster.raft(id).stopped().is_none()));
    assert_ne!(leader, 1, "the log of 1 is longer, and of an older term");
    assert_eq!(cluster.raft(1).needed_feature_level(), OLD);
}

#[test]
fn the_way_back_is_open_once_no_log_needs_the_new_version() {
    let mut cluster = old_cluster();
    install(&mut cluster, NEW, &[1, 2, 3]);
    change(&mut cluster, NEW).expect("all know it");
    cluster.run(Span::from_millis(500));
    change(&mut cluster, OLD).expect("all know it");
    cluster.run(Span::from_millis(500));
    assert_eq!(levels(&mut cluster), [OLD; 3]);
    assert_eq!(cluster.raft(3).needed_feature_level(), NEW);
    let restored = cluster.nodes[&3].disk.restored(3, cluster.nodes[&3].raft.configurations()[0].1.clone());
    let config = Config { feature_level: OLD, ..steady() };
    let refused = Raft::new(config, restored, cluster.now, 1).map(|_| ());
    assert_eq!(refused, Err(RestoreError::OldVersion { needed: NEW, known: OLD }));

    for _ in 0..5 {
        cluster.propose(1, "x");
    }
    cluster.run(Span::from_millis(500));
    // The log begins before the snapshot.
    let config = Config { trailing_entries: 2, ..cluster.config.clone() };
    let now = cluster.now;
    for id in [1, 2, 3] {
        cluster.raft(id).reconfigure(now, config.clone()).expect("the settings are valid");
        assert!(cluster.nodes.get_mut(&id).expect("it runs").snapshot(now));
    }
    cluster.run(Span::from_millis(500));
    assert_eq!([1, 2, 3].map(|id| cluster.raft(id).needed_feature_level()), [OLD; 3]);
    install(&mut cluster, OLD, &[3, 2, 1]);
    cluster.propose(1, "x");
    cluster.run(Span::from_millis(500));
    let commits = [1, 2, 3].map(|id| cluster.raft(id).status().commit);
    assert_eq!(commits, [cluster.raft(1).status().last.index; 3]);
}

/// The log of server 3 is lost, and it comes back with an older version.
fn lose_log(cluster: &mut Cluster) {
    let mut disk = cluster.nodes.remove(&3).expect("it runs").disk;
    disk.entries.clear();
    disk.hard_state.abstaining = true;
    cluster.config.feature_level = OLD;
    cluster.start(3, disk);
    cluster.run(Span::from_millis(500));
}

#[test]
fn a_damaged_older_version_stops_when_its_log_begins_with_a_newer_level() {
    let mut cluster = Cluster::new(3);
    cluster.elect_node(1);
    cluster.run(Span::from_millis(500));
    lose_log(&mut cluster);
    assert_eq!(cluster.raft(3).stopped(), Some(&StopReason::OldVersion { needed: NEW }));
}

/// Since it was founded, the cluster has lowered the level, and its log begins later.
#[test]
fn a_damaged_node_keeps_the_settings_that_it_runs_with() {
    let mut cluster =
        Cluster::with_config(&vec![(0, Vec::new()); 3], Config { trailing_entries: 0, ..steady() });
    cluster.elect_node(1);
    cluster.run(Span::from_millis(500));
    change(&mut cluster, OLD).expect("all know it");
    cluster.run(Span::from_millis(500));
    assert!(cluster.snapshot(1));
    lose_log(&mut cluster);
    assert_eq!((cluster.raft(3).stopped().cloned(), cluster.raft(3).feature_level()), (None, OLD));
    let (now, config) = (cluster.now, cluster.config.clone());
    assert_eq!(cluster.raft(3).reconfigure(now, config), Ok(()));
}

#[test]
fn an_older_version_does_not_start_from_the_log_of_a_server_that_joined() {
    let mut cluster = old_cluster();
    install(&mut cluster, NEW, &[1, 2, 3]);
    cluster.join(4);
    let target = Target { learners: [member(4)].into(), ..Target::of_voters([1, 2, 3].map(member)) };
    let now = cluster.now;
    cluster.raft(1).change_membership(now, target).expect("the leader is not new");
    cluster.run(Span::from_millis(500));
    change(&mut cluster, NEW).expect("all know it");
    cluster.run(Span::from_millis(500));

    let restored = cluster.nodes[&4].disk.restored(4, Configuration::default());
    let config = Config { feature_level: OLD, ..steady() };
    let refused = Raft::new(config, restored, cluster.now, 1).map(|_| ());
    assert_eq!(refused, Err(RestoreError::OldVersion { needed: NEW, known: OLD }));
}

/// A log can begin between the entry that raised the level and the one that lowered it, for example if a follower still needed
/// those entries. A restart finds only the second one.
#[test]
fn a_restart_does_not_take_the_lowered_level_for_that_of_earlier_entries() {
    let lowered = old_cluster().raft(1).configurations()[0].1.clone();
    let last = LogId { index: Index(12), ..LogId::default() };
    let snapshot = SnapshotMeta { last, configuration: lowered.clone(), length: 0, digest: 0 };
    let is_known = |base| {
        let (base, of_log) = (Index(base), vec![(Index(11), lowered.clone())]);
        let restored = Configurations::restored(lowered.clone(), Some(&snapshot), base, of_log);
        restored.highest_level(base, last.index).1
    };
    assert_eq!([9, 10].map(is_known), [false, true]);
}

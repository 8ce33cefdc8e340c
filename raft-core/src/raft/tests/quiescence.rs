//! Idle clusters without heartbeats. What wakes them is in `raft-core/scenarios/`.

use alloc::boxed::Box;
use alloc::vec;
use alloc::vec::Vec;

use bytes::Bytes;

use super::cluster::{Cluster, identity, member, steady};
use super::solo::{Solo, append, heartbeat_answer, id};
use crate::config::Config;
use crate::message::{Envelope, Heartbeat, Message, SnapshotChunk};
use crate::snapshot::SnapshotMeta;
use crate::types::{Boot, Index, Instant, Round, Span, Term};
use crate::write::Identity;

const HOUR: Span = Span::from_millis(3_600_000);

/// A cluster of three that is quiet; 1 leads.
fn quiet(config: Config) -> Cluster {
    let mut cluster = Cluster::with_config(&vec![(0, Vec::new()); 3], Config { quiescence: true, ..config });
    cluster.elect_node(1);
    cluster.run(Span::from_millis(500));
    assert!([1, 2, 3].into_iter().all(|id| cluster.raft(id).is_quiet()));
    cluster
}

/// Hosts with thousands of clusters keep a queue of ticks: quiet nodes are not in it.
#[test]
fn a_quiet_node_needs_no_tick_until_something_happens() {
    let mut cluster = quiet(steady());
    for id in [1, 2, 3] {
        assert_eq!(cluster.raft(id).next_tick(), None);
    }
    cluster.now = cluster.now.plus(HOUR);
    cluster.propose(1, "x");
    cluster.drain(1);
    let (now, heartbeat) = (cluster.now, steady().heartbeat_interval);
    assert_eq!(cluster.raft(1).next_tick(), Some(now.plus(heartbeat)));
}

/// Nobody was silent for an hour, since nobody was to speak.
#[test]
fn the_timers_of_a_quiet_node_stand_still() {
    let mut cluster = quiet(steady());
    let term = cluster.raft(1).term();
    cluster.now = cluster.now.plus(HOUR);
    for id in [2, 3, 1] {
        let now = cluster.now;
        cluster.raft(id).wake(now);
        cluster.raft(id).tick(now);
        assert!(!cluster.raft(id).is_quiet());
    }
    cluster.settle();
    cluster.run(Span::from_millis(500));
    assert_eq!((cluster.leader(), cluster.raft(1).term()), (Some(1), term));
    assert!(cluster.raft(1).is_quiet());
}

/// Its clock stands still, so it does not know how long its followers are patient.
#[test]
fn a_quiet_leader_has_no_lease() {
    let mut cluster = quiet(Config { lease_drift_ppm: Some(0), ..steady() });
    let has_lease = |cluster: &mut Cluster, now: Instant| cluster.raft(1).has_lease(now);
    let now = cluster.now;
    assert!(!has_lease(&mut cluster, now));
    cluster.raft(1).wake(now);
    assert!(!has_lease(&mut cluster, now), "nobody has answered a later round");
    cluster.settle();
    cluster.run(Span::from_millis(10));
    let now = cluster.now;
    assert!(has_lease(&mut cluster, now));
}

/// It asks for the leadership now and then. Once it leads, the others have no reason to stay awake.
#[test]
fn a_follower_with_a_priority_keeps_its_cluster_awake() {
    let mut cluster = quiet(steady());
    let now = cluster.now;
    let config = Config { priority: 1, quiescence: true, ..steady() };
    cluster.raft(3).wake(now);
    cluster.raft(3).reconfigure(now, config).expect("the settings are valid");
    cluster.settle();
    cluster.run(Span::from_millis(500));
    assert!(!cluster.raft(1).is_quiet() && !cluster.raft(3).is_quiet());
    cluster.run(Span::from_millis(5_000));
    assert_eq!(cluster.leader(), Some(3));
    assert!([1, 2, 3].into_iter().all(|id| cluster.raft(id).is_quiet()));
}

/// It was under way for long. Nobody would answer a follower that woke now: the leader is quiet too.
#[test]
fn a_late_piece_of_a_snapshot_wakes_nobody() {
    let mut cluster = quiet(steady());
    let (term, last) = (cluster.raft(1).term(), cluster.raft(1).status().last);
    let configuration = cluster.raft(1).configuration().clone();
    let snapshot = SnapshotMeta { last, configuration, length: 1, digest: 0 };
    let bytes = Bytes::from_static(b"x");
    let chunk = SnapshotChunk { term, round: Round(1), snapshot: Box::new(snapshot), offset: 0, bytes };
    let Identity { cluster: name, epoch, member: to } = identity(2);
    let (from_boot, to_boot) = (cluster.raft(1).boot(), Boot(0));
    let message = Message::SnapshotChunk(chunk);
    let envelope = Envelope { cluster: name, epoch, from: member(1), from_boot, to, to_boot, message };
    let now = cluster.now;
    cluster.raft(2).handle_message(now, envelope).expect("an honest leader sent it");
    cluster.settle();
    assert!([1, 2, 3].into_iter().all(|id| cluster.raft(id).is_quiet()));
}

#[test]
fn an_append_of_an_old_round_wakes_a_follower_only_with_a_new_entry() {
    let mut node = Solo::with_config(3, 1, &[], Config { quiescence: true, ..steady() });
    node.hear(2, append(1, id(0, 0), &[1, 1], 2));
    node.hear(2, Message::Quiesce(Heartbeat { term: Term(1), round: Round(2), commit: Index(2) }));
    for (terms, is_quiet) in [(&[1][..], true), (&[1, 1], true), (&[1, 1, 1], false)] {
        node.hear(2, append(1, id(0, 0), terms, 2));
        assert_eq!(node.raft.is_quiet(), is_quiet, "{terms:?}");
    }
}

#[test]
fn an_answer_wakes_a_leader_only_if_its_sender_has_restarted() {
    let mut cluster = quiet(steady());
    let (now, term, to_boot) = (cluster.now, cluster.raft(1).term(), cluster.raft(1).boot());
    let Identity { cluster: name, epoch, member: to } = identity(1);
    for (restarts, is_quiet) in [(0, true), (1, false)] {
        let (from_boot, message) = (Boot(cluster.raft(2).boot().0 + restarts), heartbeat_answer(term.0, 1));
        let envelope = Envelope { cluster: name, epoch, from: member(2), from_boot, to, to_boot, message };
        cluster.raft(1).handle_message(now, envelope).expect("the message is lawful");
        assert_eq!(cluster.raft(1).is_quiet(), is_quiet);
    }
}

#[test]
fn a_quiet_leader_raises_the_feature_level_only_when_all_have_answered() {
    use crate::types::FeatureLevel;
    for (is_down, reached) in [(false, FeatureLevel::LATEST), (true, FeatureLevel(1))] {
        let mut cluster = quiet(steady());
        let now = cluster.now;
        cluster.raft(1).change_feature_level(now, FeatureLevel(1)).expect("it may be lowered");
        cluster.run(Span::from_millis(500));
        assert!(cluster.raft(1).is_quiet());
        if is_down {
            cluster.cut_off(3);
        }
        cluster.now = cluster.now.plus(HOUR);
        let now = cluster.now;
        cluster.raft(1).change_feature_level(now, FeatureLevel::LATEST).expect("it has heard all");
        cluster.run(Span::from_millis(500));
        assert_eq!(cluster.raft(1).feature_level(), reached);
    }
}

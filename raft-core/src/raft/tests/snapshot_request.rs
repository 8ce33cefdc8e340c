//! A state machine is damaged, and the log on the disk is whole: the leader's state takes its place.

use alloc::vec::Vec;

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

use super::cluster::{Cluster, member, steady};
use super::solo::{Solo, acknowledgement, append, id};
use crate::config::Config;
use crate::entry::last_id;
use crate::error::Refused;
use crate::membership::Configuration;
use crate::message::{
    Envelope, FollowerState, HeartbeatAnswer, Message, Reception, SnapshotChunk, SnapshotChunkAnswer,
    SnapshotRequest,
};
use crate::snapshot::SnapshotMeta;
use crate::types::{Boot, FeatureLevel, Index, Round, Span, Term};
use crate::write::Identity;

const SECOND: Span = Span::from_millis(1_000);

/// Node 1 leads three, and all have applied some entries. Snapshots take several pieces.
fn three() -> Cluster {
    let config = Config { chunk_bytes_max: 10, trailing_entries: 2, ..steady() };
    let mut cluster = Cluster::with_config(&[(0, Vec::new()), (0, Vec::new()), (0, Vec::new())], config);
    cluster.elect_node(1);
    for _ in 0..10 {
        cluster.propose(1, "x");
    }
    cluster.run(Span::from_millis(100));
    cluster
}

/// The leader needs this follower for each commit, also while it sends it the snapshot.
#[test]
fn a_follower_without_a_state_still_acknowledges() {
    let mut cluster = three();
    cluster.cut_off(2);
    cluster.damage(3).expect("another node leads");
    for _ in 0..20 {
        let proposed = cluster.propose(1, "y");
        cluster.run(Span::from_millis(5));
        assert!(cluster.raft(1).status().commit >= proposed.index);
    }
    cluster.run(SECOND);
    assert!(!cluster.nodes[&3].is_damaged);
    assert_eq!(cluster.nodes[&3].applied, cluster.nodes[&1].applied);
}

/// What a node acknowledged is on its disk at every moment, although a snapshot in the middle of its log arrives.
#[test]
fn the_log_after_the_snapshot_stays() {
    let mut cluster = three();
    cluster.damage(3).expect("another node leads");
    let mut last = cluster.raft(3).status().last;
    for _ in 0..200 {
        cluster.propose(1, "y");
        cluster.run(Span::from_millis(5));
        let disk = &cluster.nodes[&3].disk;
        let now = crate::entry::last_id(disk.base, &disk.entries);
        assert!(now >= last, "{last}, then {now}");
        last = now;
    }
    assert_eq!(cluster.nodes[&3].applied.len(), cluster.nodes[&1].applied.len());
}

/// The leader has a snapshot, and it is older than the damaged state. With it, entries would be applied twice.
#[test]
fn a_snapshot_that_is_too_old_is_not_enough() {
    let mut cluster = three();
    assert!(cluster.snapshot(1));
    let old = cluster.raft(1).status().snapshot;
    cluster.propose(1, "y");
    cluster.run(Span::from_millis(100));
    cluster.damage(3).expect("another node leads");
    cluster.run(SECOND);
    assert!(!cluster.nodes[&3].is_damaged && cluster.raft(3).status().snapshot > old);
    assert_eq!(cluster.nodes[&3].applied, cluster.nodes[&1].applied);
}

/// The leader hears no more of it, and sends nothing more.
#[test]
fn a_request_that_is_fulfilled_ends() {
    let mut cluster = three();
    cluster.damage(3).expect("another node leads");
    cluster.run(SECOND);
    assert!(!cluster.nodes[&3].is_damaged);
    cluster.trace = Some(Vec::new());
    cluster.run(SECOND);
    let is_about_snapshots = |action: &crate::action::Action| match action {
        crate::action::Action::Send(envelope) => envelope.message.name().starts_with("Snapshot"),
        _ => false,
    };
    let trace = cluster.trace.take().expect("it was recorded");
    assert_eq!(trace.iter().filter(|(_, action)| is_about_snapshots(action)).count(), 0);
    assert!(!cluster.raft(1).is_snapshot_pinned());
}

#[test]
fn a_leader_without_a_state_hands_over_and_gets_one() {
    let mut cluster = three();
    assert_eq!(cluster.damage(1), Err(Refused::Leads));
    cluster.damage(3).expect("another node leads");
    cluster.cut_off(1);
    // Time passes for node 3 alone, so nobody else campaigns.
    for _ in 0..200 {
        cluster.now = cluster.now.plus(Span::from_millis(5));
        let now = cluster.now;
        cluster.raft(3).tick(now);
        cluster.settle();
    }
    let term = cluster.raft(2).term();
    assert_eq!((cluster.leader(), term), (Some(2), Term(3)), "node 3 led in the term between");
    cluster.propose(2, "y");
    cluster.run(SECOND);
    assert_eq!(cluster.nodes[&3].applied, cluster.nodes[&2].applied);
    assert!(cluster.raft(3).status().commit > Index(11));
}

/// The host handles an append and the end of the snapshot before it polls. The snapshot covers entries that were never written.
#[test]
fn entries_that_are_not_on_the_disk_are_kept() {
    let mut solo = Solo::with_config(3, 1, &[1; 10], Config { trailing_entries: 0, ..steady() });
    solo.hear(2, append(1, id(1, 10), &[], 10));
    solo.raft.request_snapshot(solo.now).expect("it follows");
    solo.stalled = true;
    let bytes = Bytes::from_static(b"state");
    let configuration = Configuration::of_voters([1, 2, 3].map(member));
    let snapshot = SnapshotMeta { last: id(1, 14), configuration, length: 5, digest: xxh3_64(&bytes) };
    let chunk = SnapshotChunk { term: Term(1), round: Round(1), snapshot: snapshot.into(), offset: 0, bytes };
    solo.hear(2, Message::SnapshotChunk(chunk));

    let more = solo.envelope(2, Boot(0), append(1, id(1, 10), &[1; 6], 10));
    solo.raft.handle_message(solo.now, more).expect("the message is lawful");
    solo.receive_all();
    solo.drain();
    solo.sync();
    assert_eq!(solo.acknowledged_to(2), Some(16));
    assert_eq!(last_id(solo.disk.base, &solo.disk.entries), id(1, 16), "it acknowledged them");
}

/// A late request names an older index, so the leader begins with an older snapshot. What was read of that one is no part of the next.
#[test]
fn pieces_of_two_snapshots_are_not_mixed() {
    let mut cluster = three();
    assert!(cluster.snapshot(1));
    let old = cluster.raft(1).status().snapshot.index;
    cluster.propose(1, "y");
    cluster.run(Span::from_millis(100));
    cluster.slow_disks = alloc::vec![1];
    ask(&mut cluster, old);
    cluster.drain(1);
    let SnapshotMeta { last, digest, .. } = *cluster.raft(1).node.snapshot.clone().expect("it has one");
    let (term, boot) = (cluster.raft(1).term(), cluster.raft(3).boot());
    let answer =
        SnapshotChunkAnswer { term, snapshot: last, digest, received: 0, reception: Reception::GoesOn };
    say(&mut cluster, boot, Message::SnapshotChunkAnswer(answer));
    cluster.drain(1);
    let (now, leader) = (cluster.now, cluster.nodes.get_mut(&1).expect("it leads"));
    let request = leader.loads.pop_front().expect("a piece of the old snapshot is to be read");
    let loaded = leader.disk.load(&request);
    leader.raft.handle_loaded(now, request, loaded);

    ask(&mut cluster, old.next());
    cluster.network.clear();
    cluster.drain(1);
    assert!(cluster.raft(1).status().snapshot.index > old, "the host took one that is new enough");
    let is_piece = |it: &Envelope| matches!(&it.message, Message::SnapshotChunk(m) if !m.bytes.is_empty());
    assert!(!cluster.network.iter().any(is_piece), "nothing of the new snapshot is read yet");
}

/// A restart rebuilds the state from the disk. The request may arrive later than the restart, and nobody withdraws it then.
#[test]
fn a_restart_ends_the_request() {
    let mut cluster = three();
    ask(&mut cluster, Index(3));
    assert_eq!(cluster.raft(1).requested_snapshot(), Some(Index(3)));
    let (term, boot) = (cluster.raft(1).term(), Boot(cluster.raft(3).boot().0 + 1));
    let answer = HeartbeatAnswer {
        term,
        round: Round(1),
        is_quiet: false,
        follower: FollowerState { feature_level: FeatureLevel::LATEST, ..FollowerState::default() },
    };
    say(&mut cluster, boot, Message::HeartbeatAnswer(answer));
    assert_eq!(cluster.raft(1).requested_snapshot(), None);
}

/// A follower that has a part of the newer snapshot ignores the pieces of the older one.
#[test]
fn a_request_goes_on_with_the_newer_snapshot_after_a_transfer_for_the_log_ends_early() {
    let config = Config { trailing_entries: 0, pinned_bytes_max: 0, ..steady() };
    let mut solo = Solo::leader_with_config(3, 2, &[1; 10], config);
    let take_snapshot = |solo: &mut Solo, last| {
        let configuration = solo.raft.configuration().clone();
        let snapshot = SnapshotMeta { last, configuration, length: 5, digest: xxh3_64(b"state") };
        solo.disk.own_snapshots.push((snapshot.clone(), Bytes::from_static(b"state")));
        solo.raft.offer_snapshot(solo.now, snapshot).expect("its entries are applied");
        solo.drain();
    };
    let offered = |solo: &mut Solo| {
        solo.sent_to(3).into_iter().rev().find_map(|message| match message {
            Message::SnapshotChunk(chunk) => Some(chunk.snapshot.last),
            _ => None,
        })
    };
    let (older, newer) = (id(1, 5), id(2, 11));
    solo.raft.handle_link(solo.now, member(3), Some(1 << 20));
    solo.hear(2, acknowledgement(2, 1, 11));
    take_snapshot(&mut solo, older);
    solo.hear(3, Message::SnapshotRequest(SnapshotRequest { term: Term(2), least: older.index }));
    assert_eq!(offered(&mut solo), Some(older));

    take_snapshot(&mut solo, newer);
    solo.hear(3, acknowledgement(2, 1, 5));
    assert_eq!(offered(&mut solo), Some(newer), "the log of the follower needs it");
    solo.hear(3, acknowledgement(2, 1, 11));
    solo.wait(Span(steady().election_timeout.0 - 1));
    assert_eq!(offered(&mut solo), Some(newer), "its state still needs one");
}

/// Server 3 asks server 1 for a snapshot that reaches this index.
fn ask(cluster: &mut Cluster, least: Index) {
    let request = SnapshotRequest { term: cluster.raft(1).term(), least };
    let boot = cluster.raft(3).boot();
    say(cluster, boot, Message::SnapshotRequest(request));
}

/// Server 1 hears this of server 3.
fn say(cluster: &mut Cluster, from_boot: Boot, message: Message) {
    let Identity { cluster: name, epoch, member: to } = cluster.raft(1).identity();
    let (from, to_boot) = (member(3), cluster.raft(1).boot());
    let envelope = Envelope { cluster: name, epoch, from, from_boot, to, to_boot, message };
    let now = cluster.now;
    cluster.raft(1).handle_message(now, envelope).expect("the message is lawful");
}

/// Each outage is longer than an election timeout, and only a few pieces arrive between two of them. The host replaces its snapshot
/// whenever the core lets it, as that of a state on disk does.
#[test]
fn a_requested_snapshot_arrives_over_a_link_with_repeated_outages() {
    let mut cluster = three();
    cluster.damage(3).expect("another node leads");
    let mut outages = 0;
    while cluster.nodes[&3].is_damaged {
        assert!(outages < 20, "the transfer starts again after each outage");
        cluster.cut.clear();
        for _ in 0..100 {
            cluster.now = cluster.now.plus(Span::from_millis(5));
            for id in 1..=3 {
                let now = cluster.now;
                cluster.raft(id).tick(now);
                cluster.drain(id);
            }
            while let Some(envelope) = cluster.network.pop_front() {
                let is_beyond_budget =
                    matches!(&envelope.message, Message::SnapshotChunk(m) if m.offset > 20 * outages);
                if !is_beyond_budget {
                    cluster.deliver(envelope);
                }
            }
        }
        cluster.cut_off(3);
        cluster.propose(1, "y");
        cluster.run(Span::from_millis(400));
        assert!(!cluster.snapshot(1) || !cluster.nodes[&3].is_damaged, "the transfer has lost its snapshot");
        outages += 1;
    }
    assert!(outages > 2, "the transfer must span several outages");
}

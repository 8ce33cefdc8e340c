//! State machines that are damaged, wrong, or too long for a snapshot.

use std::assert_matches;

use raft_core::message::Message;
use raft_core::replica::{ReplicaConfig, StopReason};
use raft_core::{Advice, ChangeOutcome, Config, NodeId, Target};

use super::settings;
use crate::cluster::{Cluster, Command, Counter, filler};

fn damage_states(cluster: &mut Cluster, ids: &[u64]) {
    let now = cluster.now;
    for id in ids {
        *cluster.state_mut(*id) = Counter::default();
        cluster.at(*id).request_snapshot(now).unwrap();
    }
}

/// Each damaged leader hands over at once, when it does not know yet who else is damaged.
#[test]
fn two_damaged_states_do_not_pass_the_leadership_back_and_forth() {
    for seed in 10..22 {
        let mut cluster = Cluster::local(5);
        let (now, term) = (cluster.now, cluster.at(1).raft().term());
        if seed == 10 {
            cluster.at(1).transfer_leadership(now, Some(NodeId(5))).unwrap();
        } else {
            cluster.run(17 * seed);
            cluster.seed = seed;
            cluster.start(1);
        }
        damage_states(&mut cluster, &[4, 5]);
        cluster.run_until(|cluster| !cluster.at(4).is_damaged() && !cluster.at(5).is_damaged());
        assert!(cluster.at(1).raft().term().0 <= term.0 + 4);
        assert_eq!([4, 5].map(|id| cluster.read(id)), [[1]; 2]);
    }
}

/// Waits until a server stops for want of a state, and restarts it.
fn restart_without_state(cluster: &mut Cluster, id: u64) {
    let reason = cluster.at(id).stopped();
    assert_matches!(reason, Some(StopReason::Snapshot { what }) if what.contains("no other voter"));
    cluster.start(id);
    cluster.run_until(|cluster| cluster.leader() == Some(id));
    cluster.run(100);
}

#[test]
fn the_last_intact_state_is_removed_only_after_the_damaged_ones_are_repaired() {
    for damaged in [&[2][..], &[2, 3]] {
        let mut cluster = Cluster::local(1 + damaged.len() as u64);
        cluster.network.drops = |envelope| matches!(envelope.message, Message::SnapshotChunk(_));
        damage_states(&mut cluster, damaged);
        cluster.run(200);
        cluster.change_voters(1, damaged).unwrap();
        cluster.run(1_000);
        assert!(cluster.at(1).raft().configuration().voters.iter().any(|voter| voter.id == NodeId(1)));
        cluster.network.drops = |_| false;
        assert_eq!(cluster.change_outcome(), ChangeOutcome::Done);
        cluster.run_until(|cluster| cluster.leader().is_some_and(|leader| leader != 1));
        assert!(damaged.iter().all(|id| cluster.read(*id) == [1]));
    }
}

/// All requests for a snapshot are lost, and the last answer before the change has said that the state is intact.
#[test]
fn a_leader_that_has_not_heard_of_the_damage_keeps_the_last_intact_state() {
    let mut cluster = Cluster::local(2);
    cluster.network.drops = |envelope| matches!(envelope.message, Message::SnapshotRequest(_));
    damage_states(&mut cluster, &[2]);
    cluster.change_voters(1, &[2]).unwrap();
    assert_eq!(cluster.change_outcome(), ChangeOutcome::TimedOut);
    assert_eq!(cluster.read(1), [1]);
}

/// The change can begin between two of its attempts to hand over.
#[test]
fn a_damaged_leader_does_not_remove_the_last_intact_state() {
    let mut cluster = Cluster::local(2);
    cluster.network.drops = |envelope| match envelope.message {
        Message::PreVote(_) => envelope.from.id == NodeId(1),
        ref message => matches!(message, Message::SnapshotRequest(_) | Message::TimeoutNow(_)),
    };
    damage_states(&mut cluster, &[2]);
    cluster.start(1);
    cluster.run_until(|cluster| cluster.leader() == Some(2));
    cluster.run_until(|cluster| cluster.change_voters(2, &[2]).is_ok());
    assert_ne!(cluster.change_outcome(), ChangeOutcome::Done);
    assert_eq!(cluster.at(2).raft().configuration().voters.len(), 2);
}

/// A forced change does not wait for the repair.
#[test]
fn a_damaged_state_that_becomes_the_only_voter_stops_and_is_rebuilt() {
    let mut cluster = Cluster::local(2);
    cluster.network.drops = |envelope| matches!(envelope.message, Message::SnapshotRequest(_));
    damage_states(&mut cluster, &[2]);
    let (now, voter) = (cluster.now, cluster.at(2).raft().identity().member);
    cluster.at(1).change_membership(now, Target { is_forced: true, ..Target::of_voters([voter]) }).unwrap();
    assert_eq!(cluster.change_outcome(), ChangeOutcome::Done);
    cluster.run_until(|cluster| cluster.at(2).stopped().is_some());
    restart_without_state(&mut cluster, 2);
    assert_eq!(cluster.read(2), [1]);
}

#[test]
fn a_damaged_leader_without_a_successor_stops_and_is_rebuilt() {
    let mut cluster = Cluster::local(3);
    cluster.crash(1);
    damage_states(&mut cluster, &[2, 3]);
    let leader = cluster.elect();
    cluster.run_until(|cluster| cluster.at(leader).stopped().is_some());
    restart_without_state(&mut cluster, leader);
    assert_eq!([2, 3].map(|id| cluster.read(id)), [[1]; 2]);
}

#[test]
fn a_state_that_is_too_long_is_written_once_and_names_the_setting() {
    let raft = Config { snapshot_bytes_max: 10 << 10, ..Config::default() };
    let mut cluster = Cluster::led(1, 2, ReplicaConfig { snapshot_after_bytes: 1_000, ..settings(raft) });
    cluster.propose(1, Command::Pad(20));
    for (fillers, snapshots) in [(10, 1), (15, 2)] {
        for _ in 0..fillers {
            cluster.propose(1, filler(1_000));
            cluster.run(10);
        }
        assert_eq!(cluster.processes[&1].snapshots, snapshots, "one try for each length of the state");
    }
    let advice = cluster.at(1).advice().unwrap();
    assert_matches!(advice, Advice::StateTooLong { bytes, .. } if bytes >> 10 == 20);
    assert_eq!(advice.setting(), Some("snapshot_bytes_max"));
    assert!(advice.to_string().contains("raise snapshot_bytes_max"));

    let now = cluster.now;
    cluster.at(1).reconfigure(now, Config::default()).unwrap();
    cluster.run(10);
    assert_eq!(cluster.at(1).advice(), None);
    assert_eq!(cluster.at(1).raft().snapshot_last().index, cluster.at(1).applied());
}

/// A start from a damaged disk may keep a snapshot that is above the limit. No follower would take it.
#[test]
fn a_current_snapshot_above_the_limit_names_the_setting() {
    let mut cluster = Cluster::local(1);
    cluster.pad_and_compact(20);
    assert_eq!(cluster.at(1).advice(), None);
    let now = cluster.now;
    cluster.at(1).reconfigure(now, Config { snapshot_bytes_max: 10 << 10, ..Config::default() }).unwrap();
    let advice = cluster.at(1).advice();
    assert_matches!(advice, Some(Advice::StateTooLong { bytes, .. }) if bytes >> 10 == 20);
}

/// Server 3 is down while the log of the others moves on, and then gets the state of server 1.
fn cluster_with_a_copy(before_the_copy: fn(&mut Cluster)) -> Cluster {
    let raft = Config { trailing_entries: 0, ..Config::default() };
    let mut cluster = Cluster::led(3, 2, ReplicaConfig { digest_every: 8, ..settings(raft) });
    cluster.crash(3);
    before_the_copy(&mut cluster);
    cluster.pad_and_compact(0);
    cluster.start(3);
    cluster.run_until(|cluster| cluster.processes[&3].restores == 1);
    compare_often(&mut cluster);
    cluster
}

fn compare_often(cluster: &mut Cluster) {
    for _ in 0..200 {
        cluster.propose(1, filler(0));
        cluster.run(2);
    }
}

#[test]
fn a_wrong_state_and_its_copy_do_not_outvote_the_right_one() {
    let mut cluster = cluster_with_a_copy(|cluster| cluster.state_mut(1).sum += 500);
    assert_eq!(cluster.state(3).sum, 501);
    assert_eq!(cluster.at(2).stopped(), None);
    assert_eq!(cluster.read(2), [1]);
}

#[test]
fn a_copy_that_has_agreed_with_all_others_is_a_witness() {
    let mut cluster = cluster_with_a_copy(|_| {});
    cluster.state_mut(2).sum += 500;
    compare_often(&mut cluster);
    assert_matches!(cluster.at(2).stopped(), Some(StopReason::Differs { .. }));
}

/// Two of five voters are no majority, but two of three are. No further digest comes, since nobody writes.
#[test]
fn a_wrong_state_stops_when_those_who_differ_become_a_majority() {
    let mut cluster = Cluster::led(5, 2, ReplicaConfig { digest_every: 64, ..ReplicaConfig::default() });
    [4, 5].into_iter().for_each(|id| cluster.crash(id));
    cluster.state_mut(3).sum += 500;
    while cluster.at(1).applied().0 < 64 {
        cluster.write(1, 2);
    }
    cluster.run(100);
    assert_eq!(cluster.at(3).stopped(), None);
    cluster.change_voters(1, &[1, 2, 3]).unwrap();
    cluster.run(100);
    assert_matches!(cluster.at(3).stopped(), Some(StopReason::Differs { .. }));
}

#[test]
fn the_file_of_a_snapshot_goes_when_its_entries_have_come_from_another_leader() {
    let mut cluster = Cluster::led(3, 20, ReplicaConfig::default());
    cluster.crash(3);
    cluster.propose(1, Command::Pad(16 << 10));
    (0..1_100).for_each(|_| _ = cluster.propose(1, filler(1)));
    cluster.run(2_000);
    cluster.at(1).take_snapshot();
    cluster.run(100);
    cluster.start(3);
    let snapshots =
        |cluster: &Cluster| cluster.disks[&3].keys().filter(|name| name.starts_with("snapshot-")).count();
    cluster.run_until(|cluster| snapshots(cluster) == 1);
    cluster.crash(1);
    cluster.run(5_000);
    assert_eq!((cluster.read(3), cluster.processes[&3].restores, snapshots(&cluster)), (vec![1], 0, 0));
}

//! A call of `enter` does what was asked, once; and groups rest beside a member that no longer exists.

use raft_core::{NodeId, Target};
use raft_groups::{EnterRefusal, Event, GroupId, Options};

use crate::calls::small;
use crate::cluster::{BULKY, Cluster, MS};

fn outcome(cluster: &mut Cluster, at: usize) -> Event {
    cluster.event(at, |event| matches!(event, Event::Entered | Event::NotEntered(_)))
}

/// Node 3 enters, and is cut off before it learns that it has.
fn enter_unawares(instead_of: Option<u64>) -> (Cluster, GroupId) {
    let mut cluster = Cluster::new(4, small());
    let id = cluster.found(1)[0];
    cluster.enter(3, id, instead_of);
    while !cluster.call(1, |groups, _| groups.replica(id).expect("it runs").raft().configuration().is_joint())
    {
        cluster.step();
    }
    cluster.machines[3].is_cut_off = true;
    cluster.pass(3_000 * MS);
    (cluster, id)
}

#[test]
fn a_move_that_was_carried_out_long_ago_evicts_no_later_voter() {
    let (mut cluster, id) = enter_unawares(Some(0));
    cluster.enter(0, id, Some(1));
    assert_eq!(outcome(&mut cluster, 0), Event::Entered);
    cluster.machines[3].is_cut_off = false;
    assert_eq!(outcome(&mut cluster, 3), Event::Entered);
    cluster.pass(2_000 * MS);
    assert_eq!(cluster.voters(2, id), [0, 2, 3]);
}

#[test]
fn a_newcomer_that_has_entered_and_was_removed_does_not_enter_again() {
    let (mut cluster, id) = enter_unawares(None);
    assert_eq!(cluster.voters(1, id), [0, 1, 2, 3]);
    let leader = cluster.leader_of(id);
    cluster.commit(leader, &[id], "wakes the group");
    cluster.call(leader, |groups, now| {
        let voters = groups.replica(id).unwrap().raft().configuration().voters.iter().take(3);
        let target = Target::of_voters(voters);
        groups.change_membership(now, id, target).unwrap();
    });
    cluster.pass(1_000 * MS);
    cluster.machines[3].is_cut_off = false;
    assert_eq!(outcome(&mut cluster, 3), Event::NotEntered(EnterRefusal::Outdated));
    assert_eq!(cluster.voters(1, id), [0, 1, 2]);
    cluster.enter(3, id, None);
    assert_eq!(outcome(&mut cluster, 3), Event::Entered);
}

#[test]
fn a_move_with_a_wrong_assumption_is_refused_and_a_repeated_one_changes_nothing() {
    let mut cluster = Cluster::new(5, small());
    let id = cluster.found(1)[0];
    for (at, instead_of, expected, voters) in [
        (3, 4, Event::NotEntered(EnterRefusal::NoMember(NodeId(4))), [0, 1, 2]),
        (0, 2, Event::NotEntered(EnterRefusal::AlreadyVoter), [0, 1, 2]),
        (1, 2, Event::NotEntered(EnterRefusal::AlreadyVoter), [0, 1, 2]),
        (3, 2, Event::Entered, [0, 1, 3]),
        (3, 2, Event::Entered, [0, 1, 3]),
    ] {
        cluster.enter(at, id, Some(instead_of));
        assert_eq!(outcome(&mut cluster, at), expected, "{at} in place of {instead_of}");
        assert_eq!(cluster.voters(1, id), voters);
    }
}

#[test]
fn a_cancelled_move_is_undone_even_if_its_request_arrives_later() {
    for is_cut_off in [false, true] {
        let mut cluster = Cluster::new(4, small());
        let id = cluster.found(1)[0];
        // It never catches up, so the change can't complete before the cancellation.
        cluster.machines[3].stuck = Some(id);
        cluster.enter(3, id, Some(2));
        cluster.pass(500 * MS);
        cluster.machines[3].is_cut_off = is_cut_off;
        cluster.pass(3_000 * MS);
        cluster.call(3, |groups, now| groups.cancel_enter(now, id)).unwrap();
        assert_eq!(outcome(&mut cluster, 3), Event::NotEntered(EnterRefusal::Cancelled));
        cluster.machines[3].is_cut_off = false;
        cluster.pass(500 * MS);
        assert_eq!(
            cluster.call(1, |groups, _| groups.replica(id).unwrap().raft().configuration().members().count()),
            3
        );
        assert_eq!(cluster.voters(1, id), [0, 1, 2]);
    }
}

#[test]
fn a_replica_that_starts_from_another_state_than_its_leader_does_not_enter() {
    let mut cluster = Cluster::new(2, small());
    cluster.machines[0].disk.initial_sum = 10;
    let id = cluster.call(0, |groups, now| groups.found(now, 0)).unwrap();
    cluster.enter(1, id, None);
    assert_eq!(outcome(&mut cluster, 1), Event::NotEntered(EnterRefusal::StateDiffers));
    assert_eq!(cluster.voters(0, id), [0]);
}

#[test]
fn groups_rest_beside_a_node_that_has_returned_empty() {
    let mut cluster = Cluster::new(3, small());
    let ids = cluster.found(9);
    cluster.machines[2].groups = None;
    cluster.commit(0, &ids, "x");
    cluster.machines[2].disk.files.clear();
    cluster.start(2);
    cluster.rest();
    ids.iter().for_each(|id| cluster.enter(2, *id, None));
    cluster.rest();
    assert!(cluster.commit(2, &ids, "x").iter().all(|(sum, _)| *sum == 2));
}

#[test]
fn a_move_that_is_cancelled_during_a_short_cut_is_undone() {
    let mut cluster = Cluster::new(4, small());
    let id = cluster.found(1)[0];
    cluster.enter(3, id, Some(2));
    while cluster.call(1, |groups, _| groups.replica(id).unwrap().raft().configuration().learners.is_empty())
    {
        cluster.step();
    }
    cluster.machines[3].is_cut_off = true;
    cluster.pass(700 * MS);
    assert_eq!(cluster.voters(1, id), [0, 1, 2]);
    assert_eq!(cluster.call(3, |groups, _| groups.replica(id).unwrap().applied().0), 0);
    cluster.call(3, |groups, now| groups.cancel_enter(now, id)).unwrap();
    assert_eq!(outcome(&mut cluster, 3), Event::NotEntered(EnterRefusal::Cancelled));
    cluster.machines[3].is_cut_off = false;
    cluster.pass(5_000 * MS);
    assert_eq!(cluster.voters(1, id), [0, 1, 2]);
}

#[test]
fn a_second_call_that_names_another_node_replaces_that_one() {
    let mut cluster = Cluster::new(4, small());
    let id = cluster.found(1)[0];
    cluster.enter(3, id, Some(2));
    while cluster.call(0, |groups, _| groups.replica(id).unwrap().raft().configuration().learners.is_empty())
    {
        cluster.step();
    }
    cluster.machines[3].is_stalled = true;
    cluster.pass(100 * MS);
    cluster.enter(3, id, Some(1));
    cluster.pass(200 * MS);
    cluster.machines[3].is_stalled = false;
    assert_eq!(outcome(&mut cluster, 3), Event::Entered);
    cluster.pass(2_000 * MS);
    assert_eq!(cluster.voters(3, id), [0, 2, 3]);
}

#[test]
fn a_call_whose_replica_has_stopped_moves_nothing_at_a_later_restart() {
    let mut cluster = Cluster::new(4, small());
    let id = cluster.found(1)[0];
    cluster.machines[3].panics = true;
    cluster.enter(3, id, Some(2));
    cluster.event(3, |event| matches!(event, Event::Stopped(_)));
    cluster.pass(10_000 * MS);
    let before = cluster.voters(1, id);
    cluster.machines[3].panics = false;
    cluster.call(3, |groups, now| groups.restart(now, id)).unwrap();
    cluster.pass(5_000 * MS);
    assert_eq!(cluster.voters(1, id), before);
}

#[test]
fn a_snapshot_transfer_goes_on_after_a_restart_of_its_receiver() {
    let mut options = Options::default();
    options.replica.raft.chunk_bytes_max = 16 << 10;
    let mut cluster = Cluster::new(4, options);
    let id = cluster.found(1)[0];
    cluster.commit(0, &[id], &"x".repeat(BULKY as usize));
    (0..3).for_each(|at| cluster.call(at, |groups, now| groups.take_snapshot(now, id)).unwrap());
    cluster.rest();
    cluster.machines.iter_mut().for_each(|machine| machine.slowness = 1);
    let received = |cluster: &Cluster| {
        let snapshots = cluster.machines[3].disk.files.iter().filter(|(name, _)| name.contains("snapshot"));
        snapshots.map(|(_, bytes)| bytes.len() as u64).sum::<u64>()
    };
    cluster.enter(3, id, Some(2));
    cluster.until(&|cluster| received(cluster) > BULKY * 3 / 4);
    let before = cluster.machines[0].datagrams;
    cluster.start(3);
    cluster.enter(3, id, Some(2));
    cluster.event(3, |event| *event == Event::Entered);
    let sent = (cluster.machines[0].datagrams - before) * 1_200;
    assert!(sent < BULKY * 2 / 3, "about {sent} bytes");
    assert_eq!(cluster.commit(3, &[id], "")[0].0, BULKY);
}

/// Node 2 is cut off, or has its own removal in its log and is cut off before that commits. Then all members that it knows leave.
#[test]
fn a_replica_that_has_missed_the_replacement_of_all_members_learns_that_it_has_left() {
    for (has_own_removal, is_restarted) in [(false, false), (false, true), (true, false)] {
        let mut cluster = Cluster::new(5, small());
        let id = cluster.found(1)[0];
        let mut moves = [(3, 0), (4, 1), (0, 2)];
        if has_own_removal {
            cluster.enter(3, id, Some(2));
            while cluster.call(2, |groups, _| {
                let raft = groups.replica(id).unwrap().raft();
                raft.configuration().names(raft.identity().member)
            }) {
                cluster.step();
            }
            moves = [(4, 0), (0, 1), (1, 3)];
        }
        cluster.machines[2].is_cut_off = true;
        cluster.pass(1_000 * MS);
        for (new, old) in moves {
            cluster.enter(new, id, Some(old));
            assert_eq!(outcome(&mut cluster, new), Event::Entered);
            if old != 2 {
                cluster.call(old as usize, |groups, now| groups.force_remove(now, id)).unwrap();
                cluster.event(old as usize, |event| *event == Event::Removed);
            }
        }
        assert!(cluster.call(2, |groups, now| groups.remove(now, id)).is_err());
        cluster.machines[2].is_cut_off = false;
        if is_restarted {
            cluster.start(2);
        }
        let is_removed = (0..30).any(|_| {
            cluster.pass(50 * MS);
            cluster.call(2, |groups, now| groups.remove(now, id)).is_ok()
        });
        assert!(is_removed, "{has_own_removal}, {is_restarted}");
    }
}

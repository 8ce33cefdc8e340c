//! Moves, removals, limits and damage, one story each.

use raft_core::replica::Outcome;
use raft_core::replica::StopReason;
use raft_core::{ClusterId, Incarnation, Limit, Member, NodeId, Refused, Target};
use raft_groups::{Event, GroupError, GroupId, Options};

use crate::cluster::{Cluster, MS};

pub(crate) fn small() -> Options {
    let mut options = Options::default();
    (options.segment_bytes, options.batch_bytes_max) = (32 << 10, 2 << 10);
    (options.replica.snapshot_after_bytes, options.replica.raft.trailing_entries) = (8 << 10, 1);
    options
}

fn damaged(cluster: &Cluster, at: usize) -> Vec<GroupId> {
    cluster.machines[at]
        .events
        .iter()
        .filter(|(_, event)| matches!(event, Event::Damaged(_)))
        .map(|(id, _)| *id)
        .collect()
}

/// Changes a byte in a sector of the log that has nothing but this letter.
pub(crate) fn rot(cluster: &mut Cluster, at: usize, letter: u8) {
    let mut sectors = cluster.machines[at].disk.files.values_mut().flat_map(|file| file.chunks_mut(512));
    sectors.find(|sector| sector[18..].iter().all(|byte| *byte == letter)).expect("there is one")[100] ^= 1;
}

#[test]
fn a_group_moves_and_leaves_nothing_behind() {
    let mut cluster = Cluster::new(4, small());
    let id = cluster.found(1)[0];
    cluster.commit(0, &[id], &"x".repeat(9_000));
    assert_eq!(cluster.call(0, |groups, now| groups.remove(now, id)), Err(GroupError::StillMember(id)));
    cluster
        .call(3, |groups, now| groups.join(now, id, 0).and_then(|()| groups.enter(now, id, Some(NodeId(0)))))
        .unwrap();
    cluster.until(&|cluster| cluster.machines[0].events.contains(&(id, Event::Left)));
    cluster.until(&|cluster| cluster.machines[3].events.contains(&(id, Event::Entered)));
    let has_snapshot =
        |cluster: &Cluster| cluster.machines[0].disk.files.keys().any(|name| name.contains("snapshot"));
    assert!(has_snapshot(&cluster));
    cluster.call(0, |groups, now| groups.remove(now, id)).unwrap();
    assert_eq!(cluster.call(0, |groups, now| groups.query(now, id, ())), Err(GroupError::Removing(id)));
    cluster.rest();
    assert!(!has_snapshot(&cluster));
    cluster.start(0);
    assert_eq!(cluster.commit(3, &[id], "")[0].0, 9_000);
    assert_eq!(cluster.call(0, |groups, now| groups.query(now, id, ())), Err(GroupError::Unknown(id)));
}

#[test]
fn a_newcomer_that_is_cut_off_is_given_up_and_enters_when_it_is_back() {
    let mut cluster = Cluster::new(4, small());
    let id = cluster.found(1)[0];
    let leader = cluster.leader_of(id);
    let look = |cluster: &mut Cluster| {
        cluster.call(leader, |groups, _| {
            let raft = groups.replica(id).unwrap().raft();
            (raft.configuration().learners.len(), raft.is_quiet())
        })
    };
    cluster
        .call(3, |groups, now| groups.join(now, id, 0).and_then(|()| groups.enter(now, id, None)))
        .unwrap();
    assert!((0..10_000).any(|_| {
        cluster.step();
        look(&mut cluster) == (1, false)
    }));
    cluster.machines[3].is_cut_off = true;
    cluster.pass(3_000 * MS);
    assert_eq!(look(&mut cluster), (0, true));
    cluster.machines[3].is_cut_off = false;
    cluster.until(&|cluster| cluster.machines[3].events.contains(&(id, Event::Entered)));
}

#[test]
fn a_replica_that_was_removed_by_force_is_missed_and_replaced() {
    let mut cluster = Cluster::new(3, small());
    let id = cluster.found(1)[0];
    let old = cluster.call(2, |groups, _| groups.seats().next().unwrap().member);
    cluster.call(2, |groups, now| groups.force_remove(now, id)).unwrap();
    cluster.commit(0, &[id], "abc");
    cluster.until(&|cluster| cluster.machines[0].events.contains(&(id, Event::Missing(old))));
    cluster
        .call(2, |groups, now| groups.join(now, id, 0).and_then(|()| groups.enter(now, id, None)))
        .unwrap();
    cluster.rest();
    assert_eq!(cluster.commit(2, &[id], "")[0].0, 3);
    assert!(cluster.running().all(|groups| !groups.replica(id).unwrap().raft().configuration().names(old)));
}

#[test]
fn a_call_beyond_a_limit_is_refused_and_harms_no_other_group() {
    let mut options = Options::default();
    (options.groups_max, options.memory_bytes_max) = (12, 8 << 20);
    let mut cluster = Cluster::new(3, options);
    let ids = cluster.found(12);
    let stranger = ClusterId(1);
    cluster.call(0, |groups, now| {
        assert_eq!(groups.found(now, 0), Err(GroupError::TooManyGroups(12)));
        assert_eq!(groups.join(now, ids[0], 0), Err(GroupError::Exists(ids[0])));
        assert_eq!(groups.open_session(now, stranger), Err(GroupError::Unknown(stranger)));
        groups.propose(now, ids[1], None, &"x".repeat(2 << 20)).unwrap();
        ids[1..].iter().for_each(|id| _ = groups.propose(now, *id, None, &"x".repeat(900 << 10)).unwrap());
        assert!(groups.figures().memory_bytes <= 2 << 20);
    });
    let ticket = cluster.call(0, |groups, now| groups.propose(now, ids[0], None, &"x".into())).unwrap();
    cluster.rest();
    let replies = &cluster.machines[0].replies;
    assert_eq!(replies[&(ids[0], ticket)], Outcome::Done(1));
    assert_eq!(
        replies
            .values()
            .filter(|it| **it == Outcome::Refused(Refused::Busy(Limit::UncommittedBytes)))
            .count(),
        9
    );
    assert_eq!(
        replies.values().filter(|it| matches!(it, Outcome::Refused(Refused::TooLarge { .. }))).count(),
        1
    );
}

#[test]
fn a_damaged_sector_hits_one_group_at_a_start_or_when_its_segment_is_collected() {
    for restarts in [true, false] {
        let mut cluster = Cluster::new(3, small());
        let ids = cluster.found(20);
        // The segment with the damage gets few other live entries, so that collection picks it.
        (0..3).for_each(|_| _ = cluster.commit(1, &ids[1..2], &"b".repeat(7_000)));
        cluster.commit(0, &ids[..1], &"a".repeat(1_000));
        rot(&mut cluster, 0, b'a');
        if restarts {
            cluster.start(0);
        }
        // Each segment gets an entry of a group that takes no snapshot.
        for round in 0..60 {
            cluster.commit(1, &ids[1..2], &"b".repeat(7_000));
            cluster.commit(1, &ids[2 + round % 18..][..1], &"c".repeat(300));
        }
        cluster.rest();
        let figures = cluster.call(0, |groups, _| groups.figures());
        assert!(
            figures.log_bytes <= 2 * figures.live_bytes + 6 * cluster.options.segment_bytes,
            "{figures:?}"
        );
        assert_eq!(damaged(&cluster, 0), ids[..1]);
        assert!(!cluster.call(0, |groups, _| groups.replica(ids[0]).unwrap().status().abstaining));
        assert_eq!(cluster.commit(0, &ids[..1], "")[0].0, 1_000);
    }
}

#[test]
fn a_damaged_sole_voter_stays_down_alone_and_keeps_its_data() {
    let mut cluster = Cluster::new(1, small());
    let ids = [0, 1].map(|tag| cluster.call(0, |groups, now| groups.found(now, tag)).unwrap());
    cluster.commit(0, &ids[..1], &"a".repeat(1_000));
    cluster.rest();
    let copy = cluster.machines[0].disk.files.clone();
    rot(&mut cluster, 0, b'a');
    cluster.start(0);
    cluster.commit(0, &ids[1..], "b");
    let stopped = GroupError::Stopped(ids[0], StopReason::SoleVoterDamaged.into());
    assert_eq!(cluster.call(0, |groups, now| groups.query(now, ids[0], ())), Err(stopped));
    cluster.pass(1_000 * MS);
    cluster.machines[0].disk.files.extend(copy.into_iter().filter(|(name, _)| name.starts_with("log-")));
    cluster.start(0);
    assert_eq!(cluster.commit(0, &ids[..1], "")[0].0, 1_000);
}

fn replace(cluster: &mut Cluster, id: GroupId, old: u64, new: usize) {
    cluster.machines[new].events.clear();
    let _ = cluster.call(new, |groups, now| groups.join(now, id, 0));
    cluster.call(new, |groups, now| groups.enter(now, id, Some(NodeId(old)))).expect("it has a replica");
    cluster.until(&|cluster| {
        cluster.machines[new]
            .events
            .iter()
            .any(|(_, event)| matches!(event, Event::Entered | Event::Stopped(_)))
    });
}

fn voters(cluster: &mut Cluster, id: GroupId) -> Vec<u64> {
    cluster.pass(100 * MS);
    cluster.call(1, |groups, _| {
        groups.replica(id).expect("it runs").raft().configuration().voters.iter().map(|it| it.id.0).collect()
    })
}

#[test]
fn a_leader_or_follower_that_has_missed_its_removal_does_not_take_itself_for_entered() {
    for old in [0, 2] {
        let mut cluster = Cluster::new(4, small());
        let id = cluster.found(1)[0];
        cluster.machines[old].is_cut_off = true;
        replace(&mut cluster, id, old as u64, 3);
        cluster.pass(10_000 * MS);
        cluster.machines[old].is_cut_off = false;
        cluster.pass(1_000 * MS);
        replace(&mut cluster, id, 3, old);
        assert_eq!(voters(&mut cluster, id), [0, 1, 2]);
    }
}

#[test]
fn a_newcomer_that_has_stopped_does_not_hold_up_the_next_one() {
    let mut cluster = Cluster::new(5, small());
    let id = cluster.found(1)[0];
    cluster.machines[3].panics = true;
    replace(&mut cluster, id, 2, 3);
    replace(&mut cluster, id, 2, 4);
    assert_eq!(voters(&mut cluster, id), [0, 1, 4]);
}

#[test]
fn a_replacement_that_its_leader_has_left_unfinished_does_not_hold_up_the_next_newcomer() {
    let mut cluster = Cluster::new(4, small());
    let id = cluster.found(1)[0];
    let leader = cluster.leader_of(id);
    cluster.commit(leader, &[id], "a");
    cluster.call(leader, |groups, now| {
        let voters = groups.replica(id).unwrap().raft().configuration().voters.iter();
        let renew = |it: Member| if it.id.0 == 2 { Member { incarnation: Incarnation(1), ..it } } else { it };
        let target = Target::of_voters(voters.map(renew));
        groups.change_membership(now, id, target).unwrap();
    });
    cluster.pass(20 * MS);
    cluster.start(leader);
    cluster.pass(2_000 * MS);
    assert_eq!(
        cluster.call(1, |groups, _| groups.replica(id).unwrap().raft().configuration().members().count()),
        4
    );
    replace(&mut cluster, id, 0, 3);
    assert_eq!(voters(&mut cluster, id), [1, 2, 3]);
}

#[test]
fn enter_ends_at_a_leader_that_is_falling_quiet() {
    let mut cluster = Cluster::new(3, small());
    let id = cluster.found(1)[0];
    cluster.commit(0, &[id], "x");
    cluster.until(&|cluster| cluster.running().any(|groups| groups.figures().quiet == 1));
    cluster.pass(MS);
    cluster.call(0, |groups, now| groups.enter(now, id, None)).unwrap();
    cluster.until(&|cluster| cluster.machines[0].events.contains(&(id, Event::Entered)));
}

#[test]
fn a_light_load_on_far_links_does_not_slow_a_drain() {
    let mut cluster = Cluster::new(3, Options::default());
    let ids = cluster.found(60);
    for step in 1..=800 {
        cluster.machines.iter_mut().for_each(|machine| machine.delay = step.min(200) * 250);
        cluster.call(1, |groups, now| groups.propose(now, ids[1], None, &"x".into())).unwrap();
        cluster.call(0, |groups, _| groups.drain(step > 700));
        cluster.pass(10 * MS);
    }
    assert_eq!(cluster.leaders()[0], 0);
}

#[test]
fn a_short_file_in_use_is_damaged_though_it_ends_in_zeros() {
    let mut cluster = Cluster::new(3, Options::default());
    let ids = cluster.found(1);
    cluster.machines[0].disk.files.get_mut("log-00000000000000000001").unwrap().truncate(1 << 20);
    cluster.start(0);
    cluster.rest();
    assert_eq!(damaged(&cluster, 0), ids);
}

#[test]
fn damage_behind_zeros_at_the_end_of_the_log_may_be_a_lost_batch_if_it_is_near_and_in_two_blocks() {
    for (zeros, is_hit) in [(0, false), (6, true), (7, false), (126, true), (134, false)] {
        let mut cluster = Cluster::new(3, Options::default());
        cluster.found(1);
        let file = cluster.machines[0].disk.files.get_mut("log-00000000000000000001").unwrap();
        let end = file.chunks(512).position(|sector| sector == [0; 512]).unwrap();
        file[(end + zeros) * 512..][..1_024].fill(7);
        cluster.start(0);
        cluster.rest();
        assert_eq!(damaged(&cluster, 0).len(), usize::from(is_hit), "{zeros}");
    }
}

#[test]
fn a_state_machine_that_is_stuck_amid_catching_up_leaves_memory_for_the_other_groups() {
    let mut options = Options::default();
    let raft = &mut options.replica.raft;
    (raft.command_bytes_max, raft.append_bytes_max, raft.chunk_bytes_max) = (2_048, 2_048, 2_048);
    options.memory_bytes_max = 16 << 10;
    let mut cluster = Cluster::new(3, options);
    let ids = cluster.found(6);
    (cluster.machines[2].stuck, cluster.machines[2].is_cut_off) = (Some(ids[0]), true);
    cluster.pass(1_000 * MS);
    (0..20).for_each(|_| _ = cluster.commit(0, &ids[..1], &"a".repeat(1_000)));
    cluster.machines[2].is_cut_off = false;
    cluster.pass(1_000 * MS);
    cluster.machines[1].is_cut_off = true;
    assert_eq!(cluster.commit(0, &ids[3..4], &"b".repeat(1_500))[0].0, 1_500);
}

//! Recovery, moves and full disks at their edges.

use std::time::Duration;

use raft_core::Target;
use raft_core::replica::Outcome;
use raft_groups::{Event, GroupError, GroupId};

use crate::calls::small;
use crate::cluster::{Cluster, MS};

const TODAY: Duration = Duration::from_secs(1_800_000_000);

fn bootstrap(cluster: &mut Cluster, at: usize, id: GroupId) -> Result<(), GroupError> {
    cluster.call(at, |groups, now| groups.force_bootstrap(now, id, TODAY, Duration::ZERO))
}

fn outcome(cluster: &mut Cluster, at: usize) -> Event {
    cluster.event(at, |event| matches!(event, Event::Entered | Event::NotEntered(_)))
}

fn fill_disk(cluster: &mut Cluster, at: usize) {
    let disk = &mut cluster.machines[at].disk;
    disk.capacity = Some(disk.used());
}

#[test]
fn groups_move_away_from_low_and_full_disks() {
    for is_full in [false, true] {
        let mut cluster = Cluster::new(4, small());
        let three = cluster.found(1)[0];
        let sole = cluster.call(0, |groups, now| groups.found(now, 0)).unwrap();
        (0..3).for_each(|_| _ = cluster.commit(0, &[three, sole], &"x".repeat(9_000)));
        for at in 0..3 {
            if is_full {
                fill_disk(&mut cluster, at);
            } else {
                cluster.call(at, |groups, _| groups.handle_disk_low(true));
            }
        }
        for _ in 0..60 {
            for id in [three, sole] {
                _ = cluster.call(0, |groups, now| groups.propose(now, id, None, &"x".repeat(500)));
            }
            cluster.pass(20 * MS);
        }
        assert!(cluster.call(0, |groups, _| groups.figures().is_disk_low));
        for id in [three, sole] {
            cluster.enter(3, id, Some(0));
            assert_eq!(outcome(&mut cluster, 3), Event::Entered);
        }
        cluster.commit(3, &[sole], "x");
    }
}

#[test]
fn a_long_command_on_a_full_disk_does_not_stop_the_node() {
    let mut cluster = Cluster::new(1, small());
    let id = cluster.call(0, |groups, now| groups.found(now, 0)).unwrap();
    cluster.rest();
    fill_disk(&mut cluster, 0);
    cluster.call(0, |groups, now| groups.propose(now, id, None, &"x".repeat(100_000))).unwrap();
    cluster.pass(1_000 * MS);
}

#[test]
fn a_learner_or_a_joint_member_survives_nodes_that_return_empty() {
    for is_joint in [false, true] {
        let mut cluster = Cluster::new(4, small());
        let id = cluster.found(1)[0];
        cluster.commit(0, &[id], "abc");
        if is_joint {
            cluster.enter(3, id, Some(0));
            let is_joint = |groups: &mut raft_groups::Groups<_>, _| {
                groups.replica(id).is_ok_and(|it| it.raft().configuration().is_joint())
            };
            while !cluster.call(3, is_joint) {
                cluster.step();
            }
        } else {
            cluster.call(3, |groups, now| groups.join(now, id, 0)).unwrap();
            let Event::Started(member) = cluster.event(3, |it| matches!(it, Event::Started(_))) else {
                unreachable!()
            };
            let leader = cluster.leader_of(id);
            cluster.call(leader, |groups, now| {
                let mut target =
                    Target::of_voters(groups.replica(id).unwrap().raft().configuration().voters.iter());
                target.learners.insert(member);
                groups.change_membership(now, id, target).unwrap();
            });
            cluster.rest();
        }
        for at in 0..3 {
            cluster.machines[at].disk.files.clear();
            cluster.start(at);
        }
        cluster.pass(5_000 * MS);
        cluster.rest();
        _ = bootstrap(&mut cluster, 3, id);
        cluster.pass(3_000 * MS);
        _ = bootstrap(&mut cluster, 3, id);
        assert_eq!(cluster.commit(3, &[id], "")[0].0, 3);
        cluster.enter(0, id, None);
        assert_eq!(outcome(&mut cluster, 0), Event::Entered);
        cluster.rest();
    }
}

#[test]
fn a_crash_at_each_moment_of_a_bootstrap_loses_nothing() {
    for steps in (0..140).step_by(4) {
        let mut cluster = Cluster::new(3, small());
        let id = cluster.found(1)[0];
        cluster.commit(0, &[id], &"x".repeat(9_000));
        cluster.commit(0, &[id], "abc");
        (1..3).for_each(|at| cluster.machines[at].groups = None);
        cluster.pass(1_000 * MS);
        bootstrap(&mut cluster, 0, id).unwrap();
        cluster.pass(steps * 100);
        cluster.start(0);
        cluster.pass(2_500 * MS);
        _ = bootstrap(&mut cluster, 0, id);
        assert_eq!(cluster.commit(0, &[id], "")[0].0, 9_003);
    }
}

#[test]
fn an_old_majority_that_was_cut_off_stops_without_a_request() {
    let mut cluster = Cluster::new(3, small());
    let id = cluster.found(1)[0];
    let leader = cluster.leader_of(id);
    let survivor = (leader + 1) % 3;
    cluster.machines[survivor].is_cut_off = true;
    cluster.pass(3_000 * MS);
    bootstrap(&mut cluster, survivor, id).unwrap();
    cluster.commit(survivor, &[id], "new");
    cluster.machines[survivor].is_cut_off = false;
    cluster.pass(10_000 * MS);
    cluster.machines[survivor].delay = 10 * MS;
    let ticket = cluster.call(leader, |groups, now| groups.propose(now, id, None, &"old".into()));
    cluster.pass(1_000 * MS);
    let reply = ticket.ok().and_then(|ticket| cluster.machines[leader].replies.remove(&(id, ticket)));
    assert!(!matches!(reply, Some(Outcome::Done(_))), "{reply:?}");
}

#[test]
fn a_cancelled_newcomer_and_its_group_fall_quiet() {
    let mut cluster = Cluster::new(4, small());
    let id = cluster.found(1)[0];
    cluster.machines[3].stuck = Some(id);
    cluster.enter(3, id, Some(2));
    cluster.pass(500 * MS);
    cluster.call(3, |groups, now| groups.cancel_enter(now, id)).unwrap();
    cluster.pass(10_000 * MS);
    let sent = cluster.messages();
    cluster.pass(10_000 * MS);
    assert!(cluster.messages() - sent < 10);
    assert_eq!(cluster.call(3, |groups, now| groups.remove(now, id)), Ok(()));
}

#[test]
fn many_snapshots_reach_two_newcomers_and_a_voter() {
    let mut options = small();
    options.copies_max = 1;
    let mut cluster = Cluster::new(5, options);
    let ids = cluster.found(24);
    cluster.machines[2].groups = None;
    (0..3).for_each(|_| _ = cluster.commit(0, &ids, &"x".repeat(20_000)));
    cluster.start(2);
    cluster.machines[4].delay = 50 * MS;
    for (at, id) in ids.iter().enumerate() {
        cluster.enter(3 + at % 2, *id, Some(at as u64 % 3));
    }
    let entered = |cluster: &Cluster| {
        cluster.machines[3..].iter().flat_map(|it| &it.events).filter(|it| it.1 == Event::Entered).count()
    };
    let took = cluster.until(&|cluster| entered(cluster) == 24);
    assert!(took < 20_000 * MS, "{took}");
}

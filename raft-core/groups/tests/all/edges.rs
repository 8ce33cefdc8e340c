//! Recovery, moves and full disks at their edges.

use std::assert_matches;

use raft_core::replica::Outcome;
use raft_core::{Span, Target};
use raft_groups::Event;

use crate::calls::small;
use crate::cluster::{Cluster, MS};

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
    assert_matches!(cluster.machines[0].replies.values().next(), Some(Outcome::Done(100_000)));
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
        cluster.bootstrap(0, id).unwrap();
        cluster.pass(steps * 100);
        cluster.start(0);
        cluster.pass(2_500 * MS);
        _ = cluster.bootstrap(0, id);
        assert_eq!(cluster.commit(0, &[id], "")[0].0, 9_003);
    }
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

fn survive(is_joint: bool, rests: bool) {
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
        cluster.call(3, |groups, now| groups.join(now, id, 0)).expect("it is possible");
        let Event::Started(member) = cluster.event(3, |it| matches!(it, Event::Started(_))) else {
            unreachable!()
        };
        let leader = cluster.leader_of(id);
        cluster.call(leader, |groups, now| {
            let mut target = Target::of_voters(
                groups.replica(id).expect("it is possible").raft().configuration().voters.iter(),
            );
            target.learners.insert(member);
            groups.change_membership(now, id, target).expect("it is possible");
        });
        cluster.rest();
    }
    for at in 0..3 {
        cluster.machines[at].disk.files.clear();
        cluster.start(at);
    }
    cluster.pass(5_000 * MS);
    if rests {
        cluster.rest();
    }
    _ = cluster.bootstrap(3, id);
    cluster.pass(3_000 * MS);
    _ = cluster.bootstrap(3, id);
    assert_eq!(cluster.commit(3, &[id], "")[0].0, 3);
    cluster.enter(0, id, None);
    assert_eq!(outcome(&mut cluster, 0), Event::Entered);
    cluster.rest();
}

#[test]
fn a_learner_or_a_joint_member_survives_nodes_that_return_empty() {
    survive(false, false);
    survive(true, false);
}
#[test]
fn a_learner_rests_beside_voters_that_have_returned_empty() {
    survive(false, true);
}

#[test]
fn a_voter_rests_beside_two_nodes_that_have_returned_empty() {
    let mut cluster = Cluster::new(3, small());
    cluster.found(3);
    for at in 1..3 {
        cluster.machines[at].disk.files.clear();
        cluster.start(at);
    }
    cluster.rest();
}

fn draw(state: &mut u64, below: u64) -> u64 {
    *state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
    (*state >> 33) % below
}

#[test]
#[ignore = "slow; CI runs it"]
fn full_disks_on_all_nodes_stop_none_and_lose_nothing() {
    for mut seed in 1..40_u64 {
        eprintln!("seed {seed}");
        let count = 1 + seed as usize;
        let dice = &mut seed;
        let mut options = small();
        options.segment_bytes = 8 << 10 << draw(dice, 4);
        options.batch_bytes_max = 4 << 10;
        let mut cluster = Cluster::new(3, options);
        let ids = cluster.found(count);
        for machine in &mut cluster.machines {
            let disk = &mut machine.disk;
            disk.capacity = Some(disk.used() + draw(dice, 100_000));
        }
        for _ in 0..120 {
            let at = draw(dice, 3) as usize;
            for id in &ids {
                let command = "x".repeat(draw(dice, 2_000) as usize);
                _ = cluster.call(at, |groups, now| groups.propose(now, *id, None, &command));
            }
            match draw(dice, 8) {
                0 => cluster.start(at),
                1 => cluster.machines[at].is_cut_off ^= true,
                _ => {}
            }
            cluster.pass(draw(dice, 200) * MS);
        }
        for machine in &mut cluster.machines {
            (machine.disk.capacity, machine.is_cut_off) = (None, false);
        }
        cluster.pass(5_000 * MS);
        cluster.rest();
        let sums = [0, 1, 2].map(|at| Vec::from_iter(cluster.commit(at, &ids, "").iter().map(|it| it.0)));
        assert!(sums[0] == sums[1] && sums[1] == sums[2]);
    }
}

#[test]
#[ignore = "slow; CI runs it"]
fn scrubbing_repairs_random_damage_of_only_voters() {
    for mut seed in 1..60_u64 {
        eprintln!("seed {seed}");
        let dice = &mut seed;
        let mut options = small();
        options.scrub_pause = Span::from_millis(100);
        let mut cluster = Cluster::new(1, options);
        let ids = [0, 1, 2].map(|tag| cluster.call(0, |groups, now| groups.found(now, tag)).unwrap());
        let mut sum = 0;
        for _ in 0..20 {
            let length = draw(dice, 3_000);
            sum += length;
            assert!(cluster.commit(0, &ids, &"x".repeat(length as usize)).iter().all(|it| it.0 == sum));
            cluster.pass(1_000 * MS);
            let files = &mut cluster.machines[0].disk.files;
            let names = Vec::from_iter(files.keys().filter(|name| !name.starts_with("reserve")).cloned());
            let name = &names[draw(dice, names.len() as u64) as usize];
            let file = files.get_mut(name).unwrap();
            let written = file.iter().rposition(|byte| *byte != 0).unwrap_or(0) + 1;
            file[draw(dice, written as u64) as usize] ^= 1;
            cluster.pass(1_000 * MS);
            if draw(dice, 3) == 0 {
                cluster.start(0);
            }
        }
    }
}

#[test]
#[ignore = "slow; CI runs it"]
fn each_move_among_cuts_and_restarts_ends_as_it_reports() {
    for mut seed in 1..60_u64 {
        eprintln!("seed {seed}");
        let dice = &mut seed;
        let mut cluster = Cluster::new(4, small());
        let id = cluster.found(1)[0];
        let mut voters = vec![0, 1, 2];
        for _ in 0..5 {
            let newcomer = 6 - voters.iter().sum::<u64>();
            let replaced = voters[draw(dice, 3) as usize];
            cluster.enter(newcomer as usize, id, Some(replaced));
            for _ in 0..draw(dice, 4) {
                cluster.pass(draw(dice, 100) * 100);
                let at = draw(dice, 4) as usize;
                if at as u64 != newcomer && draw(dice, 2) == 0 {
                    cluster.start(at);
                } else {
                    cluster.machines[at].is_cut_off = true;
                    cluster.pass(draw(dice, 3_000) * MS);
                    cluster.machines[at].is_cut_off = false;
                }
            }
            assert_eq!(outcome(&mut cluster, newcomer as usize), Event::Entered);
            voters.retain(|voter| *voter != replaced);
            voters.push(newcomer);
            voters.sort_unstable();
            cluster.commit(newcomer as usize, &[id], &"x".repeat(5_000));
            assert_eq!(cluster.voters(newcomer as usize, id), voters);
            cluster.pass(2_000 * MS);
            if draw(dice, 2) == 0 {
                cluster.call(replaced as usize, |groups, now| groups.force_remove(now, id)).unwrap();
            }
            cluster.pass(100 * MS);
        }
    }
}

#[test]
fn a_leader_on_a_low_disk_hands_over_during_a_move() {
    let mut cluster = Cluster::new(4, small());
    let id = cluster.found(1)[0];
    cluster.call(0, |groups, now| groups.take_snapshot(now, id)).unwrap();
    cluster.rest();
    cluster.call(3, |groups, now| groups.join(now, id, 0)).unwrap();
    cluster.pass(100 * MS);
    cluster.machines[3].hung = vec![id];
    cluster.enter(3, id, None);
    cluster.pass(1_000 * MS);
    cluster.call(0, |groups, _| groups.handle_disk_low(true));
    cluster.pass(200 * MS);
    assert!(cluster.commit(1, &[id], "a")[0].1 < 1_000 * MS);
}

#[test]
fn a_leader_whose_log_is_too_long_for_a_hung_snapshot_hands_over() {
    let mut options = small();
    options.log_bytes_max = 16 << 10;
    let mut cluster = Cluster::new(3, options);
    let id = cluster.found(1)[0];
    cluster.machines[0].hung = vec![id];
    (0..40).for_each(|_| _ = cluster.commit(1, &[id], &"x".repeat(2_000)));
    assert_ne!(cluster.leader_of(id), 0);
}

#[test]
fn groups_keep_their_leaders_if_the_log_may_have_no_bytes() {
    let mut options = small();
    options.log_bytes_max = 0;
    let mut cluster = Cluster::new(3, options);
    let ids = cluster.found(3);
    let leaders = |cluster: &mut Cluster| Vec::from_iter(ids.iter().map(|id| cluster.leader_of(*id)));
    let before = leaders(&mut cluster);
    for _ in 0..5 {
        cluster.commit(0, &ids, "entry");
        cluster.rest();
    }
    assert_eq!(leaders(&mut cluster), before);
}

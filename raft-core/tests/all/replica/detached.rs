//! Replicas whose state machines run elsewhere, and take as long as the test says.

use std::assert_matches;

use raft_core::replica::store::StoreError;
use raft_core::replica::{Outcome, StopReason, Ticket};
use raft_core::{Index, Limit, Refused, Span};

use super::snapshots::compacting;
use super::world::{Command, World, member};

const SHORT: Span = Span::from_millis(100);

/// The world with detached replicas, its leader and a follower.
fn led(world: World) -> (World, u64, u64) {
    let mut world = world.detached();
    let leader = world.elect();
    let follower = world.follower(leader);
    (world, leader, follower)
}

fn add(world: &mut World, id: u64, commands: usize) -> Vec<Ticket> {
    (0..commands).map(|_| world.command(id, Command::Add(1))).collect()
}

/// Proposes a command. Returns the limit that refuses it, if one does.
fn limit(world: &mut World, id: u64) -> Option<Limit> {
    let ticket = world.command(id, Command::Add(1));
    match world.reply(id, ticket) {
        Some(Outcome::Refused(Refused::Busy(limit))) => Some(limit),
        None | Some(Outcome::Done(_)) => None,
        other => panic!("{other:?}"),
    }
}

fn answer(world: &World, id: u64, ticket: Ticket) -> Option<u64> {
    world.reply(id, ticket).map(|outcome| match outcome {
        Outcome::Answer(sum, _) => sum,
        other => panic!("{other:?}"),
    })
}

/// All state machines are quick again, and reach the same state.
fn catch_up(world: &mut World) {
    world.slow_machines.clear();
    world.cut_off.clear();
    world.pass(Span::from_millis(1_000));
    world.assert_equal();
}

/// The follower misses so much that it is sent a snapshot.
fn overtake(world: &mut World, leader: u64, follower: u64) {
    world.cut_off = vec![follower];
    add(world, leader, 100);
    world.pass(Span::from_millis(1_000));
    add(world, leader, 100);
    world.cut_off.clear();
    world.pass(Span::from_millis(1_000));
}

#[test]
fn while_no_state_machine_returns_the_leader_stays_and_commits() {
    let (mut world, leader, _) = led(World::new(3));
    let before = world.at(leader).status();
    world.slow_machines = vec![1, 2, 3];
    let tickets = add(&mut world, leader, 3);
    world.pass(Span::from_millis(11_000));
    for id in 1..=3 {
        let status = world.at(id).status();
        assert_eq!((status.term, status.leader), (before.term, Some(member(leader))));
        assert_eq!((status.commit.0, world.at(id).applied()), (before.commit.0 + 3, before.commit));
    }
    assert_eq!(world.at(leader).pending(), tickets);
    catch_up(&mut world);
    let replies: Vec<_> = tickets.iter().map(|ticket| world.reply(leader, *ticket).unwrap()).collect();
    assert_eq!(replies, [1, 2, 3].map(Outcome::Done));
}

#[test]
fn members_whose_state_machines_do_not_return_elect_a_leader() {
    let (mut world, leader, _) = led(World::new(3));
    world.slow_machines = vec![1, 2, 3];
    add(&mut world, leader, 1);
    world.nodes.remove(&leader);
    let next = world.elect();
    let status = world.at(next).status();
    assert_eq!((status.commit, world.state(next).sum), (status.last.index, 0));
}

#[test]
fn a_work_whose_time_is_up_answers_its_clients_and_the_rest_comes_again() {
    let (mut world, leader, _) = led(World::new(3));
    (world.slow_machines, world.steps) = (vec![leader], 1);
    let tickets: Vec<_> = (0..5).map(|_| world.propose(leader, None, 1)).collect();
    world.settle();
    for (left, done) in [(5, 2), (3, 4), (1, 5)] {
        assert_eq!(world.work(leader), Some(format!("{left} entries, 0 queries")));
        world.finish_work(leader);
        assert_eq!(world.at(leader).pending(), tickets[done..]);
        assert_eq!(world.reply(leader, tickets[done - 1]), Some(Outcome::Done(done as u64)));
    }
    assert_eq!(world.work(leader), None);
    world.assert_equal();
}

#[test]
fn a_query_waits_for_the_commands_that_were_answered_elsewhere() {
    let (mut world, leader, follower) = led(World::new(3));
    (world.slow_machines, world.steps) = (vec![follower], 0);
    add(&mut world, leader, 3);
    let ticket = world.query(follower);
    world.settle();
    for _ in 0..3 {
        assert_eq!(answer(&world, follower, ticket), None);
        world.finish_work(follower);
    }
    assert_eq!(answer(&world, follower, ticket), Some(3));
}

#[test]
fn a_query_whose_time_ends_during_its_work_has_one_reply() {
    let (mut world, leader, _) = led(World::new(3));
    world.slow_machines = vec![leader];
    let ticket = world.query(leader);
    world.pass(world.config.raft.read_timeout);
    assert_eq!(world.work(leader).unwrap(), "0 entries, 1 queries");
    world.finish_work(leader);
    assert_eq!(world.reply(leader, ticket), Some(Outcome::Refused(Refused::TimedOut)));
}

#[test]
fn queries_get_works_of_their_own_if_commands_use_up_the_time() {
    let (mut world, leader, _) = led(World::new(3));
    (world.slow_machines, world.steps) = (vec![leader], 0);
    add(&mut world, leader, 2);
    let tickets: Vec<_> = (0..20).map(|_| world.query(leader)).collect();
    add(&mut world, leader, 10);
    world.finish_work(leader);
    world.finish_work(leader);
    assert_eq!(world.work(leader).unwrap(), "0 entries, 19 queries");
    world.finish_work(leader);
    assert_eq!(world.work(leader).unwrap(), "10 entries, 18 queries", "they take turns");
    world.finish_work(leader);
    world.steps = u32::MAX;
    world.finish_work(leader);
    assert!(tickets.iter().all(|ticket| answer(&world, leader, *ticket).is_some_and(|sum| sum >= 2)));
    assert_eq!(world.state(leader).sum, 3);
}

#[test]
fn commands_are_refused_while_they_would_wait_too_long_and_no_longer() {
    let (mut world, leader, follower) = led(World::new(3));
    // If a follower kept up, it would get the leadership.
    (world.slow_machines, world.steps) = (vec![1, 2, 3], 0);
    let tickets = add(&mut world, leader, 80);
    // Each command takes 100 ms, so 50 of them are half of `proposal_timeout`.
    let apply = |world: &mut World, commands| {
        for _ in 0..commands {
            world.pass(SHORT);
            world.finish_work(leader);
        }
    };
    apply(&mut world, 20);
    assert_eq!(world.at(leader).apply_wait(), Span::from_millis(6_000));
    let last = world.at(leader).status().last;
    assert_eq!(limit(&mut world, leader), Some(Limit::Proposals));
    assert_eq!(limit(&mut world, follower), Some(Limit::OfLeader));
    assert_eq!(world.at(leader).status().last, last, "a refusal has no effect");
    apply(&mut world, 10);
    assert_eq!([(); 2].map(|()| limit(&mut world, leader)), [None, Some(Limit::Proposals)]);
    apply(&mut world, 51 + 1); // One work is the digest at the end of the burst.
    assert_eq!((world.at(leader).apply_wait(), world.state(leader).sum), (Span(0), 81));
    assert!(tickets.iter().all(|ticket| matches!(world.reply(leader, *ticket), Some(Outcome::Done(_)))));
}

#[test]
fn a_slow_follower_refuses_its_own_clients_alone() {
    let (mut world, leader, follower) = led(World::new(3));
    world.slow_machines = vec![follower];
    add(&mut world, leader, 1);
    world.pass(Span::from_millis(4_900));
    assert_eq!(limit(&mut world, follower), None);
    world.pass(Span::from_millis(200));
    assert_eq!([follower, leader].map(|id| limit(&mut world, id)), [Some(Limit::Proposals), None]);
    catch_up(&mut world);
    assert_eq!(limit(&mut world, follower), None);
}

#[test]
fn a_state_machine_that_was_quick_and_then_hangs_has_commands_refused() {
    let (mut world, leader, _) = led(World::new(3));
    world.slow_machines = vec![leader];
    add(&mut world, leader, 40);
    world.finish_work(leader);
    add(&mut world, leader, 1);
    world.finish_work(leader);
    world.pass(Span::from_millis(5_100));
    assert_eq!(limit(&mut world, leader), Some(Limit::Proposals));
}

#[test]
fn queries_without_a_rest_refuse_no_command() {
    let (mut world, leader, _) = led(World::new(3));
    world.slow_machines = vec![leader];
    world.query(leader);
    world.settle();
    for _ in 0..6 {
        world.query(leader);
        world.pass(Span::from_millis(1_000));
        world.finish_work(leader);
    }
    assert_eq!(limit(&mut world, leader), None);
}

#[test]
fn what_waits_for_a_state_machine_is_on_the_disk_and_not_in_memory() {
    let (mut world, leader, follower) = led(compacting());
    world.slow_machines = vec![follower];
    add(&mut world, leader, 300);
    let status = world.at(follower).status();
    assert!(status.commit > Index(300) && status.log_bytes <= 1_000, "{status:?}");
    let mut works = 0;
    while world.work(follower).is_some() && works < 1_000 {
        let before = world.state(follower).sum;
        world.finish_work(follower);
        assert!(world.state(follower).sum - before <= 30, "a work has at most `apply_bytes_max`");
        works += 1;
    }
    assert_eq!(world.state(follower).sum, 300);
}

#[test]
fn a_snapshot_has_the_state_of_its_index_while_entries_wait() {
    let (mut world, leader, _) = led(World::new(3));
    (world.slow_machines, world.steps) = (vec![leader], 0);
    add(&mut world, leader, 5);
    world.at(leader).take_snapshot();
    world.finish_work(leader);
    let applied = world.at(leader).applied();
    assert!(world.work(leader).unwrap().starts_with("freeze"));
    add(&mut world, leader, 1);
    world.finish_work(leader);
    assert_eq!(world.at(leader).status().snapshot.index, applied);
    world.restart(leader);
    catch_up(&mut world);
    assert_eq!(world.state(leader).sum, 6);
}

#[test]
fn what_a_damaged_state_returns_reaches_no_client() {
    let (mut world, leader, follower) = led(World::new(3));
    world.slow_machines = vec![follower];
    add(&mut world, leader, 1);
    let (out, query) = (world.command(follower, Command::Add(1)), world.query(follower));
    world.settle();
    world.finish_work(follower);
    assert_eq!(world.work(follower).unwrap(), "1 entries, 1 queries");
    let waiting = world.command(follower, Command::Add(1));
    let now = world.now;
    world.at(follower).request_snapshot(now).unwrap();
    world.finish_work(follower);
    assert_eq!(world.reply(follower, out), Some(Outcome::Unknown));
    assert_eq!((world.reply(follower, query), world.state(follower).sum), (None, 2));
    catch_up(&mut world);
    assert!(!world.at(follower).is_damaged());
    assert_eq!(world.reply(follower, waiting), Some(Outcome::Unknown));
    assert_eq!(answer(&world, follower, query), Some(3));
}

#[test]
fn queries_that_end_late_do_not_pass_for_the_restore_of_a_damaged_state() {
    let (mut world, leader, follower) = led(World::new(3));
    add(&mut world, leader, 1);
    world.pass(SHORT);
    world.slow_machines = vec![follower];
    world.query(follower);
    world.settle();
    assert_eq!(world.work(follower).unwrap(), "0 entries, 1 queries");
    let (now, applied) = (world.now, world.at(follower).applied());
    world.at(follower).request_snapshot(now).unwrap();
    world.pass(SHORT);
    assert_eq!(world.at(follower).status().snapshot.index, applied);
    add(&mut world, leader, 1);
    world.pass(SHORT);
    world.finish_work(follower);
    assert!(world.work(follower).unwrap().starts_with("restore"));
    catch_up(&mut world);
    assert_eq!(world.state(follower).sum, 2);
}

#[test]
fn a_snapshot_that_is_requested_during_a_freeze_is_that_one() {
    let (mut world, leader, _) = led(World::new(3));
    add(&mut world, leader, 1);
    world.slow_machines = vec![leader];
    world.at(leader).take_snapshot();
    world.settle();
    world.at(leader).take_snapshot();
    world.finish_work(leader);
    let snapshot = world.at(leader).status().snapshot;
    assert_eq!(snapshot.index, world.at(leader).applied());
    add(&mut world, leader, 1);
    catch_up(&mut world);
    assert_eq!(world.at(leader).status().snapshot, snapshot);
}

#[test]
fn a_state_that_is_found_damaged_during_its_freeze_is_not_written() {
    let (mut world, leader, follower) = led(World::new(3));
    add(&mut world, leader, 1);
    world.slow_machines = vec![follower];
    world.at(follower).take_snapshot();
    world.settle();
    let now = world.now;
    world.at(follower).request_snapshot(now).unwrap();
    world.cut_off = vec![follower];
    world.finish_work(follower);
    assert_eq!(world.at(follower).status().snapshot.index, Index(0));
    catch_up(&mut world);
    add(&mut world, leader, 1);
    world.at(follower).take_snapshot();
    world.settle();
    assert_eq!(world.at(follower).status().snapshot.index, world.at(follower).applied());
}

#[test]
fn entries_that_wait_are_applied_before_the_snapshot_that_follows_them() {
    let (mut world, leader, follower) = led(compacting());
    world.slow_machines = vec![follower];
    let tickets = add(&mut world, follower, 2);
    overtake(&mut world, leader, follower);
    assert!(world.at(follower).status().snapshot.index > Index(100));
    catch_up(&mut world);
    assert_eq!(world.reply(follower, tickets[1]), Some(Outcome::Done(2)));
}

#[test]
fn a_restore_whose_snapshot_is_replaced_meanwhile_gives_way_to_the_next() {
    let (mut world, leader, follower) = led(compacting());
    world.slow_machines = vec![follower];
    overtake(&mut world, leader, follower);
    let first = world.at(follower).status().snapshot;
    overtake(&mut world, leader, follower);
    let second = world.at(follower).status().snapshot;
    assert!(second > first);
    for snapshot in [first, second] {
        assert_eq!(world.work(follower), Some(format!("restore {snapshot}")));
        world.finish_work(follower);
    }
    assert_eq!(world.at(follower).applied(), second.index);
    catch_up(&mut world);
}

#[test]
fn a_snapshot_that_can_not_be_read_stops_the_node() {
    let (mut world, leader, follower) = led(compacting());
    world.slow_machines = vec![follower];
    overtake(&mut world, leader, follower);
    world.nodes.get_mut(&follower).unwrap().files.retain(|name, _| !name.starts_with("sn"));
    world.finish_work(follower);
    assert_matches!(world.at(follower).stopped(), Some(StopReason::Snapshot { .. }));
    assert_eq!((world.work(follower), world.state(follower).sum), (None, 0));
}

#[test]
fn a_failed_applier_stops_the_node_and_ends_its_requests() {
    let (mut world, leader, _) = led(World::new(3));
    world.slow_machines = vec![leader];
    let (command, query) = (world.command(leader, Command::Add(1)), world.query(leader));
    let (now, applied) = (world.now, world.at(leader).applied());
    world.at(leader).handle_applier_failed(now, StoreError::new("no more handles"));
    world.finish_work(leader);
    assert!(world.at(leader).stopped().unwrap().to_string().contains("no more handles"));
    assert_eq!(world.reply(leader, command), Some(Outcome::Unknown));
    assert_eq!(world.reply(leader, query), Some(Outcome::Refused(Refused::Stopped)));
    assert_eq!((world.at(leader).applied(), world.work(leader)), (applied, None));
}

#[test]
fn a_leader_whose_state_machine_alone_hangs_hands_over_to_a_voter_that_keeps_up() {
    for slow in [0, 1] {
        let (mut world, leader, _) = led(World::new(3));
        let mut others: Vec<u64> = (1..=3).filter(|id| *id != leader).collect();
        world.slow_machines = vec![leader, others.remove(slow)];
        add(&mut world, leader, 1);
        world.pass(Span::from_millis(1_500));
        assert!(world.at(leader).raft().is_leader());
        world.pass(Span::from_millis(200));
        assert_eq!(world.at(leader).status().leader, Some(member(others[0])));
    }
}
